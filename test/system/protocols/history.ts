/**
 * Records which messages the clients of all protocols wrote and read, and checks the guarantees. The main one: a
 * confirmed message stays readable until a client that has received it asks for its removal.
 */
import { Violation } from '../../simulation/violation.ts'
import { noCounts } from './coverage.ts'

export interface Written {
  /** The body is the id, a space, and padding. */
  readonly id: string
  readonly body: string
  /** The name of the queue or the stream. */
  readonly target: string
  /** The records of an aborted transaction count as refused. */
  outcome: 'unknown' | 'confirmed' | 'refused'
  offset?: number
  /** The jobs that it waits for, if it is a parent in a flow. */
  children?: readonly Written[]
  wasRead?: boolean
  /** A client has asked for its removal. */
  mayBeRemoved?: boolean
  /** The `time` at which a removal was confirmed. */
  removedAt?: number
}

/** What clients have learned of the stored message with one id. A body that Redis pushes again gets another id. */
export interface Sighting {
  readonly written: Written
  timestamp?: Date
  /** The stream in which a client has read it. */
  stream?: string
  /** The client and the queue of the final audit's ack. */
  ackedBy?: { readonly name: string; readonly queue: string }
}

export class History {
  readonly counts = { ...noCounts }
  /** By the ids of messages. */
  readonly sightings = new Map<string, Sighting>()
  /** The queues and the streams in which the final audit looks for messages. */
  readonly queues = new Set<string>()
  readonly streams = new Set<string>()
  /** The names that a value of Redis may still have. Redis then sees the value, and not the stream. */
  readonly values = new Set<string>()
  /** What was written to each compacted topic. */
  readonly tables = new Map<
    string,
    { confirmed: Map<string, string | null>; unknown: Set<{ key: string; value: string | null }> }
  >()
  /** The keys that must expire before the audit. */
  readonly expiring = new Set<string>()
  /** Sets of messages of which all or none are stored. */
  readonly atomic: (readonly Written[])[] = []
  /** The messages that each consumer group has delivered. */
  readonly consumed = { kafka: new Set<Written>(), redis: new Set<Written>() }
  /** The highest offsets that members of the Kafka group have tried to commit, and have committed. */
  readonly offsets = { tried: -1, committed: -1 }
  /** All nodes have reached the present machine version. */
  isUpgraded = false
  /** A logical clock that orders receives and removals. */
  time = 0
  readonly #messages = new Map<string, Written>()
  /** The longest read of each stream. */
  readonly #orders = new Map<string, readonly Written[]>()

  create(writer: string, target: string, bytes: number): Written {
    const id = `${writer}:${target}:${this.#messages.size}`
    const message: Written = { id, body: `${id} `.padEnd(bytes, id), target, outcome: 'unknown' }
    this.#messages.set(id, message)
    return message
  }

  confirm(messages: readonly Written[]): void {
    for (const message of messages) message.outcome = 'confirmed'
    if (!this.isUpgraded) this.counts.confirmedBeforeRaise += messages.length
  }

  refuse(messages: readonly Written[]): void {
    for (const message of messages) {
      message.outcome = 'refused'
      if (message.wasRead) throw new Violation('a refused or aborted message is never read', message.id)
    }
  }

  /** The confirmed messages whose removal no client has asked for. */
  confirmed(target?: string): Written[] {
    const all = [...this.#messages.values()].filter((each) => each.outcome === 'confirmed' && !each.mayBeRemoved)
    return target === undefined ? all : all.filter((each) => each.target === target)
  }

  saw(id: string, written: Written, more: Omit<Sighting, 'written'> = {}): void {
    Object.assign(this.sightings.getOrInsert(id, { written }), more)
  }

  place(message: Written, offset: number): void {
    message.offset ??= offset
    if (message.offset !== offset) {
      throw new Violation('a message has one offset', `${message.id} is at ${message.offset} and ${offset}`)
    }
  }

  /** Finds the message of a body in the form of any protocol. An entry of Redis has the text in its field `body`. */
  read(body: unknown, offset?: number): Written {
    const decoded = body instanceof Uint8Array ? Buffer.from(body).toString() : body
    const value = typeof decoded === 'string' && decoded.startsWith('{') ? JSON.parse(decoded) : decoded
    const text = String(value?.body ?? value)
    const message = this.#messages.get(text.split(' ')[0]!)
    if (message?.body !== text) throw new Violation('a message never changes', text.slice(0, 100))
    if (message.outcome === 'refused') throw new Violation('a refused or aborted message is never read', message.id)
    if (offset !== undefined) this.place(message, offset)
    message.wasRead = true
    return message
  }

  /** A receive that began at the time `since` has returned this body. */
  receive(body: unknown, since: number): Written {
    const message = this.read(body)
    if (message.removedAt !== undefined && message.removedAt <= since) {
      throw new Violation('a confirmed removal is final', message.id)
    }
    return message
  }

  removed(message: Written): void {
    message.removedAt ??= ++this.time
  }

  /** Checks a read from the start of a stream against all other such reads. */
  checkOrder(stream: string, reader: string, read: readonly Written[]): void {
    const known = this.#orders.get(stream) ?? []
    for (const [i, message] of read.entries()) {
      const what = `${reader} has ${message.id} at position ${i} of ${stream}`
      if (read.indexOf(message) !== i) throw new Violation('a message is stored once', what)
      if ((known[i] ?? message) !== message)
        throw new Violation('all readers see one order', `${what}, not ${known[i]!.id}`)
    }
    if (read.length > known.length) this.#orders.set(stream, read)
  }

  checkAtomicity(): void {
    for (const messages of this.atomic) {
      const missing = messages.filter(({ wasRead }) => !wasRead)
      if (missing.length === 0 || missing.length === messages.length) continue
      throw new Violation('a batch or a transaction is atomic', `${idsOf(messages)} lacks ${idsOf(missing)}`)
    }
  }
}

export function checkReadable(reader: string, expected: readonly Written[], read: Iterable<Written>): void {
  const found = new Set(read)
  const missing = expected.filter((message) => !found.has(message))
  if (missing.length > 0) throw new Violation('a confirmed message stays readable', `${reader} lacks ${idsOf(missing)}`)
}

function idsOf(messages: readonly Written[]): string {
  return messages.map(({ id }) => id).join(' ')
}
