/**
 * The clients' record of a run: each publish with its outcome, and each delivery with its settlement. It checks the
 * guarantees that relate the two.
 *
 * It never trusts the cluster's state: it records only what clients sent and received.
 */

import type { DeadLetterCount, MeshError, Message, PublishOptions } from '../../client/index.ts'
import type { QueueStats } from '../../node/machine/index.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import { Violation } from '../simulation/violation.ts'

/** The fields that identify a published message in its body. */
export interface Value {
  readonly publisher: string
  /** Counts from 1 for each publisher. */
  readonly n: number
}

interface Sent {
  readonly value: Value
  readonly topic: string
  readonly options: PublishOptions
  /** Undefined: pending, or the publisher died before the outcome. */
  outcome: 'acked' | 'unknown' | 'refused' | undefined
  id: string | undefined
}

/** The visibility timeouts that clients have set on a queue. */
interface Tuning {
  /** The value of the last confirmed call. */
  confirmed: number | undefined
  /** Values of calls without an outcome. Each of them may have taken effect, or may yet. */
  readonly unclear: Set<number>
}

/** The deliveries of one queue that exists throughout the run. */
class QueueRecord {
  readonly name: string
  readonly patterns: readonly string[]
  /** Value → the id and the attempts with which it was delivered. */
  readonly received = new Map<string, { readonly id: string; readonly attempts: Set<number> }>()
  /** Ids of messages whose ack or reject was confirmed. */
  readonly settled = new Set<string>()
  /** Ids of messages that a consumer rejected, whether or not that was confirmed. */
  readonly rejected = new Set<string>()
  readonly tuning: Tuning = { confirmed: undefined, unclear: new Set() }
  redeliveries = 0

  constructor(name: string, patterns: readonly string[]) {
    this.name = name
    this.patterns = patterns
  }

  takes(topic: string): boolean {
    return this.patterns.some((pattern) => topicMatches(pattern, topic))
  }
}

const key = ({ publisher, n }: Value): string => `${publisher}:${n}`

/** How far the cluster's clock may be ahead although no clock is wrong: nodes compare clocks over a slow network. */
const CLOCK_ERROR_MS = 1_000

export class Ledger {
  /** The correct wall-clock time. Undefined if the clocks of nodes may be wrong. */
  readonly #wallMs: (() => number) | undefined
  readonly #sent = new Map<string, Sent>()
  readonly #queues = new Map<string, QueueRecord>()
  /** Message id → value, of everything that was acknowledged or received. */
  readonly #ids = new Map<string, string>()
  /** Messages that a client may have released before a handler got them. They are redelivered as first attempts. */
  readonly #mayHaveReturned = new Set<string>()
  acked = 0
  unknown = 0
  refused = 0
  deliveries = 0
  replies = 0
  requestsFailed = 0
  tunings = 0

  constructor(wallMs: (() => number) | undefined) {
    this.#wallMs = wallMs
  }

  addQueue(name: string, patterns: readonly string[]): void {
    this.#queues.set(name, new QueueRecord(name, patterns))
  }

  get queues(): readonly string[] {
    return [...this.#queues.keys()]
  }

  get redeliveries(): number {
    let sum = 0
    for (const { redeliveries } of this.#queues.values()) sum += redeliveries
    return sum
  }

  // ---- publishers

  published(value: Value, topic: string, options: PublishOptions): void {
    this.#sent.set(key(value), { value, topic, options, outcome: undefined, id: undefined })
  }

  confirmed(value: Value, id: string): void {
    const sent = this.#sent.get(key(value))!
    sent.outcome = 'acked'
    sent.id = id
    this.acked++
    this.#name(id, value)
  }

  failed(value: Value, error: MeshError): void {
    const sent = this.#sent.get(key(value))!
    sent.outcome = error.outcome === 'not-applied' ? 'refused' : 'unknown'
    if (sent.outcome === 'refused') this.refused++
    else this.unknown++
  }

  // ---- visibility timeouts of queues

  tunes(queue: string, visibilityTimeoutMs: number): void {
    this.#queues.get(queue)!.tuning.unclear.add(visibilityTimeoutMs)
  }

  /** `outcome` is that of the error; undefined: the call succeeded. */
  tuned(queue: string, visibilityTimeoutMs: number, outcome: MeshError['outcome'] | undefined): void {
    const { tuning } = this.#queues.get(queue)!
    if (outcome === undefined) {
      tuning.confirmed = visibilityTimeoutMs
      this.tunings++
    }
    if (outcome !== 'unknown') tuning.unclear.delete(visibilityTimeoutMs)
  }

  // ---- consumers

  /** `last`: for each publisher, the highest number that this consumer has received as a first attempt. */
  received(queue: string | undefined, message: Message, last: Map<string, number>): void {
    this.deliveries++
    const value = message.body as Value
    const name = key(value)
    const sent = this.#sent.get(name)
    const where = queue ?? 'an exclusive queue'
    if (sent === undefined || sent.topic !== message.topic) {
      throw new Violation('nothing appears that was not published', `${name} on ${message.topic} in ${where}`)
    }
    if (sent.outcome === 'refused') {
      throw new Violation('what was not applied does not appear', `${name} in ${where}`)
    }
    if (sent.id !== undefined && sent.id !== message.id) {
      throw new Violation('a message has one id', `${name} is ${sent.id}, and ${message.id} in ${where}`)
    }
    this.#name(message.id, value)
    const { deliverAt } = sent.options
    if (deliverAt !== undefined && this.#wallMs !== undefined && this.#wallMs() < Number(deliverAt) - CLOCK_ERROR_MS) {
      throw new Violation(
        'a message is not delivered before its time',
        `${name} in ${where}, ${Number(deliverAt) - this.#wallMs()} ms early`,
      )
    }
    // Messages with options may be delayed, or wait in the client until it knows the cluster's machine version.
    const isPlain = Object.keys(sent.options).length === 0
    if (message.attempt === 1 && isPlain && !this.#mayHaveReturned.has(name)) this.#checkOrder(where, value, last)
    if (queue !== undefined) this.#enter(this.#queues.get(queue)!, sent, message)
  }

  /** A client releases its buffered messages. These can be any of the messages published so far. */
  returned(): void {
    for (const name of this.#sent.keys()) this.#mayHaveReturned.add(name)
  }

  rejects(queue: string, id: string): void {
    this.#queues.get(queue)!.rejected.add(id)
  }

  /** An ack or a reject was confirmed. */
  settled(queue: string, id: string): void {
    const { settled } = this.#queues.get(queue)!
    if (settled.has(id)) throw new Violation('a message is settled once', `${id} in ${queue}`)
    settled.add(id)
  }

  // ---- checks at the end of a run

  /** Checks every publish. All queues are empty, so a message that was not delivered yet never will be. */
  checkPublishes(): void {
    for (const sent of this.#sent.values()) this.#checkSent(sent)
  }

  /** Checks the stats of an empty queue against the clients' records. */
  checkStats(queue: string, counted: Pick<QueueStats, 'published' | 'settled' | 'visibilityTimeoutMs'>): void {
    const { received, tuning } = this.#queues.get(queue)!
    const { visibilityTimeoutMs } = counted
    if (visibilityTimeoutMs !== tuning.confirmed && !tuning.unclear.has(visibilityTimeoutMs ?? 0)) {
      const what = `${queue} has ${visibilityTimeoutMs} ms, confirmed were ${tuning.confirmed}`
      throw new Violation('a queue keeps the settings that were confirmed', what)
    }
    const { size } = received
    if (counted.published !== size || counted.settled !== size) {
      const what = `${queue} counted ${counted.published} published and ${counted.settled} settled, clients got ${size}`
      throw new Violation('each message is stored once and settled once', what)
    }
  }

  /** Checks the stored dead letters, counted by their queue of origin. */
  checkDeadLetters(counts: readonly DeadLetterCount[]): void {
    for (const { queue, reason, messages } of counts) {
      const { rejected } = this.#queues.get(queue) ?? {}
      if (rejected === undefined || (reason === 'rejected' && messages <= rejected.size)) continue
      const what = `${messages} messages of ${queue} were ${reason}, and consumers rejected ${rejected.size}`
      throw new Violation('a message is dead-lettered once, and for a reason', what)
    }
  }

  #checkSent({ value, topic, outcome }: Sent): void {
    const bound = [...this.#queues.values()].filter((queue) => queue.takes(topic))
    const holding = bound.filter(({ received }) => received.has(key(value)))
    if (holding.length === bound.length) return
    const missing = bound.filter((queue) => !holding.includes(queue)).map(({ name }) => name)
    if (outcome === 'acked') {
      throw new Violation('what was acknowledged is in every bound queue', `${key(value)} is not in ${missing}`)
    }
    if (holding.length > 0) {
      const what = `${key(value)} (${outcome}) is in ${holding.map(({ name }) => name)} and not in ${missing}`
      throw new Violation('a publish reaches all bound queues or none', what)
    }
  }

  #enter(queue: QueueRecord, sent: Sent, { id, attempt }: Message): void {
    const name = key(sent.value)
    if (!queue.takes(sent.topic)) {
      throw new Violation('a queue gets what it is bound to', `${name} on ${sent.topic} in ${queue.name}`)
    }
    const known = queue.received.get(name)
    if (known === undefined) queue.received.set(name, { id, attempts: new Set([attempt]) })
    else {
      queue.redeliveries++
      if (known.attempts.has(attempt)) {
        throw new Violation('an attempt is delivered once', `${name} in ${queue.name}, attempt ${attempt}`)
      }
      known.attempts.add(attempt)
    }
  }

  #checkOrder(where: string, { publisher, n }: Value, last: Map<string, number>): void {
    const before = last.get(publisher) ?? 0
    if (n <= before)
      throw new Violation('a queue keeps the order of each publisher', `${publisher}:${n} after ${before} in ${where}`)
    last.set(publisher, n)
  }

  #name(id: string, value: Value): void {
    const known = this.#ids.get(id)
    if (known === undefined) this.#ids.set(id, key(value))
    else if (known !== key(value)) {
      throw new Violation('an id names one message', `${id} is ${known} and ${key(value)}`)
    }
  }
}

export function queueName(i: number): string {
  return `q${i + 1}`
}
