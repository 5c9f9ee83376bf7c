/**
 * The ticket of a streamed reply has all that a node must know to pass on its parts and credit. The requester keeps it,
 * so that its next node can rebuild the request if the previous one has died (ADR 94).
 *
 * A client can forge a ticket. So it names no requester, and its reader must check the permission and the listener.
 */
import { topicProblem } from '../../wire/model/names.ts'

export interface StreamTicket {
  readonly listener: number
  readonly nonce: number
  /** The node whose id is in the responder's token. */
  readonly origin: string
  readonly topic: string
}

/** The origin must be a node id. With another one, the responder's node would close the socket that repeats its token. */
const TICKET = /^(\d{1,16}):(\d{1,16}):([\w-]{1,63}):(.+)$/s
const TICKET_BYTES_MAX = 2_048
const decoder = new TextDecoder()

export function writeTicket({ listener, nonce, origin, topic }: StreamTicket): string {
  return `${listener}:${nonce}:${origin}:${topic}`
}

/** Returns undefined if the bytes are no ticket. */
export function readTicket(bytes: Uint8Array): StreamTicket | undefined {
  const found = bytes.length > 0 && bytes.length <= TICKET_BYTES_MAX && TICKET.exec(decoder.decode(bytes))
  if (!found) return undefined
  const ticket = { listener: Number(found[1]), nonce: Number(found[2]), origin: found[3]!, topic: found[4]! }
  const isValid = Number.isSafeInteger(ticket.nonce) && topicProblem(ticket.topic) === undefined
  return isValid ? ticket : undefined
}
