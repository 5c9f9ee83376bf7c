/**
 * The due times of a cron expression in a time zone. The library matches local times, which are written here like times
 * of UTC. Changes of the offset follow classic cron: with fixed hours, a repeated local time is due once, and a skipped
 * one at the end of the gap. An hour field that begins with `*` follows real time.
 */
import { Cron } from 'croner'
import { MeshError } from '../../wire/errors.ts'

const NEVER = Number.POSITIVE_INFINITY
const SECOND_MS = 1_000
/** No offset is larger, and no zone changes its offset twice within two days. */
const DAY_MS = 86_400_000
/** A date falls on the same day of the week again within 40 years. */
const HORIZON_MS = 41 * 365 * DAY_MS
/** These years begin on every day of the week, as leap years and as common years. */
const SAMPLE_YEARS = '2001-2028'
/** `sloppyRanges` accepts steps such as `5/15`. */
const OPTIONS = { utcOffset: 0, sloppyRanges: true }

/** By the name of the zone in lower case. Creating one is slow. */
const formats = new Map<string, Intl.DateTimeFormat>()

export class CronTimes {
  readonly #cron: Cron
  /** Undefined for UTC. */
  readonly #format: Intl.DateTimeFormat | undefined
  readonly #followsRealTime: boolean
  /** Without this check the library would search 400 years. */
  readonly #matchesAnyDate: boolean

  /** Throws MeshError Validation. */
  constructor(expression: string, timeZone: string) {
    this.#format = timeZone === 'UTC' ? undefined : formatOf(timeZone)
    const fields = expression.trim().split(/ +/)
    if (fields.length === 5) fields.unshift('0')
    const isNickname = fields.length === 1 && fields[0]!.startsWith('@')
    try {
      // The library takes a string with a colon for a single date.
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

  /** The first due time after `afterMs`. Infinity: none. */
  next(afterMs: number): number {
    if (!this.#matchesAnyDate) return NEVER
    try {
      const nextMs = this.#followsRealTime ? this.#nextByRealTime(afterMs) : this.#nextByLocalTime(afterMs)
      return nextMs > afterMs ? nextMs : NEVER
    } catch {
      // Expressions come from clients, and none may stop the leader.
      return NEVER
    }
  }

  /** The due time before the due time `atMs`, if the offset does not change between them. */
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
    // While local times are repeated, the latest one so far is that before the change.
    const changeMs = this.#changeIn(afterMs - DAY_MS, afterMs)
    const reachedMs = changeMs === undefined ? -NEVER : changeMs - 1 + this.#offsetAt(changeMs - 1)
    const localMs = this.#nextLocal(Math.max(reachedMs, afterMs + this.#offsetAt(afterMs)))
    if (localMs === NEVER) return NEVER
    const [byOldMs, byNewMs] = [localMs - this.#offsetAt(localMs - DAY_MS), localMs - this.#offsetAt(localMs + DAY_MS)]
    const firstMs = [byOldMs, byNewMs].find((ms) => ms + this.#offsetAt(ms) === localMs)
    return firstMs ?? this.#changeIn(byNewMs, byOldMs) ?? NEVER
  }

  #nextByRealTime(afterMs: number): number {
    for (let fromMs = afterMs; fromMs < afterMs + HORIZON_MS; ) {
      const offsetMs = this.#offsetAt(fromMs + 1)
      const nextMs = this.#nextLocal(fromMs + offsetMs) - offsetMs
      const endMs = Math.min(nextMs, fromMs + DAY_MS)
      const changeMs = this.#changeIn(fromMs + 1, endMs)
      if (changeMs === undefined && nextMs === endMs) return nextMs
      // Go on at the change with the new offset, or a day before the match.
      fromMs = changeMs === undefined ? Math.max(endMs, nextMs - DAY_MS) : changeMs - 1
    }
    return NEVER
  }

  #nextLocal(localMs: number): number {
    return this.#cron.nextRun(new Date(localMs))?.getTime() ?? NEVER
  }

  /** The first time up to `endMs` whose offset is not that of `startMs`, by binary search. */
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

  /** Local time minus UTC. */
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
    if (!formats.has(key)) formats.set(key, new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' }))
    return formats.get(key)!
  } catch {
    throw new MeshError('Validation', `'${timeZone}' is not a known time zone, such as 'Europe/Berlin'`)
  }
}
