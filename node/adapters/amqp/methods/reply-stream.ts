/** The chunks of a streamed reply, from their publish by a worker until the caller's window has room for them. */
import { Deque } from '../../../../wire/collections/deque.ts'
import type { ReportedError } from '../mapping/reported.ts'
import type { ChunkHolder, RequestMemory } from '../request-memory.ts'

/** The estimated memory of a waiting chunk in addition to its message, bytes. */
const CHUNK_OVERHEAD_BYTES = 512

interface Chunk {
  readonly message: Uint8Array
  /** The memory of the connection that has published the chunk. */
  readonly memory: RequestMemory
  readonly confirm: () => void
}

export interface StreamedRequest {
  /** Resolves when the worker has settled the request. */
  readonly settled: Promise<void>
  /** Called once, when the stream takes no further chunks. */
  ended(): void
  /** Fails the request with `Connection`, ahead of the chunks that its caller has not got. */
  lose(reason: string): void
}

const done = { done: true, value: undefined } as const

export class ReplyStream implements ChunkHolder {
  readonly #request: StreamedRequest
  readonly #chunks = new Deque<Chunk>()
  #hasEnded = false
  #error: Partial<ReportedError> | undefined
  #wake = () => {}

  constructor(request: StreamedRequest) {
    this.#request = request
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /** `confirm` is called when the chunk is on its way to the caller, or was dropped because the caller has left. */
  push(message: Uint8Array, memory: RequestMemory, confirm: () => void): void {
    // The message may share its buffer with others.
    this.#chunks.push({ message: new Uint8Array(message), memory, confirm })
    memory.addChunks(this, message.length + CHUNK_OVERHEAD_BYTES)
    this.#wake()
  }

  /** The caller gets the error after the chunks. Does nothing if the stream has ended. */
  end(error?: Partial<ReportedError>): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#error = error
    this.#request.ended()
    this.#wake()
  }

  abandon(reason: string): void {
    this.#request.lose(reason)
  }

  async next(): Promise<IteratorResult<Uint8Array>> {
    while (this.#chunks.size === 0 && !this.#hasEnded) await new Promise<void>((wake) => (this.#wake = wake))
    if (this.#chunks.size > 0) return { value: this.#take() }
    if (this.#error !== undefined) throw this.#error
    return done
  }

  /** Called when the caller has left. The request keeps its slot until the worker has settled it. */
  async return(): Promise<IteratorResult<Uint8Array>> {
    this.end()
    while (this.#chunks.size > 0) this.#take()
    await this.#request.settled
    return done
  }

  #take(): Uint8Array {
    const { message, memory, confirm } = this.#chunks.shift()!
    memory.addChunks(this, -(message.length + CHUNK_OVERHEAD_BYTES))
    confirm()
    return message
  }
}
