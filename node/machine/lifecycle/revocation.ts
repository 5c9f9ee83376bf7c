/**
 * Ends the consumers, bindings and moves that a user may no longer have. It runs when permissions change, when a stream
 * denied to the user is created or gets a new route, and at the upgrade to machine version 7 (ADR 47).
 */

import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { covers, type Need, streamDenial } from '../../../wire/model/permissions.ts'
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

/** The most deleted source streams that a queue or stream lists. Beyond that it stores `#`, so all denials apply. */
const DELETED_SOURCES_MAX = 16

/**
 * Cancels the user's consumers that are no longer permitted, and removes forbidden bindings of the user's exclusive
 * queues. Bindings of shared queues stay, but the user may not read a queue that a denied stream feeds.
 */
export function endForbidden(context: ApplyContext, user: string): void {
  const { state } = context
  state.workUnits += state.sessions.size + state.consumers.size
  clearListenerCache(state)
  const cut = new Map<Queue, Rejection>()
  for (const session of state.sessions.values()) {
    if (session.user !== user) continue
    for (const queue of session.exclusiveQueues) {
      const rejection = dropForbiddenBindings(state, session, queue)
      if (rejection !== undefined) cut.set(queue, rejection)
    }
  }
  const denyRead = readChecker(state)
  for (const consumer of [...state.consumers.values()]) {
    const { session, queue } = consumer
    if (session.user !== user || consumer.ended) continue
    const rejection = denyRead(session, queue) ?? cut.get(queue)
    if (rejection !== undefined) cancelConsumer(context, consumer, rejection.message)
  }
  stopForbiddenTransfers(state, user)
}

/**
 * Call it when a stream has been created, before it gets a record. Removes the bindings that would pass its records to
 * exclusive queues of users who are denied the stream, and cancels the consumers of those queues, and the denied
 * consumers of shared queues and groups. It follows the bindings, so the work does not depend on the number of sessions.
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
  /** The queues that lose bindings, each with the alphabetically first of its removed patterns. */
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
 * Call it when a stream has been deleted. If some user is denied the stream, the queues and streams that may still hold
 * its records remember its name, and so stay closed to that user.
 */
export function keepDenials(state: State, { name, kind }: Stream): void {
  if (!state.rules.checksEveryPath || kind === 'store') return
  state.workUnits += state.users.size
  if (![...state.users].some((user) => streamDenial(user, 'read', name))) return
  for (const each of recipientsOf(state, name)) {
    const known = each.deletedSources
    if (!mayHoldMessages(each) || known.includes(name)) continue
    each.deletedSources = known.length < DELETED_SOURCES_MAX ? [...known, name] : ['#']
  }
}

/**
 * Whether the queue or stream may hold messages. Any stream that ever had a record may, since its groups can keep
 * records beyond its retention.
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

/** Yields the queues and streams that a record of the stream, or any message, can reach from the exchange. */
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
 * Call it when `target` has got a binding or an alternate exchange. Ends the consumers, moves and subscriptions through
 * which users would now get the records of a denied stream.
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

/** Ends the consumers and moves of a shared queue or group whose users are denied a stream that feeds it. */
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

/** Returns a function that checks the permission `read` for a queue, and caches the result by queue and user. */
function readChecker(state: State): (reader: Actor, queue: Queue) => Rejection | undefined {
  const known = new Map<string, Rejection | undefined>()
  return (reader, { id, name }) => {
    // All consumers of an exclusive queue belong to one session.
    const key = `${id} ${reader.user}`
    if (!known.has(key)) {
      state.workUnits += bindingCheckWork(state, reader, name)
      known.set(key, denyQueue(state, reader, 'read', name))
    }
    return known.get(key)
  }
}

/** At the upgrade to machine version 7, defers a check of each queue that a user with a denial owns or consumes. */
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
 * Stops the user's moves and redrives from and to queues that the user may no longer use. A redrive of only the user's
 * own dead letters checks their origins as it goes.
 */
function stopForbiddenTransfers(state: State, user: string): void {
  for (const redrive of state.redrives.values()) {
    if (redrive.author !== user || redrive.isDone) continue
    const { queue, to, origin } = redrive
    const [source, target] = redrive.user === '' ? [queue.name, to?.name ?? origin] : ['', to?.name ?? '']
    const isClosed = (need: Need, name: string) => name !== '' && denyQueue(state, { user }, need, name) !== undefined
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
