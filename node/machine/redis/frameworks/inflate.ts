/**
 * Decompresses the beginning of gzip or zlib data (RFC 1950 to 1952). The state machine cannot use zlib for that: its
 * work must be bounded by the output, and every node must treat malformed data alike.
 */

const GZIP = '\x1f\x8b\x08\x00'
const GZIP_HEADER_BYTES = 10
const ZLIB_HEADER_BYTES = 2
const [STORED, FIXED] = [0, 1]
const END_OF_BLOCK = 256
const CODE_BITS_MAX = 15
const CODE_LENGTH_ORDER = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15]

/** A canonical Huffman code: for each number of bits, the symbols in the order of their codes. */
type Code = readonly (readonly number[])[]

function codeOf(lengths: readonly number[]): Code {
  const code: number[][] = []
  for (let bits = 0; bits <= CODE_BITS_MAX; bits++) code.push([])
  for (let symbol = 0; symbol < lengths.length; symbol++) if (lengths[symbol]! > 0) code[lengths[symbol]!]!.push(symbol)
  return code
}

const FIXED_CODES = [
  codeOf(Array.from({ length: 288 }, (_, i) => (i < 144 || i >= 280 ? 8 : i < 256 ? 9 : 7))),
  codeOf(Array(30).fill(5)),
] as const

/** Reads zeros after the end of its data. */
class BitReader {
  readonly #data: string
  #at: number

  constructor(data: string, offset: number) {
    this.#data = data
    this.#at = 8 * offset
  }

  bits(count: number): number {
    let value = 0
    for (let i = 0; i < count; i++, this.#at++)
      value |= ((this.#data.charCodeAt(this.#at >> 3) >> (this.#at & 7)) & 1) << i
    return value
  }

  /** An invalid code ends the block. */
  symbol(code: Code): number {
    for (let bits = 1, rank = 0; bits <= CODE_BITS_MAX; bits++) {
      const count = code[bits]!.length
      rank = 2 * rank + this.bits(1)
      if (rank < count) return code[bits]![rank]!
      rank -= count
    }
    return END_OF_BLOCK
  }

  /** Decodes a length or a distance, counted from 0. The number of extra bits grows after each `step` symbols. */
  amount(symbol: number, step: number): number {
    const extra = Math.floor(symbol / step) - 1
    return extra < 1 ? symbol : (step + (symbol % step)) * 2 ** extra + this.bits(extra)
  }
}

function readCodes(reader: BitReader): readonly [literals: Code, distances: Code] {
  const [literals, distances, count] = [257 + reader.bits(5), 1 + reader.bits(5), 4 + reader.bits(4)]
  const codeLengths = CODE_LENGTH_ORDER.map(() => 0)
  for (const symbol of CODE_LENGTH_ORDER.slice(0, count)) codeLengths[symbol] = reader.bits(3)
  const code = codeOf(codeLengths)
  const lengths: number[] = []
  while (lengths.length < literals + distances) {
    const symbol = reader.symbol(code)
    const length = symbol < 16 ? symbol : symbol === 16 ? (lengths.at(-1) ?? 0) : 0
    const repeats = symbol < 16 ? 1 : symbol < 18 ? 3 + reader.bits(symbol - 14) : 11 + reader.bits(7)
    for (let i = 0; i < repeats; i++) lengths.push(length)
  }
  return [codeOf(lengths.slice(0, literals)), codeOf(lengths.slice(literals, literals + distances))]
}

export function isCompressed(data: string): boolean {
  return data.startsWith(GZIP) || (data[0] === 'x' && (0x7800 + data.charCodeAt(1)) % 31 === 0)
}

/** Returns up to `bytesMax` bytes of the first block. Both strings are Latin-1. */
export function inflateHead(data: string, bytesMax: number): string {
  const offset = data.startsWith(GZIP) ? GZIP_HEADER_BYTES : ZLIB_HEADER_BYTES
  const reader = new BitReader(data, offset)
  const type = reader.bits(3) >> 1
  if (type === STORED) return data.slice(offset + 5).slice(0, Math.min(bytesMax, reader.bits(21) >> 5))
  const [literals, distances] = type === FIXED ? FIXED_CODES : readCodes(reader)
  const bytes: number[] = []
  while (bytes.length < bytesMax) {
    const symbol = reader.symbol(literals)
    if (symbol === END_OF_BLOCK) break
    if (symbol < END_OF_BLOCK) bytes.push(symbol)
    else {
      const length = symbol === 285 ? 258 : 3 + reader.amount(symbol - 257, 4)
      const distance = 1 + reader.amount(reader.symbol(distances), 2)
      if (distance > bytes.length) break
      for (let i = 0; i < length; i++) bytes.push(bytes[bytes.length - distance]!)
    }
  }
  return String.fromCharCode(...bytes.slice(0, bytesMax))
}
