/**
 * Reads and writes single tokens of MessagePack in place, for code that inspects or builds a message without decoding
 * it. Outside the state machine, only this file, token-writer.ts and value-reader.ts know the tag bytes. The latter two
 * handle whole values and use literal tags, since the tables here would make them about 7 % slower.
 *
 * The header of a token is a tag byte and an *argument*, which is an integer's value, a container's number of entries,
 * or the length of the payload that follows. The argument is part of the tag, or follows it in 1, 2 or 4 bytes.
 */

export const Token = {
  /** The tag 0xc1, which has no meaning. */
  unused: 0,
  nil: 1,
  boolean: 2,
  /** An integer that is stored in the token's header: from -32 to 2^32 - 1. */
  integer: 3,
  array: 4,
  map: 5,
  // Tokens of the following types have payload bytes after their header. `tokenEnd` relies on this order.
  string: 6,
  binary: 7,
  /** A number whose bytes follow the token's header: a float, a 64-bit integer, or an integer in a signed format. */
  number: 8,
  /** A MessagePack extension. A byte with the extension's type comes between the header and the payload. */
  extension: 9,
} as const
export type Token = (typeof Token)[keyof typeof Token]

/** Some MessagePack tag bytes, by their names in the specification. `fixmap` is the tag of an empty map. */
export const Tag = { fixmap: 0x80, nil: 0xc0, array32: 0xdd, map16: 0xde, map32: 0xdf } as const
const [FIXSTR, STR_8, BIN_8] = [0xa0, 0xd9, 0xc4]

/**
 * Three lookup tables, indexed by tag byte: the token's type, how many bytes after the tag hold its length or value
 * (the *argument*), and the argument itself if the tag implies it.
 */
const tokenTypes = new Uint8Array(256)
const argumentBytes = new Uint8Array(256)
const fixedArguments = new Int8Array(256)

function describe(first: number, type: Token, table: Uint8Array | Int8Array, values: readonly number[]): void {
  tokenTypes.fill(type, first, first + values.length)
  table.set(values, first)
}
const range = (length: number, first = 0) => Array.from({ length }, (_, i) => first + i)

describe(0, Token.integer, fixedArguments, range(128))
describe(Tag.fixmap, Token.map, fixedArguments, range(16))
describe(0x90, Token.array, fixedArguments, range(16))
describe(FIXSTR, Token.string, fixedArguments, range(32))
describe(Tag.nil, Token.nil, fixedArguments, [0])
describe(0xc2, Token.boolean, fixedArguments, [0, 1])
describe(BIN_8, Token.binary, argumentBytes, [1, 2, 4])
describe(0xc7, Token.extension, argumentBytes, [1, 2, 4])
describe(0xca, Token.number, fixedArguments, [4, 8])
describe(0xcc, Token.integer, argumentBytes, [1, 2, 4])
describe(0xcf, Token.number, fixedArguments, [8, 1, 2, 4, 8])
describe(0xd4, Token.extension, fixedArguments, [1, 2, 4, 8, 16])
describe(STR_8, Token.string, argumentBytes, [1, 2, 4])
describe(0xdc, Token.array, argumentBytes, [2, 4])
describe(Tag.map16, Token.map, argumentBytes, [2, 4])
describe(0xe0, Token.integer, fixedArguments, range(32, -32))

export const HEADER_BYTES_MAX = 5

export function binaryTag(length: number): number {
  return BIN_8 + (length < 0x100 ? 0 : length < 0x10000 ? 1 : 2)
}

/** The tag of the shortest header for a string of this many bytes. */
export function stringTag(length: number): number {
  return length < 32 ? FIXSTR + length : STR_8 + binaryTag(length) - BIN_8
}

export function headerBytes(tag: number): number {
  return 1 + argumentBytes[tag]!
}

/** Writes a token's header at `start`, and returns the offset after it. */
export function writeHeader(bytes: Uint8Array, start: number, tag: number, argument: number): number {
  const width = argumentBytes[tag]!
  let at = start
  bytes[at++] = tag
  if (width === 4) {
    bytes[at++] = argument >>> 24
    bytes[at++] = argument >>> 16
  }
  if (width >= 2) bytes[at++] = argument >>> 8
  if (width >= 1) bytes[at++] = argument
  return at
}

export function typeAt(bytes: Uint8Array, at: number): Token | undefined {
  return at < bytes.length ? (tokenTypes[bytes[at]!] as Token) : undefined
}

/**
 * Reads the number in the header of the token at `at`: an integer's value, a container's number of entries, or a
 * payload's length. NaN if the header is cut short.
 */
export function argumentAt(bytes: Uint8Array, at: number): number {
  const tag = bytes[at]!
  const width = argumentBytes[tag]!
  if (width === 0) return fixedArguments[tag]!
  if (!(at + width < bytes.length)) return Number.NaN
  let argument = bytes[at + 1]!
  for (let i = 2; i <= width; i++) argument = 0x100 * argument + bytes[at + i]!
  return argument
}

export function headerEnd(bytes: Uint8Array, at: number): number {
  return at + headerBytes(bytes[at]!)
}

/**
 * Returns the offset after the token at `at`, including its payload. For a map or array, this is where the entries
 * begin. Throws if the token is truncated.
 */
export function tokenEnd(bytes: Uint8Array, at: number): number {
  const type = tokenTypes[bytes[at]!]!
  const payload = type < Token.string ? 0 : argumentAt(bytes, at) + (type === Token.extension ? 1 : 0)
  const end = headerEnd(bytes, at) + payload
  if (!(end <= bytes.length)) throw new RangeError('the value is cut short')
  return end
}

/** Returns the payload of the token at `at`, if it is a binary value that ends by `end`. */
export function binaryAt(bytes: Uint8Array, at: number, end = bytes.length): Uint8Array | undefined {
  const form = bytes[at]! - BIN_8
  if (!(form >= 0 && form <= 2)) return undefined
  const first = at + 1 + (1 << form)
  let length = 0
  for (let i = at + 1; i < first; i++) length = 0x100 * length + bytes[i]!
  return first + length <= end ? bytes.subarray(first, first + length) : undefined
}
