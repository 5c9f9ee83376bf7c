/** Answers `list`: a page of the messages of a queue, with their bodies and errors from the log. */
import type { Clock } from '../../../raft/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { Query } from '../../../wire/frames/session.ts'
import { limits } from '../../../wire/limits.ts'
import { type MessagePage, messageStates, type QueuedMessage } from '../../../wire/model/queued-message.ts'
import { runInSlices } from '../../base/time-slice.ts'
import { type BodyReader, MessageReader } from '../../group/body-reader.ts'
import type { DeadLetterFilter, ListCursor, Machine, QueuedCopy } from '../../machine/index.ts'
import { deadLetterInfo, deathBytes, withDeaths } from '../dead-letter-info.ts'
import { PEEK_BYTES_MAX, readDeaths } from './peek.ts'

/** What the queries about single messages read. */
export interface MessageSource {
  readonly machine: Machine
  readonly bodies: BodyReader
  readonly clock: Clock
}

const NO_BODY = new Uint8Array(0)

/** Undefined: there is no such queue. Throws MeshError Validation. */
export async function listMessages(
  { machine, bodies, clock }: MessageSource,
  { name = '', state = 'ready', after, max = limits.namedMessagesMax }: Query,
  filter: DeadLetterFilter,
): Promise<MessagePage | undefined> {
  if (!messageStates.includes(state))
    throw new MeshError('Validation', `state is not one of ${messageStates.join(', ')}`)
  const most = Math.max(1, Math.min(max, limits.namedMessagesMax))
  const cursor = after === undefined ? undefined : (readCursor(after, state, 4) as unknown as ListCursor)
  // One more message shows whether there is another page.
  const listing = machine.list(name, state, cursor, most + 1, filter)
  if (listing === undefined) return undefined
  const listed = await runInSlices(clock, listing)
  const copies = listed.slice(0, most).map(({ copy }) => copy)
  const { messages, read } = await readCopies(bodies, copies, true)
  return read < listed.length ? { messages, next: cursorText(state, listed[read - 1]!.cursor) } : { messages }
}

export function cursorText(kind: string, numbers: readonly number[]): string {
  return [kind, ...numbers].join('_')
}

/** Returns the numbers of a cursor from `cursorText`, at least `count`. Throws MeshError Validation. */
export function readCursor(text: string, kind: string, count: number): number[] {
  const [found, ...rest] = text.split('_', count + 2 * limits.namedMessagesMax)
  const numbers = rest.map(Number)
  if (found === kind && numbers.length >= count && numbers.every(Number.isFinite)) return numbers
  throw new MeshError('Validation', `after is not the 'next' of an earlier page of ${kind} messages`)
}

/**
 * Reads the messages from the log, as many as fit into one answer and at least one. `read` is the number of copies that
 * were processed. A message that left its queue meanwhile may be missing.
 */
export async function readCopies(
  bodies: BodyReader,
  copies: readonly QueuedCopy[],
  withBodies: boolean,
): Promise<{ readonly messages: QueuedMessage[]; readonly read: number }> {
  const reader = new MessageReader()
  const messages: QueuedMessage[] = []
  let bytes = 0
  for (const [read, { deaths, lastError: errorAt, ...copy }] of copies.entries()) {
    const entry = await bodies.entryAt(copy.handle.index)
    const found = entry && reader.read(entry, copy.handle.position, copy.attempt)
    if (found === undefined) continue
    const published = { ...found, message: withBodies ? found.message.slice() : NO_BODY }
    const infos = withBodies
      ? await readDeaths(bodies, deaths, published)
      : deaths.map((death) => deadLetterInfo(death, undefined, published))
    const errorEntry = withBodies ? errorAt && (await bodies.entryAt(errorAt.index)) : undefined
    const lastError = errorEntry && reader.readError(errorEntry, errorAt!.position)
    bytes += published.message.length + deathBytes([...infos, lastError ?? {}])
    if (messages.length > 0 && bytes > PEEK_BYTES_MAX) return { messages, read }
    const message = deaths.length === 0 ? published : withDeaths(published, deaths, infos)
    messages.push({ ...message, ...copy, ...(lastError && { lastError }) })
  }
  return { messages, read: copies.length }
}
