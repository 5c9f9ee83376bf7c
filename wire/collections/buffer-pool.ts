/**
 * Reuses large buffers (docs/internals/adr/0025). New buffers cost page faults, and V8 collects the whole heap when
 * enough of them have been allocated.
 *
 * Releasing is optional: the garbage collector takes a buffer that is not released. A view that is used after the
 * release corrupts other messages. So release a buffer only where its one user is evidently done with it.
 */

const BUFFER_BYTES_MIN = 8 * 1024
const BUFFER_BYTES_MAX = 4 * 1024 * 1024
/** The most bytes in free buffers. */
const FREE_BYTES_MAX = 32 * 1024 * 1024
/** From one power of two to the next there are 2^3 sizes, so a buffer is at most an eighth too large. */
const SIZE_STEP_BITS = 3

interface FreeBuffers {
  bytes: number
  readonly bySize: Map<number, ArrayBufferLike[]>
}

const lent = new WeakSet<ArrayBufferLike>()
/** The pool of free buffers. The reference is weak, so that an idle process gives the memory back without a timer. */
let free: WeakRef<FreeBuffers> | undefined
let overwritesAtRelease = false

/** Returns a view of this length at the start of its buffer. Its content is undefined. */
export function takeBuffer(length: number): Uint8Array {
  if (length < BUFFER_BYTES_MIN || length > BUFFER_BYTES_MAX) return new Uint8Array(length)
  const step = 1 << (31 - Math.clz32(length) - SIZE_STEP_BITS)
  const size = step * Math.ceil(length / step)
  const buffers = free?.deref()
  const reused = buffers?.bySize.get(size)?.pop()
  if (reused !== undefined) buffers!.bytes -= size
  const buffer = reused ?? new ArrayBuffer(size)
  lent.add(buffer)
  return new Uint8Array(buffer, 0, length)
}

/** Releases the whole buffer of a view. Does nothing unless the buffer is from `takeBuffer`. */
export function releaseBuffer(view: Uint8Array): void {
  if (view.length < BUFFER_BYTES_MIN || view.byteOffset > 0) return
  const { buffer } = view
  if (!lent.delete(buffer)) return
  if (overwritesAtRelease) new Uint8Array(buffer).fill(0xdb)
  let buffers = free?.deref()
  // A full pool starts afresh, since its sizes may be those of an earlier load.
  if (buffers === undefined || buffers.bytes + buffer.byteLength > FREE_BYTES_MAX) {
    buffers = { bytes: 0, bySize: new Map() }
    free = new WeakRef(buffers)
  }
  buffers.bytes += buffer.byteLength
  const ofSize = buffers.bySize.get(buffer.byteLength)
  if (ofSize === undefined) buffers.bySize.set(buffer.byteLength, [buffer])
  else ofSize.push(buffer)
}

/** For tests: makes every use of a released buffer visible at once. */
export function overwriteReleasedBuffers(): void {
  overwritesAtRelease = true
}
