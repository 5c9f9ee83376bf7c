/** Answers `list`: a page of the messages of a queue, with their bodies and errors from the log. */
import { MeshError } from '../../../wire/errors.ts'
import type { QueryRequest } from '../../../wire/frames/queries.ts'
import { limits } from '../../../wire/limits.ts'
import { type MessagePage, messageStates, type QueuedMessage } from '../../../wire/model/queued-message.ts'
import { runInSlices } from '../../base/time-slice.ts'
import type { DeadLetterFilter, ListCursor, Machine, QueuedCopy, UnreadView } from '../../machine/index.ts'
import { MessageReader } from '../../replica/body-reader.ts'
import { deadLetterInfo, recordBytes, withDeadLetterRecords } from '../dead-letter-info.ts'
import { cursorText, type MessageSource, readCursor } from './message-source.ts'
import { PEEK_BYTES_MAX, readDeadLetterRecords } from './peek.ts'
import { isUnreadCursor, listUnread } from './unread/scan.ts'

const NO_BODY = new Uint8Array(0)

/** Returns undefined if there is no such queue. Throws MeshError Validation for an invalid state or cursor. */
export async function listMessages(
  source: MessageSource,
  { name = '', state = 'ready', after, descending, max = limits.namedMessagesMax }: QueryRequest<'list'>,
  filter: DeadLetterFilter,
): Promise<MessagePage | undefined> {
  if (!messageStates.includes(state))
    throw new MeshError('Validation', `state is not one of ${messageStates.join(', ')}`)
  const most = Math.max(1, Math.min(max, limits.namedMessagesMax))
  const { machine, clock } = source
  const unread = state === 'ready' ? unreadOf(machine, name, filter) : undefined
  if (descending && state !== 'ready')
    throw new MeshError('Validation', 'only ready messages can be listed newest first')
  if (descending && unread !== undefined)
    throw new MeshError(
      'Precondition',
      `the messages of the group '${name}' cannot be listed newest first: read its stream`,
    )
  const kind = descending ? 'newest' : state
  if (unread !== undefined && isUnreadCursor(after)) return await listUnread(source, unread, [], most, after)
  const cursor = after === undefined ? undefined : (readCursor(after, kind, 4) as unknown as ListCursor)
  // Ask for one message more than the page holds, to find out whether there is another page.
  const listing = descending
    ? machine.queues.listNewest(name, cursor, most + 1, filter)
    : machine.queues.list(name, state, cursor, most + 1, filter)
  if (listing === undefined) return undefined
  const listed = await runInSlices(clock, listing)
  const copies = listed.slice(0, most).map(({ copy }) => copy)
  const { messages, read } = await readCopies(source, name, copies, true)
  if (read < listed.length) return { messages, next: cursorText(kind, listed[read - 1]!.cursor) }
  const rest = unread && (await listUnread(source, unread, messages, most))
  return { ...rest, messages: [...messages, ...(rest?.messages ?? [])] }
}

/** Undefined if the queue is not a group, or if a dead-letter filter is set: no unread message is a dead letter. */
export function unreadOf(machine: Machine, name: string, filter: DeadLetterFilter): UnreadView | undefined {
  return matchesAll(filter) ? machine.streamGroups.unread('group', name) : undefined
}

export function matchesAll({ origin, reason, isVisible }: DeadLetterFilter): boolean {
  return (origin ?? reason ?? isVisible) === undefined
}

/**
 * Reads the queued messages that `copies` refer to from the log, as many as fit into one answer and at least one.
 * `read` is how many of `copies` were processed. A message that left its queue meanwhile may be missing.
 */
export async function readCopies(
  { machine, bodies }: MessageSource,
  queue: string,
  copies: readonly QueuedCopy[],
  withBodies: boolean,
): Promise<{ readonly messages: QueuedMessage[]; readonly read: number }> {
  const reader = new MessageReader()
  const messages: QueuedMessage[] = []
  // Ask the state before the first read of the log, during which a job may end.
  const holds = copies.map(({ handle }) => machine.queues.holdsDedupId(queue, handle))
  let bytes = 0
  for (const [read, { deaths, lastError: errorAt, ...copy }] of copies.entries()) {
    const entry = await bodies.entryAt(copy.handle.index)
    const found = entry && reader.read(entry, copy.handle.position, copy.attempt)
    if (found === undefined) continue
    const dedupId = reader.readDedupId(entry!, copy.handle.position)
    const dedup = dedupId !== undefined && { dedupId, ...(holds[read] && { holdsDedupId: true as const }) }
    const published = { ...found, message: withBodies ? new Uint8Array(found.message) : NO_BODY }
    const infos = withBodies
      ? await readDeadLetterRecords(bodies, deaths, published)
      : deaths.map((death) => deadLetterInfo(death, undefined, published))
    const errorEntry = withBodies ? errorAt && (await bodies.entryAt(errorAt.index)) : undefined
    const lastError = errorEntry && reader.readError(errorEntry, errorAt!.position)
    bytes += published.message.length + recordBytes([...infos, lastError ?? {}])
    if (messages.length > 0 && bytes > PEEK_BYTES_MAX) return { messages, read }
    const message = deaths.length === 0 ? published : withDeadLetterRecords(published, deaths, infos)
    messages.push({ ...message, ...copy, ...dedup, ...(lastError && { lastError }) })
  }
  return { messages, read: copies.length }
}
