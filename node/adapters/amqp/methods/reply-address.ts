/**
 * Direct reply-to: a client that consumes from the pseudo-queue `amq.rabbitmq.reply-to` gets the answers to its requests
 * without declaring a queue. Here a queue stands behind it all the same, which goes with its consumer. So answers find
 * their way whichever node the two clients are connected to. On the same node they need no queue (local-replies.ts).
 */
import type { Direct } from '../../../../client/raw/index.ts'
import type { Content } from '../codec/types.ts'
import { generatedName } from '../mapping/generated-name.ts'
import type { Answers } from './local-replies.ts'

export const REPLY_TO = 'amq.rabbitmq.reply-to'

/** The queue goes with its consumer. It needs this time only if there was never one, milliseconds. */
const UNUSED_MS = 60_000

/** Whether the name is an address that a requester has told to those who answer. */
export function isReplyAddress(queue: string): boolean {
  return queue.startsWith(`${REPLY_TO}.`)
}

export class ReplyAddress {
  readonly #direct: Direct
  readonly #answers: Answers
  #address: string | undefined
  #stop = () => {}

  constructor(direct: Direct, answers: Answers) {
    this.#direct = direct
    this.#answers = answers
  }

  /** The name of the queue that gets the answers. Undefined while the channel has no consumer for them. */
  get address(): string | undefined {
    return this.#address
  }

  async open(): Promise<string> {
    const address = generatedName(`${REPLY_TO}.g`)
    const settings = { durable: false, expiresMs: UNUSED_MS, deadLetter: { drop: true }, maxPriority: 0 } as const
    await this.#direct.command({ type: 'configureQueue', queue: address, settings })
    this.#address = address
    return address
  }

  /** Answers from this node go to `take` from now on. Those that it does not take come through the queue. */
  begin(take: (answer: Content) => boolean): void {
    this.#stop = this.#answers.await(this.#address!, take)
  }

  /** The consumer is gone, and the queue with it. */
  close(): void {
    this.#stop()
    this.#address = undefined
  }
}
