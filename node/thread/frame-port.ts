/**
 * Carries frames between two threads. The frames of one event are copied into one buffer, which is then transferred. A
 * frame's own buffer cannot be transferred, because it may be pooled, cached or sent to other clients too.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { queueFlush, runAndFlush } from '../../client/ws/flush-queue.ts'

const LENGTH_BYTES = 4
/** As on a TCP socket, the sender is told of an empty buffer only after it has held this much. */
const DRAIN_BYTES = 16 * 1024
/** The shared counters of one direction: the bytes that are not read yet, and whether the sender waits for a drain. */
const UNREAD = 0
const WANTS_DRAIN = 1
/** The real function, since a test runner's fake timers may replace it. */
const { setImmediate } = globalThis

/** A batch of frames, or a signal. The end is a message, since only Node has the event `close` on both ports. */
type PortMessage = ArrayBuffer | 'drained' | 'closed'

/** One end of a connection, as it is posted to a thread. */
export interface PortEnd {
  readonly port: MessagePort
  readonly outgoing: Int32Array
  readonly incoming: Int32Array
}

export function portEnds(): [PortEnd, PortEnd] {
  const { port1, port2 } = new MessageChannel()
  const counters = () => new Int32Array(new SharedArrayBuffer(8))
  const [one, other] = [counters(), counters()]
  return [
    { port: port1, outgoing: one, incoming: other },
    { port: port2, outgoing: other, incoming: one },
  ]
}

export class FramePort {
  readonly #end: PortEnd
  readonly #onFrame: (frame: Uint8Array) => void
  readonly #onDrain: (() => void)[] = []
  readonly #onClose: (() => void)[] = []
  #frames: Uint8Array[] = []
  #bytes = 0
  /** The batches that arrived while the port was paused. */
  readonly #held: ArrayBuffer[] = []
  #isPaused = false
  #isOpen = true

  constructor(end: PortEnd, onFrame: (frame: Uint8Array) => void) {
    this.#end = end
    this.#onFrame = onFrame
    end.port.on('message', (message: PortMessage) => runAndFlush(() => this.#receive(message)))
  }

  get open(): boolean {
    return this.#isOpen
  }

  get bufferedBytes(): number {
    return this.#bytes + Atomics.load(this.#end.outgoing, UNREAD)
  }

  send(frame: Uint8Array): void {
    if (!this.#isOpen) return
    this.#bytes += LENGTH_BYTES + frame.length
    if (this.#frames.push(frame) === 1) queueFlush(this.flush)
  }

  readonly flush = (): void => {
    if (this.#frames.length === 0) return
    const { port, outgoing } = this.#end
    const batch = Buffer.allocUnsafeSlow(this.#bytes)
    let at = 0
    for (const frame of this.#frames) {
      at = batch.writeUInt32LE(frame.length, at)
      batch.set(frame, at)
      at += frame.length
    }
    this.#frames = []
    this.#bytes = 0
    if (Atomics.add(outgoing, UNREAD, at) + at >= DRAIN_BYTES) Atomics.store(outgoing, WANTS_DRAIN, 1)
    port.postMessage(batch.buffer, [batch.buffer as ArrayBuffer])
  }

  onClose(handler: () => void): void {
    this.#onClose.push(handler)
  }

  onDrain(handler: () => void): void {
    this.#onDrain.push(handler)
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    if (this.#held.length === 0) return
    setImmediate(() => {
      while (!this.#isPaused && this.#held.length > 0) runAndFlush(() => this.#read(this.#held.shift()!))
    })
  }

  /** Frames that were sent before still reach the other end, unless it is paused. The other end need not respond. */
  close(): void {
    if (!this.#isOpen) return
    this.flush()
    this.#isOpen = false
    this.#held.length = 0
    this.#end.port.postMessage('closed')
    setImmediate(() => {
      this.#end.port.close()
      for (const handler of this.#onClose) handler()
    })
  }

  terminate(): void {
    this.close()
  }

  #receive(message: PortMessage): void {
    if (!this.#isOpen) return
    if (message === 'closed') this.close()
    else if (message === 'drained') for (const handler of this.#onDrain) handler()
    else if (this.#isPaused || this.#held.length > 0) this.#held.push(message)
    else this.#read(message)
  }

  #read(batch: ArrayBuffer): void {
    const { port, incoming } = this.#end
    const bytes = Buffer.from(batch)
    for (let at = 0; at < bytes.length && this.#isOpen;) {
      const start = at + LENGTH_BYTES
      at = start + bytes.readUInt32LE(at)
      this.#onFrame(bytes.subarray(start, at))
    }
    const isEmpty = Atomics.sub(incoming, UNREAD, bytes.length) === bytes.length
    if (isEmpty && this.#isOpen && Atomics.exchange(incoming, WANTS_DRAIN, 0) === 1) port.postMessage('drained')
  }
}
