/**
 * The client's transport interface. It has implementations for the ws package (ws-socket.ts), for a browser's WebSocket
 * (browser-socket.ts), and for a node in the same process.
 */

/** A custom transport for `connectWith`. It carries whole binary frames, reliably and in order. */
export interface Socket {
  /** The bytes received so far, including those of an incomplete frame. Absent if the platform does not report them. */
  readonly bytesRead?: number | undefined
  /** True if the node runs in this process, and so does not take a silent client for a dead one. */
  readonly isInProcess?: boolean
  /** Set if such a node closes the socket when the client's event loop is blocked for this many milliseconds. */
  readonly blockedMsMax?: number | undefined
  /** Sends a frame. Never throws, and does nothing after the close. The socket takes ownership of the bytes. */
  send(frame: Uint8Array): void
  /** True if `send` keeps no reference to frames above 1 KiB, so that the client may reuse their buffers. */
  readonly copiesLargeFrames?: boolean
  /** Writes the batched frames. Only a socket that batches the frames of an event-loop turn has this method. */
  flush?(): void
  /**
   * Runs `callback` when the current code has finished, before the event loop handles the next event. Frames that the
   * callback sends are written at once. The client uses it for frames that should not wait for the end of the turn.
   */
  soon?(callback: () => void): void
  /** Closes gracefully: pending frames are written first. `onClose` follows. */
  close(): void
  /** Ends the socket at once, for a peer that no longer answers. `onClose` follows. */
  terminate(): void
}

/** The events that a custom transport reports to the client. */
export interface SocketHandlers {
  /** Called when the socket is open. */
  onOpen(): void
  /** Called for each frame, never before `onOpen`. The transport must not change the bytes afterwards. */
  onFrame(frame: Uint8Array): void
  /** Called once, after all other events, even if the socket never opened. */
  onClose(reason: string): void
}

/** Starts to open a socket. The handlers are called later, never during this call. */
export type OpenSocket = (url: string, handlers: SocketHandlers) => Socket
