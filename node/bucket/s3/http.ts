/** Sends one HTTP request, and reads its whole response, within limits of time and size. */
import type { IncomingHttpHeaders } from 'node:http'
import { request as tlsRequest } from 'node:https'
import type { Clock } from '../../../raft/index.ts'
import { request as plainRequest } from '../../base/http.ts'

/** A request fails after this time, even if it still makes progress. */
const REQUEST_MS_MAX = 600_000

export interface HttpRequest {
  readonly origin: string
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly parts: readonly Uint8Array[]
  readonly responseBytesMax: number
  /** The request fails if no byte moves for this long. */
  readonly idleMs: number
}

export interface HttpResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** Rejects if the connection fails, or the response is incomplete or too long. Node's agents reuse the connections. */
export function exchange(wanted: HttpRequest, clock: Clock, signal: AbortSignal): Promise<HttpResponse> {
  const { origin, method, path, headers, parts, responseBytesMax, idleMs } = wanted
  return new Promise((resolve, reject) => {
    const request = (origin.startsWith('https:') ? tlsRequest : plainRequest)(origin, {
      method,
      path,
      headers,
      signal,
      timeout: idleMs,
    })
    const fail = (error: Error) => {
      reject(error)
      request.destroy()
    }
    request.on(
      'close',
      clock.setTimer(REQUEST_MS_MAX, () => fail(new Error(`not complete after ${REQUEST_MS_MAX} ms`))),
    )
    request.on('timeout', () => fail(new Error(`no response for ${idleMs} ms`)))
    request.on('error', fail)
    request.on('response', (response) => {
      const chunks: Buffer[] = []
      let bytes = 0
      response.on('error', () => fail(new Error('the response is truncated')))
      response.on('data', (chunk: Buffer) => {
        bytes += chunk.length
        if (bytes > responseBytesMax) fail(new Error(`the response is longer than ${responseBytesMax} bytes`))
        else chunks.push(chunk)
      })
      response.on('end', () => {
        resolve({ status: response.statusCode!, headers: response.headers, body: Buffer.concat(chunks) })
        // If the object store has answered before the upload was complete, it has refused the upload, so stop sending.
        if (!request.writableEnded) request.destroy()
      })
    })
    // Write one part of the body per event-loop turn, since TLS would encrypt all parts of one turn at once.
    const write = (next: number): void => {
      if (request.destroyed) return
      if (next === parts.length) request.end()
      else request.write(parts[next], () => clock.defer(() => write(next + 1)))
    }
    write(0)
  })
}
