/** Bytes that are held as a list of buffers, so that they need not be copied before they are written. */

export type ByteParts = readonly Uint8Array[]

export function lengthOfParts(parts: ByteParts): number {
  let length = 0
  for (const part of parts) length += part.length
  return length
}

/** Copies the parts into `target`, whose length must equal their total length. */
export function joinParts(parts: ByteParts, target: Uint8Array = new Uint8Array(lengthOfParts(parts))): Uint8Array {
  let at = 0
  for (const part of parts) {
    target.set(part, at)
    at += part.length
  }
  return target
}
