/**
 * Applies the rules of wire/model/permissions.ts to the users and objects as of this entry, so every replica decides
 * alike. Sessions without a user may do everything. A function `deny…` returns the rejection, or undefined.
 */

import { limits } from '../../../wire/limits.ts'
import { destinedExchange, destinedQueue } from '../../../wire/model/destination.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { DEAD_LETTERS, patternProblem, queueNameProblem } from '../../../wire/model/names.ts'
import {
  coarsePermissionFor,
  covers,
  decidingPattern,
  hasReadDenials,
  isAllowed,
  mayManage,
  missingToAppend,
  missingToPublish,
  missingToPublishTo,
  type Need,
  refusalText,
  streamDenial,
} from '../../../wire/model/permissions.ts'
import { isAllowedInRoot } from '../../../wire/model/virtual-host.ts'
import { boundObject, deniedReach, passesDenied } from '../state/denied-streams.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Route, Session, State, Stream } from '../state/state.ts'
import type { StoredUser } from '../state/users.ts'
import { namedQueues, type RoutingRejection } from './exchanges.ts'
import { route } from './route.ts'

/**
 * Matches the names of the queues that a subscription creates for itself. A client may use such a queue of its own
 * without a permission for the name.
 */
const OWN_QUEUE = /^sub\.[^.]+$/

/** A session, or the user on whose behalf the cluster acts. */
export type Actor = Session | Pick<Session, 'user'>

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

/** The rejection for a missing permission. Its text is replicated state, so each machine version keeps its own. */
export function forbidden(state: State, { user }: Actor, need: Need, subject?: string): Rejection {
  const named = state.rules.hasFinePermissions ? need : coarsePermissionFor(need)
  return { code: 'Forbidden', message: refusalText(user, state.users.get(user), named, subject, state) }
}

/** Whether one of the user's denied patterns forbids `need` for `subject`, as opposed to the lack of a permission. */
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
 * Returns a rejection unless the user may bind a queue or a stream to the topics of the pattern. The records of a stream
 * are published on the topic of its name, so that topic is closed to a user for whom `read` of the stream is denied.
 * `target` is the stream that gets the binding, if it is one.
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

/** The rejection for a pattern that matches the name of a denied stream. It does not reveal that name. */
export function forbiddenTopic({ user }: Actor, pattern: string): Rejection {
  const message = `the user '${user}' lacks the right 'read' for a stream whose topic matches '${pattern}'`
  return { code: 'Forbidden', message }
}

/** The route of an append that goes to its stream alone, since its user may not publish on the stream's topic. */
export const STREAM_ONLY: Route = { queues: [], cost: 0 }

/** Returns `STREAM_ONLY` if the user may append under the stream's name, but may not publish on that topic. */
export function streamOnlyRoute(state: State, { user: name }: Session, topic: string): Route | undefined {
  const user = state.users.get(name)
  if (user === undefined || !state.streams.has(topic) || user.mayPublish(topic)) return undefined
  return !isAllowed(user, 'publish', topic, state) && isAllowed(user, 'publishTo stream', topic)
    ? STREAM_ONLY
    : undefined
}

export function denyAppend(state: State, session: Session, stream: string): Rejection | undefined {
  if (session.user === '') return undefined
  // Before machine version 6, the error names `publish` if both permissions are missing.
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
 * Returns a rejection if the session may not do this with the queue. It may do everything with its exclusive queues,
 * except to read a stream through one.
 */
export function denyQueue(state: State, session: Actor, need: Need, name: string): Rejection | undefined {
  const isFree = isOwn(state, session, name) && (need !== 'read' || state.sourceOf(name) === undefined)
  return isFree ? undefined : deny(state, session, need, name)
}

/** The cost of checking bindings for denied streams. Charge it per command, as replicas batch messages differently. */
export function bindingCheckWork(state: State, actor: Actor, name: unknown): number {
  const user = userWithReadDenials(state, actor)
  const target = user && boundObject(state, name as string)
  const bindings = target === undefined ? 0 : target.bindings.size + state.exchanges.countTo(target)
  return bindings === 0 ? 0 : bindings + deniedReach(state, user!).work
}

/** Returns the actor's user if it has denied `read` patterns, so that bindings must be checked for denied streams. */
export function userWithReadDenials({ rules, users }: State, actor: Actor): StoredUser | undefined {
  const user = rules.checksEveryPath ? users.get(actor.user) : undefined
  return user && hasReadDenials(user) ? user : undefined
}

/** Like `denyQueue`, for a field of a command. An invalid name is left for the command to reject. */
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
 * Whether the user `name` may access the dead letters that came from the queue `origin`, without the permission for the
 * queue that holds them. Dead letters of an exclusive queue are only for its owner and for admins. They outlast that
 * queue, so `previousOwner` passes the owner from the dead-letter record. `need` is what the user needs for `origin`
 * besides `read`.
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

/** Whether the name may be that of a deleted stream group whose stream the user is denied. */
function mayBeOfDeniedStream({ rules, queues, streams }: State, user: StoredUser, name: string): boolean {
  if (!rules.checksEveryPath || queues.has(name)) return false
  for (let dot = name.indexOf('.'); dot >= 0; dot = name.indexOf('.', dot + 1)) {
    const stream = name.slice(0, dot)
    if (streams.has(stream) && streamDenial(user, 'read', stream)) return true
  }
  return false
}

/**
 * Whether `origin` is or was the queue of one of the user's subscriptions. Its dead letters count toward the user's
 * quota, and no permission covers its generated name. Once the queue is gone, its dead letters name its owner.
 */
function isSubscriptionOf({ rules, queues }: State, user: string, origin: string, owner: string | undefined): boolean {
  if (!rules.countsDeadLettersForCreator || user === '' || !OWN_QUEUE.test(origin)) return false
  const letters = queues.get(DEAD_LETTERS)?.backlog.deadLetters
  return (owner ?? letters?.firstOf(origin, undefined)?.metadata?.deaths[0]?.owner) === user
}

/**
 * Whether the name has the form that subscriptions use for their own queues (`sub.ID`), and no queue has it yet. A
 * session may create such a queue without a permission for the name.
 */
export function isSubscription(state: State, name: string): boolean {
  return OWN_QUEUE.test(name) && !state.queues.has(name)
}

/**
 * Returns a rejection if the session may not bind from the exchange. Binding from `amq.topic` needs the permission to
 * subscribe.
 */
export function denySource(state: State, session: Session, exchange: string, key: string): Rejection | undefined {
  if (exchange === TOPICS_EXCHANGE)
    return denySubscription(state, session, patternProblem(key) === undefined ? key : '#')
  return deny(state, session, 'read', exchange) ?? denyFedExchange(state, session, exchange, key)
}

/** Returns a rejection if records of a denied stream can reach the exchange and, given a key, a binding with that key. */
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
 * Returns the function that authorizes the session's publish destinations, or undefined if it may publish everywhere.
 * The function returns a rejection, `STREAM_ONLY`, or undefined if the destination is allowed.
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
