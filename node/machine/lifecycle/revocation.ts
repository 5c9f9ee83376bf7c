/**
 * Ends the consumers, bindings and moves that a user may no longer have. It runs when permissions change, when a stream
 * denied to the user is created or gets a new route, and at the upgrade to machine version 7 (ADR 47).
 */

import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { type Need, streamDenial } from '../../../wire/model/permissions/decisions.ts'
import { covers } from '../../../wire/model/permissions/patterns.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { endRedrive } from '../delivery/redrive.ts'
import { Headers } from '../matchers/header-matcher.ts'
import {
  type Actor,
  bindingCheckWork,
  denyQueue,
  denySource,
  denySubscription,
  forbiddenTopic,
  userWithReadDenials,
} from '../routing/authorize.ts'
import { byId } from '../routing/exchanges.ts'
import { clearListenerCache } from '../routing/responders.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { canMatch, exchangesFrom } from '../state/denied-streams.ts'
import { Exchange } from '../state/exchanges.ts'
import type { Rejection } from '../state/outcomes.ts'
import { Queue, type QueueExchange, type Session, type State, Stream } from '../state/state.ts'
import { cancelConsumer } from './consumers.ts'
import { unbind, unbindExchange } from './queues.ts'

/**
 * How many names of deleted source streams a queue or stream remembers. Beyond this number it stores the wildcard `#`,
 * and then a user who is denied any stream may not read it.
 */
const DELETED_SOURCES_MAX = 16

/**
 * Cancels the consumers that the user is no longer permitted to have, and removes forbidden bindings from the user's
 * exclusive queues. Shared queues keep their bindings. If a shared queue gets records from a stream that is denied to
 * the user, the user may not read that queue.
 */
export function endForbidden(context: ApplyContext, user: string): void {
  const { state } = context
  state.workUnits += state.sessions.size + state.consumers.size
  clearListenerCache(state)
  const cut = new Map<Queue, Rejection>()
  for (const session of state.sessions.values()) {
    if (userNameOf(session.user) !== user) continue
    for (const queue of session.exclusiveQueues) {
      const rejection = dropForbiddenBindings(state, session, queue)
      if (rejection !== undefined) cut.set(queue, rejection)
    }
  }
  const denyRead = readChecker(state)
  for (const consumer of [...state.consumers.values()]) {
    const { session, queue } = consumer
    if (userNameOf(session.user) !== user || consumer.ended) continue
    const rejection = denyRead(session, queue) ?? cut.get(queue)
    if (rejection !== undefined) cancelConsumer(context, consumer, rejection.message)
  }
  stopForbiddenTransfers(state, user)
}

/**
 * Keeps a new stream's records from users who are denied that stream. Call it before the stream gets its first record.
 * It removes the matching bindings from these users' exclusive queues, and cancels the consumers of those queues. It
 * also cancels these users' consumers on the shared queues and groups that the stream feeds.
 *
 * It finds the queues by following bindings, so the work does not depend on the number of sessions.
 */
export function endForbiddenSubscriptions(context: ApplyContext, { name, kind }: Stream): void {
  const { state } = context
  if (!state.rules.checksEveryPath || kind === 'store' || state.users.size === 0) return
  const visits = state.bindings.visits
  const bound = [...state.bindings.match(name)]
  const { bindings, cost } = state.exchanges.get(TOPICS_EXCHANGE)!.match([name], new Headers(NO_HEADERS))
  state.workUnits += state.bindings.visits - visits + bound.length + cost
  const isDenied = ({ owner }: Queue) => {
    const user = owner && state.users.get(owner.user)
    return user !== undefined && streamDenial(user, 'read', name) !== undefined
  }
  /** Maps each queue that loses bindings to one of the removed patterns, the first in alphabetical order. */
  const cut = new Map<Queue, string>()
  const note = (queue: Queue, pattern: string) => cut.set(queue, [pattern, cut.get(queue) ?? pattern].sort()[0]!)
  for (const queue of bound.filter(isDenied)) {
    state.workUnits += queue.bindings.size
    for (const pattern of [...queue.bindings].filter((each) => covers(each, name))) {
      unbind(state, queue, pattern)
      note(queue, pattern)
    }
  }
  for (const binding of bindings) {
    if (!(binding.to instanceof Queue && isDenied(binding.to))) continue
    unbindExchange(state, binding)
    note(binding.to, binding.key)
  }
  // Sort by id, since a replica that was restored from a checkpoint finds the bindings in another order.
  for (const [queue, pattern] of [...cut].sort(([a], [b]) => a.id - b.id)) {
    cancelForbidden(context, queue, forbiddenTopic(queue.owner!, pattern))
  }
  recheckReaders(context, recipientsOf(state, name))
}

/**
 * Keeps the records of a deleted stream unreadable for the users who were denied that stream. Other queues and streams
 * may still hold copies of the records, so they remember the deleted stream's name.
 */
export function keepDenials(state: State, { name, kind }: Stream): void {
  if (!state.rules.checksEveryPath || kind === 'store') return
  state.workUnits += state.users.size
  // A user's bare name has no claims, so its denials cover those of all its principals.
  if (![...state.users].some((user) => streamDenial(state.users.get(user.name)!, 'read', name))) return
  for (const each of recipientsOf(state, name)) {
    const known = each.deletedSources
    if (!mayHoldMessages(each) || known.includes(name)) continue
    each.deletedSources = known.length < DELETED_SOURCES_MAX ? [...known, name] : ['#']
  }
}

/**
 * Whether the queue or stream may hold messages. True for every stream that has ever had a record, because its groups
 * can keep records that retention has removed from the stream.
 */
export function mayHoldMessages(target: Queue | Stream): boolean {
  return target instanceof Queue
    ? target.length > 0
    : target.delayed > 0 || target.partitions.some(({ next }) => next > 0)
}

/** Returns the queues and streams that bindings can lead the records of the stream to. */
function recipientsOf(state: State, stream: string): Set<Queue | Stream> {
  const bound = [...state.bindings.match(stream), ...state.streamBindings.match(stream)]
  const all = new Set([...bound, ...boundBehind(state, state.exchanges.get(TOPICS_EXCHANGE)!, stream)])
  state.workUnits += all.size
  return all
}

/**
 * Yields the queues and streams that are reachable from the exchange `start`. If `stream` is given, only bindings that
 * can match that stream's records are followed.
 */
function* boundBehind(state: State, start: QueueExchange, stream?: string): Iterable<Queue | Stream> {
  for (const exchange of exchangesFrom(state, start, stream)) {
    state.workUnits += 1 + exchange.bindings.size
    for (const { key, to } of exchange.bindings) {
      if (stream !== undefined && !canMatch(exchange, key, stream)) continue
      if (to instanceof Queue || to instanceof Stream) yield to
    }
  }
}

/**
 * Call it after `target` has gained a binding or an alternate exchange. The new route may bring users the records of a
 * stream that they are denied. This ends the affected consumers, moves and subscriptions.
 */
export function endDeniedReads(context: ApplyContext, target: Queue | Stream | QueueExchange): void {
  const { state } = context
  if (!state.rules.checksEveryPath || state.users.size === 0) return
  // An exclusive queue needs no recheck: only its owner can bind it, and the owner's permissions were checked.
  if (target instanceof Queue && target.owner !== undefined) return
  if (!(target instanceof Exchange)) recheckReaders(context, [target])
  else if (state.exchanges.get(TOPICS_EXCHANGE)!.toExchanges.size > 0)
    recheckReaders(context, new Set(boundBehind(state, target)))
}

function recheckReaders(context: ApplyContext, targets: Iterable<Queue | Stream>): void {
  const queues = [...targets].flatMap((each) =>
    each instanceof Queue ? each : Array.from(each.groups, ({ queue }) => queue),
  )
  for (const queue of byId(queues)) {
    if (queue.owner === undefined || queue.group !== undefined) endDeniedReaders(context, queue)
    else if (userWithReadDenials(context.state, queue.owner)) recheckPermissions(context, queue)
  }
}

/** Ends a user's consumers and moves on a shared queue or group, if it is fed by a stream that the user is denied. */
function endDeniedReaders(context: ApplyContext, queue: Queue): void {
  const { state } = context
  state.workUnits += queue.consumers.size + state.redrives.size
  const readers = Array.from(queue.consumers.values(), ({ session }) => session.user)
  const movers = [...state.redrives.values()].flatMap((each) =>
    each.queue === queue && !each.isDone ? each.author : [],
  )
  const denied = [...new Set([...readers, ...movers])].filter((user) => {
    state.workUnits += bindingCheckWork(state, { user }, queue.name)
    return state.deniedFeed(state.users.get(user), queue.name) !== undefined
  })
  if (denied.length > 0) cancelForbidden(context, queue, undefined)
  for (const user of denied) stopForbiddenTransfers(state, user)
}

function readChecker(state: State): (reader: Actor, queue: Queue) => Rejection | undefined {
  const known = new Map<string, Rejection | undefined>()
  return (reader, { id, name }) => {
    // The cache key needs no session id, because all consumers of an exclusive queue belong to one session.
    const key = `${id} ${reader.user}`
    if (!known.has(key)) {
      state.workUnits += bindingCheckWork(state, reader, name)
      known.set(key, denyQueue(state, reader, 'read', name))
    }
    return known.get(key)
  }
}

/**
 * At the upgrade to machine version 7, schedules a new permission check for some queues. A queue is checked if its
 * owner or one of its consumers is a user with explicitly denied names.
 */
export function deferRechecks({ queues, users, work }: State): void {
  const hasDenials = ({ user }: Session) => Object.keys(users.get(user)?.denied ?? {}).length > 0
  for (const queue of queues.values()) {
    const sessions = [queue.owner ?? [], Array.from(queue.consumers.values(), ({ session }) => session)].flat()
    if (sessions.some(hasDenials)) work.push({ type: 'recheckPermissions', about: queue })
  }
}

/** Ends the forbidden consumers of the queue, and removes its forbidden bindings if it is exclusive. */
export function recheckPermissions(context: ApplyContext, queue: Queue): void {
  const { state } = context
  if (queue.deleted) return
  state.workUnits += queue.bindings.size + state.exchanges.countTo(queue)
  cancelForbidden(context, queue, queue.owner && dropForbiddenBindings(state, queue.owner, queue))
}

/** Cancels the consumers that may not read the queue. If a binding was revoked (`lostBinding`), cancels them all. */
function cancelForbidden(context: ApplyContext, queue: Queue, lostBinding: Rejection | undefined): void {
  const { state } = context
  state.workUnits += queue.consumers.size
  const denyRead = readChecker(state)
  for (const consumer of [...queue.consumers.values()]) {
    const rejection = denyRead(consumer.session, queue) ?? lostBinding
    if (rejection !== undefined && !consumer.ended) cancelConsumer(context, consumer, rejection.message)
  }
}

/**
 * Stops the user's moves and redrives if the user has lost the permission for their source or target. A redrive that is
 * restricted to the user's own dead letters needs no source check here, since it checks each origin as it runs.
 */
function stopForbiddenTransfers(state: State, user: string): void {
  for (const redrive of state.redrives.values()) {
    if (userNameOf(redrive.author) !== userNameOf(user) || redrive.isDone) continue
    const { queue, to, origin, author } = redrive
    const [source, target] = redrive.user === '' ? [queue.name, to?.name ?? origin] : ['', to?.name ?? '']
    const isClosed = (need: Need, name: string) =>
      name !== '' && denyQueue(state, { user: author }, need, name) !== undefined
    const closed = isClosed('read', source) ? source : isClosed('write', target) ? target : undefined
    if (closed === undefined) continue
    Object.assign(redrive, { stoppedAt: closed, isForbidden: true })
    endRedrive(state, redrive)
  }
}

/** Removes the forbidden bindings of the queue. Returns the rejection for the first one. */
function dropForbiddenBindings(state: State, session: Session, queue: Queue): Rejection | undefined {
  const forbidden = [...queue.bindings].filter((bound) => denySubscription(state, session, bound) !== undefined)
  for (const pattern of forbidden) unbind(state, queue, pattern)
  let rejection = forbidden[0] === undefined ? undefined : denySubscription(state, session, forbidden[0])
  // Check all bindings before removing any, since a removal may delete an exchange and clear the cache of the checks.
  const checked = Array.from(
    state.exchanges.leadingTo(queue),
    (each) => [each, denySource(state, session, each.from.name, each.key)] as const,
  )
  for (const [binding, denial] of checked) {
    if (denial !== undefined) unbindExchange(state, binding)
    rejection ??= denial
  }
  return rejection
}
