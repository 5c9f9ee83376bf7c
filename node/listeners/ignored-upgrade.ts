/**
 * Serves requests with an unsupported `Upgrade` header: `h2c`, which Java's HttpClient and `curl --http2` send with
 * their first request, or a WebSocket on a path without one. A server may ignore the header and respond in HTTP/1.1
 * (RFC 9110 §7.8), but Node detaches the socket from its HTTP server for any upgrade request. So the request is pushed
 * back into the socket without the header, and the server parses it again, with its body and all later requests.
 */
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'

/** The HTTP headers with which a client offers a protocol upgrade. They are removed if the offer is ignored. */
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
  // Encode the rebuilt request as latin1, which is how Node decoded the headers, so that their bytes are unchanged.
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]))
  serve(socket)
}

/** Removes the upgrade's entries from a `Connection` header: `Upgrade, HTTP2-Settings, close` becomes `close`. */
function withoutOffer(connection: string): string {
  const options = connection.split(',').map((option) => option.trim())
  return options.filter((option) => !offerHeaders.includes(option.toLowerCase())).join(', ')
}
