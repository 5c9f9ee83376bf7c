/**
 * Serves requests that offer another protocol which this node does not speak there: `Upgrade: h2c`, as Java's
 * HttpClient and `curl --http2` send it with their first request, or a WebSocket where there is none. A server may
 * ignore such an offer and answer in HTTP/1.1 (RFC 9110 §7.8). But Node takes the socket from its HTTP server as soon
 * as there is an offer. So the request is put back without the offer, and the server reads it again, with its body and
 * everything that follows on the connection.
 */
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'

/** Headers that belong to the offer and have no other use. */
const offerHeaders = ['upgrade', 'http2-settings']

/** `serve` reads requests from a connection. The other arguments are those of the server's `upgrade` event. */
export function servePlainly(
  serve: (socket: Duplex) => void,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): void {
  const { method, url, httpVersion, rawHeaders } = request
  const lines = [`${method} ${url} HTTP/${httpVersion}`]
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i]!
    const value = rawHeaders[i + 1]!
    if (name.toLowerCase() === 'connection') lines.push(`${name}: ${withoutOffer(value)}`)
    else if (!offerHeaders.includes(name.toLowerCase())) lines.push(`${name}: ${value}`)
  }
  // Node gives header values as latin1, one character a byte.
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]))
  serve(socket)
}

/** `Upgrade, HTTP2-Settings, close` becomes `close`. */
function withoutOffer(connection: string): string {
  const options = connection.split(',').map((option) => option.trim())
  return options.filter((option) => !offerHeaders.includes(option.toLowerCase())).join(', ')
}
