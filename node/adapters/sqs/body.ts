/** Reads the body of a request, within its limits of size, time and memory. */
import type { IncomingMessage } from 'node:http'
import { backgroundClock } from '../../base/clock.ts'
import type { MemoryBudget } from '../../base/memory-budget.ts'
import { AwsError } from './codec/errors.ts'

/** Has room for 1 MiB of messages even if JSON escapes each byte as six characters. */
export const BODY_BYTES_MAX = 6 * 1024 * 1024 + 256 * 1024
/** Bodies above this size count toward the node's memory budget. */
const SMALL_BYTES_MAX = 64 * 1024
const READ_TIMEOUT_MS = 60_000

/**
 * Returns a small body that has arrived with its headers, as most do. It needs no timer, no listeners and no share of
 * the memory budget. Returns undefined for any other body, which `withBody` must read.
 */
export function arrivedBody(request: IncomingMessage): Buffer | undefined {
  const size = request.readableLength
  if (size === 0 || size > SMALL_BYTES_MAX || size !== Number(request.headers['content-length'])) return undefined
  const body: Buffer = request.read(size)
  // The body is read, but the request stream must still emit `end`. Otherwise the connection keeps the request in
  // memory.
  request.resume()
  return body
}

/** The body counts toward the memory budget until `use` has finished. */
export async function withBody<T>(
  request: IncomingMessage,
  budget: MemoryBudget,
  use: (body: Buffer) => Promise<T>,
): Promise<T> {
  const declared = request.headers['content-length']
  const size = request.headers['transfer-encoding'] === undefined ? Number(declared ?? 0) : BODY_BYTES_MAX
  if (size > BODY_BYTES_MAX) throw tooLarge()
  let counted = shareOf(size)
  const cancelTimeout = backgroundClock.setTimer(READ_TIMEOUT_MS, () => request.destroy())
  while (counted > 0 && !budget.fits(counted) && !request.destroyed) {
    await new Promise<void>((resolve) => budget.onFreed(resolve))
  }
  budget.add(counted)
  try {
    const body = await read(request).finally(cancelTimeout)
    // A chunked body has an unknown length, so the maximum size was reserved in the memory budget. Free the excess now,
    // or a long poll would hold it for its whole wait.
    budget.add(shareOf(body.length) - counted)
    counted = shareOf(body.length)
    return await use(body)
  } finally {
    budget.add(-counted)
  }
}

function shareOf(size: number): number {
  return size > SMALL_BYTES_MAX ? size : 0
}

function read(request: IncomingMessage): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let size = 0
    const cutShort = () => reject(new AwsError('RequestTimeout', 'The body of the request is incomplete.'))
    if (request.destroyed) return cutShort()
    request.on('data', (chunk: Buffer) => {
      size += chunk.length
      if (size <= BODY_BYTES_MAX) return void chunks.push(chunk)
      chunks.length = 0
      reject(tooLarge())
    })
    request.on('end', () => resolve(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks)))
    request.on('close', () => request.readableEnded || cutShort())
  })
}

function tooLarge(): AwsError {
  return new AwsError('RequestEntityTooLarge', `The body of a request may have ${BODY_BYTES_MAX} bytes.`, 413)
}
