/**
 * Requeues messages that this client cannot dispatch: no subscription's pattern matches, the matching handlers are
 * stuck, or the message cannot be decoded. Another client may be able to handle them. They are redelivered with
 * exponential backoff, whose limit is short while other clients consume the queue, and long otherwise.
 */
import type { MeshError } from '../../wire/errors.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import type { ClaimHost } from '../consume/consumer-setup.ts'
import type { Delivery } from '../message/message.ts'
import { shortText } from '../message/settlement.ts'
import type { Lane } from './pattern-buffers.ts'

/**
 * After the subscriptions have changed, unmatched messages stay buffered for this long, milliseconds. A matching
 * subscription may be about to start.
 */
const NEWCOMERS_MS = 1_000
const PAUSE_MS = 100
const PAUSE_MS_MAX = 30_000
/** The longest backoff while another client may take the message. */
const OTHERS_MS_MAX = 2_000
/**
 * The longest backoff while no other client consumes the queue. A returning client waits this long for its messages.
 */
const ALONE_MS_MAX = 10_000
/** Time between two polls of the queue's number of consumers, milliseconds. */
const LOOK_MS = 10_000
/** The same after a poll that found no other client, since one may return at any moment. */
const ALONE_LOOK_MS = 2_000
/** The shortest backoff of a message whose handlers are stuck. */
const WAY_MS = 1_000
/** The attempts in which such a message is requeued without backoff, so that it reaches another client's consumer. */
const IMMEDIATE_ATTEMPTS = 4
/** The most patterns for which a logged warning is remembered. Beyond it, warnings may repeat. */
const TOLD_MAX = 1_000

export class Strays {
  readonly #queue: string
  readonly #host: ClaimHost
  readonly #deal: () => void
  readonly #countOwn: () => number
  /** True if other clients have consumers of the queue, as of the last poll. */
  #hasOthers = true
  #nextLookMs = 0
  readonly #told = new Set<string>()
  #isAsking = false
  #waitUntilMs = 0
  #cancelTimer: (() => void) | undefined

  /** `countOwn` returns the number of this client's consumers of the queue. */
  constructor(queue: string, host: ClaimHost, deal: () => void, countOwn: () => number) {
    this.#queue = queue
    this.#host = host
    this.#deal = deal
    this.#countOwn = countOwn
  }

  /** Starts the grace period for unmatched messages, after the subscriptions have changed. */
  expectNewcomers(): void {
    this.#waitUntilMs = this.#host.clock.now() + NEWCOMERS_MS
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  /**
   * Whether a topic that matches no pattern is dispatched nevertheless. It is if this client itself bound the queue to
   * the topic, or if the message was sent directly to the queue, whose name is then the topic.
   */
  adopt(topic: string): boolean {
    if (topic === this.#queue) return true
    const binding = this.#host.ownBindings.bringing(this.#queue, topic)
    if (binding === undefined) return false
    if (!this.#told.has(binding)) {
      this.#told.add(binding)
      const removal = `client.queue('${this.#queue}').unbind('${binding}')`
      const cause = `this client bound the queue '${this.#queue}' to '${binding}', so a subscription with another pattern gets such messages`
      this.#host.logger.warn(`${cause}; ${removal} ends that`, { queue: this.#queue, topic, binding })
    }
    return true
  }

  /** Requeues messages that match no pattern. */
  sendBack(lane: Lane): void {
    const waitMs = this.#waitUntilMs - this.#host.clock.now()
    if (waitMs > 0) return this.#comeBack(waitMs)
    const mayHaveOthers = this.#hasOthers || this.#host.clock.now() >= this.#nextLookMs
    const maxMs = mayHaveOthers ? OTHERS_MS_MAX : ALONE_MS_MAX
    // The cluster dispatches in round-robin order, so a message that is requeued at once reaches the next client. That
    // is done at random: otherwise two messages for two clients could stay in step, and reach the wrong client each
    // time.
    const isAtOnce = (attempt: number) => attempt === 1 || (mayHaveOthers && this.#host.clock.random() < 0.5)
    const pauseOf = (attempt: number) => (isAtOnce(attempt) ? 0 : Math.min(maxMs, doubled(attempt)))
    this.#release(lane, pauseOf, ({ topic }) => void this.#look(topic))
  }

  /**
   * Requeues messages whose handlers make no progress. A message in backoff blocks its key, so the backoff starts only
   * after other clients have had their chance.
   */
  makeWay(lane: Lane): void {
    const immediate = this.#hasOthers ? IMMEDIATE_ATTEMPTS : 0
    const pauseOf = (attempt: number) =>
      attempt <= immediate ? 0 : Math.min(PAUSE_MS_MAX, Math.max(WAY_MS, doubled(attempt - immediate)))
    this.#release(lane, pauseOf, () => {})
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
  refuse(delivery: Delivery, error: MeshError): void {
    const ms = Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** (delivery.attempt - 1))
    delivery.holder.settleQuietly(delivery, { outcome: SettleOutcome.failed, ms, error: shortText(error) })
    const { id, topic } = delivery
    const problem = error.code === 'Validation' ? 'does not fit its schema' : 'cannot be decoded'
    this.#host.logger.error(`a message ${problem} and goes back to its queue`, { id, topic, error })
  }

  #comeBack(ms: number): void {
    this.#cancelTimer ??= this.#host.clock.setTimer(ms, () => {
      this.#cancelTimer = undefined
      this.#deal()
    })
  }

  #release(lane: Lane, pauseOf: (attempt: number) => number, tell: (delivery: Delivery) => void): void {
    for (let first = lane.first; first !== undefined; first = lane.first) {
      const delivery = first.holder.take(lane.waiting)
      if (delivery === undefined) return
      // Jitter from half to all of the backoff. Messages that return together would reach the same consumers again.
      const ms = pauseOf(delivery.attempt) * (1 + this.#host.clock.random()) * 0.5
      delivery.holder.settleQuietly(delivery, { outcome: SettleOutcome.postponed, ms: Math.ceil(ms) })
      tell(delivery)
    }
  }

  /** Warns once per binding that routes unmatched messages here, and polls the queue's number of consumers. */
  async #look(topic: string): Promise<void> {
    const nowMs = this.#host.clock.now()
    const isTold = [...this.#told].some((pattern) => topicMatches(pattern, topic))
    if (this.#isAsking || (isTold && nowMs < this.#nextLookMs)) return
    this.#isAsking = true
    this.#nextLookMs = nowMs + LOOK_MS
    try {
      const { bindings, consumers } = await this.#host.factsOf(this.#queue)
      if (!this.noteConsumers(consumers)) this.#nextLookMs = nowMs + ALONE_LOOK_MS
      if (isTold) return
      const fitting = bindings.filter((pattern) => topicMatches(pattern, topic))
      if (this.#told.size >= TOLD_MAX) this.#told.clear()
      for (const pattern of fitting.length > 0 ? fitting : [topic]) this.#told.add(pattern)
      this.#warn(topic, fitting)
    } catch {
      // The query failed. The next unmatched message repeats it.
    } finally {
      this.#isAsking = false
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
    this.#host.logger.warn(`${problem}; ${advice}`, { queue, topic, bindings })
  }
}

/** The exponential backoff after an attempt, milliseconds, without an upper limit. */
function doubled(attempt: number): number {
  return PAUSE_MS * 2 ** (attempt - 2)
}
