/**
 * Reads small, whole, binary frames before ws sees them (docs/internals/adr/0015). ws gets all other bytes: large
 * frames, parts of frames, fragments, pings, the close, and everything that breaks the protocol.
 *
 * This file relies on two facts about ws: it reads its socket through one listener of `data`, and that listener emits
 * all whole messages before it returns. The second fact holds only without compression.
 */
import type { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { runAndFlush } from './flush-queue.ts'
import { FrameBounds } from './frame-bounds.ts'
import { KEY_BYTES, LENGTH_OF_2_BYTES, MASKED, SMALL_BYTES_MAX, WHOLE_BINARY } from './frame-header.ts'

/**
 * Parses a WebSocket's small frames directly, bypassing the library `ws`. They are still emitted as the socket's
 * `message` events. Call this function in the event-loop turn in which the socket has opened, before any byte is read.
 * `isAccepted` is true for the server end.
 */
export function readSmallFrames(socket: WebSocket, net: Duplex, isAccepted: boolean): void {
  const listeners = net.rawListeners('data') as ((bytes: Buffer) => void)[]
  // If other code also listens to the socket's data, for example a monitoring agent, all frames are left to `ws`.
  if (listeners.length !== 1) return
  const ofWs = listeners[0]!
  const bounds = new FrameBounds()
  const read = (bytes: Buffer) => {
    const taken = bounds.isBetweenMessages ? emitSmallFrames(socket, bytes, isAccepted) : 0
    if (taken === bytes.length) return
    const rest = taken === 0 ? bytes : bytes.subarray(taken)
    bounds.follow(rest)
    ofWs.call(net, rest)
  }
  // Responses to the frames of one read are flushed as soon as the read is handled (docs/internals/adr/0016).
  const onData = (bytes: Buffer) => runAndFlush(() => read(bytes))
  // Replace the `data` listener of the library `ws` with `onData`. After a close or an error, `ws` tries to remove its
  // original listener. Setting `onData.listener` to that function makes Node remove `onData` in its place.
  net.off('data', ofWs).on('data', Object.assign(onData, { listener: ofWs }))
}

/** Returns the number of bytes consumed. */
function emitSmallFrames(socket: WebSocket, bytes: Buffer, isMasked: boolean): number {
  const size = bytes.length
  let taken = 0
  while (taken + 2 <= size && bytes[taken] === WHOLE_BINARY) {
    // If the frame's mask bit is not the expected one, `length` exceeds 127, and the frame is left to ws.
    let length = bytes[taken + 1]! ^ (isMasked ? MASKED : 0)
    let start = taken + 2
    if (length > LENGTH_OF_2_BYTES) break
    if (length === LENGTH_OF_2_BYTES) {
      start += 2
      if (start > size) break
      length = (bytes[start - 2]! << 8) | bytes[start - 1]!
    }
    const key = start
    if (isMasked) start += KEY_BYTES
    // Leave large masked frames to the library `ws`, which unmasks them faster. Unmasked frames are handled here up to
    // 65,535 bytes.
    if ((isMasked && length > SMALL_BYTES_MAX) || start + length > size) break
    if (isMasked) for (let i = 0; i < length; i++) bytes[start + i]! ^= bytes[key + (i & 3)]!
    taken = start + length
    socket.emit('message', bytes.subarray(start, taken), true)
  }
  return taken
}
