/** Parses, adds and formats the numbers that commands store: counters and scores. */
import { DECIMAL } from './arguments.ts'
import { error } from './errors.ts'
import { type ErrorReply, Numeral } from './replies.ts'

const INFINITY = /^[+-]?inf(?:inity)?$/i
/** The longest text that is parsed as a double. It fits any double that is written without an exponent. */
export const DOUBLE_BYTES_MAX = 400
/** Redis prints an integer up to this magnitude with all its digits, never with an exponent. */
const PLAIN_INTEGER_MAX = Number(2n ** 62n)
/** The maximum number of decimal places in a result of INCRBYFLOAT. */
const PLACES = 17

const notAFloat = error('value is not a valid float')

/** Parses a double, including `inf`. Throws `problem` if the text is invalid, overflows, or underflows to zero. */
export function double(text: string, problem: ErrorReply = notAFloat): number {
  if (INFINITY.test(text)) return text[0] === '-' ? -Infinity : Infinity
  if (text.length > DOUBLE_BYTES_MAX || !DECIMAL.test(text)) throw problem
  const value = Number(text)
  if (!Number.isFinite(value) || (value === 0 && /^[^e]*[1-9]/i.test(text))) throw problem
  return value
}

/** Returns the shortest digits that identify the number, with an exponent where Redis uses one. */
export function doubleText(value: number): string {
  if (Number.isSafeInteger(value)) return String(value)
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : '-inf'
  const magnitude = Math.abs(value)
  if (Number.isInteger(value) && magnitude <= PLAIN_INTEGER_MAX) return String(BigInt(value))
  const scientific = value.toExponential()
  const [mantissa, power] = scientific.split('e')
  const digits = mantissa!.replace('.', '')
  const zeros = Number(power) + 1 - (digits.length - Number(value < 0))
  if (zeros >= 0) return zeros < 8 ? digits + '0'.repeat(zeros) : scientific
  return zeros > -7 || Math.abs(Number(power)) < 4 ? String(value) : scientific
}

export function doubleReply(value: number): Numeral {
  return new Numeral('double', doubleText(value))
}

export function checkedSum(value: bigint, by: bigint): bigint {
  const sum = value + by
  if (BigInt.asIntN(64, sum) !== sum) throw error('increment or decrement would overflow')
  return sum
}

/** Adds in decimal, so that 0.1 and 0.2 give 0.3. Redis gets that result from C's `long double`. */
export function decimalSum(a: string, b: string): string {
  if (!Number.isFinite(double(a) + double(b))) throw error('increment would produce NaN or Infinity')
  const sum = fixedPoint(a) + fixedPoint(b)
  const digits = String(sum < 0n ? -sum : sum).padStart(PLACES + 1, '0')
  const fraction = digits.slice(-PLACES).replace(/0+$/, '')
  return `${sum < 0n ? '-' : ''}${digits.slice(0, -PLACES)}${fraction && '.'}${fraction}`
}

/** Parses a finite decimal as a fixed-point integer with `PLACES` decimal places. The value must fit a double. */
function fixedPoint(text: string): bigint {
  if (Number(text) === 0) return 0n
  const [mantissa, power = '0'] = text.toLowerCase().split('e')
  const [whole, fraction = ''] = mantissa!.split('.')
  const digits = BigInt(whole + fraction)
  const shift = Number(power) - fraction.length + PLACES
  const scale = 10n ** BigInt(Math.abs(shift))
  return shift >= 0 ? digits * scale : (digits + (digits < 0n ? -scale : scale) / 2n) / scale
}
