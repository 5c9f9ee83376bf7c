import { describe, expect, it } from 'vitest'
import type { FaultReport, FaultTarget } from '../../../jepsen-lite/nemesis.ts'
import { Faults } from '../../../jepsen-lite/run/faults.ts'
import { Recorder } from '../../../jepsen-lite/run/recorder.ts'
import { awaitRecovery, recoveryTimesOf } from '../../../jepsen-lite/run/recovery.ts'
import type { ScheduledFault } from '../../../jepsen-lite/run/schedule.ts'
import { verdictOf } from '../../../jepsen-lite/run/verdict.ts'
import { eventually } from '../../support/eventually.ts'

const target = {} as FaultTarget
const report = (what: string, kills: number): FaultReport => ({ what, done: { kills } })

/** A fault that logs its steps. */
function fault(number: number, atMs: number, holdMs: number, log: string[], failing?: 'begin' | 'end'): ScheduledFault {
  const step = (name: 'begin' | 'end') => async (given: FaultTarget) => {
    expect(given).toBe(target)
    log.push(`${name} ${number}`)
    if (failing === name) throw new Error('too late')
    return report(`${name} ${number}`, 1)
  }
  const name = `fault ${number}`
  const made = { name, holdMs, begin: step('begin'), end: step('end') }
  return { number, atMs, holdMs, nemesis: 'kill', name, fault: made }
}

function faultsOf(schedule: readonly ScheduledFault[]) {
  const began = process.hrtime.bigint()
  const now = () => Number(process.hrtime.bigint() - began)
  const recorder = new Recorder(now)
  return { recorder, faults: new Faults(schedule, target, recorder, now) }
}

const never = new AbortController().signal
const timing = { durationMs: 1_000, recover: async () => ({ ms: 60_000 }) }

describe('faults', () => {
  it('begin at their time, last, end, may overlap, and are recorded in history and windows', async () => {
    const log: string[] = []
    const { faults, recorder } = faultsOf([fault(0, 20, 500, log), fault(1, 40, 10, log), fault(2, 1_000, 0, log)])
    await faults.run(never, timing)
    expect(log).toEqual(['begin 0', 'begin 1', 'end 1', 'end 0', 'begin 2', 'end 2'])
    expect(faults.active).toEqual([])
    expect(faults.windows.map(({ name, what, done }) => [name, what, done])).toEqual([
      ['fault 0', 'begin 0; end 0', { kills: 2 }],
      ['fault 1', 'begin 1; end 1', { kills: 2 }],
      ['fault 2', 'begin 2; end 2', { kills: 2 }],
    ])
    for (const [i, { from, to }] of faults.windows.entries()) {
      expect(from).toBeGreaterThanOrEqual([20, 40, 1_000][i]! * 1e6)
      expect(to - from).toBeGreaterThanOrEqual([500, 10, 0][i]! * 1e6)
    }
    expect(recorder.events.map(({ process, type, f }) => [process, type, f])).toEqual(
      Array.from({ length: 6 }, () => ['nemesis', 'info', 'kill']),
    )
  })

  it('end at once when the run stops, and no more begin', async () => {
    const log: string[] = []
    const { faults } = faultsOf([fault(0, 0, 60_000, log), fault(1, 60_000, 0, log)])
    const stop = new AbortController()
    const done = faults.run(stop.signal, timing)
    await eventually(() => faults.active.length > 0 || undefined, { what: 'the first fault holds' })
    expect(faults.active).toEqual(['fault 0'])
    stop.abort()
    await done
    expect(log).toEqual(['begin 0', 'end 0'])
  })

  it('are ended even if they could not begin, and report the error', async () => {
    const log: string[] = []
    const { faults, recorder } = faultsOf([fault(0, 0, 1, log, 'begin'), fault(1, 0, 1, log, 'end')])
    await faults.run(never, timing)
    expect(log.sort()).toEqual(['begin 0', 'begin 1', 'end 0', 'end 1'])
    expect(faults.windows.map(({ error }) => error)).toEqual([
      'fault 0 could not begin: too late',
      'fault 1 could not end: too late',
    ])
    expect(recorder.events.filter(({ error }) => error !== undefined)).toHaveLength(2)
  })
})

describe('a quiet period', () => {
  /** Two episodes. The recoveries are measured on a clock that the test sets. */
  async function afterFirstFault() {
    const log: string[] = []
    const clock = { ms: 0 }
    const now = () => clock.ms * 1e6
    const recorder = new Recorder(now)
    const { faults } = faultsOf([fault(0, 0, 0, log), fault(1, 1, 0, log)])
    const options = { history: recorder.events, operation: 'publish', timeoutMs: 60_000, now }
    recorder.invoke(9, { f: 'publish', value: null })
    const done = faults.run(never, { durationMs: 2, recover: (stopped) => awaitRecovery(options, stopped) })
    await eventually(() => faults.windows.length === 1)
    const operate = (ms: number, f: string, type: 'ok' | 'fail') => {
      recorder.invoke(0, { f, value: null })
      clock.ms = ms
      recorder.complete(0, { type })
    }
    return { log, faults, recorder, done, operate }
  }

  it('lasts until a publish has begun and succeeded, and its recovery time is reported', async () => {
    const { faults, recorder, done, operate } = await afterFirstFault()
    recorder.complete(9, { type: 'ok' })
    operate(1_000, 'away', 'ok')
    operate(2_000, 'publish', 'fail')
    operate(50_000, 'publish', 'ok')
    await eventually(() => faults.windows.length === 2)
    operate(50_300, 'publish', 'ok')
    expect(await done).toBeUndefined()
    expect(recoveryTimesOf(faults.windows)).toEqual({
      count: 2,
      medianMs: 300,
      longestMs: 50_000,
      longestAfter: 'fault 0',
    })
  })

  it.each([
    ['publish', false, 'unrecovered: no publish began and succeeded within 60 s after fault 0 (1 attempts)'],
    ['away', 'unknown', 'no publish began and succeeded within 60 s after fault 0 (0 attempts)'],
  ])('ends the faults at its time limit; after a failed %s the verdict is %s', async (f, valid, reason) => {
    const { log, faults, done, operate } = await afterFirstFault()
    operate(60_000, f, 'fail')
    const outage = { ...(await done)!, operation: 'publish' }
    expect(log).toEqual(['begin 0', 'end 0'])
    const check = { valid: true, anomalies: [], counts: {} }
    const verdict = verdictOf({ ...check, check, bite: [], faults: faults.windows, shortcomings: [], outage })
    expect(verdict).toMatchObject({ valid, reasons: [reason] })
  })

  it('is followed, once the time is up, only by episodes with a nemesis that has not run', async () => {
    const log: string[] = []
    const { faults } = faultsOf([
      fault(0, 0, 0, log),
      fault(1, 1, 0, log),
      { ...fault(2, 2, 0, log), nemesis: 'pause' },
    ])
    await faults.run(never, { durationMs: 0, recover: async () => ({ ms: 0 }) })
    expect(faults.windows.map(({ number }) => number)).toEqual([0, 2])
  })
})
