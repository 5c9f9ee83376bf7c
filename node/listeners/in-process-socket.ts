/**
 * An in-process frame socket, which embedded clients and adapters use instead of TCP. Frames are delivered in order, in
 * a later event-loop turn, so that neither side runs inside the other's call. Frames are not copied, so the sender must
 * not modify them afterwards.
 */
import type { OpenSocket } from '../../client/connection/socket.ts'
import { type Clock, isInvariantError } from '../../raft/index.ts'
import { systemClock } from '../base/clock.ts'
import type { Gateway } from '../gateway/gateway.ts'
import type { FrameSocket } from '../net/frame-socket.ts'

/** Calls back in a later turn of the event loop. */
type Defer = Clock['defer']

/**
 * The network client that an adapter serves, such as an AMQP consumer. The adapter forwards the node's messages to it.
 */
export interface RemoteClient extends Pick<FrameSocket, 'port' | 'sharedBy' | 'openedMs' | 'namesCallers'> {
  /** The name of the adapter through which the remote client is connected, such as `amqp`. */
  readonly protocol?: string
  readonly address: string | undefined
  /** The access key whose signature the adapter has verified. It replaces the credentials in the `hello` frame. */
  readonly accessKeyId?: string | undefined
  /** The user whose SCRAM proof an adapter has verified. It replaces the credentials in the `hello` frame. */
  readonly verifiedUser?: FrameSocket['verifiedUser']
  readonly describeAmqp?: (() => FrameSocket['amqp']) | undefined
  readonly clientName?: (() => string | undefined) | undefined
  /** The bytes in this process that are not yet sent to the remote client. */
  readonly bufferedBytes: number
  /** Calls back each time that the send buffer is empty. Returns a function that removes the handler. */
  onDrain(handler: () => void): () => void
}

/** Returns a socket factory for the SDK that connects to the gateway in this process and ignores the URL. */
export function inProcessSockets(
  gateway: Pick<Gateway, 'adopt'>,
  defer: Defer = systemClock.defer,
  remote?: RemoteClient,
): OpenSocket {
  return (_, handlers) => {
    const [own, nodes] = InProcessSocket.pair(defer)
    if (remote !== undefined) nodes.serve(remote)
    // Bytes in a body are views of the frame, and have its class. As over TCP, an application gets Buffers.
    own.receive = (frame) =>
      handlers.onFrame(remote ? frame : Buffer.from(frame.buffer, frame.byteOffset, frame.length))
    own.onClose(() => handlers.onClose('the node closed the socket'))
    defer(() => {
      if (!own.open) return
      handlers.onOpen()
      gateway.adopt(nodes)
    })
    return {
      isInProcess: true,
      send: (frame) => own.send(frame),
      close: () => own.close(),
      terminate: () => own.terminate(),
    }
  }
}

export class InProcessSocket implements FrameSocket {
  readonly isLocal = true
  receive: (frame: Uint8Array) => void = () => {}
  fail: (error: unknown) => void = () => this.terminate()
  #remote: RemoteClient | undefined
  /** The other end of this socket. `pair` sets it before it returns the two ends. */
  #peer: InProcessSocket = this
  #open = true
  #paused = false
  #inbox: Uint8Array[] = []
  #inboxBytes = 0
  #scheduled = false
  readonly #defer: Defer
  readonly #onClose: (() => void)[] = []
  readonly #onDrain: (() => void)[] = []

  static pair(defer: Defer = systemClock.defer): [InProcessSocket, InProcessSocket] {
    const one = new InProcessSocket(defer)
    const other = new InProcessSocket(defer)
    one.#peer = other
    other.#peer = one
    return [one, other]
  }

  get protocol(): string | undefined {
    return this.#remote && (this.#remote.protocol ?? '')
  }

  /** Whether the session ends when this socket closes. True for an adapter's session, which cannot reconnect. */
  get isFinal(): boolean {
    return this.#remote !== undefined
  }

  private constructor(defer: Defer) {
    this.#defer = defer
  }

  get open(): boolean {
    return this.#open
  }

  get bufferedBytes(): number {
    return this.#peer.#inboxBytes + this.adapterBytes
  }

  get adapterBytes(): number {
    return this.#remote?.bufferedBytes ?? 0
  }

  get address(): string | undefined {
    return this.#remote?.address
  }

  get port(): number | undefined {
    return this.#remote?.port
  }

  get openedMs(): number | undefined {
    return this.#remote?.openedMs
  }

  get sharedBy(): FrameSocket['sharedBy'] {
    return this.#remote?.sharedBy
  }

  get amqp(): FrameSocket['amqp'] {
    return this.#remote?.describeAmqp?.()
  }

  get clientName(): string | undefined {
    return this.#remote?.clientName?.()
  }

  get verifiedUser(): FrameSocket['verifiedUser'] {
    return this.#remote?.verifiedUser
  }

  get namesCallers(): boolean | undefined {
    return this.#remote?.namesCallers
  }

  get accessKeyId(): string | undefined {
    return this.#remote?.accessKeyId
  }

  /**
   * Associates this socket with the network client that an adapter serves. Bytes that wait to be sent to that client
   * then count as buffered in this socket. So a slow client causes backpressure in the gateway.
   */
  serve(remote: RemoteClient): void {
    this.#remote = remote
    const removeHandler = remote.onDrain(() => {
      for (const handler of this.#onDrain) handler()
    })
    this.onClose(removeHandler)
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

  /**
   * Closes both ends of the socket, and notifies them asynchronously, as over TCP. Frames that were sent before still
   * reach the other end, unless it is paused.
   */
  close(): void {
    if (!this.#open) return
    this.#open = false
    this.#defer(() => {
      for (const handler of this.#onClose) handler()
      this.#peer.#onPeerClosed()
    })
  }

  terminate(): void {
    this.close()
  }

  /** Does nothing: an in-process socket needs no heartbeats. */
  watch(): void {}

  #schedule(): void {
    if (this.#scheduled || this.#paused) return
    this.#scheduled = true
    this.#defer(() => {
      this.#scheduled = false
      this.#drain()
    })
  }

  /**
   * Frames that a drain handler sends wait for the next turn. An adapter may write a frame to its client only after a
   * promise, and until then nothing counts the frame as buffered.
   */
  #drain(): void {
    let hasDelivered = false
    while (this.#inbox.length > 0 && !this.#paused && this.#open) {
      const frames = this.#inbox
      this.#inbox = []
      this.#inboxBytes = 0
      for (const frame of frames) this.#deliver(frame)
      hasDelivered = true
    }
    if (hasDelivered) for (const handler of this.#peer.#onDrain) handler()
  }

  #deliver(frame: Uint8Array): void {
    try {
      this.receive(frame)
    } catch (error) {
      if (isInvariantError(error)) throw error
      this.fail(error)
    }
  }

  #onPeerClosed(): void {
    if (!this.#open) return
    this.#open = false
    for (const handler of this.#onClose) handler()
  }
}
