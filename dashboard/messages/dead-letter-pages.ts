/** Reads and searches the dead letters of several queues, newest first. */
import type { Client, ListedMessage, ListOptions, MeshError } from '../../client/browser.ts'
import { errorMatcher, errorTextOf } from '../../wire/model/management/error-groups.ts'
import { merge } from '../merge.ts'
import { contains, sizeOf } from './matches.ts'
import { deathOf } from './message-list.tsx'

/** A page ends at this many rows, or once `MESSAGES_MAX` messages or `BYTES_MAX` bytes were read for it. */
const PAGE_ROWS = 50
const MESSAGES_MAX = 100_000
const BYTES_MAX = 64 * 1024 * 1024
const PROGRESS_MESSAGES = 500
const LIST_MAX = 100

/** A queue that holds dead letters, and the filter for them. */
export interface Source extends Pick<ListOptions, 'origin' | 'reason'> {
  readonly queue: string
}

export interface DeadLetterRow {
  readonly queue: string
  readonly message: ListedMessage
}

export interface DeadLetterPage {
  readonly rows: readonly DeadLetterRow[]
  /** The number of messages that were read for this page and the earlier ones. */
  readonly searched: number
  /** `running`: this page is still being read. `paused`: it is complete, and more pages follow. `ended`: none do. */
  readonly state: 'running' | 'paused' | 'ended'
}

/** Yields the messages of all sources, the newest first. */
export function readDeadLetters(
  client: Client,
  sources: readonly Source[],
  signal?: AbortSignal,
  onSkipped?: () => void,
): AsyncGenerator<DeadLetterRow, void> {
  let forbidden = 0
  async function* list({ queue, ...filter }: Source): AsyncGenerator<DeadLetterRow> {
    let after: string | undefined
    try {
      for (let max = Math.ceil((PAGE_ROWS + 1) / sources.length); ; max = Math.min(2 * max, LIST_MAX)) {
        const page = await client.queue(queue).list({ ...filter, newestFirst: true, after, max, signal })
        for (const message of page.messages) yield { queue, message }
        after = page.next
        if (after === undefined) return
      }
    } catch (error) {
      // Skip deleted and forbidden queues, unless all are forbidden. A user may see counts without the messages.
      const { code } = error as MeshError
      if (code === 'Forbidden' ? ++forbidden === sources.length : code !== 'NotFound') throw error
      onSkipped?.()
    }
  }
  return merge(sources.map(list), (a, b) => timeOf(b).getTime() - timeOf(a).getTime())
}

export function isMatch({ message }: DeadLetterRow, text: string): boolean {
  const death = deathOf(message)
  const ofDeath = death === undefined ? [] : [death.queue, death.reason, errorTextOf(death)]
  if (death !== undefined && errorMatcher(text)(death)) return true
  return contains(message, text, [message.id, message.dedupId, message.topic, ...ofDeath])
}

/** Yields the pages of the messages that contain the text, and the progress of each page. */
export async function* deadLetterPages(
  client: Client,
  sources: readonly Source[],
  text: string,
): AsyncGenerator<DeadLetterPage, void> {
  let [rows, searched, read, bytes] = [[] as DeadLetterRow[], 0, 0, 0]
  for await (const row of readDeadLetters(client, sources)) {
    if (rows.length === PAGE_ROWS || read === MESSAGES_MAX || bytes >= BYTES_MAX) {
      yield { rows, searched, state: 'paused' }
      rows = []
      read = bytes = 0
    }
    if (isMatch(row, text)) rows = [...rows, row]
    bytes += sizeOf(row.message)
    read++
    if (++searched % PROGRESS_MESSAGES === 0) yield { rows, searched, state: 'running' }
  }
  yield { rows, searched, state: 'ended' }
}

export function timeOf({ message }: DeadLetterRow): Date {
  return deathOf(message)?.timestamp ?? message.timestamp
}
