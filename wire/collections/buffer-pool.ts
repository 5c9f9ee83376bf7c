/**
 * Reuses large buffers (docs/internals/adr/0025). New buffers cost page faults, and V8 collects the whole heap when
 * enough of them have been allocated.
 *
 * Releasing is optional: the garbage collector takes a buffer that is not released. A view that is used after the
 * release corrupts other messages. So release a buffer only where its one user is evidently done with it.
 */

const BUFFER_BYTES_MIN = 8 * 1024
const BUFFER_BYTES_MAX = 4 * 1024 * 1024
const FREE_BYTES_MAX = 32 * 1024 * 1024
/** There are 2^3 buffer sizes between two powers of two. So rounding a size up wastes at most an eighth. */
const SIZE_STEP_BITS = 3

interface FreeBuffers {
  bytes: number
  readonly bySize: Map<number, ArrayBufferLike[]>
}

const lent = new WeakSet<ArrayBufferLike>()
/** The pool of free buffers. The reference is weak, so that an idle process gives the memory back without a timer. */
let free: WeakRef<FreeBuffers> | undefined
let overwritesAtRelease = false

/** Returns `length` bytes, from a released buffer if one of the right size is free. Their content is undefined. */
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

/** Returns the view's whole buffer to the pool for reuse. Does nothing unless the buffer is from `takeBuffer`. */
export function releaseBuffer(view: Uint8Array): void {
  if (view.length < BUFFER_BYTES_MIN || view.byteOffset > 0) return
  const { buffer } = view
  if (!lent.delete(buffer)) return
  if (overwritesAtRelease) new Uint8Array(buffer).fill(0xdb)
  let buffers = free?.deref()
  // A full pool is replaced by an empty one, since its buffers may have sizes that the current load does not use.
  if (buffers === undefined || buffers.bytes + buffer.byteLength > FREE_BYTES_MAX) {
    buffers = { bytes: 0, bySize: new Map() }
    free = new WeakRef(buffers)
  }
  buffers.bytes += buffer.byteLength
  const ofSize = buffers.bySize.get(buffer.byteLength)
  if (ofSize === undefined) buffers.bySize.set(buffer.byteLength, [buffer])
  else ofSize.push(buffer)
}

/** For tests: overwrites each buffer when it is released, so that a use after the release shows as corrupt data. */
export function overwriteReleasedBuffers(): void {
  overwritesAtRelease = true
}
