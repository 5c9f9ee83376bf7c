/**
 * One socket to one of the servers, from its opening to its end. A client usually has one, and two during a handover.
 * connection.ts and handover.ts interpret the frames.
 */
import { MeshError } from '../../wire/errors.ts'
import { shownServer } from './server-url.ts'
import type { OpenSocket, Socket } from './socket.ts'

export interface SocketCallbacks {
  onOpen(): void
  onFrame(frame: Uint8Array): void
  /** Called when the server or the network has ended the socket. Not called if the client ended it. */
  onClose(error: MeshError): void
}

export class ServerSocket {
  readonly server: number
  /** The server's address without secrets, for errors and logs. */
  readonly url: string
  readonly #socket: Socket
  #callbacks: SocketCallbacks | undefined

  /** Starts to open a socket to the server. Throws MeshError if the address cannot be opened at all. */
  constructor(server: number, url: string, openSocket: OpenSocket, callbacks: SocketCallbacks) {
    this.server = server
    const shown = shownServer(url)
    this.url = shown
    this.#callbacks = callbacks
    try {
      this.#socket = openSocket(url, {
        onOpen: () => this.#callbacks?.onOpen(),
        onFrame: (frame) => this.#callbacks?.onFrame(frame),
        onClose: (reason) => this.#callbacks?.onClose(new MeshError('Connection', `${shown}: ${reason}`)),
      })
    } catch (error) {
      if (error instanceof MeshError) throw error
      // The platform's error may quote the address, so it becomes the `cause` only if the address contains no secrets.
      const cause = shown === url ? { cause: error } : {}
      throw new MeshError('Connection', `${shown} cannot be opened`, cause)
    }
  }

  setCallbacks(callbacks: SocketCallbacks): void {
    this.#callbacks = callbacks
  }

  /** The bytes received on the socket, including incomplete frames. Undefined if the platform has no such count. */
  get bytesRead(): number | undefined {
    return this.#socket.bytesRead
  }

  /** True if `send` keeps no reference to a large frame, so that the caller may reuse its buffer (see `Socket`). */
  get copiesLargeFrames(): boolean {
    return this.#socket.copiesLargeFrames ?? false
  }

  get isInProcess(): boolean {
    return this.#socket.isInProcess ?? false
  }

  get blockedMsMax(): number | undefined {
    return this.#socket.blockedMsMax
  }

  send(frame: Uint8Array): void {
    this.#socket.send(frame)
  }

  flush(): void {
    this.#socket.flush?.()
  }

  /**
   * Schedules `callback` to run after the current code and before the next event. Urgent frames use this to avoid
   * waiting for the end of the event-loop turn. Returns false, and schedules nothing, if the socket lacks support.
   */
  soon(callback: () => void): boolean {
    this.#socket.soon?.(callback)
    return this.#socket.soon !== undefined
  }

  /** Ends the socket. No callback is called afterwards. */
  drop(how: 'close' | 'terminate' | 'none'): void {
    this.#callbacks = undefined
    if (how !== 'none') this.#socket[how]()
  }
}
