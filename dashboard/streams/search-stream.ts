/** Searches the keys, headers and bodies of a stream's messages in the browser. */

import type { ReadFrom, Stream, StreamMessage } from '../../client/browser.ts'
import { keyNumber, keyTexts } from '../../wire/message/record-fields.ts'
import { valueText } from '../messages/body-text.ts'
import { contains, sizeOf } from '../messages/matches.ts'
import { byTime } from './records.ts'

/** A search pauses after this many matches, or once it has read `MESSAGES_MAX` messages or `BYTES_MAX` bytes. */
const MATCHES_MAX = 50
const MESSAGES_MAX = 1_000_000
const BYTES_MAX = 256 * 1024 * 1024
const PROGRESS_MESSAGES = 2_000

export interface SearchProgress {
  readonly searched: number
  /** The matching messages, sorted by time. */
  readonly matches: readonly StreamMessage[]
  readonly isRunning: boolean
  /** The position after which the search continues. Absent at the end of the stream. */
  readonly after?: string
}

/** Returns the test for the route's parameters `key`, which must be the whole key, and `search`. */
export function filterOf(params: URLSearchParams): (message: StreamMessage) => boolean {
  const [key, text] = [params.get('key'), params.get('search')]
  const hasKey = (message: StreamMessage) =>
    [message.key, keyNumber(message), ...keyTexts(message, valueText)].includes(key!)
  return (message) => (key === null || hasKey(message)) && (text === null || contains(message, text))
}

export async function searchStream(
  stream: Stream,
  isMatch: (message: StreamMessage) => boolean,
  from: ReadFrom,
  signal: AbortSignal,
  report: (progress: SearchProgress) => void,
): Promise<SearchProgress> {
  let [searched, bytes, matches] = [0, 0, [] as StreamMessage[]]
  for await (const message of stream.read({ from, follow: false, onGap() {}, signal })) {
    bytes += sizeOf(message)
    if (isMatch(message)) matches = [...matches, message].sort(byTime)
    if (++searched === MESSAGES_MAX || bytes >= BYTES_MAX || matches.length === MATCHES_MAX)
      return { searched, matches, isRunning: false, after: message.position }
    if (searched % PROGRESS_MESSAGES === 0) report({ searched, matches, isRunning: true, after: message.position })
  }
  return { searched, matches, isRunning: false }
}
