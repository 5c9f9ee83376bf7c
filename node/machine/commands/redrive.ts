/** Commands that redrive dead letters, or move the messages of a queue to another one. */

import { deathReasons } from '../../../wire/frames/deliver.ts'
import { queueNameProblem } from '../../../wire/model/names.ts'
import { REDRIVES_MAX } from '../base/constants.ts'
import { endRedrive, freeRedriveSlot } from '../delivery/redrive.ts'
import { keepListsForSender } from '../delivery/transient.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { keepList } from '../lifecycle/queue-expiry.ts'
import { readyIn } from '../queries/groups.ts'
import { onlyFromStream } from '../routing/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { quotaRejection } from '../state/quotas.ts'
import { type Queue, Redrive, type Session, settingOf } from '../state/state.ts'
import { ownerOfRedrive } from '../state/usage/counters.ts'
import { redriveUser } from './permissions.ts'
import {
  type CommandResult,
  invalid,
  isIn,
  limitExceeded,
  noSuchQueue,
  notYours,
  onQueue,
  precondition,
} from './result.ts'

const PER_SECOND_MAX = 1_000_000

/** The highest value of a move's option `max`, which limits how many messages it transfers. */
const MOVED_MAX = 1_000_000_000

export const redrive = onQueue((context, queue, session, fields) => {
  const { to, origin, reason, perSecond, mayStop, inOrder, continuesParents } = fields
  return begin(context, queue, session, { to, origin, reason, perSecond, mayStop, inOrder, continuesParents }, false)
})

export const move = onQueue((context, queue, session, { to, perSecond, max, mayStop, inOrder, unread }) => {
  if (to === undefined) return invalid('a move has no queue to go to')
  if (max !== undefined && !isIn(max, MOVED_MAX)) return invalid(`max is not from 1 to ${MOVED_MAX}`)
  return begin(context, queue, session, { to, perSecond, max, mayStop, inOrder, unread }, true)
})

function begin(context: ApplyContext, queue: Queue, session: Session, fields: Fields, isMove: boolean): CommandResult {
  const { state } = context
  const { to: name, origin, reason, perSecond, max } = fields
  for (const each of [name, origin]) {
    if (each === undefined) continue
    if (typeof each !== 'string') return invalid('the name of a queue is not a string')
    const problem = queueNameProblem(each)
    if (problem !== undefined) return invalid(problem)
  }
  if (reason !== undefined && !isReason(reason)) return invalid(`reason is not one of ${deathReasons.join(', ')}`)
  if (perSecond !== undefined && !isIn(perSecond, PER_SECOND_MAX)) {
    return invalid(`perSecond is not from 1 to ${PER_SECOND_MAX}`)
  }
  const to = name === undefined ? undefined : state.queues.get(name as string)
  if (name !== undefined && to === undefined) return noSuchQueue(name as string)
  if (to?.owner !== undefined && to.owner !== session) return notYours(to)
  if (to === queue) return { code: 'Precondition', message: `the messages are in the queue '${queue.name}' already` }
  if (to?.group !== undefined && origin !== to.name) return onlyFromStream(to.name)
  const movesUnread = state.rules.movesUnreadMessages && fields.unread === true && queue.group !== undefined
  if (movesUnread && settingOf(state, queue, 'ttlMs') !== undefined) {
    const cause = `the ttlMs of the group '${queue.name}' would start for unread messages that cannot be moved at once`
    return precondition(`${cause}: remove that setting for the move`)
  }
  // A stream group fetches unread messages without a quota check, so check before moving them. Otherwise a user could
  // copy a stream without limit, by repeatedly seeking back and moving the messages out.
  const excess = movesUnread
    ? (quotaRejection(state, queue.creator, 'diskBytes') ?? quotaRejection(state, queue.creator, 'queuedMessages'))
    : undefined
  const user = isMove ? '' : redriveUser(state, session, { ...fields, queue: queue.name })
  const rejection = excess ?? quotaRejection(state, ownerOfRedrive({ user, queue }), 'redrives')
  if (rejection !== undefined) return rejection
  if (!freeRedriveSlot(state)) return limitExceeded(`${REDRIVES_MAX} redrives are under way already`)
  const { orderIndex: endIndex, orderNumber: endNumber } = context.nextOrderKey(0)
  if (movesUnread) state.workUnits += queue.group!.stream.partitions.length
  const most = movesUnread ? readyIn(queue) : Number.POSITIVE_INFINITY
  const begun = new Redrive({
    id: context.generateId(),
    queue,
    isMove,
    mayStop: state.rules.movesByQueueRules && fields.mayStop === true,
    inOrder: state.rules.movesByQueueRules && fields.inOrder === true,
    movesUnread,
    continuesParents: state.rules.resumesFlows && fields.continuesParents === true,
    to,
    origin: (origin as string | undefined) ?? '',
    user,
    reason,
    perSecond: perSecond ?? 0,
    max: Math.min(most, (max as number | undefined) ?? most),
    endIndex,
    endNumber,
  })
  if (state.rules.checksEveryPath) begun.author = session.user
  for (const each of [queue, begun.to]) keepList(state, each)
  if (isMove) keepListsForSender(state, [to!])
  state.redrives.set(begun.id, begun)
  state.timers.set(begun.next, state.timeMs)
  return { result: { redrive: begun.id } }
}

export const stopRedrive = onQueue((context, queue, _session, { redrive: id }) => {
  const known = typeof id === 'number' ? context.state.redrives.get(id) : undefined
  if (known?.queue !== queue) return { code: 'NotFound', message: 'the queue has no such redrive' }
  if (!known.isDone && context.state.rules.recordsCancelledRedrives) known.isCancelled = true
  endRedrive(context.state, known)
  return undefined
})

function isReason(value: Value): value is (typeof deathReasons)[number] {
  return (deathReasons as readonly Value[]).includes(value)
}
