/** The key and the headers of a stream's message, as its Kafka producer has sent them if there was one. */
import type { StreamMessage } from '../../client/browser.ts'
import { valueText } from '../messages/body-text.ts'

/** A key that is not text is given as bytes, and first as the number that Kafka's serializers write in 4 or 8 bytes. */
export function keyTexts({ key, kafka }: StreamMessage): string[] {
  if (key === undefined) return []
  if (kafka === undefined || (kafka.key === undefined && !/\p{Control}/u.test(key))) return [key]
  const bytes = kafka.key ?? new TextEncoder().encode(key)
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const number = bytes.length === 4 ? [view.getInt32(0)] : bytes.length === 8 ? [view.getBigInt64(0)] : []
  return [...number.map(String), valueText(bytes) || '(empty)']
}

export function headersOf({ headers, kafka }: StreamMessage): readonly (readonly [string, unknown])[] {
  return kafka?.headers ?? Object.entries(headers)
}
