/**
 * Serves the queries `locate`, `find`, `list` and `peek` for the messages that a stream group has not read from its
 * stream yet. Streams have no index of message ids, so the stream is scanned, a part in each query. The scan reads the
 * delayed messages first and then each partition, so it does not miss a message that becomes due meanwhile.
 */

import { MeshError } from '../../../../wire/errors.ts'
import type { OutgoingDelivery } from '../../../../wire/frames/deliver.ts'
import { historyOf } from '../../../../wire/message/dead-letter-history.ts'
import type { QueuedMessage, UnreadPosition } from '../../../../wire/model/queued-message.ts'
import { nextTurn, runInSlices, TimeSlice } from '../../../base/time-slice.ts'
import { entryIndexOf, type JobId, jobKey, type UnreadCopy, type UnreadView } from '../../../machine/index.ts'
import { MessageReader } from '../../../replica/body-reader.ts'
import { PAGE_BYTES_MAX } from '../../reads/partition-reader.ts'
import { cursorText, type MessageSource, readCursor, SEARCH_MS } from '../message-source.ts'
import { PEEK_BYTES_MAX } from '../peek.ts'

/**
 * The position of a scan. `offset` is the next offset to read. `end` is the partition's end offset at the time when the
 * scan began that partition, or 0 if it has not begun yet.
 */
type Progress = readonly [partition: number, offset: number, end: number]
/**
 * A special partition number in a scan's cursor. It means that the scan is reading the stream's delayed messages, which
 * are in no partition yet. The cursor's offset is then a log index.
 */
const DELAYED = -1
const CURSOR_KIND = 'unread'

const FIRST_UNREAD = cursorText(CURSOR_KIND, [0, 0, 0])

export interface UnreadPage {
  readonly messages: (QueuedMessage & { readonly queue: string })[]
  readonly next?: string
}

interface Scanned {
  readonly messages: readonly { readonly message: OutgoingDelivery; readonly location: UnreadPosition }[]
  readonly next: Progress
}

export function isUnreadCursor(after: string | undefined): after is string {
  return after?.startsWith(CURSOR_KIND) === true
}

/**
 * Finds the messages with these ids in a stream. For each message, returns a row for each group in `view` that has not
 * read it yet.
 */
export async function locateUnread(
  source: MessageSource,
  view: UnreadView,
  ids: readonly JobId[],
  { after, withBodies = false }: { readonly after?: string | undefined; readonly withBodies?: boolean },
): Promise<UnreadPage> {
  const messages: UnreadPage['messages'] = []
  if (ids.length === 0) return { messages }
  const sought = new Set(ids.map(jobKey))
  const sequences = new Set(ids.map(({ sequence }) => sequence))
  // The scan can skip everything before the oldest publisher's session was opened, since no message is older than its
  // session.
  const sinceIndex = Math.min(...ids.map(({ session }) => entryIndexOf(session)))
  const endMs = source.clock.now() + SEARCH_MS
  for await (const part of scan(source, view, after === undefined ? [DELAYED, 0, 0] : progressOf(after), sinceIndex)) {
    for (const { message, location } of part.messages) {
      if (!sequences.has(message.sequence) || !sought.has(jobKey(message))) continue
      const copies = view.copiesAt(location, message.topic)
      // Stop looking for a message once it is found, unless it is a dead letter: a stream has one copy for each queue
      // that dead-lettered the message.
      if (copies.length > 0 && historyOf(message.message) === undefined) sought.delete(jobKey(message))
      messages.push(...copies.map((copy) => rowOf(message, copy, withBodies)))
    }
    if (sought.size === 0) break
    const isFull = withBodies && messages.length > 0
    if (isFull || source.clock.now() >= endMs) return { messages, next: cursorText(CURSOR_KIND, part.next) }
  }
  return { messages }
}

/**
 * Lists the messages that a stream group has not read yet, partition by partition, without delayed ones. `listed` has
 * the messages that are already in the answer, which is filled up to `most` messages.
 */
export async function listUnread(
  source: MessageSource,
  view: UnreadView,
  listed: readonly OutgoingDelivery[],
  most: number,
  after = FIRST_UNREAD,
): Promise<UnreadPage> {
  const messages: UnreadPage['messages'] = []
  const endMs = source.clock.now() + SEARCH_MS
  let bytes = listed.reduce((sum, { message }) => sum + message.length, 0)
  for await (const part of scan(source, view, progressOf(after), 0)) {
    for (const { message, location } of part.messages) {
      const [copy] = view.copiesAt(location, message.topic)
      if (copy === undefined || !('offset' in location)) continue
      const count = listed.length + messages.length
      bytes += message.message.length
      if (count >= most || (count > 0 && bytes > PEEK_BYTES_MAX)) {
        return { messages, next: cursorText(CURSOR_KIND, [location.partition, location.offset, 0]) }
      }
      messages.push(rowOf(message, copy, true))
    }
    if (source.clock.now() >= endMs) return { messages, next: cursorText(CURSOR_KIND, part.next) }
  }
  return { messages }
}

async function* scan(
  source: MessageSource,
  view: UnreadView,
  from: Progress,
  sinceIndex: number,
): AsyncGenerator<Scanned> {
  if (from[0] === DELAYED) yield* scanDelayed(source, view, Math.max(from[1], sinceIndex))
  let [partition, offset, end] = from[0] === DELAYED ? [0, 0, 0] : from
  for (let range = view.range(partition, sinceIndex); range !== undefined; range = view.range(partition, sinceIndex)) {
    offset = Math.max(offset, range.first)
    end = Math.min(end || range.end, range.end)
    if (offset >= end) {
      ;[partition, offset, end] = [partition + 1, 0, 0]
      continue
    }
    const read = { ...view.source, partition, offset, end, bytesMax: PAGE_BYTES_MAX, withAborted: false }
    const page = await source.partitions.read(read).catch((error: unknown) => {
      // If retention has removed the offset during the read, continue at the partition's new first offset.
      const isGone = error instanceof MeshError && error.code === 'OffsetGone'
      if (!isGone || view.range(partition, sinceIndex)!.first <= offset) throw error
    })
    if (page === undefined) continue
    const offsets = page.ranges.flatMap(([, first, count]) => Array.from({ length: count }, (_, i) => first + i))
    const last = page.lost ?? page.ranges.at(-1)
    offset = last === undefined ? end : last[1] + last[2]
    const messages = page.messages.map((message, i) => ({ message, location: { partition, offset: offsets[i]! } }))
    yield { messages, next: [partition, offset, end] }
    await nextTurn(source.clock)
  }
}

async function* scanDelayed(
  { bodies, clock }: MessageSource,
  view: UnreadView,
  sinceIndex: number,
): AsyncGenerator<Scanned> {
  const byIndex = await runInSlices(clock, view.delayed(sinceIndex))
  const reader = new MessageReader()
  const slice = new TimeSlice(clock)
  for (const index of Float64Array.from(byIndex.keys()).sort()) {
    const entry = bodies.isLost(index) ? undefined : await bodies.entryAt(index)
    const messages: Scanned['messages'][number][] = []
    for (const { range, isByClock } of byIndex.get(index)!) {
      for (let { position } = range; position < range.position + range.count; position++) {
        const message = entry && reader.read(entry, position, 1)
        if (message !== undefined)
          messages.push({ message, location: { index, position, dueMs: range.dueMs, isByClock } })
      }
    }
    yield { messages, next: [DELAYED, index + 1, 0] }
    if (!slice.isOver) continue
    await nextTurn(clock)
    slice.begin()
  }
}

function progressOf(after: string): Progress {
  return readCursor(after, CURSOR_KIND, 3).map(Math.trunc) as unknown as Progress
}

function rowOf(
  message: OutgoingDelivery,
  { handle, ...copy }: UnreadCopy,
  withBody: boolean,
): UnreadPage['messages'][number] {
  // Extract the dead-letter records only if the body is left out. Otherwise the client decodes them from the message
  // itself.
  const deaths = withBody ? undefined : historyOf(message.message)?.deaths
  return {
    ...message,
    ...copy,
    // Copy the body, because a view would keep its whole log entry or segment page in memory.
    message: withBody ? new Uint8Array(message.message) : new Uint8Array(0),
    ...(deaths && { deaths }),
    state: copy.untilMs === undefined ? 'ready' : 'delayed',
    handle: { index: 0, position: 0, unread: handle },
    isDead: false,
    failures: 0,
  }
}
