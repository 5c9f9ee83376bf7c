/**
 * Checks permissions inside the state machine, by the rules of wire/model/permissions/. The checks read only
 * replicated state, so every replica decides alike. A session without a user may do everything. Each `deny…` function
 * returns a rejection, or undefined if the action is allowed.
 */

import { limits } from '../../../wire/limits.ts'
import { destinedExchange, destinedQueue } from '../../../wire/model/destination.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { DEAD_LETTERS, patternProblem, queueNameProblem } from '../../../wire/model/names.ts'
import { loginNameProblem } from '../../../wire/model/permissions/credentials.ts'
import {
  decidingPattern,
  hasReadDenials,
  isAllowed,
  mayManage,
  missingToAppend,
  missingToPublish,
  missingToPublishTo,
  type Need,
  streamDenial,
} from '../../../wire/model/permissions/decisions.ts'
import { covers } from '../../../wire/model/permissions/patterns.ts'
import { PRINCIPAL_CHARS_MAX, userNameOf } from '../../../wire/model/permissions/principal.ts'
import { coarsePermissionFor, refusalText } from '../../../wire/model/permissions/refusals.ts'
import { isAllowedInRoot } from '../../../wire/model/virtual-host.ts'
import { boundObject, deniedReach, passesDenied } from '../state/denied-streams.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Route, Session, State, Stream } from '../state/state.ts'
import type { ActingUser } from '../state/users.ts'
import { namedQueues, type RoutingRejection } from './exchanges.ts'
import { route } from './route.ts'

/**
 * Matches the names of the queues that a subscription creates for itself. A client may use such a queue of its own
 * without a permission for the name.
 */
const OWN_QUEUE = /^sub\.[^.]+$/

/** Whose permissions are checked: a client's session, or a user on whose behalf the cluster acts. */
export type Actor = Session | Pick<Session, 'user'>

export function principalProblem({ rules }: State, principal: string): string | undefined {
  const mayHaveClaims = rules.hasPlaceholders && principal.length <= PRINCIPAL_CHARS_MAX
  return loginNameProblem('user', mayHaveClaims ? userNameOf(principal) : principal)
}

/** Whether the actor has the permission `need` for `subject`, which must be a valid name or pattern. */
export function may(state: State, { user }: Actor, need: Need, subject?: string): boolean {
  return user === '' || isAllowed(state.users.get(user), need, subject, state)
}

export function deny(state: State, actor: Actor, need: Need, subject?: string): Rejection | undefined {
  return may(state, actor, need, subject) ? undefined : forbidden(state, actor, need, subject)
}

export function denyUnlessManager(state: State, actor: Actor, need: Need, subject?: string): Rejection | undefined {
  return mayManage(may.bind(undefined, state, actor), need, subject)
    ? undefined
    : forbidden(state, actor, need, subject)
}

/** The error text is part of the replicated state, so it must not change within a machine version. */
export function forbidden(state: State, { user }: Actor, need: Need, subject?: string): Rejection {
  const named = state.rules.hasFinePermissions ? need : coarsePermissionFor(need)
  return { code: 'Forbidden', message: refusalText(user, state.users.get(user), named, subject, state) }
}

/** Whether a deny pattern of the user forbids `need` for `subject`. False if a permission is merely missing. */
export function isDeniedTo(state: State, name: string, need: Need, subject: string): boolean {
  const user = state.users.get(name)
  if (user === undefined || Object.keys(user.denied).length === 0) return false
  return decidingPattern(user, need, subject, state)?.isDenied === true
}

export function denyPublish(state: State, actor: Actor, topic: string): Rejection | undefined {
  const missing = actor.user === '' ? undefined : missingToPublish(state.users.get(actor.user), topic, state)
  return missing && forbidden(state, actor, missing, topic)
}

export function denyPublishTo(state: State, actor: Actor, exchange: string): Rejection | undefined {
  const missing = actor.user === '' ? undefined : missingToPublishTo(state.users.get(actor.user), exchange, state)
  return missing && forbidden(state, actor, missing, exchange)
}

/**
 * Returns a rejection unless the user may bind a queue or stream to the topic pattern. The pattern must not match the
 * name of a stream that the user is denied, since a stream's records are published with its name as their topic. If a
 * stream is being bound, pass it as `target`.
 */
export function denySubscription(state: State, actor: Actor, pattern: string, target?: Stream): Rejection | undefined {
  const rejection = deny(state, actor, 'subscribe', pattern)
  const user = state.rules.checksEveryPath ? state.users.get(actor.user) : undefined
  if (rejection !== undefined || user === undefined || !streamDenial(user, 'read', pattern)) return rejection
  const candidates = /[*#]/.test(pattern) ? [...state.streams.values()] : [state.streams.get(pattern)]
  state.workUnits += candidates.length
  const isClosed = (each: Stream | undefined) =>
    each &&
    each !== target &&
    each.kind !== 'store' &&
    covers(pattern, each.name) &&
    streamDenial(user, 'read', each.name)
  return candidates.some(isClosed) ? forbiddenTopic(actor, pattern) : undefined
}

/** The rejection for a topic pattern that matches a stream denied to the user. It does not name the stream. */
export function forbiddenTopic({ user }: Actor, pattern: string): Rejection {
  const message = `the user '${user}' lacks the right 'read' for a stream whose topic matches '${pattern}'`
  return { code: 'Forbidden', message }
}

/** A special route for an append whose user may not publish on the stream's topic. Only the stream gets the message. */
export const STREAM_ONLY: Route = { queues: [], cost: 0 }

/**
 * Returns `STREAM_ONLY` if the user may append to the stream named `topic`, but may not publish on that topic. The
 * message then skips the topic's bindings.
 */
export function streamOnlyRoute(state: State, { user: name }: Session, topic: string): Route | undefined {
  const user = state.users.get(name)
  if (user === undefined || !state.streams.has(topic) || user.mayPublish(topic)) return undefined
  return !isAllowed(user, 'publish', topic, state) && isAllowed(user, 'publishTo stream', topic)
    ? STREAM_ONLY
    : undefined
}

export function denyAppend(state: State, session: Session, stream: string): Rejection | undefined {
  if (session.user === '') return undefined
  // An append may lack two permissions, but the error names only one. Before machine version 6, it names `publish`.
  const missing = missingToAppend(may.bind(undefined, state, session), stream).at(
    state.rules.hasFinePermissions ? 0 : -1,
  )
  return missing && forbidden(state, session, missing, stream)
}

/** Returns a rejection unless the session has the permission for all names in the virtual host `/`, except `ignored`. */
export function denyInRoot(state: State, actor: Actor, need: Need, ignored?: string): Rejection | undefined {
  const user = state.users.get(actor.user)
  return user && isAllowedInRoot(user, need, state.exchanges.virtualHosts, ignored)
    ? undefined
    : deny(state, actor, need, '#')
}

/**
 * Returns a rejection if the session lacks the permission `need` for the queue. A session needs no permission for its
 * own exclusive queues, except to read a queue that is a stream group.
 */
export function denyQueue(state: State, session: Actor, need: Need, name: string): Rejection | undefined {
  const isFree = isOwn(state, session, name) && (need !== 'read' || state.sourceOf(name) === undefined)
  return isFree ? undefined : deny(state, session, need, name)
}

/**
 * Returns the work units for checking whether bindings deliver records of a stream that the user is denied. Charge this
 * work per command and not per range of messages, since ranges differ between replicas.
 */
export function bindingCheckWork(state: State, actor: Actor, name: unknown): number {
  const user = userWithReadDenials(state, actor)
  const target = user && boundObject(state, name as string)
  const bindings = target === undefined ? 0 : target.bindings.size + state.exchanges.countTo(target)
  return bindings === 0 ? 0 : bindings + deniedReach(state, user!).work
}

/**
 * Returns the actor's user if that user has deny patterns for `read`. Only for such a user must bindings be checked,
 * since they could deliver records of a denied stream.
 */
export function userWithReadDenials({ rules, users }: State, actor: Actor): ActingUser | undefined {
  const user = rules.checksEveryPath ? users.get(actor.user) : undefined
  return user && hasReadDenials(user) ? user : undefined
}

/** Checks a permission for the queue that a command names. An invalid name passes, since the command rejects it. */
export function denyOnQueue(state: State, session: Actor, need: Need, queue: unknown): Rejection | undefined {
  if (typeof queue !== 'string' || queueNameProblem(queue) !== undefined) return undefined
  return denyQueue(state, session, need, queue)
}

/** Whether the queue is exclusive to the session, or to any session of the user. */
export function isOwn(state: State, session: Actor, name: string): boolean {
  const owner = state.users.get(session.user) && state.queues.get(name)?.owner
  return 'id' in session ? owner === session : owner?.user === session.user
}

/**
 * Whether the user `name` may access the dead letters that came from the queue `origin`. The user needs `read` and
 * `need` for `origin`, but no permission for the dead-letter queue.
 *
 * Dead letters of an exclusive queue are only for its owner and for admins. That queue may be gone, so the caller
 * passes the owner from the dead-letter record as `previousOwner`.
 */
export function mayHaveDeadLettersOf(
  state: State,
  name: string,
  origin: string,
  previousOwner?: string,
  need: Need = 'read',
): boolean {
  const { users, queues } = state
  const user = users.get(name)
  const owner = previousOwner ?? queues.get(origin)?.owner?.user
  if (isSubscriptionOf(state, name, origin, owner)) return true
  const isPrivate = owner !== undefined && owner !== name && !isAllowed(user, 'admin')
  if (isPrivate || !isAllowed(user, 'read', origin, state) || mayBeOfDeniedStream(state, user!, origin)) return false
  return need === 'read' || isAllowed(user, need, origin, state)
}

/** Whether `name` could be that of a deleted group (`STREAM.GROUP`) of a stream that the user is denied. */
function mayBeOfDeniedStream({ rules, queues, streams }: State, user: ActingUser, name: string): boolean {
  if (!rules.checksEveryPath || queues.has(name)) return false
  for (let dot = name.indexOf('.'); dot >= 0; dot = name.indexOf('.', dot + 1)) {
    const stream = name.slice(0, dot)
    if (streams.has(stream) && streamDenial(user, 'read', stream)) return true
  }
  return false
}

/**
 * Whether `origin` is or was the generated queue of one of the user's subscriptions. The user needs access to that
 * queue's dead letters, because they count toward the user's quota. But no permission covers the generated name. If the
 * queue is gone, its owner is read from its dead letters.
 */
function isSubscriptionOf({ rules, queues }: State, user: string, origin: string, owner: string | undefined): boolean {
  if (!rules.countsDeadLettersForCreator || user === '' || !OWN_QUEUE.test(origin)) return false
  const letters = queues.get(DEAD_LETTERS)?.backlog.deadLetters
  return (owner ?? letters?.firstOf(origin, undefined)?.metadata?.deaths[0]?.owner) === user
}

/** A session may create a subscription's own queue (`sub.ID`) without a permission for the name. */
export function isSubscription(state: State, name: string): boolean {
  return OWN_QUEUE.test(name) && !state.queues.has(name)
}

/** Returns a rejection if the session may not bind from the exchange. */
export function denySource(state: State, session: Session, exchange: string, key: string): Rejection | undefined {
  if (exchange === TOPICS_EXCHANGE)
    return denySubscription(state, session, patternProblem(key) === undefined ? key : '#')
  return deny(state, session, 'read', exchange) ?? denyFedExchange(state, session, exchange, key)
}

/**
 * Returns a rejection if the exchange can receive records of a stream that the user is denied. If `key` is given,
 * rejects only if a binding with that key would match such records.
 */
export function denyFedExchange(state: State, actor: Actor, exchange: string, key?: string): Rejection | undefined {
  const [user, from] = [userWithReadDenials(state, actor), state.exchanges.get(exchange)]
  const topics = state.exchanges.get(TOPICS_EXCHANGE)!
  if (user === undefined || from === undefined || from === topics || topics.toExchanges.size === 0) return undefined
  const { streams, work } = deniedReach(state, user)
  state.workUnits += work
  if (!streams.has(exchange) || (key !== undefined && !passesDenied(state, user, from, key))) return undefined
  const message = `the user '${actor.user}' lacks the right 'read' for a stream whose records reach the exchange '${exchange}'`
  return { code: 'Forbidden', message }
}

/**
 * Returns a function that checks whether the session may publish to a destination, or undefined if no check is needed.
 * The function returns undefined to allow the publish, a rejection to forbid it, or `STREAM_ONLY` to allow only the
 * append to a stream.
 */
export function publishAuthorizer(
  state: State,
  session: Session,
): ((destination: string) => Route | RoutingRejection | undefined) | undefined {
  if (session.user === '') return undefined
  // Skip the check for an overlong name, which has no route anyway and must not be quoted in a rejection.
  const denyTopic = (topic: string): Rejection | undefined =>
    topic.length > limits.nameBytesMax ? undefined : denyPublish(state, session, topic)
  const denyExchange = (name: string): Rejection | undefined =>
    name.length > limits.nameBytesMax ? undefined : denyPublishTo(state, session, name)
  const denyNamed = (name: string) => denyQueue(state, session, 'write', name)
  /**
   * If exchanges pass a message on to `amq.topic`, each of its routing keys becomes a topic, and needs the permission
   * to publish.
   */
  const denyArrival = (destination: string, keys: readonly string[]): RoutingRejection | undefined => {
    if (!state.rules.checksArrivalTopics) return undefined
    const found = route(state, destination)
    if ('code' in found || !found.reachesTopics) return undefined
    const rejection = keys.map(denyTopic).find((each) => each !== undefined)
    return rejection && { ...rejection, cost: found.cost }
  }
  return (destination) => {
    const queue = destinedQueue(destination)
    if (queue !== undefined) return denyNamed(queue)
    const target = destinedExchange(destination)
    if (target === undefined) {
      const rejection = denyTopic(destination)
      return rejection && (streamOnlyRoute(state, session, destination) ?? rejection)
    }
    const { exchange, keys } = target
    const names = namedQueues(state, exchange, keys)
    if (exchange !== TOPICS_EXCHANGE && names === undefined)
      return denyExchange(exchange) ?? denyArrival(destination, keys)
    const checked = (names ?? keys).filter((key) => key.length <= limits.nameBytesMax)
    const denyKey = exchange === TOPICS_EXCHANGE ? denyTopic : denyNamed
    return checked.map(denyKey).find((rejection) => rejection !== undefined)
  }
}
