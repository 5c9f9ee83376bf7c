/**
 * Passes direct replies to requesters on this node without going through the log. They need no durability: RabbitMQ
 * does not store them either, and a requester that loses its connection must repeat its request.
 */
import type { Content } from '../codec/types.ts'

/** Returns whether the requester has accepted the reply. */
type Take = (reply: Content) => boolean

export class LocalReplies {
  readonly #mayReply: (user: string, address: string) => boolean
  readonly #requesters = new Map<string, Take>()

  /** `mayReply` says whether the user has permission to send to this address. */
  constructor(mayReply: (user: string, address: string) => boolean) {
    this.#mayReply = mayReply
  }

  /** Registers a requester's address. Returns the function that unregisters it. */
  register(address: string, take: Take): () => void {
    this.#requesters.set(address, take)
    return () => void this.#requesters.delete(address)
  }

  /** Returns false if the reply must go through the requester's queue. */
  pass(user: string, address: string, reply: Content): boolean {
    const take = this.#requesters.get(address)
    return take !== undefined && this.#mayReply(user, address) && take(reply)
  }
}
