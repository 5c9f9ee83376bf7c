/**
 * The string in which Redis stores a HyperLogLog. Its header has `HYLL`, the encoding, three unused bytes, and a cached
 * count (64 bits, little-endian), which is stale if its highest bit is set. The registers follow in one of two encodings:
 *
 * - Dense: six bits for each register, beginning at the lowest bit of the first byte.
 * - Sparse: runs of equal registers. `00nnnnnn` and `01nnnnnn nnnnnnnn` are n + 1 zeros, and `1vvvvvnn` is n + 1 times
 *   the value v + 1.
 */
import { bytesOfLatin1, latin1Of } from '../base/bytes.ts'
import { ErrorReply } from '../base/replies.ts'
import { REGISTERS } from './hyperloglog.ts'

const MAGIC = 'HYLL'
const [ENCODING_AT, COUNT_AT, HEADER_BYTES] = [4, 8, 16]
const [DENSE, SPARSE] = [0, 1]
const STALE = 0x80
const DENSE_BYTES = HEADER_BYTES + (6 * REGISTERS) / 8
/** The default of Redis's setting `hll-sparse-max-bytes`. */
const SPARSE_BYTES_MAX = 3000
const [SHORT_ZEROS_MAX, RUN_LENGTH_MAX, RUN_VALUE_MAX] = [64, 4, 32]

const notHyperLogLog = new ErrorReply('WRONGTYPE Key is not a valid HyperLogLog string value.')
const corrupted = new ErrorReply('INVALIDOBJ Corrupted HLL object detected')

export const EMPTY_HYPERLOGLOG: string = `${MAGIC}\x01${'\0'.repeat(10)}\x80\x7f\xff`

/** Throws an error reply unless the string has the header of a HyperLogLog. The other functions rely on this check. */
export function checkHeader(value: string): void {
  const fits = isDense(value) ? value.length === DENSE_BYTES : value.charCodeAt(ENCODING_AT) === SPARSE
  if (!fits || value.length < HEADER_BYTES || !value.startsWith(MAGIC)) throw notHyperLogLog
}

export function isDense(value: string): boolean {
  return value.charCodeAt(ENCODING_AT) === DENSE
}

export function cachedCountOf(value: string): bigint | undefined {
  const count = bytesOfLatin1(value.slice(COUNT_AT, HEADER_BYTES)).readBigInt64LE()
  return count < 0n ? undefined : count
}

export function denseRegister(value: string, index: number): number {
  const at = HEADER_BYTES + ((6 * index) >> 3)
  const next = at + 1 < DENSE_BYTES ? value.charCodeAt(at + 1) : 0
  return ((value.charCodeAt(at) | (next << 8)) >> ((6 * index) & 7)) & 0x3f
}

function setDenseRegister(bytes: Uint8Array, index: number, rank: number): void {
  const at = HEADER_BYTES + ((6 * index) >> 3)
  const shift = (6 * index) & 7
  bytes[at] = (bytes[at]! & ~(0x3f << shift)) | (rank << shift)
  if (shift > 2) bytes[at + 1] = (bytes[at + 1]! & ~(0x3f >> (8 - shift))) | (rank >> (8 - shift))
}

/** Returns a dense value in which some registers have new ranks. */
export function withDenseRegisters(value: string, ranks: ReadonlyMap<number, number>): string {
  const bytes = bytesOfLatin1(value)
  for (const [index, rank] of ranks) setDenseRegister(bytes, index, rank)
  return finished(bytes, DENSE)
}

/** Returns the registers of the union of the values. Throws an error reply if a value's runs are corrupt. */
export function decode(values: readonly string[]): Uint8Array {
  const registers = new Uint8Array(REGISTERS)
  for (const value of values) {
    if (!isDense(value)) mergeRuns(registers, value)
    else for (let i = 0; i < REGISTERS; i++) registers[i] = Math.max(registers[i]!, denseRegister(value, i))
  }
  return registers
}

function mergeRuns(registers: Uint8Array, value: string): void {
  let [at, index] = [HEADER_BYTES, 0]
  while (at < value.length && index < REGISTERS) {
    const byte = value.charCodeAt(at++)
    if (byte < 0x40) index += byte + 1
    else if (byte < 0x80) index += (((byte & 0x3f) << 8) | value.charCodeAt(at++)) + 1
    else {
      const rank = ((byte >> 2) & 0x1f) + 1
      for (const end = index + (byte & 3) + 1; index < end; index++)
        if (registers[index]! < rank) registers[index] = rank
    }
  }
  if (at !== value.length || index !== REGISTERS) throw corrupted
}

/** Encodes the registers behind the header of `old`. */
export function encode(old: string, registers: Uint8Array, mayBeSparse: boolean): string {
  const sparse = mayBeSparse ? encodeRuns(old, registers) : undefined
  if (sparse !== undefined) return sparse
  const bytes = withHeader(old, DENSE_BYTES)
  for (let i = 0; i < REGISTERS; i++) setDenseRegister(bytes, i, registers[i]!)
  return finished(bytes, DENSE)
}

/** Returns undefined if the registers do not fit into the sparse encoding. */
function encodeRuns(old: string, registers: Uint8Array): string | undefined {
  const bytes = withHeader(old, SPARSE_BYTES_MAX)
  let at = HEADER_BYTES
  for (let start = 0, end = 0; start < REGISTERS; start = end) {
    const rank = registers[start]!
    const limit = rank === 0 ? REGISTERS : Math.min(start + RUN_LENGTH_MAX, REGISTERS)
    while (end < limit && registers[end] === rank) end++
    const repeats = end - start - 1
    const isLong = repeats >= SHORT_ZEROS_MAX
    if (rank > RUN_VALUE_MAX || at + (isLong ? 2 : 1) > SPARSE_BYTES_MAX) return undefined
    if (isLong) bytes[at++] = 0x40 | (repeats >> 8)
    bytes[at++] = rank === 0 ? repeats & 0xff : 0x80 | ((rank - 1) << 2) | repeats
  }
  return finished(bytes.subarray(0, at), SPARSE)
}

function withHeader(old: string, length: number): Uint8Array {
  return bytesOfLatin1(old.slice(0, HEADER_BYTES).padEnd(length, '\0'))
}

function finished(bytes: Uint8Array, encoding: number): string {
  bytes[ENCODING_AT] = encoding
  bytes[HEADER_BYTES - 1]! |= STALE
  return latin1Of(bytes)
}
