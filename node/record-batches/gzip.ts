/**
 * A gzip encoder (RFC 1951 and 1952) whose output depends on its input alone. All nodes compress a cleaned batch
 * themselves, and must get the same bytes, whereas zlib's output varies with its version and with the processor.
 * Any change of the output needs a new machine version (ADR 50).
 */
import { crc32 } from 'node:zlib'

const HEADER = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff]
const WINDOW_BYTES = 32_768
/** Each block has about this much input, and Huffman codes of its own. */
const BLOCK_BYTES = 65_536
const MATCH_BYTES_MIN = 4
const MATCH_BYTES_MAX = 258
/** How many earlier positions with the same hash are tried for a match. */
const CANDIDATES_MAX = 4
/** How many positions at the end of a match enter the hash table. Skipping the others speeds up long matches. */
const INDEXED_BYTES_MAX = 8
const HASH_BITS = 16
const END_OF_BLOCK = 256
const [LITERAL_SYMBOLS, DISTANCE_SYMBOLS] = [286, 30]
const CODE_LENGTH_ORDER = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15]

/** Yields after each block. */
export function* gzip(input: Uint8Array): Generator<undefined, Uint8Array> {
  // Twice the input size is enough: a byte's code has at most 15 bits, and the rest covers the Huffman tables.
  const out = new BitWriter(2 * input.length + 512)
  const matcher = new Matcher(input)
  for (const byte of HEADER) out.put(byte, 8)
  do {
    writeBlock(out, matcher.nextBlock(), matcher.isAtEnd)
    yield
  } while (!matcher.isAtEnd)
  out.align()
  for (const word of [crc32(input), input.length]) {
    out.put(word & 0xffff, 16)
    out.put(word >>> 16, 16)
  }
  return out.written
}

/** Finds repeated bytes, greedily. A token is a literal byte, or `distance << 8 | length - 3`. */
class Matcher {
  readonly #view: DataView
  /**
   * Hash chains of input positions. `#latest` maps a hash to its latest position. `#previous` maps each position in the
   * window to the previous position with the same hash.
   */
  readonly #latest: Int32Array
  readonly #previous: Int32Array
  readonly #tokens: Int32Array
  #at = 0

  constructor(input: Uint8Array) {
    this.#latest = new Int32Array(1 << Math.min(HASH_BITS, 32 - Math.clz32(input.length))).fill(-1)
    this.#view = new DataView(input.buffer, input.byteOffset, input.length)
    this.#previous = new Int32Array(Math.min(input.length, WINDOW_BYTES))
    this.#tokens = new Int32Array(Math.min(input.length, BLOCK_BYTES))
  }

  get isAtEnd(): boolean {
    return this.#at === this.#view.byteLength
  }

  nextBlock(): Int32Array {
    const [view, latest, previous, tokens] = [this.#view, this.#latest, this.#previous, this.#tokens]
    const size = view.byteLength
    const end = Math.min(size, this.#at + BLOCK_BYTES)
    let count = 0
    let at = this.#at
    // Positions below `next` lie within the previous match. They enter the hash table, but produce no token.
    for (let next = at; at < end || at < next; at++) {
      const most = Math.min(MATCH_BYTES_MAX, size - at)
      if (most < MATCH_BYTES_MIN) {
        if (at >= next) tokens[count++] = view.getUint8(at)
        continue
      }
      const word = view.getInt32(at, true)
      const hash = (Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS)) & (latest.length - 1)
      let from = latest[hash]!
      previous[at & (WINDOW_BYTES - 1)] = from
      latest[hash] = at
      if (at < next) continue
      let best = 0
      let token = word & 255
      for (let left = CANDIDATES_MAX; left > 0 && from >= 0 && at - from < WINDOW_BYTES && best < most; left--) {
        const length = view.getInt32(from, true) === word ? matchLength(view, from, at, most) : 0
        if (length > best) {
          best = length
          token = ((at - from) << 8) | (length - 3)
        }
        from = previous[from & (WINDOW_BYTES - 1)]!
      }
      tokens[count++] = token
      next = at + best
      if (best > INDEXED_BYTES_MAX) at = next - INDEXED_BYTES_MAX - 1
    }
    this.#at = at
    return tokens.subarray(0, count)
  }
}

/** Returns the length of the match between two input positions. Their first four bytes must be equal. */
function matchLength(view: DataView, from: number, at: number, most: number): number {
  let length = MATCH_BYTES_MIN
  while (length + 4 <= most && view.getInt32(from + length, true) === view.getInt32(at + length, true)) length += 4
  while (length < most && view.getUint8(from + length) === view.getUint8(at + length)) length++
  return length
}

// DEFLATE encodes a match's length (minus 3) or distance (minus 1) as a symbol for the highest bits, followed by the
// remaining bits.
const lengthBits = (length: number): number => (length === 255 ? 0 : Math.max(0, 29 - Math.clz32(length)))
const distanceBits = (distance: number): number => Math.max(0, 30 - Math.clz32(distance))
const lengthSymbol = (length: number): number =>
  length === 255 ? 285 : 257 + 4 * lengthBits(length) + (length >> lengthBits(length))
const distanceSymbol = (distance: number): number => 2 * distanceBits(distance) + (distance >> distanceBits(distance))

function writeBlock(out: BitWriter, tokens: Int32Array, isLast: boolean): void {
  const literalCounts = new Array<number>(LITERAL_SYMBOLS).fill(0)
  const distanceCounts = new Array<number>(DISTANCE_SYMBOLS).fill(0)
  literalCounts[END_OF_BLOCK] = 1
  for (let i = 0; i < tokens.length; i++) {
    const token = tokens[i]!
    literalCounts[token < 256 ? token : lengthSymbol(token & 255)]!++
    if (token >= 256) distanceCounts[distanceSymbol((token >> 8) - 1)]!++
  }
  const [literals, distances] = [huffmanCode(literalCounts, 15), huffmanCode(distanceCounts, 15)]
  writeBlockHeader(out, [...literals.lengths, ...distances.lengths], isLast)
  for (let i = 0; i < tokens.length; i++) {
    const token = tokens[i]!
    out.symbol(literals, token < 256 ? token : lengthSymbol(token & 255))
    if (token < 256) continue
    const distance = (token >> 8) - 1
    out.put(token, lengthBits(token & 255))
    out.symbol(distances, distanceSymbol(distance))
    out.put(distance, distanceBits(distance))
  }
  out.symbol(literals, END_OF_BLOCK)
}

/** Begins a block with dynamic Huffman codes, which are given by the lengths of all their symbols. */
function writeBlockHeader(out: BitWriter, lengths: readonly number[], isLast: boolean): void {
  const counts = CODE_LENGTH_ORDER.map(() => 0)
  for (const length of lengths) counts[length]!++
  const code = huffmanCode(counts, 7)
  out.put(Number(isLast), 1)
  out.put(2, 2)
  out.put(LITERAL_SYMBOLS - 257, 5)
  out.put(DISTANCE_SYMBOLS - 1, 5)
  out.put(CODE_LENGTH_ORDER.length - 4, 4)
  for (const symbol of CODE_LENGTH_ORDER) out.put(code.lengths[symbol]!, 3)
  for (const length of lengths) out.symbol(code, length)
}

interface HuffmanCode {
  readonly lengths: readonly number[]
  /** The Huffman code of each symbol, with its bits in output order. */
  readonly bits: readonly number[]
}

function huffmanCode(counts: readonly number[], lengthMax: number): HuffmanCode {
  // Always give the symbols 0 and 1 a code, since some decoders reject a Huffman code with fewer than two symbols.
  const lengths = codeLengths(counts.map((count, symbol) => Math.max(count, Number(symbol < 2))))
  // If a code is too long, halve the counts and retry: counts that are closer together give a shallower tree.
  if (Math.max(...lengths) > lengthMax)
    return huffmanCode(
      counts.map((count) => (count + 1) >> 1),
      lengthMax,
    )
  const bits = lengths.map(() => 0)
  for (let length = 1, code = 0; length <= lengthMax; length++, code <<= 1) {
    for (let symbol = lengths.indexOf(length); symbol >= 0; symbol = lengths.indexOf(length, symbol + 1), code++) {
      for (let bit = 0; bit < length; bit++) bits[symbol] = (bits[symbol]! << 1) | ((code >> bit) & 1)
    }
  }
  return { lengths, bits }
}

/** Builds a Huffman tree from two sorted queues, of leaves and of inner nodes, and returns the depth of each symbol. */
function codeLengths(counts: readonly number[]): number[] {
  const symbols = [...counts.keys()]
    .filter((each) => counts[each]! > 0)
    .sort((a, b) => counts[a]! - counts[b]! || a - b)
  const weights = symbols.map((symbol) => counts[symbol]!)
  const parents = new Array<number>(2 * symbols.length - 1).fill(0)
  let [leaf, inner] = [0, symbols.length]
  const takeLightest = () => {
    const isLeaf = leaf < symbols.length && (inner === weights.length || weights[leaf]! <= weights[inner]!)
    const node = isLeaf ? leaf++ : inner++
    parents[node] = weights.length
    return weights[node]!
  }
  while (weights.length < parents.length) weights.push(takeLightest() + takeLightest())
  const [depths, lengths] = [parents.map(() => 0), counts.map(() => 0)]
  for (let node = parents.length - 2; node >= 0; node--) depths[node] = depths[parents[node]!]! + 1
  for (const [node, symbol] of symbols.entries()) lengths[symbol] = depths[node]!
  return lengths
}

class BitWriter {
  readonly #bytes: Uint8Array
  #at = 0
  #pending = 0
  #pendingBits = 0

  constructor(bytesMax: number) {
    this.#bytes = Buffer.allocUnsafe(bytesMax)
  }

  get written(): Uint8Array {
    return this.#bytes.subarray(0, this.#at)
  }

  /** Writes the lowest `count` bits of the value, at most 16. */
  put(value: number, count: number): void {
    const pending = this.#pending | ((value & ((1 << count) - 1)) << this.#pendingBits)
    const bits = this.#pendingBits + count
    // Always store two bytes, which is faster than counting the complete ones. A partial byte is overwritten later.
    this.#bytes[this.#at] = pending
    this.#bytes[this.#at + 1] = pending >> 8
    this.#at += bits >> 3
    this.#pending = pending >> (bits & ~7)
    this.#pendingBits = bits & 7
  }

  symbol({ bits, lengths }: HuffmanCode, symbol: number): void {
    this.put(bits[symbol]!, lengths[symbol]!)
  }

  align(): void {
    this.put(0, -this.#pendingBits & 7)
  }
}
