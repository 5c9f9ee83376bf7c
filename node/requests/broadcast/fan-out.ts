/**
 * Delivers a batch of broadcasts to this node's listeners, in steps for the `WriteScheduler` (ADR 100). It goes client
 * by client, so that each gets all its messages in one write. Clients with equal listeners share the encoded frames.
 */
import { rowBytes } from '../../../wire/frames/split.ts'
import { limits } from '../../../wire/limits.ts'
import type { Broadcast, BroadcastListener, ListenerBatch, ListeningClient } from '../../base/broadcast-listener.ts'
import { STEP_BYTES, WRITE_BYTES } from '../../base/write-scheduler.ts'
import type { Listeners } from './listeners.ts'

/** The most bytes of frames that are kept for further clients. */
const SHARED_BYTES_MAX = 16 * 1024 * 1024
/** The most messages of one client that are put in order in one step. */
const SORTED_ROWS_MAX = 32 * 1024

/** The listeners of one channel or pattern, and the messages that match. */
interface Audience {
  readonly id: number
  readonly isPattern: boolean
  readonly listeners: ReadonlySet<BroadcastListener>
  readonly channels: Set<string>
  /** Indexes into the batch, ascending. */
  readonly messages: number[]
  /** The number of listeners that may read all these messages. */
  readers: number
}

interface Member {
  readonly listener: BroadcastListener
  readonly audience: Audience
}

/** Yields the work of each step. */
type Steps<Result = void> = Generator<number, Result>

export class FanOut {
  readonly #listeners: Listeners
  readonly #broadcasts: readonly Broadcast[]
  readonly #countBefore: (timeMs: number) => number
  readonly #counts: number[]
  /** By a text that describes the listeners and the permissions of the clients that get them. */
  readonly #shared = new Map<string, readonly ListenerBatch[]>()
  #sharedBytes = 0

  /**
   * `countBefore` tells how many of the broadcasts had arrived before a time. A listener that began then does not get
   * them, since its client may have come from a node that has delivered them already.
   */
  constructor(listeners: Listeners, broadcasts: readonly Broadcast[], countBefore: (timeMs: number) => number) {
    this.#listeners = listeners
    this.#broadcasts = broadcasts
    this.#countBefore = countBefore
    this.#counts = broadcasts.map(() => 0)
  }

  /**
   * Returns for each broadcast the number of matching listeners that have permission to read it, including listeners
   * that miss it because their client is too slow.
   */
  *run(): Steps<number[]> {
    const audiences = yield* this.#audiences()
    const clients = new Map<ListeningClient, Member[]>()
    for (const audience of audiences) {
      for (const listener of [...audience.listeners]) {
        const members = clients.get(listener.client)
        if (members === undefined) clients.set(listener.client, [{ listener, audience }])
        else members.push({ listener, audience })
        yield STEP_BYTES
      }
    }
    for (const [client, members] of clients) yield* this.#serve(client, members)
    for (const { messages, readers } of audiences) {
      for (const i of messages) this.#counts[i]! += readers
      yield messages.length
    }
    return this.#counts
  }

  /** Patterns come last, since Redis gives a subscriber a message for its channel before that for its pattern. */
  *#audiences(): Steps<Audience[]> {
    const audiences = new Map<ReadonlySet<BroadcastListener>, Audience>()
    for (const [i, [channel, isShard]] of this.#broadcasts.entries()) {
      const { exact, patterns, tested } = this.#listeners.find(channel, isShard)
      for (const listeners of exact === undefined ? patterns : [exact, ...patterns]) {
        let audience = audiences.get(listeners)
        if (audience === undefined) {
          const [id, isPattern] = [audiences.size, listeners !== exact]
          audience = { id, isPattern, listeners, channels: new Set(), messages: [], readers: 0 }
          audiences.set(listeners, audience)
        }
        audience.channels.add(channel)
        audience.messages.push(i)
      }
      yield (1 + patterns.length + tested) * STEP_BYTES
    }
    return [...audiences.values()].sort((a, b) => Number(a.isPattern) - Number(b.isPattern))
  }

  *#serve(client: ListeningClient, members: readonly Member[]): Steps {
    const listeners: BroadcastListener[] = []
    const messages: (readonly number[])[] = []
    let key = ''
    let isShared = true
    for (const { listener, audience } of members) {
      if (!this.#listeners.has(listener)) continue
      const readable = this.#readable(client, audience, this.#countBefore(this.#listeners.sinceMsOf(listener)))
      listeners.push(listener)
      messages.push(readable)
      key += `${audience.id} ${listener.number} ${readable === audience.messages ? 'all' : readable.join()};`
      isShared &&= audience.listeners.size > 1
      yield audience.channels.size * STEP_BYTES + (readable === audience.messages ? 0 : audience.messages.length * 32)
    }
    const left = messages.map(({ length }) => length)
    if (client.isCongested) return yield* this.#skip(listeners, left)
    const known = isShared ? this.#shared.get(key) : undefined
    if (known !== undefined) {
      for (const batch of known) yield this.#deliver(client, batch, listeners)
      return
    }
    const batches: ListenerBatch[] = []
    let bytes = key.length
    for (const batch of batchesOf(this.#broadcasts, messages)) {
      if (client.isCongested) return yield* this.#skip(listeners, left)
      for (const [listener] of batch.rows) left[listener]!--
      bytes += batch.bytes
      isShared &&= this.#sharedBytes + bytes <= SHARED_BYTES_MAX
      if (isShared) batches.push(batch)
      yield batch.rows.length * STEP_BYTES + this.#deliver(client, batch, listeners)
    }
    if (!isShared) return
    this.#shared.set(key, batches)
    this.#sharedBytes += bytes
  }

  /** Counts the rest of a slow client's messages as missed. Putting them in order first would slow down all senders. */
  *#skip(listeners: readonly BroadcastListener[], counts: readonly number[]): Steps {
    for (const [i, listener] of listeners.entries()) {
      const count = counts[i]!
      if (count > 0 && this.#listeners.has(listener)) this.#listeners.miss(listener, count)
      yield STEP_BYTES
    }
  }

  /** Returns the audience's messages that the client may read, and counts its listener for them. */
  #readable(client: ListeningClient, audience: Audience, first: number): readonly number[] {
    let forbidden: Set<string> | undefined
    for (const channel of audience.channels) {
      if (client.mayRead(channel)) continue
      forbidden ??= new Set()
      forbidden.add(channel)
    }
    if (forbidden === undefined && first === 0) {
      audience.readers++
      return audience.messages
    }
    const readable = audience.messages.filter((i) => i >= first && !forbidden?.has(this.#broadcasts[i]![0]))
    for (const i of readable) this.#counts[i]!++
    return readable
  }

  /** Returns the work done. */
  #deliver(client: ListeningClient, whole: ListenerBatch, listeners: readonly BroadcastListener[]): number {
    const all = this.#listeners
    // A listener may have ended in an earlier turn. Its client has been told so, and must get no further message for it.
    const batch = listeners.every((listener) => all.has(listener))
      ? whole
      : { rows: whole.rows.filter(([listener]) => all.has(listeners[listener]!)), bytes: whole.bytes }
    if (batch.rows.length === 0) return whole.rows.length * STEP_BYTES
    if (client.deliver(batch, listeners)) all.countDelivered(batch.rows.length)
    else {
      const counts = listeners.map(() => 0)
      for (const [listener] of batch.rows) counts[listener]!++
      for (const [i, count] of counts.entries()) if (count > 0) all.miss(listeners[i]!, count)
    }
    return WRITE_BYTES + batch.bytes
  }
}

/** Merges the messages of a client's listeners in the order of the broadcasts, and splits them into frames. */
function* batchesOf(
  broadcasts: readonly Broadcast[],
  messages: readonly (readonly number[])[],
): Generator<ListenerBatch> {
  const listeners = messages.length
  const taken = messages.map(() => 0)
  const span = Math.ceil(SORTED_ROWS_MAX / listeners)
  let rows: [number, Broadcast][] = []
  let bytes = 0
  for (let first = 0; first < broadcasts.length; first += span) {
    const order: number[] = []
    for (const [listener, indexes] of messages.entries()) {
      let at = taken[listener]!
      while (at < indexes.length && indexes[at]! < first + span) order.push(indexes[at++]! * listeners + listener)
      taken[listener] = at
    }
    if (listeners > 1) order.sort((a, b) => a - b)
    for (const place of order) {
      const broadcast = broadcasts[Math.floor(place / listeners)]!
      const more = rowBytes(broadcast[2], broadcast[0])
      if (rows.length > 0 && bytes + more > limits.frameBytesTarget) {
        yield { rows, bytes }
        rows = []
        bytes = 0
      }
      rows.push([place % listeners, broadcast])
      bytes += more
    }
  }
  if (rows.length > 0) yield { rows, bytes }
}
