/**
 * Passes direct replies to requesters on this node without going through the log. They need no durability: RabbitMQ
 * does not store them either, and a requester that loses its connection must repeat its request.
 * The reply to a call of a request queue takes this way too if the cluster has no room to store it.
 */
import type { Content } from '../codec/types.ts'

/**
 * Delivers a reply (RabbitMQ's direct reply-to) to a requester on this node. Returns false if the reply must go through
 * the requester's reply queue instead.
 */
type Accept = (reply: Content) => boolean

export class LocalReplies {
  readonly #mayReply: (user: string, address: string) => boolean
  readonly #requesters = new Map<string, Accept>()
  readonly #consumers = new Map<string, Set<Accept>>()

  constructor(mayReply: (user: string, address: string) => boolean) {
    this.#mayReply = mayReply
  }

  register(address: string, accept: Accept): () => void {
    this.#requesters.set(address, accept)
    return () => void this.#requesters.delete(address)
  }

  /** Returns false if the direct reply must go through the requester's queue instead. */
  pass(user: string, address: string, reply: Content): boolean {
    const accept = this.#requesters.get(address)
    return accept !== undefined && this.#mayReply(user, address) && accept(reply)
  }

  /** Offers a queue's consumer the replies that cannot be stored in that queue. */
  registerConsumer(queue: string, accept: Accept): () => void {
    const consumers = this.#consumers.get(queue) ?? new Set()
    this.#consumers.set(queue, consumers.add(accept))
    return () => {
      if (consumers.delete(accept) && consumers.size === 0) this.#consumers.delete(queue)
    }
  }

  /** Returns false if no consumer of the queue on this node has taken the reply. It checks no permission. */
  passToConsumer(queue: string, reply: Content): boolean {
    for (const accept of this.#consumers.get(queue) ?? []) if (accept(reply)) return true
    return false
  }
}
