/** Commands on single messages: remove, promote and redrive. */

import { deathReasons } from '../../../wire/frames/deliver.ts'
import { isCount, isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import { queueNameProblem } from '../../../wire/model/names.ts'
import type { Need } from '../../../wire/model/permissions/decisions.ts'
import { ownDedupId } from '../../../wire/model/permissions/principal.ts'
import type { MessageHandle, RememberedId } from '../../../wire/model/queued-message.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import { SINGLE_MESSAGE_WORK } from '../base/constants.ts'
import { releaseDedupId } from '../delivery/dedup.ts'
import { watchRemoval } from '../delivery/dispatch.ts'
import { capacityOf } from '../delivery/overflow.ts'
import { transfer } from '../delivery/redrive.ts'
import type { Value } from '../entry/msgpack-reader.ts'
import { purgeDeadLetters } from '../lifecycle/dead-letters.ts'
import { recreateList } from '../lifecycle/recreate-list.ts'
import { type Located, locate, promoteMessage, removeMessage } from '../lifecycle/single-messages.ts'
import { removeUnread } from '../lifecycle/unread-messages.ts'
import { denyQueue, mayHaveDeadLettersOf } from '../routing/authorize.ts'
import { onlyFromStream } from '../routing/streams.ts'
import { senderOf } from '../state/objects/senders.ts'
import type { Rejection } from '../state/outcomes.ts'
import { protectionRejection } from '../state/protection.ts'
import { withEstimatedSize } from '../state/size-estimate.ts'
import type { Queue, Session, State } from '../state/state.ts'
import { redriveUser } from './permissions.ts'
import { type CommandResult, invalid, noSuchQueue, notYours, onQueue } from './result.ts'

export const removeMessages = onQueue((context, queue, session, { messages, release, deadLetters }) => {
  if (deadLetters !== undefined && context.state.rules.countsDeadLettersForCreator) {
    return protectionRejection(context.state, queue) ?? removeDeadLetters(context.state, queue, session, deadLetters)
  }
  if (release !== undefined && !isRememberedId(release)) return invalid('release is not a dedupId with its message')
  const user = restrictedUser(context.state, session, queue)
  const unread = user === '' ? removeFromStream(context.state, queue, messages) : 0
  if (typeof unread !== 'number') return unread
  let count = unread
  let parents = 0
  const rejection = forEachNamed(context.state, queue, messages, user, 'configure', (each) => {
    if (context.state.rules.resumesFlows && context.state.flows.at(queue, each.range)?.isParent) parents++
    removeMessage(context, queue, each)
    count++
  })
  if (count > 0 && release !== undefined && user === '') {
    const dedupId = ownDedupId(senderOf(context.state, release.session) ?? '', release.dedupId)
    releaseDedupId(context.state, queue, { dedupId, session: release.session, sequence: release.sequence })
  }
  return rejection ?? { result: { count, ...(parents > 0 && { parents }) } }
})

export const promoteMessages = onQueue((context, queue, session, { messages }) => {
  let count = 0
  const rejection = forEachNamed(
    context.state,
    queue,
    messages,
    restrictedUser(context.state, session, queue),
    'configure',
    (each) => {
      if (promoteMessage(context, queue, each)) count++
    },
  )
  return rejection ?? { result: { count } }
})

export const redriveMessages = onQueue((context, queue, session, fields) => {
  const { state } = context
  const { messages, to: name } = fields
  const continuesParents = state.rules.resumesFlows && fields.continuesParents === true
  if (name !== undefined && typeof name !== 'string') return invalid('the name of a queue is not a string')
  const to = name === undefined ? undefined : state.queues.get(name)
  if (name !== undefined && (to === undefined || queueNameProblem(name) !== undefined)) return noSuchQueue(name)
  if (to?.owner !== undefined && to.owner !== session) return notYours(to)
  if (to === queue) return { code: 'Precondition', message: `the messages are in the queue '${queue.name}' already` }
  if (to?.group !== undefined) return onlyFromStream(to.name)
  const user = session.user === '' ? '' : redriveUser(state, session, { queue: queue.name, to: name })
  const result = { count: 0, full: 0, orphaned: 0 }
  const rejection = forEachNamed(state, queue, messages, user, to === undefined ? 'write' : 'read', (each) => {
    const { metadata } = each.range
    if (each.is !== 'ready' || !metadata?.isDead || queue.backlog.expiresMsOf(metadata) <= state.timeMs) return
    const origin = metadata.deaths[0]!.queue
    const target = to ?? state.queues.get(origin) ?? recreateList(context, each.range, user)
    if (target === undefined || target === queue) result.orphaned++
    else if (capacityOf(state, target, withEstimatedSize(queue, metadata)!.bytes) <= 0) result.full++
    else {
      each.remove()
      transfer(context, { queue, isMove: false, at: origin, continuesParents }, target, each.range)
      watchRemoval(state, queue)
      result.count++
    }
  })
  return rejection ?? { result }
})

/**
 * Deletes the dead letters that came from the queue `origin`. A user without `configure` for the dead-letter queue
 * needs `write` or `configure` for `origin`.
 */
function removeDeadLetters(state: State, queue: Queue, session: Session, choice: Value): CommandResult {
  if (!isObject(choice)) return invalid('deadLetters is not a map')
  const { origin, max } = choice
  if (typeof origin !== 'string') return invalid('the name of a queue is not a string')
  const problem = queueNameProblem(origin)
  if (problem !== undefined) return invalid(problem)
  const reason = deathReasons.find((each) => each === choice.reason)
  if (reason !== choice.reason) return invalid(`reason is not one of ${deathReasons.join(', ')}`)
  if (!isCount(max)) return invalid('max is not a whole number from 0 on')
  const user = restrictedUser(state, session, queue)
  const isAllowed = (letter: MessageRange | undefined) =>
    user === '' ||
    // `write` is enough: a user with `write` could also remove the dead letters by redriving and acking them.
    (['configure', 'write'] as const).some((need) =>
      mayHaveDeadLettersOf(state, user, origin, letter?.metadata?.deaths[0]?.owner, need),
    )
  if (!isAllowed(queue.backlog.deadLetters?.firstOf(origin, reason))) {
    return { code: 'Forbidden', message: `the user '${user}' may not remove the dead letters of the queue '${origin}'` }
  }
  return { result: { count: purgeDeadLetters(state, queue, { origin, reason, max: max as number, isAllowed }) } }
}

/** If the queue is a stream group, removes the named messages that it has not read yet. Returns their number. */
function removeFromStream(state: State, { group }: Queue, handles: Value): number | Rejection {
  if (!state.rules.removesUnreadMessages || group === undefined || !areHandles(handles)) return 0
  const unread = handles.filter((handle) => handle.unread !== undefined).map((handle) => handle.unread!)
  if (!(unread as Value[]).every(isUnreadHandle)) return invalid('unread is not the place of a message in a stream')
  return unread.length === 0 ? 0 : removeUnread(state, group, unread)
}

/**
 * Returns the session's user if that user lacks `configure` for the queue, and '' otherwise. Such a *restricted* user
 * may act only on dead letters, and needs a permission for the queues that they came from.
 */
function restrictedUser(state: State, session: Session, queue: Queue): string {
  return denyQueue(state, session, 'configure', queue.name) === undefined ? '' : session.user
}

/**
 * Calls `visit` for each message that the client's handles locate in the queue. All handles are validated first. If
 * `user` is not empty, each message must also be a dead letter, and `user` must have the permission `need` for the
 * queue that it came from.
 */
function forEachNamed(
  state: State,
  queue: Queue,
  handles: Value,
  user: string,
  need: Need,
  visit: (message: Located) => void,
): Rejection | undefined {
  if (!areHandles(handles)) return invalid(`messages is not a list of 1 to ${limits.namedMessagesMax} handles`)
  state.workUnits += SINGLE_MESSAGE_WORK * handles.length
  if (user !== '' && handles.some((handle) => isBarred(state, user, need, locate(queue, handle)))) {
    return { code: 'Forbidden', message: `a message is not a dead letter of a queue of the user '${user}'` }
  }
  for (const handle of handles) {
    const message = locate(queue, handle)
    if (message !== undefined) visit(message)
  }
  return undefined
}

function isBarred(state: State, user: string, need: Need, message: Located | undefined): boolean {
  if (message === undefined) return false
  const record = message.range.metadata?.isDead ? message.range.metadata.deaths[0] : undefined
  return record === undefined || !mayHaveDeadLettersOf(state, user, record.queue, record.owner, need)
}

function areHandles(value: Value): value is readonly (Value & MessageHandle)[] {
  return Array.isArray(value) && value.length >= 1 && value.length <= limits.namedMessagesMax && value.every(isHandle)
}

export function isHandle(value: Value): boolean {
  if (!isObject(value)) return false
  const { index, position, orderIndex = 0, orderNumber = 0, level = 0, consumer = 0, dueMs = 0, key, list } = value
  return (
    [index, position, orderIndex, orderNumber, level, consumer].every(isCount) &&
    Number.isFinite(dueMs) &&
    [key, list].every((text) => text === undefined || typeof text === 'string')
  )
}

function isUnreadHandle(value: Value): boolean {
  if (!isObject(value)) return false
  const { queue, partition, offset, index, position, dueMs, isByClock } = value
  if ('offset' in value) return [queue, partition, offset].every(isCount)
  return [queue, index, position].every(isCount) && Number.isFinite(dueMs) && typeof isByClock === 'boolean'
}

function isRememberedId(value: Value): value is Value & RememberedId {
  if (!isObject(value)) return false
  const { dedupId, session, sequence } = value
  return typeof dedupId === 'string' && dedupId.length <= limits.nameBytesMax && isCount(session) && isCount(sequence)
}
