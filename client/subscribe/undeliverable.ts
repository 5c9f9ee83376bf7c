/**
 * Requeues messages that this client cannot dispatch: no subscription's pattern matches, the matching handlers are
 * stuck, or the message cannot be decoded. Another client may be able to handle them. They are redelivered with
 * exponential backoff, whose limit is short while other clients consume the queue, and long otherwise.
 */
import type { MeshError } from '../../wire/errors.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { SCHEMA_MISMATCH } from '../../wire/model/delivery.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import type { ConsumerContext } from '../consume/consumer-setup.ts'
import type { Delivery } from '../message/delivery.ts'
import { isMismatch } from '../message/schema.ts'
import { truncatedError } from '../message/settlement.ts'
import type { PatternBuffer } from './pattern-buffers.ts'

/**
 * After the subscriptions have changed, unmatched messages stay buffered for this long, milliseconds. A matching
 * subscription may be about to start.
 */
const GRACE_MS = 1_000
const BACKOFF_MS = 100
const BACKOFF_MS_MAX = 30_000
/**
 * The longest redelivery backoff while other clients also consume the queue, milliseconds. It applies to a message that
 * matches no subscription of this client, or whose handlers are stuck.
 */
const OTHERS_MS_MAX = 2_000
/**
 * The longest redelivery backoff while no other client consumes the queue. A client that starts consuming later may
 * have to wait this long for the message.
 */
const ALONE_MS_MAX = 10_000
/** Time between two polls of the queue's number of consumers, milliseconds. */
const POLL_MS = 10_000
/**
 * Time until the next poll of the consumer count if the last poll found no other client, milliseconds. It is short,
 * since another client may return at any moment.
 */
const ALONE_POLL_MS = 2_000
/** The shortest backoff of a message whose handlers are stuck. */
const STUCK_BACKOFF_MS = 1_000
/**
 * The number of delivery attempts for which a stuck message is requeued without backoff, if other clients consume the
 * queue. Another client then gets the message quickly. A message is stuck if all matching subscriptions stay too busy
 * to take it.
 */
const IMMEDIATE_ATTEMPTS = 4
/** How many patterns are remembered as already warned about. Beyond this number, warnings may repeat. */
const WARNED_MAX = 1_000

export class Undeliverable {
  readonly #queue: string
  readonly #context: ConsumerContext
  readonly #dispatch: () => void
  readonly #countOwn: () => number
  /** True if other clients have consumers of the queue, as of the last poll. */
  #hasOthers = true
  #nextPollMs = 0
  readonly #warned = new Set<string>()
  #isPolling = false
  #waitUntilMs = 0
  #cancelTimer: (() => void) | undefined

  /** `countOwn` returns the number of this client's consumers of the queue. */
  constructor(queue: string, context: ConsumerContext, dispatch: () => void, countOwn: () => number) {
    this.#queue = queue
    this.#context = context
    this.#dispatch = dispatch
    this.#countOwn = countOwn
  }

  startGracePeriod(): void {
    this.#waitUntilMs = this.#context.clock.now() + GRACE_MS
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  /**
   * Whether a message on this topic is dispatched even if it matches no subscription's pattern. That is so in two
   * cases: this client itself bound the queue to the topic, or the message was sent directly to the queue (its topic is
   * then the queue's name).
   */
  adopt(topic: string): boolean {
    if (topic === this.#queue) return true
    const binding = this.#context.ownBindings.matching(this.#queue, topic)
    if (binding === undefined) return false
    if (!this.#warned.has(binding)) {
      this.#warned.add(binding)
      const removal = `client.queue('${this.#queue}').unbind('${binding}')`
      const cause = `this client bound the queue '${this.#queue}' to '${binding}', so a subscription with another pattern gets such messages`
      this.#context.logger.warn(`${cause}; ${removal} ends that`, { queue: this.#queue, topic, binding })
    }
    return true
  }

  requeueUnmatched(buffer: PatternBuffer): void {
    const waitMs = this.#waitUntilMs - this.#context.clock.now()
    if (waitMs > 0) return this.#dispatchAfter(waitMs)
    const mayHaveOthers = this.#hasOthers || this.#context.clock.now() >= this.#nextPollMs
    const maxMs = mayHaveOthers ? OTHERS_MS_MAX : ALONE_MS_MAX
    // The cluster dispatches round robin, so a message that is requeued without backoff goes to the next client. After
    // the first attempt, the backoff is skipped only at random. Otherwise two messages for two different clients could
    // stay in step, and reach the wrong client every time.
    const isAtOnce = (attempt: number) => attempt === 1 || (mayHaveOthers && this.#context.clock.random() < 0.5)
    const backoffOf = (attempt: number) => (isAtOnce(attempt) ? 0 : Math.min(maxMs, exponentialBackoffMs(attempt)))
    this.#release(buffer, backoffOf, ({ topic }) => void this.#poll(topic))
  }

  /**
   * Requeues messages whose handlers make no progress. A message in backoff holds up all later messages with its key.
   * So if other clients consume the queue, the first attempts have no backoff, which lets those clients get it.
   */
  requeueStuck(buffer: PatternBuffer): void {
    const immediate = this.#hasOthers ? IMMEDIATE_ATTEMPTS : 0
    const maxMs = this.#hasOthers ? OTHERS_MS_MAX : BACKOFF_MS_MAX
    const backoffOf = (attempt: number) =>
      attempt <= immediate ? 0 : Math.min(maxMs, Math.max(STUCK_BACKOFF_MS, exponentialBackoffMs(attempt - immediate)))
    this.#release(buffer, backoffOf, () => {})
  }

  /** Records the queue's number of consumers. Returns whether some of them belong to other clients. */
  noteConsumers(count: number): boolean {
    this.#hasOthers = count > this.#countOwn()
    return this.#hasOthers
  }

  /**
   * Requeues a message that cannot be decoded or does not match its schema. This counts as a failure, so the message
   * becomes a dead letter if the queue has `maxAttempts`. Until then a newer client may be able to handle it, and
   * `receive` returns it to applications that want to inspect its bytes or reject it.
   */
  requeueInvalid(delivery: Delivery, error: MeshError): void {
    const ms = Math.min(BACKOFF_MS_MAX, BACKOFF_MS * 2 ** (delivery.attempt - 1))
    const cause = { error: truncatedError(error), ...(isMismatch(error) && { errorName: SCHEMA_MISMATCH }) }
    delivery.holder.settleQuietly(delivery, { outcome: SettleOutcome.failed, ms, ...cause })
    const { id, topic } = delivery
    const problem = error.code === 'Validation' ? 'does not fit its schema' : 'cannot be decoded'
    this.#context.logger.error(`a message ${problem} and goes back to its queue`, { id, topic, error })
  }

  #dispatchAfter(ms: number): void {
    this.#cancelTimer ??= this.#context.clock.setTimer(ms, () => {
      this.#cancelTimer = undefined
      this.#dispatch()
    })
  }

  #release(
    buffer: PatternBuffer,
    backoffOf: (attempt: number) => number,
    onRequeued: (delivery: Delivery) => void,
  ): void {
    for (let first = buffer.first; first !== undefined; first = buffer.first) {
      const delivery = first.holder.take(buffer.waiting)
      if (delivery === undefined) return
      // The backoff gets jitter, from half to all of its length. Otherwise messages that were requeued together would
      // reach the same consumers again.
      const ms = backoffOf(delivery.attempt) * (1 + this.#context.clock.random()) * 0.5
      delivery.holder.settleQuietly(delivery, { outcome: SettleOutcome.postponed, ms: Math.ceil(ms) })
      onRequeued(delivery)
    }
  }

  /**
   * Queries the queue's bindings and consumers after a message has matched no subscription. Notes whether other clients
   * consume the queue, and warns once for each binding that routes such messages to the queue.
   */
  async #poll(topic: string): Promise<void> {
    const nowMs = this.#context.clock.now()
    const isWarned = [...this.#warned].some((pattern) => topicMatches(pattern, topic))
    if (this.#isPolling || (isWarned && nowMs < this.#nextPollMs)) return
    this.#isPolling = true
    this.#nextPollMs = nowMs + POLL_MS
    try {
      const { bindings, consumers } = await this.#context.queueInfo(this.#queue)
      if (!this.noteConsumers(consumers)) this.#nextPollMs = nowMs + ALONE_POLL_MS
      if (isWarned) return
      const matching = bindings.filter((pattern) => topicMatches(pattern, topic))
      if (this.#warned.size >= WARNED_MAX) this.#warned.clear()
      for (const pattern of matching.length > 0 ? matching : [topic]) this.#warned.add(pattern)
      this.#warn(topic, matching)
    } catch {
      // Ignore a failed query for the queue's bindings and consumers. A later unmatched message triggers it again.
    } finally {
      this.#isPolling = false
    }
  }

  #warn(topic: string, bindings: readonly string[]): void {
    const queue = this.#queue
    const problem = `no subscription of this client takes '${topic}' from the queue '${queue}': the message goes back to the queue`
    const removals = bindings.map((pattern) => `client.queue('${queue}').unbind('${pattern}')`).join(' and ')
    const advice =
      bindings.length > 0
        ? `the binding ${bindings.map((pattern) => `'${pattern}'`).join(', ')} brings such messages; if no other client takes them, ${removals} ends that`
        : 'no binding brings such messages any more; subscribe to their topic to get those that are left'
    this.#context.logger.warn(`${problem}; ${advice}`, { queue, topic, bindings })
  }
}

function exponentialBackoffMs(attempt: number): number {
  return BACKOFF_MS * 2 ** (attempt - 2)
}
