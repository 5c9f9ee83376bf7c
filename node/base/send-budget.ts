/**
 * The node's budget for bytes that its clients have not read yet, over all protocols.
 *
 * - Output that can wait, such as deliveries and fetches, asks `limit`. While the budget is full, it waits for a client
 *   that has unsent bytes, until that client's socket drains. Other clients are served as before, so nobody waits for
 *   another client, and each can exceed the budget by the message that is being sent.
 * - Output that cannot wait, such as broadcasts, calls `pushed`. While the budget is full and such output takes more
 *   than half of it, the listener with the most is disconnected. A payload that listeners share counts once.
 * - A reply to a Redis command has a size only when it is built. It is then treated like a broadcast, and further large
 *   replies wait for `untilRoom`.
 */
import type { Clock } from '../../raft/index.ts'
import { pause } from './clock.ts'
import { MemoryBudget } from './memory-budget.ts'
import { WriteScheduler } from './write-scheduler.ts'

/** The budget has room for this many full send buffers, and at least for the default size of these. */
const CLIENT_BUFFERS = 8
const BYTES_MIN = 128 * 1024 * 1024
/** Up to this many unsent bytes of a client do not count. Above them, its socket is certain to emit `drain`. */
const UNCOUNTED_BYTES_MAX = 64 * 1024
/**
 * A listener has this long to read a burst, milliseconds. It gets no time while the listeners hold more than
 * `BURST_FACTOR` times the budget, plus the first message of each, and the largest reply.
 */
const BURST_MS = 1_000
const BURST_FACTOR = 2
/** The same time for replies. It is longer, since further replies can wait, and a client may pause to collect garbage. */
const REPLY_MS = 3_000
/** A client's time for its replies begins anew whenever it has read this much. */
const PROGRESS_BYTES = 1024 * 1024
/** The interval at which a read that waits looks for room, milliseconds. */
const ROOM_CHECK_MS = 50
/** Each listener counts this much of a shared payload as its own. Less is copied, and a reference takes memory too. */
const UNSHARED_BYTES = 4 * 1024

/** Closes a listener's connection, and discards its unsent bytes. */
type Drop = (reason: string) => void

/** A client with unsent output that cannot wait. `sinceMs` and `firstBytes` describe the first such output. */
interface Listener {
  readonly drop: Drop
  readonly isReply: boolean
  readonly firstBytes: number
  sinceMs: number
  /** What the client has read since `sinceMs`. */
  readBytes: number
}

/** Output that cannot wait. It is sent when the client has read `end` bytes. */
interface Push {
  end: number
  bytes: number
  readonly payload: Uint8Array | undefined
}

const sharedBytesOf = (payload?: Uint8Array) => Math.max(0, (payload?.length ?? 0) - UNSHARED_BYTES)

export class SendBudget extends MemoryBudget {
  /** The number of listeners that were disconnected. */
  dropped = 0
  /** The budget for the work of writing, which the same clients share. */
  readonly writes: WriteScheduler
  readonly #clock: Clock
  readonly #listeners = new Map<SendShare, Listener>()
  /** The number of references to each shared payload. */
  readonly #payloads = new Map<Uint8Array, number>()
  #sharedBytes = 0
  #isCheckScheduled = false
  #room: Promise<void> | undefined

  constructor(clock: Clock, clientBufferBytesMax = 0) {
    super(Math.max(BYTES_MIN, CLIENT_BUFFERS * clientBufferBytesMax))
    this.#clock = clock
    this.writes = new WriteScheduler(clock)
  }

  /** The unsent bytes above which a client's output must wait, given the limit that usually applies to it. */
  limit(usualBytesMax = Number.POSITIVE_INFINITY): number {
    return this.isFull ? Math.min(usualBytesMax, UNCOUNTED_BYTES_MAX) : usualBytesMax
  }

  pushed(share: SendShare, firstBytes: number, drop: Drop, isReply: boolean): void {
    if (!this.#listeners.has(share))
      this.#listeners.set(share, { drop, isReply, firstBytes, sinceMs: this.#clock.now(), readBytes: 0 })
    if (!this.isFull || this.#isCheckScheduled) return
    this.#isCheckScheduled = true
    // Sockets are written in the next turn. After that, only the bytes that the kernel has not taken still count.
    this.#clock.defer(() => this.#clock.defer(() => this.#dropListeners()))
  }

  /** Returns a promise while the budget `isCrowded`. The wait ends, since those clients read or are disconnected. */
  untilRoom(): Promise<void> | undefined {
    if (!this.isCrowded) return undefined
    this.#room ??= this.#makeRoom()
    return this.#room
  }

  async #makeRoom(): Promise<void> {
    while (this.isCrowded) {
      const dueMs = this.#clock.now() + ROOM_CHECK_MS
      await pause(this.#clock, ROOM_CHECK_MS)
      // A node that was stalled has written nothing, so its clients get their time anew. One that is merely busy has.
      const nowMs = this.#clock.now()
      if (nowMs - dueMs > BURST_MS) for (const listener of this.#listeners.values()) listener.sinceMs = nowMs
      this.#dropListeners()
    }
    this.#room = undefined
  }

  /** Whether the budget is full of output for which clients can be disconnected. */
  get isCrowded(): boolean {
    return this.isFull && this.#ownBytes + this.#sharedBytes > this.bytesMax / 2
  }

  get #ownBytes(): number {
    let bytes = 0
    for (const share of this.#listeners.keys()) bytes += share.ownPushedBytes
    return bytes
  }

  progressed(share: SendShare, bytes: number): void {
    const listener = this.#listeners.get(share)
    if (!listener?.isReply) return
    listener.readBytes += bytes
    if (listener.readBytes < PROGRESS_BYTES) return
    listener.readBytes = 0
    listener.sinceMs = this.#clock.now()
  }

  drained(share: SendShare): void {
    this.#listeners.delete(share)
  }

  /** Adds or removes a reference to a payload, which counts while it has any. */
  refer(payload: Uint8Array, change: 1 | -1): void {
    const before = this.#payloads.get(payload) ?? 0
    if (before + change === 0) this.#payloads.delete(payload)
    else this.#payloads.set(payload, before + change)
    if (before > 0 && before + change > 0) return
    this.#sharedBytes += change * sharedBytesOf(payload)
    this.add(change * sharedBytesOf(payload))
  }

  #dropListeners(): void {
    this.#isCheckScheduled = false
    let own = this.#ownBytes
    const holdMoreThan = (bytes: number) => this.isFull && own + this.#sharedBytes > bytes
    if (!holdMoreThan(this.bytesMax / 2)) return
    const drop = (share: SendShare, listener: Listener) => {
      const { pushedBytes } = share
      own -= share.ownPushedBytes
      this.dropped++
      share.set(0)
      listener.drop(`the node's send buffers are full, and this client has left ${pushedBytes} bytes unread`)
    }
    const nowMs = this.#clock.now()
    const ageOf = ({ sinceMs }: Listener) => Math.min(nowMs - sinceMs, BURST_MS)
    // First drop the listeners that have not read in time, as far as they alone take more than half of the budget.
    let allowed = this.bytesMax / 2
    for (const [share, listener] of [...this.#listeners].sort(([a], [b]) => b.pushedBytes - a.pushedBytes)) {
      if (!holdMoreThan(allowed)) break
      if (nowMs - listener.sinceMs < (listener.isReply ? REPLY_MS : BURST_MS)) allowed += share.pushedBytes
      else drop(share, listener)
    }
    // If the unread bytes still exceed what a burst may take, drop listeners of any age until the rest fits. Their bytes
    // are weighted by age, which spares a client that has had no time to read yet.
    let [messages, reply] = [0, 0]
    for (const [share, { isReply, firstBytes }] of this.#listeners) {
      if (isReply) reply = Math.max(reply, share.pushedBytes)
      else messages += firstBytes
    }
    const weightOf = ([share, listener]: [SendShare, Listener]) => share.pushedBytes * (1 + ageOf(listener))
    for (const [share, listener] of [...this.#listeners].sort((a, b) => weightOf(b) - weightOf(a))) {
      if (!holdMoreThan(BURST_FACTOR * this.bytesMax + messages + reply)) break
      if (!listener.isReply) messages -= listener.firstBytes
      drop(share, listener)
    }
  }
}

/** The unsent bytes of one connection, or of a response that is being built. */
export class SendShare {
  readonly budget: SendBudget
  readonly #pushes: Push[] = []
  #bytes = 0
  /** The sum of all decreases of `#bytes`. */
  #readBytes = 0
  /** The size of `#pushes`, and the part of it that is in shared payloads. */
  #pushedBytes = 0
  #sharedBytes = 0
  #countedBytes = 0

  constructor(budget: SendBudget) {
    this.budget = budget
  }

  get bytes(): number {
    return this.#bytes
  }

  /** The unsent bytes of output that cannot wait. */
  get pushedBytes(): number {
    const first = this.#pushes[0]
    const isBegun = first !== undefined && first.payload === undefined
    const read = isBegun ? Math.max(0, this.#readBytes - (first.end - first.bytes)) : 0
    return Math.min(this.#bytes, this.#pushedBytes - read)
  }

  get ownPushedBytes(): number {
    return Math.max(0, this.pushedBytes - this.#sharedBytes)
  }

  set(bytes: number): void {
    const unsent = bytes > UNCOUNTED_BYTES_MAX ? bytes : 0
    if (unsent === this.#bytes) return
    if (unsent < this.#bytes) this.#read(this.#bytes - unsent)
    this.#bytes = unsent
    this.#count()
  }

  /**
   * Says that the last `bytes` of the share are output that cannot wait. `payload` is a part of them that other clients
   * may get too, and that the socket sends without a copy.
   */
  pushed(bytes: number, drop: Drop, payload?: Uint8Array): void {
    if (this.#bytes === 0) return
    this.#addPush(bytes, payload)
    this.budget.pushed(this, bytes, drop, false)
  }

  /** Says that the rest of the share is replies, for which the client can be disconnected too. */
  replied(drop: Drop): void {
    if (this.#bytes === 0) return
    this.#addPush(this.#bytes - this.pushedBytes)
    this.budget.pushed(this, 0, drop, true)
  }

  #addPush(bytes: number, payload?: Uint8Array): void {
    const [end, last, shared] = [this.#readBytes + this.#bytes, this.#pushes.at(-1), sharedBytesOf(payload)]
    this.#pushedBytes += bytes
    if (shared === 0 && last?.end === end - bytes && last.payload === undefined) {
      last.end = end
      last.bytes += bytes
    } else this.#pushes.push({ end, bytes, payload: shared > 0 ? payload : undefined })
    if (shared > 0) {
      this.#sharedBytes += shared
      this.#count()
      this.budget.refer(payload!, 1)
    }
  }

  #read(bytes: number): void {
    this.#readBytes += bytes
    if (this.#pushes.length === 0) return
    this.budget.progressed(this, bytes)
    const unread = this.#pushes.findIndex(({ end }) => end > this.#readBytes)
    for (const { bytes, payload } of this.#pushes.splice(0, unread < 0 ? this.#pushes.length : unread)) {
      this.#pushedBytes -= bytes
      this.#sharedBytes -= sharedBytesOf(payload)
      if (payload !== undefined) this.budget.refer(payload, -1)
    }
    if (unread < 0) this.budget.drained(this)
  }

  #count(): void {
    const counted = Math.max(0, this.#bytes - this.#sharedBytes)
    this.budget.add(counted - this.#countedBytes)
    this.#countedBytes = counted
  }
}
