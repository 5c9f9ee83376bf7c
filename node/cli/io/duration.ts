/** Durations as people write them: `500ms`, `5s`, `1.5h`, `1h30m`, `2 days`. */
import { InvalidArgumentError } from 'commander'

export const SECOND_MS = 1_000

/** The units of durations, from the largest to the smallest. The first name of a unit is the one that is printed. */
const units: readonly (readonly [ms: number, ...names: string[]])[] = [
  [86_400_000, 'd', 'day', 'days'],
  [3_600_000, 'h', 'hr', 'hour', 'hours'],
  [60_000, 'm', 'min', 'minute', 'minutes'],
  [SECOND_MS, 's', 'sec', 'second', 'seconds'],
  [1, 'ms'],
]

/** Returns the milliseconds of a duration with units. Undefined for any other text, and for fractions of a millisecond. */
export function durationIn(text: string): number | undefined {
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?) ?([a-z]+) ?/gy)]
  if (parts.length === 0 || parts.map(([part]) => part).join('') !== text) return undefined
  let ms = 0
  for (const [, amount, name] of parts) {
    const [unitMs] = units.find((unit) => unit.includes(name!)) ?? []
    if (unitMs === undefined) return undefined
    ms += Number(amount) * unitMs
  }
  // Tolerate rounding errors: in binary floating point, 1.1 hours (1.1 * 3,600,000) is not a whole number.
  return Math.abs(ms - Math.round(ms)) < 1e-4 ? Math.round(ms) : undefined
}

/**
 * Returns a parser for commander that reads a duration from `leastMs` to `mostMs`, as milliseconds. `bare` is the unit
 * for a plain number such as `30`. Flags that took seconds in earlier releases pass seconds for it.
 */
export function parseDuration(leastMs: number, mostMs: number, bare: 'milliseconds' | 'seconds' = 'milliseconds') {
  return (text: string): number => {
    const ms = /^\d+$/.test(text) ? Number(text) * (bare === 'seconds' ? SECOND_MS : 1) : durationIn(text)
    if (ms === undefined) {
      throw new InvalidArgumentError(`It must be a duration such as 500ms, 5s, 10m, 1h30m or 7d, or whole ${bare}.`)
    }
    if (ms < leastMs) throw new InvalidArgumentError(`It must be at least ${formatDuration(leastMs)}.`)
    if (ms > mostMs) throw new InvalidArgumentError(`It must be at most ${formatDuration(mostMs)}.`)
    return ms
  }
}

/** Refuses an age without a unit. People mean days by `7`, and as milliseconds it would delete all messages. */
export function withUnit(age: string): string {
  if (/^\d+$/.test(age)) throw new InvalidArgumentError(`It needs a unit, as in ${age}d, ${age}s or ${age}ms.`)
  return age
}

/** Formats whole milliseconds exactly, in a form that `durationIn` reads. */
export function formatDuration(ms: number): string {
  let text = ''
  let rest = ms
  for (const [unitMs, name] of units) {
    if (rest >= unitMs) text += `${Math.floor(rest / unitMs)}${name}`
    rest %= unitMs
  }
  return text || '0s'
}
