/**
 * Bounds the bytes that one connection's requests, replies and chunks take at this node while they wait. A connection may
 * have half of what the others leave of the node's budget, so a worker that hangs does not shut out the others.
 */
import type { MemoryBudget } from '../../base/memory-budget.ts'
import type { Clock } from '../shared/adapter.ts'
import type { Content } from './codec/types.ts'

export const NODE_REQUEST_BYTES_MAX = 256 * 1024 * 1024
/** Reading pauses while more bytes of a connection's chunks than this wait for their callers, until half are left. */
const CHUNK_BYTES_MAX = 16 * 1024 * 1024
/** A pause delays all other requests of the connection. If there are any, a stream fails after this many milliseconds. */
const PAUSE_MS_MAX = 5_000
/** The typical size of a delivery's frames without its properties and its body. */
const DELIVER_BYTES = 128

interface ClientSocket {
  pause(reason: string): void
  resume(reason: string): void
  pushed(bytes: number, drop: (reason: string) => void, payload: Uint8Array): void
  terminate(): void
}

export interface ChunkHolder {
  /** Fails the stream, and drops its waiting chunks. */
  abandon(reason: string): void
}

export class RequestMemory {
  /** The number of requests that the connection's workers have got, and that are not settled or are still streaming. */
  openRequests = 0
  readonly #budget: MemoryBudget
  readonly #clock: Clock
  readonly #socket: ClientSocket
  readonly #chunkBytesOf = new Map<ChunkHolder, number>()
  #bytes = 0
  #chunkBytes = 0
  /** Set while reading is paused. */
  #cancelTimer: (() => void) | undefined

  constructor(budget: MemoryBudget, clock: Clock, socket: ClientSocket) {
    this.#budget = budget
    this.#clock = clock
    this.#socket = socket
  }

  get bytes(): number {
    return this.#bytes
  }

  fits(bytes: number): boolean {
    return this.#budget.bytes + this.#bytes + 2 * bytes <= this.#budget.bytesMax
  }

  add(bytes: number): void {
    this.#bytes += bytes
    this.#budget.add(bytes)
  }

  /**
   * Call it after sending a request or a reply, which cannot wait for a client that does not read. If the node's send
   * budget cannot hold them, the client is disconnected, and `dropped` is called.
   */
  sent({ properties, body }: Content, dropped: (reason: string) => void): void {
    const drop = (reason: string) => {
      this.#socket.terminate()
      dropped(reason)
    }
    this.#socket.pushed(DELIVER_BYTES + properties.length + body.length, drop, body)
  }

  /** Counts chunks that this connection has published, and that wait for a stream's window. A negative number frees. */
  addChunks(stream: ChunkHolder, bytes: number): void {
    const ofStream = (this.#chunkBytesOf.get(stream) ?? 0) + bytes
    if (ofStream === 0) this.#chunkBytesOf.delete(stream)
    else this.#chunkBytesOf.set(stream, ofStream)
    this.#chunkBytes += bytes
    this.add(bytes)
    if (this.#cancelTimer === undefined) {
      if (bytes > 0 && (this.#chunkBytes > CHUNK_BYTES_MAX || !this.fits(0))) this.#pause()
    } else if (this.#chunkBytes === 0 || (this.#chunkBytes <= CHUNK_BYTES_MAX / 2 && this.fits(0))) this.#resume()
  }

  #pause(): void {
    this.#socket.pause('chunks')
    this.#cancelTimer = this.#clock.setTimer(PAUSE_MS_MAX, () => {
      this.#pause()
      if (this.openRequests <= 1) return
      const [largest] = [...this.#chunkBytesOf].reduce((a, b) => (b[1] > a[1] ? b : a))
      largest.abandon("the stream was ended, since its caller reads too slowly for the worker's other requests")
    })
  }

  #resume(): void {
    this.#cancelTimer!()
    this.#cancelTimer = undefined
    // Reading may publish further chunks, which must not happen while a stream takes or drops its chunks.
    queueMicrotask(() => this.#cancelTimer ?? this.#socket.resume('chunks'))
  }
}
