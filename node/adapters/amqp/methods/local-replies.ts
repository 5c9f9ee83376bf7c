/**
 * Passes direct replies to requesters on this node without going through the log. They need no durability: RabbitMQ does
 * not store them either, and a requester that loses its connection must repeat its request.
 */
import type { Content } from '../codec/types.ts'

/** Returns whether the requester has accepted the reply. */
type Take = (answer: Content) => boolean

export class Answers {
  readonly #mayAnswer: (user: string, address: string) => boolean
  readonly #requesters = new Map<string, Take>()

  /** `mayReply` says whether the user has permission to send to this address. */
  constructor(mayAnswer: (user: string, address: string) => boolean) {
    this.#mayAnswer = mayAnswer
  }

  /** Registers a requester's address. Returns the function that unregisters it. */
  await(address: string, take: Take): () => void {
    this.#requesters.set(address, take)
    return () => void this.#requesters.delete(address)
  }

  /** Returns false if the reply must go through the requester's queue. */
  pass(user: string, address: string, answer: Content): boolean {
    const take = this.#requesters.get(address)
    return take !== undefined && this.#mayAnswer(user, address) && take(answer)
  }
}
