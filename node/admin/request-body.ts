/** Reads the bodies of HTTP requests, with one size limit for each body and one for all bodies together. */
import type { IncomingMessage } from 'node:http'
import { MeshError } from '../../wire/errors.ts'
import { MemoryBudget } from '../base/memory-budget.ts'

/**
 * The maximum number of bytes of bodies that a node holds at a time. Each body is copied several times on its way into
 * the log.
 */
const HELD_BYTES_MAX = 48 * 1024 * 1024
/** A body up to this size is always read, even above the total limit, so that large bodies cannot starve small ones. */
const SMALL_BYTES_MAX = 64 * 1024

/** Counts the bytes of the bodies that are being read or handled. */
export class BodyBudget {
  readonly #held = new MemoryBudget(HELD_BYTES_MAX)

  /** Rejects with MeshError Overloaded if the body is not small and the node already holds too many bytes of bodies. */
  async withBody<T>(request: IncomingMessage, bytesMax: number, handle: (body: Buffer) => Promise<T>): Promise<T> {
    let own = 0
    const count = (bytes: number) => {
      own += bytes
      this.#held.add(bytes)
      return own <= SMALL_BYTES_MAX || this.#held.fits(0)
    }
    try {
      return await handle(await readBody(request, bytesMax, count))
    } finally {
      this.#held.add(-own)
    }
  }
}

/**
 * Reads the whole body of a request. Rejects with MeshError PayloadTooLarge as soon as the body is known to be too
 * large, and with Connection if the client disconnects. In the first case the connection stays open, so that the client
 * gets the response. `admits` is called for each chunk, and the call rejects with Overloaded if it returns false.
 */
export async function readBody(
  request: IncomingMessage,
  bytesMax: number,
  admits: (bytes: number) => boolean = () => true,
): Promise<Buffer> {
  const tooLarge = () => new MeshError('PayloadTooLarge', `the body is larger than ${bytesMax} bytes`)
  if (Number(request.headers['content-length']) > bytesMax) throw tooLarge()
  const chunks: Buffer[] = []
  let bytes = 0
  let isAdmitted = true
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      bytes += chunk.length
      isAdmitted = admits(chunk.length)
      if (bytes > bytesMax || !isAdmitted) break
      chunks.push(chunk)
    }
  } catch (error) {
    throw new MeshError('Connection', 'the request was cut short', { cause: error })
  }
  if (bytes > bytesMax) throw tooLarge()
  if (isAdmitted) return Buffer.concat(chunks)
  // Read and discard the rest of the rejected body, since many clients read no response before they have sent it all.
  request.resume()
  throw new MeshError('Overloaded', 'the node is handling too many large bodies; try again')
}
