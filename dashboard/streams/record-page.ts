/** Reads the page of a stream's records that a URL names. */

import type { Client, StreamMessage } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import { count } from '../format.ts'
import { Records } from './records.ts'

const PAGE_ROWS = 20

export interface RecordPage {
  /** The messages of the page, the newest first. */
  readonly messages: readonly StreamMessage[]
  /** The page has all records from `starts` up to `ends` (exclusive). Both have an offset for each partition. */
  readonly starts: readonly number[]
  readonly ends: readonly number[]
  /** The message that a jump has led to, which is the first one. */
  readonly target?: StreamMessage
  /** Says why a jump has not found exactly what it has sought. */
  readonly note?: string
}

/**
 * The page ends at the offsets `before`, or begins at the offsets `from`. A jump to a `time`, to the offset `at` or to a
 * Redis `entry` shows its target and the records before it. Without these parameters the page has the newest records. It
 * covers all partitions, or `only` one.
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
  if (timeMs !== undefined) {
    const page = await jump(records, await records.offsetsAt(timeMs, only), only)
    return page.target ? page : { ...page, note: 'No message is from this time or later. These are the newest.' }
  }
  const offsetsIn = (name: string): number[] | undefined => {
    const text = params.get(name)
    if (text === null) return undefined
    if (!/^\d+(\.\d+)*$/.test(text)) throw new Error(`'${text}' is not a list of offsets.`)
    return [...new Array<number>(only ?? 0).fill(0), ...text.split('.').map(Number)]
  }
  const entryId = params.get('entry')
  const at =
    entryId === null ? offsetsIn('at') : [await RawClient.of(client).query('entryOffset', { name: stream, entryId })]
  if (at !== undefined) {
    const [partition, offset] = [only ?? 0, at[only ?? 0]]
    const page = await jump(records, records.clamp(at), partition)
    if (page.target?.offset === offset) return page
    const instead = page.target ? 'The next one is marked.' : 'These are the newest.'
    return {
      ...page,
      note: `No message has the offset ${count(offset ?? 0)}${page.target ? '' : ' or a later one'}. ${instead}`,
    }
  }
  const from = offsetsIn('from')
  const anchor = records.clamp(from ?? offsetsIn('before') ?? records.ends)
  return await readRows(records, from ? 'oldest' : 'newest', anchor, only, PAGE_ROWS)
}

/** Reads the first record at or after the offsets, and the records before them. */
async function jump(records: Records, offsets: readonly number[], only: number | undefined): Promise<RecordPage> {
  const { value: target } = await records.read('oldest', offsets, records.ends, only).next()
  if (!target) return await readRows(records, 'newest', records.ends, only, PAGE_ROWS)
  const { messages, starts } = await readRows(records, 'newest', offsets, only, PAGE_ROWS - 1)
  return { messages: [target, ...messages], starts, ends: offsets.with(target.partition, target.offset + 1), target }
}

/** Reads forwards from the offsets `anchor` if the order is `oldest`, and else backwards. */
async function readRows(
  records: Records,
  order: 'oldest' | 'newest',
  anchor: readonly number[],
  only: number | undefined,
  rows: number,
): Promise<RecordPage> {
  const isForwards = order === 'oldest'
  const [starts, ends] = isForwards ? [anchor, records.ends] : [records.firsts, anchor]
  const [messages, reached] = [[] as StreamMessage[], [...anchor]]
  for await (const message of records.read(order, starts, ends, only)) {
    if (messages.length === rows)
      return isForwards ? { messages: messages.reverse(), starts, ends: reached } : { messages, starts: reached, ends }
    messages.push(message)
    reached[message.partition] = message.offset + (isForwards ? 1 : 0)
  }
  return { messages: isForwards ? messages.reverse() : messages, starts, ends }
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
