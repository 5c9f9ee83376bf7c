/**
 * What the clients of a run know of their messages, and the comparison of a node's timelines with it. Like the ledger, it
 * records only what clients have sent and received.
 */
import type { AttemptOutcome, Message, Timeline, TimelineCopy, TimelineMessage } from '../../../client/index.ts'
import { topicMatches } from '../../../wire/model/topic-match.ts'
import type { Random } from '../../support/random.ts'
import type { Value } from '../ledger.ts'
import { queueName } from '../ledger.ts'
import { ADMITS_GAPS, checkShape, covers, NEVER_WRONG, violation } from './coverage.ts'

export const noTimelineCounts = {
  timelines: 0,
  /** Messages that a node had to know in full, and did. */
  completeTimelines: 0,
  timelinesWithGaps: 0,
  attemptsCompared: 0,
}
export type TimelineCounts = typeof noTimelineCounts

export type Settlement = 'ack' | 'reject' | 'nack'

/** The calls of consumers that cause these outcomes. */
const settlements: Partial<Record<AttemptOutcome, Settlement>> = {
  acknowledged: 'ack',
  rejected: 'reject',
  failed: 'nack',
}

interface Stay {
  /** The deliveries that have reached a handler, by their attempts. */
  readonly attempts: Map<number, { readonly consumer: string; settlement?: Settlement }>
  /** The `time` at which an ack or a reject was confirmed. */
  settledAt?: number
}

interface Sent {
  readonly publisher: string
  readonly topic: string
  readonly correlationId: string | undefined
  readonly stays: ReadonlyMap<string, Stay>
  id?: string
  /** The `time` at which a client has learned that the message is stored. */
  storedAt?: number
  timestamp?: Date
}

/** Of this many messages of a publisher, the first has no correlation id, and the others share one. */
const GROUP_MESSAGES = 4

const nameOf = ({ publisher, n }: Value) => `${publisher}:${n}`

export class TimelineModel {
  readonly counts = { ...noTimelineCounts }
  /** A logical clock that orders the clients' knowledge and the queries. */
  time = 0
  readonly #queues: readonly (readonly string[])[]
  readonly #areClocksRight: boolean
  readonly #sent = new Map<string, Sent>()
  readonly #byId = new Map<string, Sent>()
  readonly #stored: Sent[] = []
  readonly #groups = new Map<string | undefined, Sent[]>()

  /** `queues` has the patterns of each queue that exists throughout the run. */
  constructor(queues: readonly (readonly string[])[], areClocksRight: boolean) {
    this.#queues = queues
    this.#areClocksRight = areClocksRight
  }

  /** Returns the correlation id to publish the message with. */
  published(value: Value, topic: string): string | undefined {
    const { publisher, n } = value
    const correlationId = n % GROUP_MESSAGES === 0 ? undefined : `${publisher}/${Math.floor(n / GROUP_MESSAGES)}`
    const bound = this.#queues.flatMap((patterns, i) =>
      patterns.some((pattern) => topicMatches(pattern, topic)) ? [queueName(i)] : [],
    )
    const stays = new Map(bound.map((queue) => [queue, { attempts: new Map() }]))
    const sent = { publisher, topic, correlationId, stays }
    this.#sent.set(nameOf(value), sent)
    if (correlationId !== undefined) this.#groups.getOrInsert(correlationId, []).push(sent)
    return correlationId
  }

  stored(value: Value, id: string): Sent {
    const sent = this.#sent.get(nameOf(value))!
    if (sent.id === undefined) this.#stored.push(Object.assign(sent, { id, storedAt: ++this.time }))
    this.#byId.set(id, sent)
    return sent
  }

  received(queue: string, consumer: string, { id, body, attempt, timestamp }: Message): void {
    const sent = this.stored(body as Value, id)
    sent.timestamp = timestamp
    sent.stays.get(queue)!.attempts.set(attempt, { consumer })
  }

  settles(queue: string, { id, attempt }: Message, settlement: Settlement): void {
    this.#byId.get(id)!.stays.get(queue)!.attempts.get(attempt)!.settlement = settlement
  }

  settled(queue: string, { id }: Message): void {
    this.#byId.get(id)!.stays.get(queue)!.settledAt = ++this.time
  }

  /** The id or the correlation id of a stored message. Undefined if there is none yet. */
  draw(random: Random): string | undefined {
    if (this.#stored.length === 0) return undefined
    const { id, correlationId } = random.pick(this.#stored)
    return random.chance(0.5) ? id : (correlationId ?? id)
  }

  /** Checks the answer to a query that began at the `time` `askedAt`. */
  check(text: string, timeline: Timeline, askedAt: number): void {
    checkShape(timeline)
    const sought = this.#byId.get(text)
    const group = this.#groups.get(sought === undefined ? text : sought.correlationId) ?? [sought!]
    const fail = (what: string, rule = NEVER_WRONG) => violation(rule, `for ${text}, ${what}`, timeline)
    const isCovered = ({ timestamp, storedAt = Number.POSITIVE_INFINITY }: Sent) =>
      this.#areClocksRight && storedAt <= askedAt && timestamp !== undefined && covers(timeline, timestamp)
    for (const message of timeline.messages) {
      // A publisher may have died before it has learned the id.
      const sent =
        this.#byId.get(message.id) ?? group.find(({ id, topic }) => id === undefined && topic === message.topic)
      if (sent === undefined || !group.includes(sent)) throw fail(`${message.id} does not match`)
      if (message.matchedBy !== (message.id === text ? 'id' : 'correlationId')) throw fail('the match is wrong')
      const problem = this.#problemOf(sent, message, askedAt)
      if (problem !== undefined) throw fail(`${message.id} ${problem}`)
    }
    // An id leads to the others only if the node knows its own message.
    for (const sent of sought === undefined || isCovered(sought) ? group.filter(isCovered) : []) {
      const message = timeline.messages.find(({ id }) => id === sent.id)
      const lack = message === undefined ? 'is missing' : lackOf(sent, message, askedAt)
      if (lack !== undefined) throw fail(`${sent.id} ${lack}`, ADMITS_GAPS)
      this.counts.completeTimelines++
    }
    this.counts.timelines++
    if (timeline.gaps.length > 0) this.counts.timelinesWithGaps++
  }

  #problemOf(sent: Sent, { topic, publisher, timestamp, copies }: TimelineMessage, askedAt: number) {
    if (topic !== sent.topic || publisher?.name !== sent.publisher) return `is of ${sent.publisher} on ${sent.topic}`
    if (sent.timestamp !== undefined && Math.abs(+timestamp - +sent.timestamp) > 1)
      return `was published at ${sent.timestamp.toISOString()}`
    const lasting = this.#queues.map((_, i) => queueName(i))
    for (const copy of copies.filter(({ queue }) => lasting.includes(queue))) {
      const stay = sent.stays.get(copy.queue)
      if (stay === undefined) return `was never in ${copy.queue}`
      if (copies.findLast(({ queue }) => queue === copy.queue) !== copy) return `was in ${copy.queue} only once`
      const problem = this.#problemInQueue(stay, copy, askedAt)
      if (problem !== undefined) return `in ${copy.queue} ${problem}`
    }
    return undefined
  }

  #problemInQueue({ attempts, settledAt }: Stay, copy: TimelineCopy, askedAt: number): string | undefined {
    for (const { attempt, consumer, outcome } of copy.attempts) {
      const known = attempts.get(attempt)
      const settlement = settlements[outcome]
      // Other outcomes need no handler: a delivery may get lost, and the SDK releases those of another pattern.
      if (settlement === undefined) continue
      if (known?.settlement !== settlement || known.consumer !== consumer?.name)
        return `had ${JSON.stringify(known)} as attempt ${attempt}`
      this.counts.attemptsCompared++
    }
    const isSettledBy = (settlement: Settlement) =>
      attempts.values().some((each) => each.settlement === settlement && each.consumer === copy.by?.name)
    const isPossible =
      copy.end === 'unknown' ||
      (copy.end === 'queued' && (settledAt === undefined || settledAt > askedAt)) ||
      (copy.end === 'acknowledged' && isSettledBy('ack')) ||
      (copy.end === 'dead' && copy.reason === 'rejected' && isSettledBy('reject'))
    return isPossible ? undefined : `cannot be ${copy.end}`
  }
}

/** Says what is missing in the timeline of a message of which the node must know everything. */
function lackOf({ stays }: Sent, { copies }: TimelineMessage, askedAt: number): string | undefined {
  for (const [queue, { attempts, settledAt = Number.POSITIVE_INFINITY }] of stays) {
    const copy = copies.find((each) => each.queue === queue)
    if (copy === undefined || copy.end === 'unknown') return `lacks its end in ${queue}`
    if (copy.end === 'dead' && !copies.some((each) => each.queue === 'meshmq.dead-letters'))
      return 'lacks its dead letter'
    if (settledAt > askedAt) continue
    for (const [attempt, { consumer }] of attempts) {
      if (!copy.attempts.some((each) => each.attempt === attempt && each.consumer?.name === consumer))
        return `lacks attempt ${attempt} by ${consumer} in ${queue}`
    }
  }
  return undefined
}
