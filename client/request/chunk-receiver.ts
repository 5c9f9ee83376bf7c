/**
 * The requester's end of a streamed reply. It puts the parts in order, and tells the responder how many chunks the
 * application has read. That number is both the credit and the acknowledgement. When a part shows a gap, the receiver
 * begins a new round, in which the responder sends everything after the gap again.
 */
import { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import {
  type Credit,
  type Ending,
  isAnswer,
  readErrorDetails,
  type StreamPart,
  WINDOW_BYTES,
  WINDOW_CHUNKS,
} from '../../wire/frames/requests.ts'
import { isCount } from '../../wire/guards.ts'
import { limits } from '../../wire/limits.ts'
import { readPlainValue } from '../../wire/values/value-reader.ts'
import { aborted } from '../base/abort.ts'
import { throwWithCaller } from '../base/caller-stack.ts'
import { thrownError } from '../base/serialize-error.ts'
import type { Message } from '../message/message.ts'
import { RequestReplyMessage } from '../message/request-reply-message.ts'

/** Credit is sent when this share of the window has been read. */
const CREDIT_SHARE = 1 / 4

/** The pending request of a stream. */
export interface StreamedRequest {
  readonly id: string
  /** The window that the responder was told last. */
  readonly windowBytes: number
  sendCredit(): void
  /** Starts the timeout when the application begins to wait for a chunk, and stops it when one has arrived. */
  setWaiting(isWaiting: boolean): void
  /** Ends the request, with `error` if the stream has failed. */
  end(how: keyof typeof Ending, error?: MeshError): void
}

const encoder = new TextEncoder()
const done: IteratorResult<Message> = { done: true, value: undefined }

export class ChunkReceiver implements AsyncIterableIterator<Message> {
  /** Set when the request is made, which may be after a validation of its body. */
  request: StreamedRequest | undefined
  /** Opaque. Feedback repeats it, so that another node can go on with the stream if this one dies. */
  ticket: Uint8Array | undefined
  readonly #topic: string
  readonly #signal: AbortSignal | undefined
  /** Makes the request. It is called at the first `next`, so a stream that nobody reads costs nothing. */
  #start: (() => Promise<unknown>) | undefined
  readonly #chunks = new Deque<Uint8Array>()
  #bufferedBytes = 0
  #received = 0
  #consumed = 0
  #round = 0
  #uncreditedChunks = 0
  #uncreditedBytes = 0
  #wallMs = 0
  #isOver = false
  /** The error that the loop throws after the chunks that came before it. */
  #failure: { readonly error: unknown } | undefined
  readonly #readers: (() => void)[] = []

  constructor(topic: string, signal: AbortSignal | undefined, start: () => Promise<unknown>) {
    this.#topic = topic
    this.#signal = signal
    this.#start = start
  }

  get isOver(): boolean {
    return this.#isOver
  }

  credit(windowBytes: number): Credit {
    this.#uncreditedChunks = 0
    this.#uncreditedBytes = 0
    return [0, this.#consumed, this.#received, this.#round, windowBytes]
  }

  arrived(bytes: Uint8Array, wallMs: number, ticket?: string): void {
    if (typeof ticket === 'string') this.ticket = encoder.encode(ticket)
    const request = this.request!
    const part = readPart(bytes)
    const isOverfull =
      this.#chunks.size > WINDOW_CHUNKS || this.#bufferedBytes > WINDOW_BYTES + limits.smallMessageBytesMax
    if (part === undefined || isOverfull) {
      const problem = `request to '${this.#topic}': the responder breaks the rules of streams`
      return request.end('aborted', new MeshError('Protocol', problem, { outcome: 'unknown' }))
    }
    const [first, round, end, ...chunks] = part
    if (first > this.#received) {
      // Parts of an earlier round were sent before the responder learned of the gap.
      if (round < this.#round) return
      this.#round++
      return request.sendCredit()
    }
    for (const chunk of chunks.slice(this.#received - first)) this.#add(chunk, wallMs)
    if (end === true) request.end('completed')
    else if (end !== false) {
      const [text, details] = [end[0], readErrorDetails(end[1])]
      const error = new MeshError('Remote', `request to '${this.#topic}': ${text}`, {
        cause: thrownError(text, details),
      })
      request.end(isAnswer(details) ? 'answeredWithError' : 'failed', error)
    }
  }

  #add(chunk: Uint8Array, wallMs: number): void {
    this.#wallMs = wallMs
    this.#received++
    this.#bufferedBytes += chunk.length
    this.#chunks.push(chunk)
    if (this.#chunks.size > 1) return
    this.request!.setWaiting(false)
    this.#wake()
  }

  next(): Promise<IteratorResult<Message>> {
    if (this.#start !== undefined) this.#begin(this.#start)
    if (this.#signal?.aborted && this.#chunks.size > 0) this.#leave({ error: aborted(this.#signal, 'unknown') })
    const bytes = this.#chunks.shift()
    if (bytes === undefined) return this.#isOver ? this.#last() : this.#wait()
    const request = this.request!
    const id = `${request.id}-${this.#consumed++}`
    this.#bufferedBytes -= bytes.length
    this.#uncreditedBytes += bytes.length
    const isDue =
      ++this.#uncreditedChunks >= CREDIT_SHARE * WINDOW_CHUNKS ||
      this.#uncreditedBytes >= CREDIT_SHARE * request.windowBytes
    if (isDue && !this.#isOver) request.sendCredit()
    const value = new RequestReplyMessage({ id, topic: this.#topic, wallMs: this.#wallMs, bytes })
    return Promise.resolve({ done: false, value })
  }

  return(): Promise<IteratorResult<Message>> {
    this.#leave(undefined)
    return Promise.resolve(done)
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return()
  }

  #begin(start: () => Promise<unknown>): void {
    this.#start = undefined
    const finish = (failure: { readonly error: unknown } | undefined) => {
      if (this.#isOver) return
      this.#isOver = true
      this.#failure = failure
      this.#wake()
    }
    start().then(
      () => finish(undefined),
      (error: unknown) => finish({ error }),
    )
  }

  #leave(failure: { readonly error: unknown } | undefined): void {
    this.#start = undefined
    this.#isOver = true
    this.#failure = failure
    this.#chunks.clear()
    this.request?.end('aborted')
    this.#wake()
  }

  #wait(): Promise<IteratorResult<Message>> {
    if (this.#received > 0 && this.#readers.length === 0) this.request!.setWaiting(true)
    return new Promise((resolve) => this.#readers.push(() => resolve(this.next())))
  }

  #last(): Promise<IteratorResult<Message>> {
    const failure = this.#failure
    this.#failure = undefined
    return failure === undefined ? Promise.resolve(done) : Promise.resolve().then(() => throwWithCaller(failure.error))
  }

  #wake(): void {
    if (this.#readers.length > 0) for (const read of this.#readers.splice(0)) read()
  }
}

/** Returns undefined if the bytes are no part. Any client may be the responder. */
function readPart(bytes: Uint8Array): StreamPart | undefined {
  try {
    const [part] = readPlainValue(bytes) as [StreamPart]
    const [first, round, end] = part
    const isPart = isCount(first) && isCount(round) && (typeof end === 'boolean' || typeof end[0] === 'string')
    return isPart && part.every((chunk, i) => i < 3 || chunk instanceof Uint8Array) ? part : undefined
  } catch {
    return undefined
  }
}
