/** Ends a socket so that its other end sees a reset. */
import type { Socket } from 'node:net'

/**
 * Resets a socket. While Node.js is handing the socket's own end to the kernel, it cannot reset the socket. A reset at
 * that moment would not even close the socket, and the handle that is left would keep the process alive. So such a
 * socket is closed normally, and its other end sees a normal end.
 */
export function resetSocket(socket: Socket): void {
  const isEnding = socket.writableEnded && !socket.writableFinished && socket.writableLength === 0
  if (isEnding) socket.destroy()
  else socket.resetAndDestroy()
}
