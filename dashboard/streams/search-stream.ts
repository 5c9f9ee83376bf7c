/** Searches the keys, headers and bodies of a stream's messages in the browser. */
import type { ReadFrom, Stream, StreamMessage } from '../../client/browser.ts'
import { decodingError, textOf, valueText } from '../messages/body-text.ts'

/** A search pauses at the first of these limits. */
const MATCHES_MAX = 50
const MESSAGES_MAX = 1_000_000
const BYTES_MAX = 256 * 1024 * 1024
const PROGRESS_MESSAGES = 2_000

export interface SearchProgress {
  readonly searched: number
  /** Sorted by time. */
  readonly matches: readonly StreamMessage[]
  readonly isRunning: boolean
  /** The position after which a paused search continues. */
  readonly after?: string
}

export async function* searchStream(
  stream: Stream,
  text: string,
  from: ReadFrom,
  signal: AbortSignal,
): AsyncGenerator<SearchProgress> {
  const sought = text.toLowerCase()
  let [searched, bytes, matches] = [0, 0, [] as StreamMessage[]]
  for await (const message of stream.read({ from, follow: false, onGap() {}, signal })) {
    const texts = [message.key ?? '']
    if (decodingError(message) === undefined) {
      bytes += message.raw.length
      texts.push(
        textOf(message, 0),
        ...Object.entries(message.headers).map(([name, value]) => `${name}: ${valueText(value)}`),
      )
    }
    if (texts.some((each) => each.toLowerCase().includes(sought)))
      matches = [...matches, message].sort((a, b) => a.timestamp.getTime() - b.timestamp.getTime())
    if (++searched === MESSAGES_MAX || bytes >= BYTES_MAX || matches.length === MATCHES_MAX)
      return yield { searched, matches, isRunning: false, after: message.position }
    if (searched % PROGRESS_MESSAGES === 0) yield { searched, matches, isRunning: true }
  }
  yield { searched, matches, isRunning: false }
}
