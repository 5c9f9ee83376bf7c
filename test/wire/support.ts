/** Bytes in hexadecimal form for tests, and two ways to damage them. */

export function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex')
}

/** Every prefix, except the whole. */
export function* prefixes(bytes: Uint8Array): IterableIterator<Uint8Array> {
  for (let length = 0; length < bytes.length; length++) yield bytes.slice(0, length)
}

/** Changes every byte, one at a time, to each of a few other values. */
export function* flips(bytes: Uint8Array): IterableIterator<Uint8Array> {
  for (let at = 0; at < bytes.length; at++) {
    for (const flip of [0x01, 0x80, 0xff]) {
      const corrupted = bytes.slice()
      corrupted[at] = corrupted[at]! ^ flip
      yield corrupted
    }
  }
}
