/**
 * Listeners: the attached sessions that respond to the requests on a topic. Requests never enter the log. Each node
 * looks the listeners up in its own replica.
 */
import { limits } from '../../../wire/limits.ts'
import { isAllowedForSome } from '../../../wire/model/permissions/decisions.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { quotaRejection } from '../state/quotas.ts'
import { currentAttachment, type Listener, type Listening, type Session, type State } from '../state/state.ts'
import { may } from './authorize.ts'

/**
 * Registers the session as a responder to the requests that match the pattern. Returns the new listener, or an error
 * message if a limit is reached.
 */
export function startListening(context: ApplyContext, session: Session, pattern: string): Listening | string {
  if (session.listeners.size >= limits.listenersPerSessionMax) {
    return `the session has ${limits.listenersPerSessionMax} listeners already`
  }
  if (context.state.listening.size >= limits.listenersMax) return `there are ${limits.listenersMax} listeners already`
  const excess = quotaRejection(context.state, session.user, 'responders')
  if (excess !== undefined) return excess.message
  context.state.usage.responders.add(session.user, 1)
  const listening: Listening = { id: context.generateId(), session, pattern }
  session.listeners.set(listening.id, listening)
  context.state.listening.add(pattern, listening)
  clearListenerCache(context.state)
  return listening
}

export function stopListening(state: State, listening: Listening): void {
  listening.session.listeners.delete(listening.id)
  state.usage.responders.add(listening.session.user, -1)
  state.listening.remove(listening.pattern, listening)
  clearListenerCache(state)
}

/** Call it when the listeners of any topic have changed. */
export function clearListenerCache(state: State): void {
  state.listenerCache.clear()
}

/** Returns the listeners of the topic whose sessions are not attached. Their clients may reconnect. */
export function detachedListenersOf(state: State, topic: string): Omit<Listener, 'to'>[] {
  const away: Omit<Listener, 'to'>[] = []
  for (const { id, session, pattern } of state.listening.match(topic)) {
    if (currentAttachment(session) === undefined && may(state, session, 'respond', topic))
      away.push({ session: session.id, listener: id, pattern })
  }
  return away
}

/** Yields the listeners of all attached sessions, except those whose users may respond to none of their topics. */
export function* allListeners(state: State): IterableIterator<Listener> {
  for (const session of state.sessions.values()) {
    const to = session.listeners.size === 0 ? undefined : currentAttachment(session)
    if (to === undefined) continue
    const user = state.users.get(session.user)
    for (const { id, pattern } of session.listeners.values()) {
      if (user === undefined || isAllowedForSome(user, 'respond', pattern))
        yield { session: session.id, listener: id, pattern, to }
    }
  }
}

/**
 * Returns the attached sessions that may respond to requests on the topic, in the order of their listener ids. The
 * array is cached, and stays the same object until any listener changes.
 */
export function listenersOf(state: State, topic: string): readonly Listener[] {
  const known = state.listenerCache.get(topic)
  if (known !== undefined) return known
  const listeners: Listener[] = []
  for (const { id, session, pattern } of state.listening.match(topic)) {
    const to = currentAttachment(session)
    if (to !== undefined && may(state, session, 'respond', topic))
      listeners.push({ session: session.id, listener: id, pattern, to })
  }
  listeners.sort((a, b) => a.listener - b.listener)
  state.listenerCache.set(topic, listeners, listeners.length)
  return listeners
}
