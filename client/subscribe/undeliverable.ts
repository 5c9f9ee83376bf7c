/**
 * Messages of a queue that this client cannot hand out now. Either no subscription's pattern matches, or the handlers
 * that match make no progress and others wait behind them, or the message cannot be decoded. Such messages go back to
 * the queue, since another client may have a handler for them. They come again after a pause that doubles each time.
 * The longest pause is short while other clients use the queue, and long when nobody else does.
 */
import type { MeshError } from '../../wire/errors.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import type { ClaimHost } from '../consume/consumer-setup.ts'
import type { Delivery } from '../message/message.ts'
import { shortText } from '../message/settlement.ts'
import type { Lane } from './pattern-buffers.ts'

/**
 * After the subscriptions have changed, messages that match none wait here for this long, milliseconds. A subscription
 * that matches may be about to start.
 */
const NEWCOMERS_MS = 1_000
const PAUSE_MS = 100
const PAUSE_MS_MAX = 30_000
/** The longest pause while another client may take the message. */
const OTHERS_MS_MAX = 2_000
/** The longest pause while no other client uses the queue. A client that comes back waits this long for its messages. */
const ALONE_MS_MAX = 10_000
/** Time between two checks whether other clients use the queue, milliseconds. */
const LOOK_MS = 10_000
/** The same time after a check that found no other client. One may come back at any moment. */
const ALONE_LOOK_MS = 2_000
/** The shortest pause of a message that makes way for others. */
const WAY_MS = 1_000
/** The attempts in which such a message is requeued without backoff, so that it reaches another client's consumer. */
const IMMEDIATE_ATTEMPTS = 4
/** The most patterns for which a warning is remembered. Beyond it all may be warned of again. */
const TOLD_MAX = 1_000

export class Strays {
  readonly #queue: string
  readonly #host: ClaimHost
  readonly #deal: () => void
  readonly #countOwn: () => number
  /** True if other clients have consumers of the queue, as far as this client knows. */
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

  /** The subscriptions have changed, so nothing is sent back for a while. */
  expectNewcomers(): void {
    this.#waitUntilMs = this.#host.clock.now() + NEWCOMERS_MS
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  /**
   * Whether subscriptions get messages of a topic that matches none of their patterns. They do if this client itself
   * bound the queue to the topic, and if the message was sent to this queue alone: its topic is the queue's name then.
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

  /** Sends back messages that match no pattern. */
  sendBack(lane: Lane): void {
    const waitMs = this.#waitUntilMs - this.#host.clock.now()
    if (waitMs > 0) return this.#comeBack(waitMs)
    const mayHaveOthers = this.#hasOthers || this.#host.clock.now() >= this.#nextLookMs
    const maxMs = mayHaveOthers ? OTHERS_MS_MAX : ALONE_MS_MAX
    // Consumers take turns, so a message that goes back at once reaches the next client. Chance decides whether it does.
    // Otherwise two messages for two clients could keep step with the turns, and reach the wrong client each time.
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
   * Sends back a message that cannot be decoded or does not fit its schema. This is a failure, so the message becomes a
   * dead letter if the queue has `maxAttempts`. Until then a newer client may be able to take it, and
   * `receive` hands it out to programs that want to look at its bytes or reject it.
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
      // A random part of the pause, from half to all of it. Messages that come back together would meet the same
      // consumers again.
      const ms = pauseOf(delivery.attempt) * (1 + this.#host.clock.random()) * 0.5
      delivery.holder.settleQuietly(delivery, { outcome: SettleOutcome.postponed, ms: Math.ceil(ms) })
      tell(delivery)
    }
  }

  /** Warns once of each binding that brings such messages, and checks now and then who else uses the queue. */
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
      // The question failed. The next message asks again.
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

/** The pause after an attempt, milliseconds, without a limit. */
function doubled(attempt: number): number {
  return PAUSE_MS * 2 ** (attempt - 2)
}
