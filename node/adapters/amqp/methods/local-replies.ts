/**
 * Answers to requesters that are connected to this node. They go straight to the requester's channel. Nobody needs them
 * stored: RabbitMQ does not keep them either, and a requester that loses its connection has to ask again.
 */
import type { Content } from '../codec/types.ts'

/** Returns whether the requester takes the answer. */
type Take = (answer: Content) => boolean

export class Answers {
  readonly #mayAnswer: (user: string, address: string) => boolean
  readonly #requesters = new Map<string, Take>()

  /** `mayAnswer` says whether the user has the right to send messages to this address. */
  constructor(mayAnswer: (user: string, address: string) => boolean) {
    this.#mayAnswer = mayAnswer
  }

  /** The requester has this address until the returned function is called. */
  await(address: string, take: Take): () => void {
    this.#requesters.set(address, take)
    return () => void this.#requesters.delete(address)
  }

  /** Returns false if the answer has to go through the queue of the requester. */
  pass(user: string, address: string, answer: Content): boolean {
    const take = this.#requesters.get(address)
    return take !== undefined && this.#mayAnswer(user, address) && take(answer)
  }
}
