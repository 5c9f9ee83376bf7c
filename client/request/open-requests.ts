/** The requests that a client has got as a responder and not finished: queued, running, or streaming. */
import type { MeshError } from '../../wire/errors.ts'
import type { ParentRequest, Task } from '../base/handler-context.ts'
import { LazyContent } from '../message/lazy-content.ts'
import type { ReceivedRequest } from '../message/request-reply-message.ts'
import type { AdmissionQueue, Queued } from './admission-queue.ts'
import type { ChunkSender } from './chunk-sender.ts'
import type { Customer } from './customers.ts'
import type { RequestHandler } from './reply.ts'

export interface ByteBudget {
  fits(bytes: number): boolean
  /** A negative number frees bytes. */
  add(bytes: number): void
}

/** A responder, as far as its requests need it. */
export interface Served {
  readonly pattern: string
  readonly handler: RequestHandler
  readonly admission: AdmissionQueue<OpenRequest>
  /** Set for an adapter's responder, whose requests are not decoded (raw-responder.ts). */
  readonly raw?: { readonly budget: ByteBudget; readonly isCancelled: boolean } | undefined
}

export class OpenRequest implements ParentRequest, Queued<OpenRequest> {
  readonly message: ReceivedRequest
  readonly responder: Served
  readonly arrivedMs: number
  /** The time that the request had left at its arrival. For a stream that is the time until its first chunk. */
  readonly leftMs: number
  readonly deadlineMs: number
  line: object | undefined
  customer: Customer<OpenRequest> | undefined
  /** When the queued request last had another customer's stream ended, or else when it arrived. */
  claimedMs: number
  startMs = 0
  hasSlot = false
  /** The bytes that the request has of the budget of an adapter's responder. */
  #heldBytes = 0
  /** The responder's load when this handler began, if a learned limit counts it. Otherwise 0. */
  load = 0
  /** Set once the handler has begun. */
  task: Task | undefined
  stream: ChunkSender | undefined
  cancelledBy: MeshError | undefined
  /** The request's index among the open ones, so that it can be removed without a search. -1 once it has ended. */
  at = -1
  #onCancel: Set<() => void> | undefined

  constructor(message: ReceivedRequest, responder: Served, arrivedMs: number, leftMs: number, deadlineMs: number) {
    this.message = message
    this.responder = responder
    this.arrivedMs = arrivedMs
    this.claimedMs = arrivedMs
    this.leftMs = leftMs
    this.deadlineMs = deadlineMs
    message.handledAs(this)
  }

  get isQueued(): boolean {
    return this.line !== undefined
  }

  get isOpen(): boolean {
    return this.at >= 0
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  hold(bytes: number): void {
    this.responder.raw?.budget.add(bytes - this.#heldBytes)
    this.#heldBytes = bytes
  }

  onCancel(callback: () => void): () => void {
    this.#onCancel ??= new Set()
    this.#onCancel.add(callback)
    return () => this.#onCancel!.delete(callback)
  }

  cancel(error: MeshError): void {
    this.cancelledBy = error
    for (const callback of this.#onCancel ?? []) callback()
    this.message.abort(error)
    this.stream?.stop()
  }
}

export class OpenRequests {
  readonly #all: OpenRequest[] = []
  /** Most requests get no feedback, and hashing their tokens would be wasted. So this exists only after a lookup. */
  #byToken: Map<string, OpenRequest> | undefined
  readonly #onRemoved = new Set<() => void>()

  get size(): number {
    return this.#all.length
  }

  /** Returns a copy, so requests may end meanwhile. */
  all(): OpenRequest[] {
    return [...this.#all]
  }

  get(token: string): OpenRequest | undefined {
    if (this.#all.length === 0) return undefined
    this.#byToken ??= new Map(this.#all.map((request) => [request.message.id, request]))
    return this.#byToken.get(token)
  }

  add(request: OpenRequest): void {
    if (request.responder.raw !== undefined) request.hold(LazyContent.bytesOf(request.message).length)
    request.at = this.#all.push(request) - 1
    this.#byToken?.set(request.message.id, request)
  }

  remove(request: OpenRequest): void {
    request.responder.admission.leave(request)
    if (request.responder.raw !== undefined) request.hold(0)
    const last = this.#all.pop()!
    if (last !== request) {
      this.#all[request.at] = last
      last.at = request.at
    }
    request.at = -1
    if (this.#all.length === 0) this.#byToken = undefined
    else this.#byToken?.delete(request.message.id)
    if (this.#onRemoved.size > 0) for (const check of this.#onRemoved) check()
  }

  /** Resolves when the responder has no open request, or without one when no responder has any. */
  drained(responder?: Served): Promise<void> {
    return new Promise((resolve) => {
      const check = () => {
        const open = responder === undefined ? this.size : responder.admission.queued + responder.admission.running
        if (open > 0) return
        this.#onRemoved.delete(check)
        resolve()
      }
      this.#onRemoved.add(check)
      check()
    })
  }
}
