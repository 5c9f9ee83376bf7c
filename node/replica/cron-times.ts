/**
 * The due times of a cron expression in a time zone. The cron library is given local times as if they were UTC. Changes
 * of the UTC offset are handled as in classic cron. If the expression has fixed hours, a local time that occurs twice
 * is due once, and a local time that is skipped is due at the end of the gap. If the hour field begins with `*`, the
 * schedule follows real time.
 */
import { Cron } from 'croner'
import { MeshError } from '../../wire/errors.ts'

const NEVER = Number.POSITIVE_INFINITY
const SECOND_MS = 1_000
/** One day. No UTC offset is larger than this, and no zone changes its offset twice within two days. */
const DAY_MS = 86_400_000
/** How far ahead to search for a due time. Any date falls on the same day of the week again within 40 years. */
const HORIZON_MS = 41 * 365 * DAY_MS
/**
 * The years in which an expression is tested for matching any date at all. They include every possible calendar: a leap
 * year and a common year that begin on each day of the week.
 */
const SAMPLE_YEARS = '2001-2028'
/** The options for the cron library: it treats all times as UTC, and `sloppyRanges` accepts steps such as `5/15`. */
const OPTIONS = { utcOffset: 0, sloppyRanges: true }

/** A cache of date formatters by the lower-case name of their zone, since creating a formatter is slow. */
const formats = new Map<string, Intl.DateTimeFormat>()

export class CronTimes {
  readonly #cron: Cron
  /** The formatter that yields the zone's UTC offset. Undefined for UTC. */
  readonly #format: Intl.DateTimeFormat | undefined
  readonly #followsRealTime: boolean
  /**
   * False if the cron expression can never match, as for February 30. The cron library would search 400 years for it.
   */
  readonly #matchesAnyDate: boolean

  /** Throws MeshError `Validation` if the cron expression is invalid or the time zone is unknown. */
  constructor(expression: string, timeZone: string) {
    this.#format = timeZone === 'UTC' ? undefined : formatOf(timeZone)
    const fields = expression.trim().split(/ +/)
    if (fields.length === 5) fields.unshift('0')
    const isNickname = fields.length === 1 && fields[0]!.startsWith('@')
    try {
      // The library would interpret a string with a colon as a single date.
      if (expression.includes(':')) throw new Error('for a single run, publish with deliverAt')
      if (!isNickname && fields.length !== 6) throw new Error('it needs five fields, or six with seconds first')
      this.#cron = new Cron(expression, OPTIONS)
      this.#matchesAnyDate =
        isNickname || new Cron(`${fields.join(' ')} ${SAMPLE_YEARS}`, OPTIONS).nextRun(new Date(0)) !== null
    } catch (error) {
      const reason = (error as Error).message.replace(/^CronPattern: /, '')
      throw new MeshError('Validation', `'${expression}' is not a valid cron expression: ${reason}`)
    }
    this.#followsRealTime = isNickname ? /^@hourly$/i.test(fields[0]!) : /^[*?]/.test(fields[2]!)
  }

  /** Returns the first due time after `afterMs`, or Infinity if there is none. */
  next(afterMs: number): number {
    if (!this.#matchesAnyDate) return NEVER
    try {
      const nextMs = this.#followsRealTime ? this.#nextByRealTime(afterMs) : this.#nextByLocalTime(afterMs)
      return nextMs > afterMs ? nextMs : NEVER
    } catch {
      // Expressions come from clients, so an error of the library must not stop the leader.
      return NEVER
    }
  }

  /**
   * Guesses which due time precedes the due time `atMs`. The guess may be wrong if the UTC offset changes in between.
   */
  guessPrevious(atMs: number): number | undefined {
    try {
      const offsetMs = this.#offsetAt(atMs)
      const [local] = this.#cron.previousRuns(1, new Date(atMs + offsetMs))
      return local && local.getTime() - offsetMs
    } catch {
      return undefined
    }
  }

  #nextByLocalTime(afterMs: number): number {
    // If the zone's clocks were set back in the last day, search from the local time just before that change, so that a
    // local time that occurs twice is not due again.
    const changeMs = this.#changeIn(afterMs - DAY_MS, afterMs)
    const reachedMs = changeMs === undefined ? -NEVER : changeMs - 1 + this.#offsetAt(changeMs - 1)
    const localMs = this.#nextLocal(Math.max(reachedMs, afterMs + this.#offsetAt(afterMs)))
    if (localMs === NEVER) return NEVER
    const [byOldMs, byNewMs] = [localMs - this.#offsetAt(localMs - DAY_MS), localMs - this.#offsetAt(localMs + DAY_MS)]
    const firstMs = [byOldMs, byNewMs].find((ms) => ms + this.#offsetAt(ms) === localMs)
    return firstMs ?? this.#changeIn(byNewMs, byOldMs) ?? NEVER
  }

  #nextByRealTime(afterMs: number): number {
    for (let fromMs = afterMs; fromMs < afterMs + HORIZON_MS;) {
      const offsetMs = this.#offsetAt(fromMs + 1)
      const nextMs = this.#nextLocal(fromMs + offsetMs) - offsetMs
      const endMs = Math.min(nextMs, fromMs + DAY_MS)
      const changeMs = this.#changeIn(fromMs + 1, endMs)
      if (changeMs === undefined && nextMs === endMs) return nextMs
      // If the time zone's UTC offset has changed in the period just searched, continue from that change. Otherwise
      // skip ahead to a day before the next time that matches the cron expression.
      fromMs = changeMs === undefined ? Math.max(endMs, nextMs - DAY_MS) : changeMs - 1
    }
    return NEVER
  }

  #nextLocal(localMs: number): number {
    return this.#cron.nextRun(new Date(localMs))?.getTime() ?? NEVER
  }

  /**
   * Returns the first time up to `endMs` whose UTC offset differs from the offset at `startMs`, by binary search.
   * Undefined if the offset at `endMs` is the same.
   */
  #changeIn(startMs: number, endMs: number): number | undefined {
    const offsetMs = this.#offsetAt(startMs)
    if (this.#offsetAt(endMs) === offsetMs) return undefined
    let [before, after] = [Math.floor(startMs / SECOND_MS), Math.floor(endMs / SECOND_MS)]
    while (after - before > 1) {
      const middle = Math.floor((before + after) / 2)
      if (this.#offsetAt(middle * SECOND_MS) === offsetMs) before = middle
      else after = middle
    }
    return after * SECOND_MS
  }

  /** Returns the time zone's UTC offset (local time minus UTC) at the instant `ms`, in milliseconds. */
  #offsetAt(ms: number): number {
    const [, sign, hours, minutes, seconds = 0] =
      /GMT(.)(\d+):(\d+)(?::(\d+))?/.exec(this.#format?.format(ms) ?? '') ?? []
    if (sign === undefined) return 0
    return (sign === '+' ? SECOND_MS : -SECOND_MS) * (3_600 * Number(hours) + 60 * Number(minutes) + Number(seconds))
  }
}

function formatOf(timeZone: string): Intl.DateTimeFormat {
  const key = timeZone.toLowerCase()
  try {
    return formats.getOrInsertComputed(
      key,
      () => new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' }),
    )
  } catch {
    throw new MeshError('Validation', `'${timeZone}' is not a known time zone, such as 'Europe/Berlin'`)
  }
}
