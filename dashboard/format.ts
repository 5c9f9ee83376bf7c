/** Formats numbers, durations and times. Each kind has one format, so that columns are easy to compare. */
import { counted as countedIn } from '../wire/counted.ts'

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const tenths = new Intl.NumberFormat('en', { minimumFractionDigits: 1, maximumFractionDigits: 1 })
const time = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'long' })
const timeOfDay = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' })

const SECOND = 1_000
const MINUTE = 60 * SECOND
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR

export function count(value: number): string {
  return whole.format(value)
}

/** Formats a rate in messages per second, with one decimal place below 100. */
export function rate(value: number | undefined): string {
  if (value === undefined) return '–'
  if (value > 0 && value < 0.05) return '< 0.1'
  return value === 0 || value >= 100 ? whole.format(value) : tenths.format(value)
}

export function duration(ms: number | undefined): string {
  if (ms === undefined) return '–'
  if (ms < SECOND) return `${Math.round(ms)} ms`
  if (ms < MINUTE) return `${Math.floor(ms / SECOND)} s`
  if (ms >= 10 * MINUTE && ms < HOUR) return `${Math.floor(ms / MINUTE)} min`
  if (ms < HOUR) return parts(ms, MINUTE, 'min', SECOND, 's')
  if (ms < DAY) return parts(ms, HOUR, 'h', MINUTE, 'min')
  return parts(ms, DAY, 'd', HOUR, 'h')
}

/** Formats a duration that somebody has set, without rounding, such as `10 min 30 s`. */
export function exactDuration(ms: number): string {
  const units = [
    [DAY, 'd'],
    [HOUR, 'h'],
    [MINUTE, 'min'],
    [SECOND, 's'],
    [1, 'ms'],
  ] as const
  const amounts = units.map(
    ([size, name], i) => [Math.floor((ms % (units[i - 1]?.[0] ?? Infinity)) / size), name] as const,
  )
  return amounts.flatMap(([amount, name]) => (amount === 0 ? [] : `${count(amount)} ${name}`)).join(' ') || '0 s'
}

/** Formats a latency in milliseconds, whatever its size, with one decimal place below 100. */
export function latency(ms: number | undefined): string {
  return ms === undefined ? '–' : `${(ms >= 100 ? whole : tenths).format(ms)} ms`
}

function parts(ms: number, large: number, largeName: string, small: number, smallName: string): string {
  const rest = Math.floor((ms % large) / small)
  return `${Math.floor(ms / large)} ${largeName}${rest === 0 ? '' : ` ${rest} ${smallName}`}`
}

export function bytes(value: number | undefined): string {
  if (value === undefined) return '–'
  if (value === 1) return '1 byte'
  const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB']
  let unit = 0
  let left = value
  while (left >= 1024 && unit < units.length - 1) {
    left /= 1024
    unit++
  }
  return `${unit === 0 || left >= 100 ? whole.format(left) : tenths.format(left)} ${units[unit]}`
}

/** Formats a size that somebody has set, without rounding: `1.5 MiB`, but `1,050,000 bytes`. */
export function exactBytes(value: number): string {
  let left = value
  while (left >= 1024) left /= 1024
  return Number.isInteger(left >= 100 ? left : 10 * left) ? bytes(value) : counted(value, 'byte')
}

export function moment(at: Date): string {
  return time.format(at)
}

/** Formats a time in the browser's time zone as a `datetime-local` field does, such as `2026-07-01T14:05:09.250`. */
export function localTime(at: Date): string {
  return new Date(at.getTime() - at.getTimezoneOffset() * MINUTE).toISOString().slice(0, -1)
}

/** Formats a time of day, such as `14:05:09`. */
export function clock(at: Date): string {
  return timeOfDay.format(at)
}

/** Formats a time relative to now, such as `5 min ago` or `in 2 h`. */
export function relative(at: Date): string {
  const ms = at.getTime() - Date.now()
  if (Math.abs(ms) < SECOND) return 'now'
  return ms < 0 ? `${duration(-ms)} ago` : `in ${duration(ms)}`
}

/** Formats a count with its noun, such as `1 message` or `2 messages`. */
export function counted(value: number, noun: string): string {
  return countedIn(value, noun, undefined, count)
}

export function dateOf(ms: number | undefined): Date | undefined {
  return ms === undefined ? undefined : new Date(ms)
}

export function countOrDash(value: number | undefined): string {
  return value === undefined ? '–' : count(value)
}
