import { describe, expect, it } from 'vitest'
import { Calendar } from '../../node/replica/calendar.ts'
import type { MissedPolicy, ScheduleRule } from '../../wire/model/schedule.ts'
import { finish } from '../machine/support/listings.ts'

const timeZone = 'Europe/Berlin'
const at = (time: string) => Date.parse(`2027-${time}Z`)
const text = (ms: number) => new Date(ms).toISOString().slice(5, 19)

function runsOf(rule: ScheduleRule, after: string, count: number): string[] {
  const calendar = new Calendar(rule)
  let ms = at(after)
  return Array.from({ length: count }, () => {
    ms = calendar.next(ms)
    return text(ms).slice(0, -3)
  })
}

describe('the due times of a cron expression', () => {
  it('have a time that occurs twice once, wherever the count begins, and a skipped time after the gap', () => {
    const rule = { cron: '30 2 * * *', timeZone }
    expect(runsOf(rule, '10-30T12:00', 2)).toEqual(['10-31T00:30', '11-01T01:30'])
    expect(runsOf(rule, '10-31T01:10', 1)).toEqual(['11-01T01:30'])
    expect(runsOf(rule, '03-27T12:00', 2)).toEqual(['03-28T01:00', '03-29T00:30'])
  })

  it('go on through the repeated hour if the expression names every hour', () => {
    const runs = runsOf({ cron: '0 * * * *', timeZone }, '10-30T23:30', 3)
    expect(runs).toEqual(['10-31T00:00', '10-31T01:00', '10-31T02:00'])
  })

  it.each([
    ['30 2,14 * * *', '10-30T23:50', ['10-31T00:30', '10-31T13:30']],
    ['0,30 2 * * *', '10-30T23:50', ['10-31T00:00', '10-31T00:30', '11-01T01:00']],
    ['*/30 2 * * *', '10-31T01:10', ['11-01T01:00']],
    ['0 2,3 * * *', '10-30T23:50', ['10-31T00:00', '10-31T02:00']],
    ['30 1-3 * * *', '10-30T23:00', ['10-30T23:30', '10-31T00:30', '10-31T02:30']],
    ['30 2,14 * * *', '03-27T23:00', ['03-28T01:00', '03-28T12:30']],
    ['0,30 2 * * *', '03-27T23:00', ['03-28T01:00', '03-29T00:00']],
    ['0 2,3 * * *', '03-27T23:00', ['03-28T01:00', '03-29T00:00']],
    ['30 1-3 * * *', '03-27T23:00', ['03-28T00:30', '03-28T01:00', '03-28T01:30']],
    ['30 */2 * * *', '03-27T23:00', ['03-27T23:30', '03-28T02:30']],
    ['30 */2 31 10 *', '01-01T00:00', ['10-30T22:30', '10-31T00:30', '10-31T01:30', '10-31T03:30']],
    ['@hourly', '10-30T23:30', ['10-31T00:00', '10-31T01:00', '10-31T02:00']],
    ['0/5 * * * *', '06-01T00:51', ['06-01T00:55', '06-01T01:00']],
    ['5/15 * * * *', '06-01T00:36', ['06-01T00:50', '06-01T01:05']],
  ])('of %s after %s are those of classic cron', (cron, after, runs) => {
    expect(runsOf({ cron, timeZone }, after, runs.length)).toEqual(runs)
  })

  it('are found if they are decades apart, and not if they are always skipped', () => {
    const next = (cron: string, zone: string) => new Calendar({ cron, timeZone: zone }).next(at('01-01T00:00'))
    expect(next('0 0 29 2 +MON', 'UTC')).toBe(Date.parse('2044-02-29'))
    expect(next('0 0 0 1 * +1#5', timeZone)).toBe(Number.POSITIVE_INFINITY)
    expect(next('0 */24 * 3 SUN#2', 'America/Havana')).toBe(Number.POSITIVE_INFINITY)
  })

  it('are those of UTC by default, and may end', () => {
    expect(runsOf({ cron: '@daily' }, '06-01T12:00', 1)).toEqual(['06-02T00:00'])
    expect(new Calendar({ cron: '0 0 30 2 *' }).next(at('01-01T00:00'))).toBe(Number.POSITIVE_INFINITY)
  })

  it.each([
    [{ cron: '61 * * * *' }, "'61 * * * *' is not a valid cron expression: Invalid value for minute: 61"],
    [{ cron: '2027-01-01T00:00:00' }, 'for a single run, publish with deliverAt'],
    [{ cron: '* * * * *', timeZone: 'Europe/Atlantis' }, "'Europe/Atlantis' is not a known time zone"],
    [{ cron: '* * * * *', everyMs: 1000 }, 'either cron or everyMs'],
    [{ cron: '0 0 0 1 * +1#5 1-9999' }, 'five fields, or six'],
    [{ everyMs: 99 }, 'everyMs is not a whole number from 100'],
  ])('are refused for %j', (rule, message) => {
    expect(() => new Calendar(rule)).toThrow(message)
    expect(Calendar.of(rule)).toBeUndefined()
  })
})

describe('the run after a pause', () => {
  const runFor = (rule: ScheduleRule, due: string, now: string, missed: MissedPolicy) =>
    text(finish(new Calendar(rule).runFor(at(due), at(now), missed)))

  it.each([{ cron: '* * * * *' }, { everyMs: 60_000 }])('follows the policy for %j', (rule) => {
    const runsAt = (now: string) =>
      (['last', 'all', 'none'] as const).map((missed) => runFor(rule, '06-01T00:00', now, missed))
    expect(runsAt('06-01T00:00:10')).toEqual(Array(3).fill('06-01T00:00:00'))
    expect(runsAt('06-01T00:00:11')).toEqual(['06-01T00:00:00', '06-01T00:00:00', '06-01T00:01:00'])
    expect(runsAt('06-01T00:05:30')).toEqual(['06-01T00:05:00', '06-01T00:00:00', '06-01T00:06:00'])
    expect(runsAt('06-01T00:05:03')).toEqual(['06-01T00:05:00', '06-01T00:00:00', '06-01T00:05:00'])
    // The latest 1,000 minutes.
    expect(runsAt('12-01T16:39:30')).toEqual(['12-01T16:39:00', '12-01T00:00:00', '12-01T16:40:00'])
  })

  it('is a due time also when the pause ends in the repeated hour', () => {
    const rule = { cron: '30 2 * * *', timeZone }
    expect(runFor(rule, '10-28T00:30', '10-31T01:45', 'last')).toBe('10-31T00:30:00')
    expect(runFor(rule, '10-28T00:30', '11-02T12:00', 'all')).toBe('10-28T00:30:00')
  })
})
