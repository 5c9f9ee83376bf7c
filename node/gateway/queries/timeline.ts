/** Answers the query `timeline` from the node's journal, with only what the session's user may see. */
import { MeshError } from '../../../wire/errors.ts'
import type { FoundMessage, QueryRequest } from '../../../wire/frames/queries.ts'
import { deliveredDestination } from '../../../wire/model/destination.ts'
import {
  type AttemptRow,
  type CopyRow,
  type MessageRow,
  TIMELINE_TEXT_CHARS_MAX,
  type TimelineAnswer,
  type TimelineClient,
} from '../../../wire/model/management/timeline.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import type { Asker, Findings, Place, Viewer } from '../../journal/findings.ts'
import type { ClientSession } from '../client-session.ts'
import type { QueryContext } from './table/row.ts'

type Found = Findings['messages'][number]
type MessageId = Pick<Found, 'session' | 'sequence'>

/** For a message that the user is already known to see. */
const SEES_ALL: Viewer = { seesCopy: () => true, seesStream: () => true, seesUnrouted: true }

export async function readTimeline(
  { name: text = '', message }: QueryRequest<'timeline'>,
  context: QueryContext,
): Promise<TimelineAnswer> {
  const { node, session } = context
  const { node: name } = node.report.status() as { node: string }
  if (!node.journal.isEnabled)
    throw new MeshError('Precondition', `the node ${name} keeps no journal, since its journalBytesMax is 0`)
  if (text.length > TIMELINE_TEXT_CHARS_MAX)
    throw new MeshError('Validation', 'the id or key of a timeline is too long')
  const sought = { ...(text !== '' && { text }), ...(message && { id: idOf(message) }) }
  const { messages, sinceMs, gaps, isTruncated } = await node.journal.lookUp(
    sought,
    viewerOf(context),
    askerOf(session),
  )
  return { messages: messages.map((each) => messageRow(each, session)), sinceMs, gaps, isTruncated, node: name }
}

/** Adds the publisher to an answer of `find` that shows the message's publication. */
export async function withPublisher(
  found: FoundMessage,
  message: MessageId,
  { machine, node, session }: QueryContext,
): Promise<FoundMessage> {
  if (found.published === undefined) return found
  const known =
    machine.sessions.get(message.session) ??
    (await node.journal.lookUp({ id: idOf(message), isAlone: true }, SEES_ALL, askerOf(session))).messages[0]?.publisher
  const publisher = shownClient(known, session)
  return publisher === undefined ? found : { ...found, published: { ...found.published, publisher } }
}

/** All customers of a user count as one, since there may be thousands of them. */
function askerOf(session: ClientSession): Asker {
  return { user: userNameOf(session.principal), isGone: () => !session.socket.open }
}

function idOf({ session, sequence }: MessageId): MessageId {
  return { session, sequence }
}

/** The queues and streams may be gone, and their names may have other owners now. So it decides by what was recorded. */
function viewerOf({ machine, session, permissions }: QueryContext): Viewer {
  const isAdmin = session.may('admin')
  const reads = ({ queue, owner, stream }: Place) => {
    // The permission for a group's name follows a denial of its stream only while the group exists.
    const source = machine.users.sourceOf(queue)
    const isCheckedByName = owner === undefined && typeof source === 'object' && source.stream === stream
    if (stream !== undefined && !isCheckedByName && !session.may('read stream', stream)) return false
    if (owner === undefined) return session.may('read', queue)
    if (isAdmin || owner.session === session.attachment.session) return true
    return owner.user !== '' && owner.user === session.principal && permissions.seesOrigin(queue, owner.user)
  }
  return {
    seesCopy: (place, origin) =>
      reads(place) ||
      (origin !== undefined &&
        machine.queues.keepsDeadLetters(place.queue) &&
        permissions.seesOrigin(origin.queue, origin.owner?.user)),
    seesStream: (stream) => session.may('read stream', stream),
    seesUnrouted: isAdmin,
  }
}

/** Users need `observe`. Without it, a customer learns no names of the backend's instances or of other customers. */
function shownClient(client: TimelineClient | undefined, session: ClientSession): TimelineClient | undefined {
  if (client === undefined) return undefined
  const { name, user } = client
  if (session.may('observe')) return user ? { name, user } : { name }
  return session.isCustomer && user !== session.principal ? undefined : { name }
}

function messageRow(found: Found, session: ClientSession): MessageRow {
  const publisher = shownClient(found.publisher, session)
  return {
    ...idOf(found),
    matchedBy: found.matchedBy,
    ...deliveredDestination(found.topic),
    wallMs: found.timestampMs,
    ...(publisher && { publisher }),
    streams: found.streams,
    copies: found.copies.map((copy) => copyRow(copy, session)),
    ...(found.isPartial && { isPartial: true }),
  }
}

function copyRow(copy: Found['copies'][number], session: ClientSession): CopyRow {
  const { queue, end, reason, endedMs, state, holder, heldSinceMs = copy.arrivedMs } = copy
  const consumerOf = (client: TimelineClient | undefined) => {
    const consumer = shownClient(client, session)
    return consumer && { consumer }
  }
  const attempts = copy.attempts.map(
    ({ consumer, outcome, ...attempt }): AttemptRow => ({
      ...attempt,
      ...consumerOf(consumer),
      outcome: outcome === 'timedOut' ? 'timeout' : outcome,
    }),
  )
  if (state === 'held') {
    const attempt = copy.heldAttempt ?? 1
    attempts.push({ attempt, ...consumerOf(holder), startedMs: heldSinceMs, outcome: 'running' })
  }
  const by = shownClient(copy.by, session)
  return {
    queue,
    attempts,
    end,
    ...(reason !== undefined && { reason }),
    ...(state !== undefined && { state }),
    ...(state === 'delayed' && copy.untilMs !== undefined && { untilMs: copy.untilMs }),
    ...(endedMs !== undefined && { endedMs }),
    ...(by && { by }),
  }
}
