/** The CRC-32 of the log's records and of the pages of stream segments. */
import { createRequire } from 'node:module'
import { crc32 as zlibCrc32 } from 'node:zlib'
import type * as Addon from '@node-rs/crc32'

/**
 * The native addon computes checksums from this size on, where it is 1.7 to 3 times as fast as zlib. Both give the same
 * values.
 */
const ADDON_BYTES_MIN = 2_048

let largeCrc32: ((bytes: Uint8Array, seed: number) => number) | undefined

export function crc32(bytes: Uint8Array, seed = 0): number {
  if (bytes.length < ADDON_BYTES_MIN) return zlibCrc32(bytes, seed)
  largeCrc32 ??= loadAddon() ?? zlibCrc32
  return largeCrc32(bytes, seed)
}

/** The addon's binary is an optional package, which does not exist for every platform. A node must run without it. */
function loadAddon(): typeof Addon.crc32 | undefined {
  try {
    return (createRequire(import.meta.url)('@node-rs/crc32') as typeof Addon).crc32
  } catch {
    return undefined
  }
}
