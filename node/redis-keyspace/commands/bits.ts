/** Commands on the bits of strings. Bit 0 is the highest bit of the first byte. */

import { type Argument, byteAt, int64, integer, integerFrom, required, word } from '../base/arguments.ts'
import { bytesOfLatin1, latin1Of, latin1WriterOf } from '../base/bytes.ts'
import { error, syntaxError } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import type { Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommands } from '../keyspace.ts'
import { type Ranks, store } from './collections.ts'
import { firstAndRest, READ, READ_WRITE, reading, type Strings, WRITE, writing } from './rows.ts'
import { reserveString, stringRange } from './strings.ts'

interface BitField {
  readonly action: 'GET' | 'SET' | 'INCRBY'
  readonly isSigned: boolean
  readonly width: number
  readonly offset: number
  readonly operand: bigint
  readonly overflow: string
}

const badOffset = error('bit offset is not an integer or out of range')
const badType = error('Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.')
const ONES = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll('0', '').length)

/** Parses a bit offset. If a field `width` is given, BITFIELD's form `#N` means N times that width. */
function offsetOf(arg: string, width = 0): number {
  const offset = width > 0 && arg[0] === '#' ? width * integer(arg.slice(1), badOffset) : integer(arg, badOffset)
  if (offset < 0 || offset >= 2 ** 32) throw badOffset
  return offset
}

function bitAt(bytes: Argument, offset: number): number {
  const at = Math.floor(offset / 8)
  return at < bytes.length ? (byteAt(bytes, at) >> (7 - (offset % 8))) & 1 : 0
}

/** Parses `start end [BIT|BYTE]` at `args[at]`. Returns a function that maps a string's length to the bit range. */
function bitRange(args: Strings, at: number): (length: number) => Ranks {
  if (args.length > at + 3) throw syntaxError
  const [first, last, unit] = [integer(args[at] ?? '0'), integer(args[at + 1] ?? '-1'), word(args[at + 2] ?? 'BYTE')]
  if (unit !== 'BIT' && unit !== 'BYTE') throw syntaxError
  const bits = unit === 'BIT' ? 1 : 8
  return (length) => {
    const [start, end] = stringRange(first, last, (8 * length) / bits)
    return [start * bits, end * bits]
  }
}

/**
 * Returns a mask for the string's byte at index `at`. The mask selects the bits whose offsets in the string are from
 * `start` up to `end` (exclusive).
 */
function maskOf(at: number, start: number, end: number): number {
  return (0xff >> Math.max(0, start - 8 * at)) & (0xff << Math.max(0, 8 * at + 8 - end))
}

function bitCount(keyspace: Keyspace, args: Strings): Reply {
  if (args.length === 3) throw syntaxError
  const range = bitRange(args, 2)
  const value = keyspace.read(args[1]!, 'string') ?? ''
  if (Number(args[2]) < 0 && Number(args[2]) > Number(args[3])) return 0
  const [start, end] = range(value.length)
  keyspace.meter.charge((end - start) >> 3)
  let count = 0
  for (let at = start >> 3; 8 * at < end; at++) count += ONES[value.charCodeAt(at) & maskOf(at, start, end)]!
  return count
}

function bitPosition(keyspace: Keyspace, args: Strings): Reply {
  const bit = integer(args[2])
  if (bit !== 0 && bit !== 1) throw error('The bit argument must be 1 or 0.')
  const range = bitRange(args, 3)
  const value = keyspace.read(args[1]!, 'string')
  if (value === undefined) return bit === 1 ? -1 : 0
  const [start, end] = range(value.length)
  for (let at = start >> 3; 8 * at < end; at++) {
    keyspace.meter.charge(1)
    const found = (bit === 1 ? value.charCodeAt(at) : ~value.charCodeAt(at)) & maskOf(at, start, end)
    if (found !== 0) return 8 * at + Math.clz32(found) - 24
  }
  // If BITPOS searches for a 0 and has no end argument, the string counts as padded with zeros, as in Redis.
  return bit === 0 && args.length < 5 && start < end ? end : -1
}

function fieldsOf(meter: Meter, args: Strings): BitField[] {
  const fields: BitField[] = []
  let overflow = 'WRAP'
  for (let i = 2; i < args.length;) {
    meter.charge(ELEMENT_UNITS)
    const action = word(args[i++])
    if (action === 'OVERFLOW') {
      overflow = word(required(args[i++]))
      if (!['WRAP', 'SAT', 'FAIL'].includes(overflow)) throw error('Invalid OVERFLOW type specified')
      continue
    }
    if (action !== 'GET' && action !== 'SET' && action !== 'INCRBY') throw syntaxError
    required(args[i + (action === 'GET' ? 1 : 2)])
    const type = args[i++]!
    const [isSigned, width] = [type[0] === 'i', integerFrom(1, type.slice(1), badType)]
    if (isSigned ? width > 64 : type[0] !== 'u' || width > 63) throw badType
    const offset = offsetOf(args[i++]!, width)
    fields.push({ action, isSigned, width, offset, operand: action === 'GET' ? 0n : int64(args[i++]!), overflow })
  }
  return fields
}

function readField(bytes: Argument, { isSigned, width, offset }: BitField): bigint {
  let value = 0n
  for (let i = 0; i < width; i++) value = (value << 1n) | BigInt(bitAt(bytes, offset + i))
  return isSigned ? BigInt.asIntN(width, value) : value
}

function changeField(bytes: Uint8Array, field: BitField): bigint | null {
  const { action, isSigned, width, offset, operand, overflow } = field
  const old = readField(bytes, field)
  if (action === 'GET') return old
  const exact = action === 'INCRBY' ? old + operand : isSigned ? operand : BigInt.asUintN(64, operand)
  let value = isSigned ? BigInt.asIntN(width, exact) : BigInt.asUintN(width, exact)
  if (value !== exact && overflow === 'FAIL') return null
  if (value !== exact && overflow === 'SAT') {
    const limit = 1n << BigInt(isSigned ? width - 1 : width)
    value = exact > 0n ? limit - 1n : isSigned ? -limit : 0n
  }
  const flipped = BigInt.asUintN(width, old ^ value)
    .toString(2)
    .padStart(width, '0')
  for (let i = 0; i < width; i++) if (flipped[i] === '1') bytes[(offset + i) >> 3]! ^= 0x80 >> ((offset + i) & 7)
  return action === 'SET' ? old : value
}

function runFields(keyspace: Keyspace, key: string, fields: readonly BitField[]): Reply[] {
  const old = keyspace.read(key, 'string') ?? ''
  let writtenLength = 0
  for (const { action, offset, width } of fields) {
    keyspace.meter.charge(2 * STEP_UNITS * width)
    if (action !== 'GET') writtenLength = Math.max(writtenLength, Math.ceil((offset + width) / 8))
  }
  if (writtenLength === 0) return fields.map((field) => readField(old, field))
  reserveString(keyspace.meter, Math.max(old.length, writtenLength))
  const bytes = bytesOfLatin1(old.padEnd(writtenLength, '\0'))
  const replies = fields.map((field) => changeField(bytes, field))
  const value = latin1Of(bytes)
  if (value !== old) keyspace.set(key, value, 'kept')
  return replies
}

function setBit(keyspace: Keyspace, [, key, position, bit]: Strings): Reply {
  const offset = offsetOf(position!)
  if (bit !== '0' && bit !== '1') throw error('bit is not an integer or out of range')
  const field: BitField = { action: 'SET', isSigned: false, width: 1, offset, operand: BigInt(bit), overflow: 'WRAP' }
  return Number(runFields(keyspace, key!, [field])[0])
}

/** Shorter strings count as padded with zeros. */
function combineStrings(keyspace: Keyspace, args: Strings): Reply {
  const operator = word(args[1])
  if (!['AND', 'OR', 'XOR', 'NOT'].includes(operator)) throw syntaxError
  if (operator === 'NOT' && args.length > 4) throw error('BITOP NOT must be called with a single source key.')
  const sources = args.slice(3).map((key) => keyspace.read(key, 'string') ?? '')
  const length = sources.reduce((most, source) => Math.max(most, source.length), 0)
  reserveString(keyspace.meter, length)
  // Four bytes are combined at a time. NOT is an XOR with ones.
  const result = new Int32Array(Math.ceil(length / 4)).fill(operator === 'AND' || operator === 'NOT' ? -1 : 0)
  const operand = new Int32Array(result.length)
  const write = latin1WriterOf(new Uint8Array(operand.buffer))
  for (const source of sources) {
    keyspace.meter.chargeBytes(length)
    operand.fill(0)
    write(source, 0)
    if (operator === 'AND') for (let i = 0; i < result.length; i++) result[i]! &= operand[i]!
    else if (operator === 'OR') for (let i = 0; i < result.length; i++) result[i]! |= operand[i]!
    else for (let i = 0; i < result.length; i++) result[i]! ^= operand[i]!
  }
  return store(keyspace, args[2]!, latin1Of(new Uint8Array(result.buffer, 0, length)))
}

export const bitCommands: KeyspaceCommands = {
  GETBIT: reading(3, (keyspace, args) => {
    const offset = offsetOf(args[2]!)
    return bitAt(keyspace.read(args[1]!, 'string') ?? '', offset)
  }),
  SETBIT: writing(4, setBit, { needs: READ_WRITE }),
  BITCOUNT: reading(-2, bitCount),
  BITPOS: reading(-3, bitPosition),
  BITOP: writing(-4, combineStrings, { since: 9, keys: [2, -1], needs: firstAndRest(WRITE, READ) }),
  BITFIELD: writing(-2, (keyspace, args) => runFields(keyspace, args[1]!, fieldsOf(keyspace.meter, args)), {
    needs: READ_WRITE,
  }),
  BITFIELD_RO: reading(-2, (keyspace, args) => {
    const fields = fieldsOf(keyspace.meter, args)
    if (fields.some(({ action }) => action !== 'GET')) throw error('BITFIELD_RO only supports the GET subcommand')
    return runFields(keyspace, args[1]!, fields)
  }),
}
