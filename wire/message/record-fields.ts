/** The key and the headers of a message for people to read, as its Kafka producer has sent them if there was one. */
import { viewOf } from '../frame.ts'
import type { KafkaFields } from './kafka-properties.ts'

interface Keyed {
  readonly key?: string | undefined
  readonly kafka?: KafkaFields | undefined
}

type BytesText = (bytes: Uint8Array) => string

/** A Kafka key of 4 or 8 bytes, read as the number that Kafka's serializers write so. */
export function keyNumber(message: Keyed): string | undefined {
  const bytes = keyBytes(message)
  if (bytes?.length === 4) return `${viewOf(bytes).getInt32(0)}`
  return bytes?.length === 8 ? `${viewOf(bytes).getBigInt64(0)}` : undefined
}

/** A key that is not text is given as bytes, and first as its number if it has one. */
export function keyTexts(message: Keyed, bytesText: BytesText): string[] {
  const { key, kafka } = message
  if (key === undefined) return []
  if (kafka === undefined || (kafka.key === undefined && !/\p{Control}/u.test(key))) return [key]
  const [number, text] = [keyNumber(message), bytesText(keyBytes(message)!) || '(empty)']
  return number === undefined ? [text] : [number, text]
}

export function keyText(message: Keyed, bytesText: BytesText): string | undefined {
  return keyTexts(message, bytesText).join(', as ') || undefined
}

export function headersOf(message: Keyed & { readonly headers: object }): readonly (readonly [string, unknown])[] {
  return message.kafka?.headers ?? Object.entries(message.headers)
}

function keyBytes({ key, kafka }: Keyed): Uint8Array | undefined {
  return key === undefined || kafka === undefined ? undefined : (kafka.key ?? new TextEncoder().encode(key))
}
