/**
 * Sends messages to whoever listens now, without writing them to the log. A listener is known only to its own node.
 * Each batch goes to all other nodes, which reply with the numbers of their listeners. Delivery is at-most-once:
 * batches are numbered and never repeated, and a node that finds a gap tells its listeners.
 *
 * A node replies when it has delivered the batch (inbox.ts), and only a window of bytes may be unanswered. So senders go
 * no faster than the slowest node's fan-out. Each sender also has a window of its own (sender-window.ts).
 */

import { queueFlush } from '../../../client/ws/flush-queue.ts'
import type { Clock } from '../../../raft/index.ts'
import { Deque } from '../../../wire/collections/deque.ts'
import { MeshError } from '../../../wire/errors.ts'
import { rowBytes, splitIntoFrames } from '../../../wire/frames/split.ts'
import { decode, encode } from '../../../wire/values/msgpack.ts'
import type { Broadcast, BroadcastListener, ListenerKind } from '../../base/broadcast-listener.ts'
import type { SendBudget } from '../../base/send-budget.ts'
import { inSlices } from '../../base/time-slice.ts'
import type { Mesh } from '../../peers/mesh.ts'
import { heldBytesOf, Inbox } from './inbox.ts'
import { Listeners } from './listeners.ts'
import { SenderWindow } from './sender-window.ts'

/** The interval of the empty batches for nodes that have missed a deadline, milliseconds. */
const PROBE_MS = 250
/** The assumed throughput to peers. A broadcast's deadline is extended by the time to send the unacknowledged bytes. */
const BYTES_PER_MS = 4 * 1024
const TRANSFER_MS_MAX = 5_000
/**
 * Batches wait while this many bytes are unacknowledged. A burst of large messages would otherwise fill the send buffers
 * of the peer connections, which then drop broadcasts and Raft's appends.
 */
const WINDOW_BYTES = 8 * 1024 * 1024
/** While more bytes than this wait for the window, the node stops reading from the clients that send further ones. */
const FULL_BYTES = 32 * 1024 * 1024
/**
 * When more than this many bytes of broadcasts are waiting, they are sent without flow control and may be dropped. The
 * limit is needed because a Redis script does not await its broadcasts, and so gets no backpressure.
 */
const WAITING_BYTES_MAX = 128 * 1024 * 1024
/**
 * The size limit of one node's list of names, which must fit into a message to a peer. A node ends its list with the
 * first name beyond the limit, by which the asking node knows that the list is incomplete.
 */
const LIST_BYTES_MAX = 16 * 1024 * 1024
const listedBytesOf = (name: string): number => Buffer.byteLength(name) + 8

type Counts = readonly (readonly [name: string, count: number])[]

type Question =
  /**
   * A batch of broadcasts. `first` counts the messages that the sending node has sent earlier in this boot. `ageMs` is
   * the time since the node sent its previous message.
   */
  | { readonly boot: number; readonly first: number; readonly ageMs: number; readonly messages: readonly Broadcast[] }
  | { readonly kind: ListenerKind; readonly names: readonly string[] | null }

type Payload = { readonly call: number } & (
  | { readonly question: Question }
  | { readonly reply: unknown }
  /** The batches of the calls in this range are still being delivered. `call` is 0, so release 0.8.0 ignores this. */
  | { readonly delivering: readonly [first: number, last: number] }
)

/** What is kept of a broadcast until its answer. */
interface Unanswered {
  readonly sender: object
  readonly bytes: number
  readonly resolve: (count: number) => void
}

interface Outgoing extends Unanswered {
  readonly broadcast: Broadcast
}

const newWindow = () => new SenderWindow<Outgoing>()

interface Call {
  readonly awaited: Set<string>
  readonly replies: unknown[]
  /** Whether this node's own answer is still missing. */
  awaitsOwn: boolean
  readonly end: () => void
}

export interface BroadcastsOptions {
  readonly clock: Clock
  readonly sendBudget: SendBudget
  /**
   * How long a broadcast or a count of listeners waits for the replies of other nodes. After a node has missed this
   * deadline, nothing waits for it until it has replied again.
   */
  readonly peerTimeoutMs: number
  readonly boot: { readonly bootId: number }
  readonly mesh: Pick<Mesh, 'peerIds' | 'sendBroadcasts'>
}

export class Broadcasts {
  readonly #options: BroadcastsOptions
  readonly #listeners = new Listeners()
  readonly #inbox: Inbox
  /** The windows of the senders that have unanswered broadcasts. */
  readonly #windows = new Map<object, SenderWindow<Outgoing>>()
  /** The part of `#waitingBytes` that waits for these windows. */
  #heldBytes = 0
  #batch: Outgoing[] = []
  readonly #waiting = new Deque<readonly Outgoing[]>()
  #waitingBytes = 0
  readonly #onRoom: (() => void)[] = []
  #unacknowledgedBytes = 0
  #sent = 0
  #sentMs = 0
  /**
   * For each other node: its boot id, and how many messages it has sent in that boot, as of its last batch that
   * arrived.
   */
  readonly #received = new Map<string, { readonly boot: number; readonly count: number }>()
  readonly #calls = new Map<number, Call>()
  #lastCall = 0
  /**
   * The nodes that have failed to reply in time. Each is sent empty batches until it replies. The numbering of these
   * batches tells the node how many messages it has missed.
   */
  readonly #silent = new Set<string>()
  /** For each other node: the calls whose batches are in the inbox. */
  readonly #owed = new Map<string, Set<number>>()
  #cancelReport: (() => void) | undefined
  /** For each other node: the calls that it has last reported as being delivered, and when. */
  readonly #delivering = new Map<string, { readonly first: number; readonly last: number; readonly atMs: number }>()
  #cancelProbe: (() => void) | undefined
  #isStopped = false

  constructor(options: BroadcastsOptions) {
    this.#options = options
    this.#inbox = new Inbox(this.#listeners, options.sendBudget)
  }

  get metrics(): Listeners['metrics'] & { sent: number } {
    return { sent: this.#sent, ...this.#listeners.metrics }
  }

  /**
   * Adds a listener, which gets each later broadcast of any node. Returns the function that removes the listener.
   * Throws MeshError.
   */
  listen(listener: BroadcastListener): () => void {
    return this.#listeners.add(listener, this.#options.clock.now())
  }

  /**
   * Broadcasts a message. Resolves with the number of its listeners at the nodes that have replied in time. `sender`
   * stands for a connection, whose broadcasts keep their order.
   */
  send(channel: string, isShard: boolean, message: Uint8Array, sender: object = this): Promise<number> {
    const broadcast: Broadcast = [channel, isShard, message]
    const bytes = heldBytesOf(broadcast)
    this.#addWaiting(bytes)
    const window = this.#windows.getOrInsertComputed(sender, newWindow)
    return new Promise((resolve) => {
      const outgoing = { sender, broadcast, bytes, resolve }
      if (window.hasRoom && window.held.size === 0) return this.#pass(window, outgoing)
      window.held.push(outgoing)
      this.#heldBytes += bytes
      if (this.#waitingBytes > WAITING_BYTES_MAX) this.release(sender)
    })
  }

  /** Passes on what waits for the sender's window, so that no later broadcast of another connection overtakes it. */
  release(sender: object): void {
    const window = this.#windows.get(sender)
    while (window !== undefined && window.held.size > 0) this.#passHeld(window)
  }

  #passHeld(window: SenderWindow<Outgoing>): void {
    const outgoing = window.held.shift()!
    this.#heldBytes -= outgoing.bytes
    this.#pass(window, outgoing)
  }

  #pass(window: SenderWindow<Outgoing>, outgoing: Outgoing): void {
    window.passed(outgoing.bytes)
    if (this.#batch.push(outgoing) === 1) queueFlush(() => this.#flush())
  }

  #answered({ sender, bytes, resolve }: Unanswered, listeners: number): void {
    const window = this.#windows.get(sender)!
    window.answered(bytes, listeners)
    while (window.hasRoom && window.held.size > 0) this.#passHeld(window)
    if (window.isIdle) this.#windows.delete(sender)
    resolve(listeners)
  }

  /**
   * Whether so many broadcasts wait that this sender must pause until `onRoom` calls back. What other senders have
   * beyond their windows does not count for one that stays within its own.
   */
  isFullFor(sender: object): boolean {
    if (this.#waitingBytes <= FULL_BYTES) return false
    return this.#waitingBytes - this.#heldBytes > FULL_BYTES || (this.#windows.get(sender)?.held.size ?? 0) > 0
  }

  onRoom(callback: () => void): void {
    this.#onRoom.push(callback)
  }

  #addWaiting(bytes: number): void {
    this.#waitingBytes += bytes
    this.#options.sendBudget.add(bytes)
  }

  /**
   * Returns the number of listeners in the cluster for each of these names, or for all names if `names` is null. Names
   * without listeners are left out. Throws MeshError `LimitExceeded` if a node has too many names to list.
   */
  async counts(kind: ListenerKind, names: readonly string[] | null): Promise<Map<string, number>> {
    const sums = new Map<string, number>()
    for (const counts of await this.#ask({ kind, names })) {
      let bytes = 0
      await inSlices(this.#options.clock, counts as Counts, ([name, count]) => {
        bytes += listedBytesOf(name)
        sums.set(name, (sums.get(name) ?? 0) + count)
      })
      if (bytes <= LIST_BYTES_MAX) continue
      throw new MeshError('LimitExceeded', `a node cannot list more than ${LIST_BYTES_MAX} bytes of channel names`)
    }
    return sums
  }

  onBroadcasts(from: string, bytes: Uint8Array): void {
    const payload = decode(bytes) as Payload
    if ('question' in payload) return this.#serve(from, payload.call, payload.question)
    if ('delivering' in payload) {
      const [first, last] = payload.delivering
      return void this.#delivering.set(from, { first, last, atMs: this.#options.clock.now() })
    }
    const call = this.#calls.get(payload.call)
    if (call === undefined) return
    this.#silent.delete(from)
    call.replies.push(payload.reply)
    if (call.awaited.delete(from) && call.awaited.size === 0 && !call.awaitsOwn) call.end()
  }

  #serve(from: string, call: number, question: Question): void {
    const reply = (reply: unknown) => void this.#options.mesh.sendBroadcasts(from, encode({ call, reply }))
    if ('kind' in question) return this.#answer(question, reply)
    const { boot, first, ageMs, messages } = question
    const known = this.#received.get(from)
    const expected = known?.boot === boot ? known.count : 0
    // Drop a batch that arrives after a newer batch, as it can over a second connection. The listeners were already
    // told that they missed its messages.
    if (first < expected) return reply([])
    if (first > expected) this.#inbox.addGap(first - expected, this.#options.clock.now() - ageMs)
    this.#received.set(from, { boot, count: first + messages.length })
    const owed = this.#owed.getOrInsertComputed(from, () => new Set())
    owed.add(call)
    this.#answer(question, (counts) => {
      owed.delete(call)
      reply(counts)
    })
    if (owed.size > 0) this.#reportLater()
  }

  /** A long fan-out would miss its sender's deadline. The sender would then stop waiting, and overrun this node. */
  #reportLater(): void {
    const { clock, mesh, peerTimeoutMs } = this.#options
    if (this.#isStopped) return
    this.#cancelReport ??= clock.setTimer(peerTimeoutMs / 4, () => {
      this.#cancelReport = undefined
      for (const [node, calls] of this.#owed) {
        if (calls.size === 0) continue
        const all = [...calls]
        mesh.sendBroadcasts(node, encode({ call: 0, delivering: [all[0], all.at(-1)] }))
        this.#reportLater()
      }
    })
  }

  #isDelivering(node: string, call: number): boolean {
    const { clock, peerTimeoutMs } = this.#options
    const report = this.#delivering.get(node)
    return (
      report !== undefined && report.first <= call && call <= report.last && clock.now() - report.atMs < peerTimeoutMs
    )
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelProbe?.()
    this.#cancelReport?.()
    for (const { end } of this.#calls.values()) end()
  }

  #flush(): void {
    for (const part of splitIntoFrames(this.#batch, ({ broadcast }) => rowBytes(broadcast[2], broadcast[0])))
      this.#waiting.push(part)
    this.#batch = []
    this.#sendWaiting()
  }

  #sendWaiting(): void {
    while (
      this.#waiting.size > 0 &&
      (this.#unacknowledgedBytes < WINDOW_BYTES || this.#waitingBytes > WAITING_BYTES_MAX)
    ) {
      const part = this.#waiting.shift()!
      const bytes = part.reduce((sum, each) => sum + each.bytes, 0)
      const unanswered = part.map(({ sender, bytes, resolve }) => ({ sender, bytes, resolve }))
      this.#addWaiting(-bytes)
      this.#unacknowledgedBytes += bytes
      void this.#sendAll(part.map(({ broadcast }) => broadcast)).then((replies) => {
        for (const [i, each] of unanswered.entries()) {
          const listeners = (replies as number[][]).reduce((sum, counts) => sum + (counts[i] ?? 0), 0)
          this.#answered(each, listeners)
        }
        this.#unacknowledgedBytes -= bytes
        this.#sendWaiting()
      })
    }
    if (this.#waitingBytes <= FULL_BYTES) for (const callback of this.#onRoom.splice(0)) callback()
  }

  #sendAll(messages: readonly Broadcast[], isProbe = false): Promise<unknown[]> {
    const { boot, clock } = this.#options
    const question = { boot: boot.bootId, first: this.#sent, ageMs: clock.now() - this.#sentMs, messages }
    this.#sent += messages.length
    if (!isProbe) this.#sentMs = clock.now()
    return this.#ask(question, isProbe)
  }

  /**
   * Sends a batch of broadcasts, or a query for listener counts, to all nodes. Resolves with their answers, including
   * this node's own. The call does not wait for nodes that have missed an earlier deadline, unless `isProbe` is set. A
   * probe is an empty batch that tests whether such nodes answer again.
   */
  #ask(question: Question, isProbe = false): Promise<unknown[]> {
    const { clock, mesh, peerTimeoutMs } = this.#options
    const number = ++this.#lastCall
    const peers = this.#isStopped ? [] : mesh.peerIds
    const bytes = peers.length === 0 ? undefined : encode({ call: number, question })
    const awaited = new Set<string>()
    for (const node of peers) {
      if (!mesh.sendBroadcasts(node, bytes!)) this.#silent.add(node)
      else if (isProbe || !this.#silent.has(node)) awaited.add(node)
    }
    this.#probeLater()
    return new Promise((resolve) => {
      let cancel = () => {}
      const end = () => {
        cancel()
        this.#calls.delete(number)
        resolve(call.replies)
      }
      const expire = () => {
        for (const node of awaited) {
          if (this.#isDelivering(node, number)) continue
          awaited.delete(node)
          this.#silent.add(node)
        }
        this.#probeLater()
        if (awaited.size > 0) cancel = clock.setTimer(peerTimeoutMs, expire)
        else if (!call.awaitsOwn) end()
      }
      const call: Call = { awaited, replies: [], awaitsOwn: true, end }
      this.#calls.set(number, call)
      if (awaited.size > 0) {
        const listBytes = 'kind' in question && question.names === null ? LIST_BYTES_MAX : 0
        const transferMs = Math.min(TRANSFER_MS_MAX, Math.floor((this.#unacknowledgedBytes + listBytes) / BYTES_PER_MS))
        cancel = clock.setTimer(peerTimeoutMs + transferMs, expire)
      }
      this.#answer(question, (reply) => {
        call.replies.push(reply)
        call.awaitsOwn = false
        if (awaited.size === 0) end()
      })
    })
  }

  #probeLater(): void {
    const { clock, mesh } = this.#options
    for (const node of this.#silent) if (!mesh.peerIds.includes(node)) this.#silent.delete(node)
    if (this.#silent.size === 0 || this.#isStopped) return
    this.#cancelProbe ??= clock.setTimer(PROBE_MS, () => {
      this.#cancelProbe = undefined
      void this.#sendAll([], true)
    })
  }

  #answer(question: Question, done: (reply: unknown) => void): void {
    if ('kind' in question) done(listOf(this.#listeners.counts(question.kind, question.names)))
    else this.#inbox.add(question.messages, this.#options.clock.now(), done)
  }
}

function listOf(counts: Iterable<Counts[number]>): Counts {
  const list: Counts[number][] = []
  let bytes = 0
  for (const row of counts) {
    list.push(row)
    bytes += listedBytesOf(row[0])
    if (bytes > LIST_BYTES_MAX) break
  }
  return list
}
