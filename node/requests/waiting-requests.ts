/**
 * Requests of this node's clients that wait for replies. Their number and their memory are bounded, for each session
 * and for the node.
 */
import { SequenceMap } from '../../wire/collections/sequence-map.ts'
import { type ErrorDetails, isAnswer, STREAM_SILENCE_MS } from '../../wire/frames/requests.ts'
import { Outcome } from '../../wire/model/management/request-counts.ts'
import { addTo } from '../base/memory-budget.ts'
import type { Attachment } from '../machine/index.ts'
import type { ResponderRecord } from './request-stats.ts'

/** The most requests of one session that may wait for replies at the same time. */
export const REQUESTS_PER_SESSION_MAX = 65_536
/**
 * The maximum memory that the waiting requests of one session to one service may take, bytes. A service gets half of what
 * the session's other requests leave of twice this size, so one that hangs does not stop those. `NODE_BYTES_MAX` is the
 * limit for all sessions of the node.
 */
export const SESSION_BYTES_MAX = 32 * 1024 * 1024
export const NODE_BYTES_MAX = 256 * 1024 * 1024
/** A session's requests count toward their services only beyond this many bytes, which spares most of them the lookup. */
const UNASSIGNED_BYTES_MAX = 1024 * 1024
/** A responder that rejected a request is skipped for this long. Milliseconds. */
const REFUSAL_MS = 100
/** The bytes that a waiting request counts towards the memory limits, in addition to its message. */
const WAITING_BYTES = 256
/** With a long topic, a waiting request takes about 750 bytes of heap. So all of them take under a tenth of the heap. */
const HEAP_BYTES_PER_REQUEST = 8_192
/** However small its heap is, a node lets this many requests wait. */
const NODE_REQUESTS_MIN = 16_384

export class Waiting {
  readonly topic: string
  /** When the requester stops waiting for the reply, or for the first chunk of a stream. */
  readonly expiresMs: number
  /** Who has sent the request, as JSON. */
  caller = ''
  /** The service toward whose share of the session's memory the request counts. */
  service: string | undefined
  /** Above 0 if the reply is streamed. */
  windowBytes = 0
  /** When the requester of a stream last sent feedback. */
  heardMs = 0
  /** When the requester's credit last found the responder's node connected. */
  reachedMs = 0
  /** True once the requester has shown the ticket of the current attempt. */
  isTicketKept = false
  /** True if the request was rebuilt from a ticket, and no part has proven that ticket true yet. */
  isRebuilt = false
  /** The listener that was picked last, or the only one that may get the request if it `isAddressed`. */
  listener = 0
  isAddressed = false
  /** The node that has sent the request to its responder, and whose id is in the token. */
  origin = ''
  /** How many responders have declined the request, because they could not answer in time. */
  declines = 0
  /** The node that the request went to; '' while none was picked. */
  node = ''
  /** The session that the request went to; 0 while none was picked. */
  responder = 0
  epoch = 0
  /** The time at which the search for another responder ends. Undefined as long as a responder was always available. */
  retryUntilMs: number | undefined
  /**
   * The nonce of the current attempt, which only that attempt's responder knows. A reply with another nonce is ignored.
   */
  nonce = 0
  /**
   * The responders that have rejected this request. Maps the epoch of a responder's attachment to the time until which
   * the responder is skipped.
   */
  #refusals: Map<number, number> | undefined
  #message: Uint8Array | undefined
  /** The responder whose load includes this request. */
  #record: ResponderRecord | undefined
  #sentMs = 0
  #hasParts = false

  constructor(topic: string, message: Uint8Array | undefined, expiresMs: number) {
    this.topic = topic
    this.expiresMs = expiresMs
    this.#message = message
  }

  /**
   * The request's message. Undefined if the requester has moved here, and its previous node handed the request over
   * without the message, or the request was rebuilt from a ticket.
   */
  get message(): Uint8Array | undefined {
    return this.#message
  }

  get bytes(): number {
    return WAITING_BYTES + (this.#message?.length ?? 0)
  }

  get hasParts(): boolean {
    return this.#hasParts
  }

  /** When this node has sent the request to its responder, or has learned that another node had. */
  get sentMs(): number {
    return this.#sentMs
  }

  /** Marks the reply as streamed, unless the window is 0. */
  stream(windowBytes: number, nowMs: number): void {
    this.#sentMs = nowMs
    this.windowBytes = windowBytes
    this.heardMs = nowMs
    this.reachedMs = nowMs
  }

  sentTo({ node, session, epoch }: Attachment, nonce: number): void {
    this.node = node
    this.responder = session
    this.epoch = epoch
    this.nonce = nonce
    this.isTicketKept = false
  }

  /** Adds the request to the load of its responder. */
  begin(record: ResponderRecord, nowMs: number): void {
    record.load.begin(nowMs)
    if (this.windowBytes > 0) record.load.placedStreams++
    this.listener = record.listener
    this.#record = record
    this.#sentMs = nowMs
  }

  /** Adds a rebuilt stream to the load of its responder. Its latency is unknown. */
  resume(record: ResponderRecord | undefined): void {
    this.isRebuilt = false
    this.#hasParts = true
    this.#record = record
    if (record === undefined) return
    record.load.placedStreams++
    record.load.streams++
  }

  /** Records a part of the streamed reply. The time until the first one is the latency. */
  gotPart(nowMs: number): void {
    if (this.#hasParts) return
    this.#hasParts = true
    const record = this.#record
    if (record === undefined) return
    record.load.streams++
    if (record.stalls.hasStalledSince(this.#sentMs, nowMs)) return record.load.drop()
    record.load.answered(nowMs - this.#sentMs, nowMs, true)
    record.time(this.#sentMs, nowMs)
  }

  /** Keeps the error of the handler as its responder's latest one, unless it is an answer. */
  threw(text: string, details: ErrorDetails, nowMs: number): void {
    if (!isAnswer(details)) this.#record?.threw(this.topic, text, details, nowMs)
  }

  /**
   * Whether the requester has given up before the responder had half of its time. The request was then late at this
   * node, as when the node's machine was paused, and gets the old requests only when TCP sends them again.
   */
  wasLate(nowMs: number): boolean {
    return !this.#hasParts && nowMs - this.#sentMs < (this.expiresMs - this.#sentMs) / 2
  }

  /** Counts the outcome, or a cancellation if a stall of this node may have caused it. Returns what it has counted. */
  countAt(record: ResponderRecord, outcome: Outcome, nowMs: number): Outcome {
    const isReply = outcome === Outcome.answered || outcome === Outcome.failed
    // A stream may have outlasted a stall long ago.
    const sinceMs = this.#hasParts ? Math.max(this.#sentMs, nowMs - STREAM_SILENCE_MS) : this.#sentMs
    const counted = !isReply && record.stalls.mayHaveHarmed(sinceMs, nowMs) ? Outcome.cancelled : outcome
    record.count(counted, sinceMs, nowMs)
    return counted
  }

  /** Takes the request off the load of its responder, and counts its outcome there. Further calls do nothing. */
  end(ending: Outcome, nowMs: number, isError = false): void {
    const record = this.#takeRecord()
    if (record === undefined) return
    const outcome = this.countAt(record, ending, nowMs)
    if (isError && outcome === Outcome.answered) record.countErrorAnswer()
    const tookMs = nowMs - this.#sentMs
    const isFailure = outcome !== Outcome.answered && outcome !== Outcome.cancelled
    if (this.#hasParts) {
      if (isError) record.load.endedStreamWithError()
      record.load.streams--
      if (isFailure) record.load.failed()
      return
    }
    // The time of this node's stall is no latency of the responder.
    if (record.stalls.hasStalledSince(this.#sentMs, nowMs)) return record.load.drop()
    if (outcome === Outcome.answered || outcome === Outcome.failed) record.time(this.#sentMs, nowMs)
    if (outcome !== Outcome.answered) record.load.unanswered(isFailure, tookMs, nowMs)
    else if (isError) record.load.answeredWithError(tookMs, nowMs)
    else record.load.answered(tookMs, nowMs)
  }

  #takeRecord(): ResponderRecord | undefined {
    const record = this.#record
    this.#record = undefined
    if (record !== undefined && this.windowBytes > 0) record.load.placedStreams--
    return record
  }

  /** Takes the request off the load of its responder without an outcome, and returns that responder's record. */
  release(): ResponderRecord | undefined {
    const record = this.#takeRecord()
    if (!this.#hasParts) record?.load.drop()
    else if (record !== undefined) record.load.streams--
    this.#hasParts = false
    return record
  }

  /** Records that the responder did not receive the request, so another one may be picked. */
  refused(nowMs: number): void {
    this.#refusals ??= new Map()
    this.#refusals.set(this.epoch, nowMs + REFUSAL_MS)
    this.sentTo(nowhere, 0)
  }

  get wasRefused(): boolean {
    return this.#refusals !== undefined
  }

  isRefusedBy(epoch: number, nowMs: number): boolean {
    return nowMs < (this.#refusals?.get(epoch) ?? 0)
  }

  /**
   * Copies the message out of its frame, so that a waiting request does not keep the whole frame in memory. The
   * periodic `sweep` calls this, so a request that ends before the next sweep is never copied.
   */
  ownMessage(): void {
    const message = this.#message
    if (message !== undefined && message.buffer.byteLength > message.length) this.#message = new Uint8Array(message)
  }
}

const nowhere: Attachment = { node: '', session: 0, epoch: 0, bootId: 0 }

interface Requester {
  readonly requests: SequenceMap<Waiting>
  bytes: number
  ofService?: Map<string, number>
}

export class WaitingRequests {
  /** The requests that wait for replies, by the requester's session and then by its request number. */
  readonly #requesters = new Map<number, Requester>()
  readonly #countMax: number
  readonly #serviceOf: (requester: number, topic: string) => string
  #count = 0
  #bytes = 0

  /** A budget of 0 means that the size of the heap is unknown. */
  constructor(heapBudgetBytes = 0, serviceOf = (_requester: number, _topic: string) => '') {
    this.#serviceOf = serviceOf
    this.#countMax = Math.max(NODE_REQUESTS_MIN, heapBudgetBytes / HEAP_BYTES_PER_REQUEST || Number.POSITIVE_INFINITY)
  }

  get bytes(): number {
    return this.#bytes
  }

  get(requester: number, request: number): Waiting | undefined {
    return this.#requesters.get(requester)?.requests.get(request)
  }

  /**
   * Adds a request, and replaces an older one of the same number. Returns false, and changes nothing, if the session or
   * the node has reached its limit for the number or the memory of waiting requests.
   */
  add(requester: number, request: number, waiting: Waiting): boolean {
    const known = this.#requesters.get(requester)
    const more = waiting.bytes
    if (this.#bytes + more > NODE_BYTES_MAX || this.#count >= this.#countMax) return false
    const total = (known?.bytes ?? 0) + more
    waiting.service = total > UNASSIGNED_BYTES_MAX ? this.#serviceOf(requester, waiting.topic) : undefined
    if (known !== undefined) {
      const ofService = waiting.service === undefined ? 0 : (known.ofService?.get(waiting.service) ?? 0) + more
      if (known.requests.size >= REQUESTS_PER_SESSION_MAX || ofService > 2 * SESSION_BYTES_MAX - total) return false
      this.delete(requester, request)
    }
    const { requests } = this.#addUsage(requester, more, waiting.service)
    requests.set(request, waiting)
    this.#count++
    return true
  }

  delete(requester: number, request: number): void {
    const waiting = this.#requesters.get(requester)?.requests.delete(request)
    if (waiting === undefined) return
    waiting.release()
    this.#count--
    this.#addUsage(requester, -waiting.bytes, waiting.service)
  }

  /**
   * Calls `visit` for each request, which may delete it. Copies the messages of the remaining requests out of their
   * frames, so that the frames can be freed. `isGone` is called once for each requester.
   */
  sweep(
    isGone: (requester: number) => boolean,
    visit: (requester: number, request: number, waiting: Waiting, isGone: boolean) => void,
  ): void {
    for (const [requester, { requests }] of this.#requesters) {
      const hasGone = requests.size > 0 && isGone(requester)
      for (const [request, waiting] of requests.entries()) {
        visit(requester, request, waiting, hasGone)
        requests.get(request)?.ownMessage()
      }
      if (requests.size === 0) this.#requesters.delete(requester)
    }
  }

  filter(isWanted: (waiting: Waiting) => boolean): [requester: number, request: number, waiting: Waiting][] {
    const found: [number, number, Waiting][] = []
    for (const [requester, { requests }] of this.#requesters) {
      for (const [request, waiting] of requests.entries())
        if (isWanted(waiting)) found.push([requester, request, waiting])
    }
    return found
  }

  /** Sessions that wait for replies, or did until recently. */
  requesters(): Iterable<number> {
    return this.#requesters.keys()
  }

  countOf(requester: number): number {
    return this.#requesters.get(requester)?.requests.size ?? 0
  }

  of(requester: number): [request: number, waiting: Waiting][] {
    return this.#requesters.get(requester)?.requests.entries() ?? []
  }

  #addUsage(requester: number, bytes: number, service: string | undefined): Requester {
    let usage = this.#requesters.get(requester)
    if (usage === undefined) {
      usage = { requests: new SequenceMap(), bytes: 0 }
      this.#requesters.set(requester, usage)
    }
    if (service !== undefined) {
      usage.ofService ??= new Map()
      addTo(usage.ofService, service, bytes)
    }
    usage.bytes += bytes
    this.#bytes += bytes
    return usage
  }
}
