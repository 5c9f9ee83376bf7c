/**
 * Forwards the bytes of one socket to another, in order. The link direction (direction.ts) decides whether bytes are
 * held back, slowed down or lost. The end and the reset of the stream are treated like bytes.
 *
 * Invariants:
 * 1. After a lost byte no later byte passes, since TCP has no gaps. The owner of the pipe resets both sockets when it
 *    can.
 * 2. A pipe holds at most HELD_BYTES_MAX and one read. Beyond that the source is not read, so that its sender has to
 *    wait.
 */
import type { Socket } from 'node:net'
import { performance } from 'node:perf_hooks'
import type { Direction } from './direction.ts'
import { resetSocket } from './reset.ts'

const HELD_BYTES_MAX = 1024 * 1024

/** With a limited rate, bytes are sent in chunks of this size, so that they flow evenly. */
const RATED_PART_BYTES = 4096
/** Shorter delays are not counted: with a limited rate each byte is a little late, which has no effect. */
const DELAYED_MS_MIN = 10

type Chunk = { readonly what: Buffer | 'end' | 'reset'; dueMs: number }

export class Pipe {
  readonly #source: Socket
  readonly #sink: Socket
  readonly #direction: Direction
  #held: Chunk[] = []
  #heldBytes = 0
  #lost = false
  #closed = false
  #timer: NodeJS.Timeout | undefined

  /** The end or reset of the source is forwarded only after `beforeEnd` has resolved. */
  constructor(source: Socket, sink: Socket, direction: Direction, beforeEnd?: () => Promise<unknown>) {
    this.#source = source
    this.#sink = sink
    this.#direction = direction
    const last = async (what: 'end' | 'reset') => {
      if (beforeEnd !== undefined) await beforeEnd()
      this.#take(what)
    }
    source.on('data', (bytes: Buffer) => this.#takeBytes(bytes))
    source.on('end', () => void last('end'))
    source.on('error', () => void last('reset'))
    sink.on('drain', () => this.pump())
  }

  /** Whether an impairment has dropped a byte. The pipe then forwards no further bytes. */
  get lost(): boolean {
    return this.#lost
  }

  /** Stops the pipe. Bytes that are still held do not pass. They count as dropped if an impairment held them. */
  close(): void {
    this.#closed = true
    clearTimeout(this.#timer)
    if (this.#direction.resetting || this.#direction.blackholed || this.#lost) this.#drop()
    this.#held = []
  }

  /** Forwards everything that is due. Call this when the impairments have changed. */
  pump(): void {
    if (this.#closed) return
    clearTimeout(this.#timer)
    if (this.#direction.blackholed) this.#drop()
    if (!this.#direction.slowed) for (const chunk of this.#held) chunk.dueMs = 0
    this.#passDue()
    this.#applyBackpressure()
  }

  #takeBytes(bytes: Buffer): void {
    const partBytes = this.#direction.rated ? RATED_PART_BYTES : bytes.length
    for (let at = 0; at < bytes.length; at += partBytes) this.#take(bytes.subarray(at, at + partBytes))
  }

  #take(what: Chunk['what']): void {
    if (this.#closed) return
    if (this.#direction.blackholed || this.#lost) {
      this.#lost = true
      this.#direction.countDropped(sizeOf(what))
      return
    }
    const { slowed, stalled } = this.#direction
    const previousMs = this.#held.at(-1)?.dueMs ?? 0
    const dueMs = slowed ? Math.max(previousMs, this.#direction.dueMs(sizeOf(what))) : previousMs
    if (stalled || dueMs - performance.now() >= DELAYED_MS_MIN) this.#direction.countDelayed(sizeOf(what))
    this.#held.push({ what, dueMs })
    this.#heldBytes += sizeOf(what)
    this.pump()
  }

  #passDue(): void {
    if (this.#direction.stalled) return
    const nowMs = performance.now()
    let passed = 0
    for (const { what, dueMs } of this.#held) {
      if (this.#sink.writableNeedDrain && !this.#sink.destroyed) break
      if (dueMs > nowMs) {
        this.#timer = setTimeout(() => this.pump(), dueMs - nowMs)
        break
      }
      passed++
      this.#heldBytes -= sizeOf(what)
      this.#pass(what)
    }
    if (passed > 0) this.#held = this.#held.slice(passed)
  }

  #pass(what: Chunk['what']): void {
    if (this.#sink.destroyed) return
    if (what === 'end') this.#sink.end()
    else if (what === 'reset') resetSocket(this.#sink)
    else this.#sink.write(what)
  }

  /** Pauses or resumes the source (invariant 2). Bytes that will be lost are read in any case. */
  #applyBackpressure(): void {
    const isFull = this.#heldBytes >= HELD_BYTES_MAX || this.#sink.writableNeedDrain
    if (isFull && !this.#direction.blackholed && !this.#lost) this.#source.pause()
    else this.#source.resume()
  }

  #drop(): void {
    clearTimeout(this.#timer)
    if (this.#held.length === 0) return
    this.#lost = true
    this.#direction.countDropped(this.#heldBytes)
    this.#held = []
    this.#heldBytes = 0
  }
}

function sizeOf(what: Chunk['what']): number {
  return typeof what === 'string' ? 0 : what.length
}
