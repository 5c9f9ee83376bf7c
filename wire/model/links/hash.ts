/** The 32-bit FNV-1a hash. It must not change, because stored keys of links contain its results (marker.ts). */
export function hashOf(values: ArrayLike<number>): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < values.length; i++) hash = Math.imul(hash ^ values[i]!, 0x01000193)
  return hash >>> 0
}
