/**
 * UTF-8 for the strings in frames, such as keys and ids. Frames have thousands of them, and most are short and ASCII.
 * For these a loop is faster than a call of TextEncoder or TextDecoder, which handle the rest.
 */
const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
/** ASCII strings of up to this many bytes are decoded by a loop, and longer ones by TextDecoder. */
const SHORT_BYTES = 24
/** The capacity of the cache of recently read strings, and the longest string that is cached. */
const CACHE_SLOTS = 2 ** 13
const CACHED_BYTES_MAX = 64
/** Recently read strings, by a hash of their bytes. It holds only ASCII strings, so each character is one byte. */
const cache: string[] = new Array(CACHE_SLOTS).fill('')

/** Scratch arrays for decoding short strings, one for each length. Allocating would cost more than the decoding. */
const characterLists = Array.from({ length: SHORT_BYTES + 1 }, (_, length) => new Array<number>(length).fill(0))

/**
 * A string that is ready to be written. ASCII stays a string, and other text is encoded as UTF-8 bytes. In both cases
 * `length` is the size in bytes.
 */
export type ReadyText = string | Uint8Array

export function readyText(text: string): ReadyText {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) >= 0x80) return encoder.encode(text)
  return text
}

export function writeText(bytes: Uint8Array, at: number, text: ReadyText): void {
  if (typeof text !== 'string') bytes.set(text, at)
  else for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i)
}

/** Throws TypeError if the bytes are not UTF-8. */
export function readText(bytes: Uint8Array, start: number, end: number): string {
  if (end - start > SHORT_BYTES) return decoder.decode(bytes.subarray(start, end))
  const characters = characterLists[end - start]!
  for (let i = start; i < end; i++) {
    const byte = bytes[i]!
    if (byte >= 0x80) return decoder.decode(bytes.subarray(start, end))
    characters[i - start] = byte
  }
  return String.fromCharCode.apply(null, characters)
}

/**
 * Like `readText`, for strings that repeat often, such as keys. A recently read string is found in the cache by its
 * bytes, so no new string is allocated.
 */
export function readFrequentText(bytes: Uint8Array, start: number, end: number): string {
  const length = end - start
  if (length > CACHED_BYTES_MAX) return readText(bytes, start, end)
  let hash = length
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, 0x01000193)
  const slot = (hash ^ (hash >>> 15)) & (CACHE_SLOTS - 1)
  if (isText(bytes, start, end, cache[slot]!)) return cache[slot]!
  const text = readText(bytes, start, end)
  // Cache only ASCII strings, which are those with as many characters as bytes.
  if (text.length === length) cache[slot] = text
  return text
}

/** Throws TypeError if the bytes are not UTF-8. */
export function checkText(bytes: Uint8Array, start: number, end: number): void {
  if (!isAscii(bytes, start, end)) decoder.decode(bytes.subarray(start, end))
}

/** Returns the offset in `to` after the copy. */
export function copyText(bytes: Uint8Array, start: number, end: number, to: Uint8Array, at: number): number {
  let next = at
  for (let from = start; from < end; from++) to[next++] = bytes[from]!
  return next
}

export function afterByteOrderMark(bytes: Uint8Array, start: number, end: number): number {
  const hasMark = end - start >= 3 && bytes[start] === 0xef && bytes[start + 1] === 0xbb && bytes[start + 2] === 0xbf
  return hasMark ? start + 3 : start
}

function isAscii(bytes: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < end; at++) if (bytes[at]! >= 0x80) return false
  return true
}

function isText(bytes: Uint8Array, start: number, end: number, text: string): boolean {
  if (text.length !== end - start) return false
  for (let at = start; at < end; at++) if (text.charCodeAt(at - start) !== bytes[at]) return false
  return true
}
