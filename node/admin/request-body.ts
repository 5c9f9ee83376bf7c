/** Reads the body of an HTTP request, up to a limit. */
import type { IncomingMessage } from 'node:http'
import { MeshError } from '../../wire/errors.ts'

/**
 * Rejects with MeshError PayloadTooLarge as soon as the body is known to be too large, and with Connection if the
 * client disconnects. In the first case the connection stays open, so that the client gets the response.
 */
export async function readBody(request: IncomingMessage, bytesMax: number): Promise<Buffer> {
  const tooLarge = () => new MeshError('PayloadTooLarge', `the body is larger than ${bytesMax} bytes`)
  if (Number(request.headers['content-length']) > bytesMax) throw tooLarge()
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      bytes += chunk.length
      if (bytes > bytesMax) break
      chunks.push(chunk)
    }
  } catch (error) {
    throw new MeshError('Connection', 'the request was cut short', { cause: error })
  }
  if (bytes > bytesMax) throw tooLarge()
  return Buffer.concat(chunks)
}
