/** The clients that consume: those that subscribe to a queue, those that poll it, and those with an exclusive queue. */

import type { Client, Message } from '../../client/index.ts'
import { Violation } from '../simulation/violation.ts'
import type { Random } from '../support/random.ts'
import { Actor, type ActorContext } from './actors.ts'
import type { SimulatedClient } from './client.ts'
import { DISTANT_TIME_FACTOR } from './distance.ts'
import type { Work } from './swarm.ts'
import type { Settlement } from './timelines/model.ts'

/**
 * A client that consumes from a queue which exists throughout the run, and settles each message after a random delay.
 */
export abstract class QueueConsumer extends Actor {
  protected readonly queue: string
  /** For each publisher, the highest number that arrived as a first attempt. */
  readonly #last = new Map<string, number>()
  /** The messages that were received and are not settled. */
  readonly #held = new Set<Message>()

  constructor(process: SimulatedClient, shared: ActorContext, random: Random, queue: string) {
    super(process, shared, random)
    this.queue = queue
  }

  /** Handles a message. `done` is called once its ack, nack or reject is issued. */
  protected take(message: Message, done: () => void = () => {}): void {
    const { ledger, work } = this.shared
    ledger.received(this.queue, message, this.#last)
    this.shared.timelines?.received(this.queue, this.process.name, message)
    this.#held.add(message)
    // A loop gives the slot of a message whose lease has run out to the next one.
    const holds = [...this.#held].filter((each) => work.lateChance === 0 || !each.signal.aborted).length
    // Messages of a lost session count as well, so the check runs only in phases that begin with none unsettled.
    if (this.shared.holdMs > 0 && holds > work.prefetch) {
      throw new Violation('no consumer gets more than its prefetch', `${this.process.name} holds ${holds}`)
    }
    const { isCalm, holdMs } = this.shared
    let ms = isCalm ? holdMs : this.random.below(work.handleMsMax + 1)
    if (!isCalm && ms > 0 && this.random.chance(work.lateChance)) ms += 2.5 * work.visibilityTimeoutMs
    const settle = () => {
      this.#settle(message)
      done()
    }
    if (ms === 0) settle()
    else this.after(ms, settle)
  }

  #settle(message: Message): void {
    const { ledger, timelines, isCalm, rejectChance, work } = this.shared
    this.#held.delete(message)
    const is = (chance: number) => !isCalm && this.random.chance(chance)
    const ended = () => {
      ledger.settled(this.queue, message.id)
      timelines?.settled(this.queue, message)
    }
    const settle = (what: Settlement, promise: Promise<void>, done: () => void) => {
      timelines?.settles(this.queue, message, what)
      this.follow(this.watch(`${what} ${message.id}`, work.publishTimeoutMs, promise), done)
    }
    if (is(work.nackChance)) {
      settle('nack', message.nack({ delayMs: this.random.below(work.nackDelayMsMax + 1) }), () => {})
    } else if (is(rejectChance)) {
      ledger.rejects(this.queue, message.id)
      settle('reject', message.reject(), ended)
    } else settle('ack', message.ack(), ended)
  }
}

/** A late consumer must lose its message. If a Tuner sets the queues' timeouts, consumers set none of their own. */
function leaseOf({ hasTuner, visibilityTimeoutMs, lateChance }: Work) {
  if (hasTuner && lateChance === 0) return {}
  return lateChance > 0 ? { visibilityTimeoutMs, autoExtend: false as const } : { visibilityTimeoutMs }
}

export class Consumer extends QueueConsumer {
  readonly #pattern: string

  constructor(process: SimulatedClient, shared: ActorContext, random: Random, queue: string, pattern: string) {
    super(process, shared, random, queue)
    this.#pattern = pattern
  }

  protected work(client: Client): void {
    const again = () => this.after(300, () => this.work(client))
    this.follow(this.#consume(client), again, again)
  }

  async #consume(client: Client): Promise<void> {
    const { work } = this.shared
    const messages = client.subscribe(this.#pattern, { queue: this.queue, prefetch: work.prefetch, ...leaseOf(work) })
    for await (const message of messages) this.shared.guard(() => this.take(message))
  }
}

/** Polls for a batch of messages, and for the next batch when all are settled. */
export class Receiver extends QueueConsumer {
  protected work(client: Client): void {
    const { isCalm, work } = this.shared
    const next = () => this.after(isCalm ? 500 : this.random.exponential(100), () => this.work(client))
    const max = 1 + this.random.below(Math.min(work.prefetch, 10))
    const waitMs = isCalm ? 0 : this.random.pick([0, 100, 1_000])
    const receiving = client.queue(this.queue).receive({ max, waitMs, ...leaseOf(work) })
    const took = (messages: readonly Message[]) => {
      if (messages.length > max)
        throw new Violation('a receive gets at most its maximum', `${messages.length} for ${max}`)
      let left = messages.length
      // The run waits for a moment without a pending call, which distant receivers could fill between them.
      if (left === 0 && isCalm && this.process.areNodesDistant)
        this.after(DISTANT_TIME_FACTOR * 500, () => this.work(client))
      else if (left === 0) next()
      const done = () => {
        if (--left === 0) next()
      }
      for (const message of messages) this.take(message, done)
    }
    this.follow(this.watch('receive', waitMs + work.publishTimeoutMs, receiving), took, next)
  }
}

/** Subscribes with an exclusive queue, which lives as long as its session. */
export class ExclusiveSubscriber extends Actor {
  readonly #last = new Map<string, number>()

  protected work(client: Client): void {
    const handler = (message: Message) => {
      this.shared.guard(() => this.shared.ledger.received(undefined, message, this.#last))
    }
    const again = () => this.after(300, () => this.work(client))
    // Setting up the consumer takes four commands in sequence.
    const claimMs = 4 * this.shared.work.publishTimeoutMs
    this.follow(
      this.watch('subscribe', claimMs, client.subscribe('#', handler)),
      ({ closed }) => this.follow(closed, again, again),
      again,
    )
  }
}
