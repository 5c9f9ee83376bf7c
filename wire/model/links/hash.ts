/** The 32-bit hash FNV-1a. It is part of the markers of links, and so must not change. */
export function hashOf(values: ArrayLike<number>): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < values.length; i++) hash = Math.imul(hash ^ values[i]!, 0x01000193)
  return hash >>> 0
}
