/**
 * Authorizes sessions by the permissions of their users as of this entry. So every replica decides alike, and a change
 * of permissions takes effect with the next entry. Sessions without a user may do everything.
 */

import { limits } from '../../../wire/limits.ts'
import { destinedExchange, destinedQueue } from '../../../wire/model/destination.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { patternProblem } from '../../../wire/model/names.ts'
import { isAllowed, missingPermission, type Permission } from '../../../wire/model/permissions.ts'
import { isHostPattern } from '../../../wire/model/virtual-host.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Session, State } from '../state/state.ts'
import { namedQueues, type RoutingRejection } from './exchanges.ts'
import { route } from './route.ts'

/**
 * Matches the names of the queues that a subscription creates for itself. A client may use such a queue of its own
 * without a permission for the name.
 */
const OWN_QUEUE = /^sub\.[^.]+$/

/**
 * Returns a rejection unless the session's user has the permission for `subject`, which must be a valid name or pattern
 * of a topic, queue, stream or exchange.
 */
export function deny(
  { users }: State,
  session: Pick<Session, 'user'>,
  permission: Permission,
  subject?: string,
): Rejection | undefined {
  if (session.user === '') return undefined
  if (isAllowed(users.get(session.user), permission, subject)) return undefined
  return { code: 'Forbidden', message: missingPermission(session.user, permission, subject) }
}

/**
 * Returns a rejection unless the session has the permission for all names in the virtual host `/`. Unlike a check of
 * the pattern `#`, it passes even if whole other virtual hosts are denied to the user.
 */
export function denyInRoot(state: State, session: Session, permission: 'queues' | 'publish'): Rejection | undefined {
  const user = state.users.get(session.user)
  const denied =
    user?.denied[permission]?.filter((pattern) => !isHostPattern(pattern, state.exchanges.virtualHosts)) ?? []
  const isGranted =
    user !== undefined && isAllowed({ rights: user.rights, denied: { [permission]: denied } }, permission, '#')
  return isGranted ? undefined : deny(state, session, permission, '#')
}

/** Returns a rejection if the session may not use the queue. It may always use the queues that are exclusive to it. */
export function denyQueue(state: State, session: Session, name: string): Rejection | undefined {
  return isOwn(state, session, name) ? undefined : deny(state, session, 'queues', name)
}

/** Whether the queue is exclusive to the session. */
export function isOwn(state: State, session: Session, name: string): boolean {
  return state.users.get(session.user) !== undefined && state.queues.get(name)?.owner === session
}

/**
 * Whether the user `name` may access the dead letters that came from the queue `origin`, without the permission for the
 * queue that holds them. Dead letters of an exclusive queue are only for its owner and for admins. They outlast that
 * queue, so `previousOwner` passes the owner from the dead-letter record.
 */
export function mayHaveDeadLettersOf(
  { users, queues }: State,
  name: string,
  origin: string,
  previousOwner?: string,
): boolean {
  const user = users.get(name)
  const owner = previousOwner ?? queues.get(origin)?.owner?.user
  const isPrivate = owner !== undefined && owner !== name && !isAllowed(user, 'admin')
  return !isPrivate && isAllowed(user, 'queues', origin)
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
  if (exchange !== TOPICS_EXCHANGE) return deny(state, session, 'queues', exchange)
  return deny(state, session, 'subscribe', patternProblem(key) === undefined ? key : '#')
}

/** Returns the function that authorizes the session's publish destinations. Undefined: it may publish everywhere. */
export function publishAuthorizer(
  state: State,
  session: Session,
): ((destination: string) => RoutingRejection | undefined) | undefined {
  if (session.user === '') return undefined
  const user = state.users.get(session.user)
  const denyTopic = (topic: string): Rejection | undefined => {
    // An overlong topic has no route, and must not be quoted in a rejection.
    if (topic.length > limits.nameBytesMax || user?.mayPublish(topic)) return undefined
    return { code: 'Forbidden', message: missingPermission(session.user, 'publish', topic) }
  }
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
    if (queue !== undefined) return denyQueue(state, session, queue)
    const target = destinedExchange(destination)
    if (target === undefined) return denyTopic(destination)
    const { exchange, keys } = target
    const names = namedQueues(state, exchange, keys)
    if (exchange !== TOPICS_EXCHANGE && names === undefined)
      return denyTopic(exchange) ?? denyArrival(destination, keys)
    const checked = (names ?? keys).filter((key) => key.length <= limits.nameBytesMax)
    const denyKey = exchange === TOPICS_EXCHANGE ? denyTopic : (name: string) => denyQueue(state, session, name)
    return checked.map(denyKey).find((rejection) => rejection !== undefined)
  }
}

/** Whether requests on the topic may go to the session. */
export function mayRespond({ users }: State, session: Session, topic: string): boolean {
  return session.user === '' || isAllowed(users.get(session.user), 'respond', topic)
}
