/**
 * A message socket within the process. A service that embeds a node gets it instead of TCP. Frames are passed in order,
 * in a later turn of the event loop, so that neither side runs inside the other's call. Frames are not copied, so both
 * sides must leave them unchanged after sending.
 */
import type { OpenSocket } from '../../client/connection/socket.ts'
import { type Clock, isInvariantError } from '../../raft/index.ts'
import { systemClock } from '../base/clock.ts'
import type { Gateway } from '../gateway/gateway.ts'
import type { FrameSocket } from '../net/frame-socket.ts'

/** Calls back in a later turn of the event loop. */
type Defer = Clock['defer']

/** A program behind an SDK client in this process, which passes on to it what the node sends. */
export interface FarEnd {
  /** Its IP address. */
  readonly address: string | undefined
  /** Bytes that wait for it in this process. */
  readonly bufferedBytes: number
  /** Calls back each time that they have left. */
  onDrain(handler: () => void): void
}

/** Gives the SDK sockets to the gateway of a node in this process, whatever the URL. */
export function localSockets(
  gateway: Pick<Gateway, 'adopt'>,
  defer: Defer = systemClock.defer,
  farEnd?: FarEnd,
): OpenSocket {
  return (_, handlers) => {
    const [own, nodes] = LocalSocket.pair(defer)
    if (farEnd !== undefined) nodes.serve(farEnd)
    own.receive = (frame) => handlers.onFrame(frame)
    own.onClose(() => handlers.onClose('the node closed the socket'))
    defer(() => {
      if (!own.open) return
      handlers.onOpen()
      gateway.adopt(nodes)
    })
    return {
      send: (frame) => own.send(frame),
      close: () => own.close(),
      terminate: () => own.terminate(),
    }
  }
}

export class LocalSocket implements FrameSocket {
  readonly isLocal = true
  receive: (frame: Uint8Array) => void = () => {}
  fail: (error: unknown) => void = () => this.terminate()
  #farEnd: FarEnd | undefined
  /** Set by `pair`, before anybody sees either end. */
  #peer: LocalSocket = this
  #open = true
  #paused = false
  #inbox: Uint8Array[] = []
  #inboxBytes = 0
  #scheduled = false
  readonly #defer: Defer
  readonly #onClose: (() => void)[] = []
  readonly #onDrain: (() => void)[] = []

  /** Two ends of one socket. */
  static pair(defer: Defer = systemClock.defer): [LocalSocket, LocalSocket] {
    const one = new LocalSocket(defer)
    const other = new LocalSocket(defer)
    one.#peer = other
    other.#peer = one
    return [one, other]
  }

  private constructor(defer: Defer) {
    this.#defer = defer
  }

  get open(): boolean {
    return this.#open
  }

  get bufferedBytes(): number {
    return this.#peer.#inboxBytes + (this.#farEnd?.bufferedBytes ?? 0)
  }

  get address(): string | undefined {
    return this.#farEnd?.address
  }

  /** The client passes everything on. So what waits for the far end counts as unread. */
  serve(farEnd: FarEnd): void {
    this.#farEnd = farEnd
    farEnd.onDrain(() => {
      for (const handler of this.#onDrain) handler()
    })
  }

  send(frame: Uint8Array): void {
    const peer = this.#peer
    if (!this.#open) return
    peer.#inbox.push(frame)
    peer.#inboxBytes += frame.length
    peer.#schedule()
  }

  onClose(handler: () => void): void {
    this.#onClose.push(handler)
  }

  onDrain(handler: () => void): void {
    this.#onDrain.push(handler)
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    this.#schedule()
  }

  /** The other end still gets the frames that were sent before. Both ends hear of the close later, as over TCP. */
  close(): void {
    if (!this.#open) return
    this.#open = false
    this.#defer(() => {
      for (const handler of this.#onClose) handler()
      this.#peer.#hangUp()
    })
  }

  terminate(): void {
    this.close()
  }

  /** Does nothing, since an end within the process cannot go silent without closing. */
  watch(): void {}

  #schedule(): void {
    if (this.#scheduled || this.#paused) return
    this.#scheduled = true
    this.#defer(() => {
      this.#scheduled = false
      this.#drain()
    })
  }

  #drain(): void {
    while (this.#inbox.length > 0 && !this.#paused && this.#open) {
      const frames = this.#inbox
      this.#inbox = []
      this.#inboxBytes = 0
      for (const frame of frames) this.#hand(frame)
      for (const handler of this.#peer.#onDrain) handler()
    }
  }

  #hand(frame: Uint8Array): void {
    try {
      this.receive(frame)
    } catch (error) {
      if (isInvariantError(error)) throw error
      this.fail(error)
    }
  }

  /** The other end has closed. */
  #hangUp(): void {
    if (!this.#open) return
    this.#open = false
    for (const handler of this.#onClose) handler()
  }
}
