/**
 * Sends messages to whoever listens now, without writing them to the log. A listener is known only to its own node.
 * Each batch goes to all other nodes, which reply with the numbers of their listeners. Delivery is at-most-once:
 * batches are numbered and never repeated, and a node that finds a gap tells its listeners.
 */

import { queueFlush } from '../../../client/ws/flush-queue.ts'
import type { Clock } from '../../../raft/index.ts'
import { Deque } from '../../../wire/collections/deque.ts'
import { MeshError } from '../../../wire/errors.ts'
import { rowBytes, splitIntoFrames } from '../../../wire/frames/split.ts'
import { decode, encode } from '../../../wire/values/msgpack.ts'
import type { SendBudget } from '../../base/send-budget.ts'
import { inSlices } from '../../base/time-slice.ts'
import type { Mesh } from '../../peers/mesh.ts'
import { type BroadcastListener, type ListenerKind, Listeners } from './listeners.ts'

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
/**
 * When more than this many bytes of broadcasts are waiting, they are sent without flow control and may be dropped. The
 * limit is needed because a sender that does not await its broadcasts gets no backpressure.
 */
const WAITING_BYTES_MAX = 128 * 1024 * 1024
/**
 * The size limit of one node's list of names, which must fit into a message to a peer. A node ends its list with the
 * first name beyond the limit, by which the asking node knows that the list is incomplete.
 */
const LIST_BYTES_MAX = 16 * 1024 * 1024
const listedBytesOf = (name: string): number => Buffer.byteLength(name) + 8

type Broadcast = readonly [channel: string, isShard: boolean, message: Uint8Array]
type Counts = readonly (readonly [name: string, count: number])[]

type Question =
  /**
   * A batch of broadcasts. `first` counts the messages that the sending node has sent earlier in this boot. `ageMs` is
   * the time since the node sent its previous message.
   */
  | { readonly boot: number; readonly first: number; readonly ageMs: number; readonly messages: readonly Broadcast[] }
  | { readonly kind: ListenerKind; readonly names: readonly string[] | null }

type Payload = { readonly call: number } & ({ readonly question: Question } | { readonly reply: unknown })

interface Outgoing {
  readonly broadcast: Broadcast
  readonly bytes: number
  readonly resolve: (count: number) => void
}

interface Call {
  readonly awaited: Set<string>
  readonly replies: unknown[]
  readonly end: () => void
}

export interface BroadcastsOptions {
  readonly clock: Clock
  readonly sendBudget?: SendBudget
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
  #batch: Outgoing[] = []
  readonly #waiting = new Deque<readonly Outgoing[]>()
  #waitingBytes = 0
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
  #cancelProbe: (() => void) | undefined
  #isStopped = false

  constructor(options: BroadcastsOptions) {
    this.#options = options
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

  /** Broadcasts a message. Resolves with the number of its listeners at the nodes that have replied in time. */
  send(channel: string, isShard: boolean, message: Uint8Array): Promise<number> {
    if (this.#batch.length === 0) queueFlush(() => this.#flush())
    const bytes = rowBytes(message, channel)
    this.#waitingBytes += bytes
    return new Promise((resolve) => this.#batch.push({ broadcast: [channel, isShard, message], bytes, resolve }))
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
    if ('question' in payload) {
      const reply = this.#answer(payload.question, from)
      this.#options.mesh.sendBroadcasts(from, encode({ call: payload.call, reply }))
      return
    }
    const call = this.#calls.get(payload.call)
    if (call === undefined) return
    this.#silent.delete(from)
    call.replies.push(payload.reply)
    if (call.awaited.delete(from) && call.awaited.size === 0) call.end()
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelProbe?.()
    for (const { end } of this.#calls.values()) end()
  }

  #flush(): void {
    for (const part of splitIntoFrames(this.#batch, ({ bytes }) => bytes)) this.#waiting.push(part)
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
      const resolvers = part.map(({ resolve }) => resolve)
      this.#waitingBytes -= bytes
      this.#unacknowledgedBytes += bytes
      void this.#sendAll(part.map(({ broadcast }) => broadcast)).then((replies) => {
        for (const [i, resolve] of resolvers.entries()) {
          resolve((replies as number[][]).reduce((sum, counts) => sum + (counts[i] ?? 0), 0))
        }
        this.#unacknowledgedBytes -= bytes
        this.#sendWaiting()
      })
    }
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
    const { clock, mesh } = this.#options
    const number = ++this.#lastCall
    const bytes = encode({ call: number, question })
    const [awaited, replies] = [new Set<string>(), [this.#answer(question)]]
    for (const node of this.#isStopped ? [] : mesh.peerIds) {
      if (!mesh.sendBroadcasts(node, bytes)) this.#silent.add(node)
      else if (isProbe || !this.#silent.has(node)) awaited.add(node)
    }
    this.#probeLater()
    if (awaited.size === 0) return Promise.resolve(replies)
    return new Promise((resolve) => {
      const end = () => {
        cancel()
        this.#calls.delete(number)
        for (const node of awaited) this.#silent.add(node)
        this.#probeLater()
        resolve(replies)
      }
      const listBytes = 'kind' in question && question.names === null ? LIST_BYTES_MAX : 0
      const transferMs = Math.min(TRANSFER_MS_MAX, Math.floor((this.#unacknowledgedBytes + listBytes) / BYTES_PER_MS))
      const cancel = clock.setTimer(this.#options.peerTimeoutMs + transferMs, end)
      this.#calls.set(number, { awaited, replies, end })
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

  #answer(question: Question, from?: string): unknown {
    if ('kind' in question) return listOf(this.#listeners.counts(question.kind, question.names))
    const { boot, first, ageMs, messages } = question
    if (from !== undefined) {
      const known = this.#received.get(from)
      const expected = known?.boot === boot ? known.count : 0
      // Drop a batch that arrives after a newer batch, as it can over a second connection. The listeners were already
      // told that they missed its messages.
      if (first < expected) return []
      if (first > expected) this.#listeners.missed(first - expected, this.#options.clock.now() - ageMs)
      this.#received.set(from, { boot, count: first + messages.length })
    }
    return messages.map((broadcast) => this.#listeners.deliver(...broadcast))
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
