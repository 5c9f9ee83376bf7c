/** Converts numbers as Redis does on x86-64. It uses only exact operations, which are the same in all versions of Node. */
import { doubleText } from '../base/numbers.ts'
import { NAN_HIGH_WORD } from './stack.ts'

export const INT64_LIMIT = Number(1n << 63n)
const UINT64_MAX = (1n << 64n) - 1n

/** C's cast to `long long`, which gives the lowest value for a number that is out of range. */
export function toInt64(value: number): bigint {
  return BigInt(Math.abs(value) < INT64_LIMIT ? Math.trunc(value) : -INT64_LIMIT)
}

/** Parses an unsigned integer as C's `strtoul` does. The interpreter has already validated the text. */
export function parseUnsigned(text: string, base: number): number {
  const [, sign, digits = ''] = /^\s*([+-]?)(\w*)/.exec(text)!
  let value = 0n
  for (const digit of digits) {
    // The `x` of a hexadecimal prefix counts as another leading zero.
    value = value * BigInt(base) + BigInt(Number.parseInt(digit, base) || 0)
    if (value > UINT64_MAX) return Number(UINT64_MAX)
  }
  return Number(sign === '-' ? BigInt.asUintN(64, -value) : value)
}

export function parseDouble(text: string): number {
  const magnitude = text.replace(/^[+-]/, '')
  return (text[0] === '-' ? -1 : 1) * (/^inf/i.test(magnitude) ? Infinity : Number(magnitude))
}

/**
 * Returns the significant digits and the decimal exponent of a positive number. Without `count`, it returns the fewest
 * digits that identify the number.
 */
function digitsOf(value: number, count?: number): [digits: string, exponent: number] {
  const text = value.toExponential(count === undefined ? undefined : count - 1)
  const end = text.indexOf('e')
  return [text[0] + text.slice(2, end), Number(text.slice(end + 1))]
}

function plain(digits: string, exponent: number): string {
  if (exponent < 0) return `0.${'0'.repeat(-exponent - 1)}${digits}`
  if (digits.length <= exponent + 1) return digits.padEnd(exponent + 1, '0')
  return `${digits.slice(0, exponent + 1)}.${digits.slice(exponent + 1)}`
}

/** Formats an argument of a command, with the fewest digits that identify the number. */
export function formatShortest(value: number): string {
  return Number.isNaN(value) ? '-nan' : doubleText(value)
}

/** Formats a number as C's `printf` does with `%.{precision}g`. */
export function formatGeneral(value: number, precision: number): string {
  if (!Number.isFinite(value)) return formatShortest(value)
  if (value < 0 || Object.is(value, -0)) return `-${formatGeneral(-value, precision)}`
  let [digits, exponent] = digitsOf(value)
  // If a number lies exactly between two results, JavaScript rounds up, but C rounds to the even digit.
  const isTieAboveEven =
    digits.length === precision + 1 &&
    /[02468]5$/.test(digits) &&
    Math.abs(exponent) < 30 &&
    digitsOf(value, 50)[0] === digits.padEnd(50, '0')
  if (!isTieAboveEven) [digits, exponent] = digitsOf(value, precision)
  digits = digits.slice(0, precision).replace(/0+$/, '')
  if (exponent >= -4 && exponent < precision) return plain(digits, exponent)
  return `${plain(digits, 0)}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`
}

const view = new DataView(new ArrayBuffer(8))

/** Encodes a `float` or a `double` in big-endian order. */
export function packFloat(value: number, size: number): string {
  if (size === 4) view.setFloat32(0, value)
  else view.setFloat64(0, Number.isNaN(value) ? 0 : value)
  if (Number.isNaN(value)) view.setUint32(0, size === 4 ? 0xffc0_0000 : NAN_HIGH_WORD)
  return viewText(0, size)
}

/** Encodes the lowest bytes of an integer in big-endian order. `size` is at most 8. */
export function packInteger(value: number, size: number): string {
  view.setUint32(0, Math.floor(value / 0x1_0000_0000))
  view.setUint32(4, value)
  return viewText(8 - size, 8)
}

/** Decodes a big-endian integer of 1 to 8 bytes. */
export function unpackInteger(bytes: Buffer, at: number, size: number, isSigned: boolean): number {
  if (size > 6) return unpackInteger(bytes, at, size - 4, isSigned) * 0x1_0000_0000 + bytes.readUInt32BE(at + size - 4)
  return isSigned ? bytes.readIntBE(at, size) : bytes.readUIntBE(at, size)
}

function viewText(start: number, end: number): string {
  let text = ''
  for (let at = start; at < end; at++) text += String.fromCharCode(view.getUint8(at))
  return text
}
