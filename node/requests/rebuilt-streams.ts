/**
 * Rebuilds the request of a streamed reply from its ticket, for a requester whose previous node cannot hand it over.
 *
 * The requester is always the session that shows the ticket, and it is part of the responder's token. So a ticket
 * reaches no stream of another session. The rebuilt request has no message, so it never starts a handler.
 */
import { WINDOW_BYTES } from '../../wire/frames/requests.ts'
import type { ClientSession } from '../gateway/client-session.ts'
import type { Machine } from '../machine/index.ts'
import { readTicket } from './stream-ticket.ts'
import { Waiting } from './waiting-requests.ts'

/** A customer's stream is rebuilt only while fewer of its requests wait, since no quota on rates counts tickets. */
export const CUSTOMER_REBUILT_MAX = 1_024

/** Returns undefined unless the session may send requests to the ticket's topic, and its listener responds to that. */
export function rebuildStream(
  session: ClientSession,
  bytes: Uint8Array,
  { sessions }: Machine,
  nowMs: number,
): Waiting | undefined {
  const ticket = readTicket(bytes)
  if (ticket === undefined || !session.may('publish', ticket.topic)) return undefined
  const { listener, nonce, origin, topic } = ticket
  const isNamed = (each: { readonly listener: number }) => each.listener === listener
  const responder = (sessions.listeners(topic).find(isNamed) ?? sessions.detachedListeners(topic).find(isNamed))
    ?.session
  if (responder === undefined) return undefined
  const waiting = new Waiting(topic, undefined, nowMs)
  waiting.stream(WINDOW_BYTES, nowMs)
  return Object.assign(waiting, { responder, listener, nonce, origin, caller: session.caller, isRebuilt: true })
}
