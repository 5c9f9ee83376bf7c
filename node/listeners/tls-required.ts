/** Rejects plaintext connections on a port that requires TLS. */
import type { Socket } from 'node:net'

/** How long a rejected plaintext connection stays open so that the client can read the error, in milliseconds. */
const LINGER_MS = 1_000

const message = 'this port takes only connections with TLS: write wss:// or https://'
const body = `${JSON.stringify({ error: { code: 'Precondition', message } })}\n`
const httpResponse = [
  'HTTP/1.1 426 Upgrade Required',
  'Upgrade: TLS/1.2, HTTP/1.1',
  'Connection: Upgrade, close',
  'Content-Type: application/json; charset=utf-8',
  `Content-Length: ${Buffer.byteLength(body)}`,
  '',
  body,
].join('\r\n')

export function refuseHttp(socket: Socket): void {
  refuseWith(socket, httpResponse)
}

/** Sends a rejection that is encoded in the port's protocol, and closes the connection. */
export function refuseWith(socket: Socket, reply: string | Uint8Array): void {
  socket.on('error', () => socket.destroy())
  socket.end(reply)
  // Input is drained, because closing a socket with unread bytes resets it, and the client would lose the rejection.
  socket.resume()
  setTimeout(() => socket.destroy(), LINGER_MS).unref()
}
