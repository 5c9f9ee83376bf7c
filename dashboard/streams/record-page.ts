/** Reads the page of a stream's records that a URL names. */

import type { Client, StreamMessage } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import { Records } from './records.ts'

const PAGE_ROWS = 20

export interface RecordPage {
  /** The messages of the page, the newest first. */
  readonly messages: readonly StreamMessage[]
  /** The page has all records from `starts` up to `ends` (exclusive). Both have an offset for each partition. */
  readonly starts: readonly number[]
  readonly ends: readonly number[]
}

/**
 * The page ends at the offsets `before`, or begins at the offsets `from` or at the `time`, or ends at the Redis `entry`.
 * Without these parameters it has the newest records. It covers all partitions, or `only` one.
 */
export async function readPage(
  client: Client,
  stream: string,
  only: number | undefined,
  params: URLSearchParams,
  signal: AbortSignal,
): Promise<RecordPage> {
  const timeMs = timeIn(params, 'time')?.getTime()
  const records = await Records.open(client, stream, signal, timeMs)
  const offsetsIn = (name: string): number[] | undefined => {
    const text = params.get(name)
    if (text === null) return undefined
    if (!/^\d+(\.\d+)*$/.test(text)) throw new Error(`'${text}' is not a list of offsets.`)
    return [...new Array<number>(only ?? 0).fill(0), ...text.split('.').map(Number)]
  }
  const from = timeMs === undefined ? offsetsIn('from') : await records.offsetsAt(timeMs, only)
  const entryId = params.get('entry')
  const before =
    entryId === null
      ? offsetsIn('before')
      : [(await RawClient.of(client).query('entryOffset', { name: stream, entryId })) + 1]
  const anchor = records.clamp(from ?? before ?? records.ends)
  const [starts, ends] = from ? [anchor, records.ends] : [records.firsts, anchor]
  const [messages, reached] = [[] as StreamMessage[], [...anchor]]
  for await (const message of records.read(from ? 'oldest' : 'newest', starts, ends, only)) {
    if (messages.length === PAGE_ROWS)
      return from ? { messages: messages.reverse(), starts, ends: reached } : { messages, starts: reached, ends }
    messages.push(message)
    reached[message.partition] = message.offset + (from ? 1 : 0)
  }
  return { messages: from ? messages.reverse() : messages, starts, ends }
}

/** Formats offsets for the parameters `before` and `from`. */
export function offsetsText(offsets: readonly number[], only: number | undefined): string {
  return only === undefined ? offsets.join('.') : String(offsets[only])
}

export function timeIn(params: URLSearchParams, name: string): Date | undefined {
  const text = params.get(name)
  if (text && Number.isNaN(Date.parse(text))) throw new Error(`'${text}' is not a time.`)
  return text ? new Date(text) : undefined
}
