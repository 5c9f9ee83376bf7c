/**
 * Direct reply-to: a client that consumes from the pseudo-queue `amq.rabbitmq.reply-to` gets its replies without
 * declaring a queue. A real queue backs it here, deleted with its consumer, so replies arrive whichever nodes the two
 * clients are connected to. Replies on the same node bypass the queue (local-replies.ts).
 */

import type { RawClient } from '../../../../client/raw/index.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import type { Content } from '../codec/types.ts'
import { generatedName } from '../mapping/generated-name.ts'
import type { LocalReplies } from './local-replies.ts'

export const REPLY_TO = 'amq.rabbitmq.reply-to'

/**
 * How long a reply queue may be unused before it expires, milliseconds. This matters only if its consumer was never
 * created, since the queue is otherwise deleted with the consumer.
 */
const UNUSED_MS = 60_000

export function isReplyAddress(queue: string): boolean {
  return queue.startsWith(`${REPLY_TO}.`)
}

export class ReplyAddress {
  readonly #host: Namespace
  readonly #raw: RawClient
  readonly #localReplies: LocalReplies
  #address: string | undefined
  #stop = () => {}

  constructor(host: Namespace, raw: RawClient, localReplies: LocalReplies) {
    this.#host = host
    this.#raw = raw
    this.#localReplies = localReplies
  }

  /** The name of the reply queue. Undefined while the channel has no reply consumer. */
  get address(): string | undefined {
    return this.#address
  }

  isQueue(fullName: string | undefined): boolean {
    return this.#address !== undefined && fullName === this.#host.fullName(this.#address)
  }

  async open(): Promise<string> {
    const address = generatedName(`${REPLY_TO}.g`)
    const settings = { durable: false, expiresMs: UNUSED_MS, deadLetter: { drop: true }, maxPriority: 0 } as const
    await this.#raw.command({ type: 'configureQueue', queue: this.#host.fullName(address), settings })
    this.#address = address
    return address
  }

  /**
   * Starts passing direct replies from responders on this node to `take`. If `take` returns false, the reply goes
   * through the reply queue.
   */
  begin(take: (reply: Content) => boolean): void {
    this.#stop = this.#localReplies.register(this.#host.fullName(this.#address!), take)
  }

  /** Forgets the reply address after its consumer has ended. The cluster deletes the reply queue with that consumer. */
  close(): void {
    this.#stop()
    this.#address = undefined
  }
}
