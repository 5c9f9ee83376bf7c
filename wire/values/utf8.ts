/**
 * Texts of messages in UTF-8, such as keys and ids. Frames have thousands of them, and most are short and ASCII. For these,
 * a loop takes less time than a call of TextEncoder or TextDecoder, which do the rest.
 */
const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
/** Longer texts are read by TextDecoder. */
const SHORT_BYTES = 24
/** The places for texts that were read lately, and the longest text that gets one. */
const KNOWN_TEXTS = 2 ** 13
const KNOWN_BYTES = 64
/** Only ASCII texts, so each of their characters is one byte. */
const known: string[] = new Array(KNOWN_TEXTS).fill('')

/** A list for each length of a short text, since a new one would cost more than the text. */
const characterLists = Array.from({ length: SHORT_BYTES + 1 }, (_, length) => new Array<number>(length).fill(0))

/** A text that is ready to be written. Its `length` is the number of its bytes. A string has ASCII characters only. */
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
 * The same for texts that come again and again, such as keys. A text that was read lately is found by its bytes, so no
 * new string is made.
 */
export function readFrequentText(bytes: Uint8Array, start: number, end: number): string {
  const length = end - start
  if (length > KNOWN_BYTES) return readText(bytes, start, end)
  let hash = length
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, 0x01000193)
  const place = (hash ^ (hash >>> 15)) & (KNOWN_TEXTS - 1)
  if (isText(bytes, start, end, known[place]!)) return known[place]!
  const text = readText(bytes, start, end)
  // Other characters than those of ASCII take more bytes than places in a string.
  if (text.length === length) known[place] = text
  return text
}

/** Throws TypeError if the bytes are not UTF-8. */
export function checkText(bytes: Uint8Array, start: number, end: number): void {
  if (!isAscii(bytes, start, end)) decoder.decode(bytes.subarray(start, end))
}

/** Copies a text to `at`. Returns the offset behind it. */
export function copyText(bytes: Uint8Array, start: number, end: number, to: Uint8Array, at: number): number {
  let next = at
  for (let from = start; from < end; from++) to[next++] = bytes[from]!
  return next
}

/** Returns where the text begins without its leading byte-order mark, if it has one. */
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
