/**
 * The socket, as the client sees it: whole binary frames, an open and a close. There are adapters for the ws package
 * (ws-socket.ts), for a browser's WebSocket (browser-socket.ts), and for a node in the same process.
 */

export interface Socket {
  /** Bytes that have arrived so far, those of an unfinished frame included. Absent where the platform does not tell. */
  readonly bytesRead?: number | undefined
  /** Never throws. Does nothing after the close. From now on the frame's bytes belong to the socket. */
  send(frame: Uint8Array): void
  /** Writes the frames that were sent. Only a socket that gathers the frames of a turn has this method. */
  flush?(): void
  /** Calls back after the running code, and before the next event. The frames that the callback sends leave at once. */
  soon?(callback: () => void): void
  /** Closes in an orderly way: frames that were sent still leave. `onClose` follows. */
  close(): void
  /** Ends the socket at once, for a peer that no longer answers. `onClose` follows. */
  terminate(): void
}

export interface SocketHandlers {
  onOpen(): void
  /** Never called before `onOpen`. The bytes do not change as long as somebody holds them. */
  onFrame(frame: Uint8Array): void
  /** Called once, after all other events, even if the socket never opened. */
  onClose(reason: string): void
}

/** Starts to open a socket. The handlers are called later, never during this call. */
export type OpenSocket = (url: string, handlers: SocketHandlers) => Socket
