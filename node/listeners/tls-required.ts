/** Answers callers without TLS at a port that needs it. */
import type { Socket } from 'node:net'

/** How long the caller may take to read the answer, milliseconds. */
const ANSWER_MS = 1_000

const message = 'this port takes only connections with TLS: write wss:// or https://'
const body = `${JSON.stringify({ error: { code: 'Precondition', message } })}\n`
const httpAnswer = [
  'HTTP/1.1 426 Upgrade Required',
  'Upgrade: TLS/1.2, HTTP/1.1',
  'Connection: Upgrade, close',
  'Content-Type: application/json; charset=utf-8',
  `Content-Length: ${Buffer.byteLength(body)}`,
  '',
  body,
].join('\r\n')

/** Tells a client that speaks HTTP. */
export function refuseHttp(socket: Socket): void {
  refuseWith(socket, httpAnswer)
}

/** Sends the answer in the protocol of the port, and closes the connection. */
export function refuseWith(socket: Socket, answer: string | Uint8Array): void {
  socket.on('error', () => socket.destroy())
  socket.end(answer)
  // What the caller still sends is read, because a connection with unread bytes is reset, and the answer is lost.
  socket.resume()
  setTimeout(() => socket.destroy(), ANSWER_MS).unref()
}
