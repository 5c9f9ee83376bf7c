import { describe, expect, it } from 'vitest'
import type { Event } from '../../../jepsen-lite/history.ts'
import { type CoverageInput, countsOf, shortfallsOf } from '../../../jepsen-lite/run/coverage.ts'
import type { FaultWindow } from '../../../jepsen-lite/run/result.ts'

const S = 1e9
const END = 70

function fault(name: string, from: number, to: number): FaultWindow {
  return { number: 0, nemesis: 'kill', name, from: from * S, to: to * S, what: '', done: {} }
}

/**
 * Successful publishes of a tenth of a second each, `perSecond` of them in each second for which `when` returns true.
 */
function publishes(perSecond: number, when: (second: number) => boolean): Event[] {
  const history: Event[] = []
  const add = (time: number, type: Event['type']) =>
    history.push({ index: history.length, time, process: 0, type, f: 'publish', value: null })
  for (let i = 0; i < END * perSecond; i++) {
    const second = i / perSecond
    if (!when(second)) continue
    add(second * S, 'invoke')
    add((second + 0.1) * S, 'ok')
  }
  return history
}

/** Quiet periods: 0–5, 10–14, 16–18 and 30–34 s, and 65–70 s before the heal. */
const faults = [
  fault('kill a', 5, 10),
  fault('kill b', 14, 16),
  fault('kill c', 18, 30),
  fault('kill d', 20, 22),
  fault('kill e', 34, 65),
]
const workload = { minSuccesses: { publish: 60 } }

function input(change: Partial<CoverageInput> = {}): CoverageInput {
  return { history: publishes(2, () => true), workload, from: 0, to: END * S, faults, ...change }
}

const within = (from: number, to: number) => (second: number) => second >= from && second < to

describe('the shortfall of a run', () => {
  it('is empty if enough operations succeeded under faults', () => {
    expect(shortfallsOf(input())).toEqual([])
  })

  it('is reported if the minimum was reached only before the first fault and after the last one', () => {
    const isQuiet = (second: number) => within(0, 4.9)(second) || within(65, 70)(second)
    const history = [...publishes(60, isQuiet), ...publishes(1, within(10, 14)), ...publishes(1, within(30, 34))]
    expect(shortfallsOf(input({ history }))).toEqual([
      'only 8 of at least 60 publish succeeded under faults, in 60.0 s: run longer, with --seconds',
    ])
  })

  it('is measured over the whole time when there are no faults', () => {
    expect(shortfallsOf(input({ faults: [], history: publishes(1, () => true) }))).toEqual([])
    const few = publishes(1, (second) => second % 2 === 0)
    expect(shortfallsOf(input({ faults: [], history: few }))).toEqual([
      'only 35 of at least 70 publish succeeded, in 70.0 s: run longer, with --seconds',
    ])
  })

  it("counts consumers' events too, but only successes", () => {
    const events = (process: number | string, type: Event['type']): Event[] =>
      Array.from({ length: 60 }, (_, i) => ({ index: i, time: 20 * S, process, type, f: 'settled', value: null }))
    const minSuccesses = { settled: 60 }
    const history = input().history
    const settled = (more: Event[]) =>
      input({ history: [...history, ...more], workload: { ...workload, minSuccesses } })
    expect(shortfallsOf(settled(events('c1', 'ok')))).toEqual([])
    for (const more of [events(1, 'info'), events(1, 'fail'), events(1, 'invoke'), []]) {
      expect(shortfallsOf(settled(more))).toEqual([expect.stringContaining('only 0 of at least 60 settled')])
    }
  })

  it('asks for no successes during the recoveries between the faults', () => {
    const history = publishes(1, (second) => !within(10, 14)(second))
    expect(shortfallsOf(input({ history }))).toHaveLength(1)
    expect(shortfallsOf(input({ history, faults: faults.with(0, { ...faults[0]!, recoveryMs: 4_000 }) }))).toEqual([])
  })
})

it('counts operations by outcome, without invocations and faults', () => {
  const event = (process: number | string, type: Event['type'], f: string): Event => {
    return { index: 0, time: 0, process, type, f, value: null }
  }
  const history = [
    event(1, 'invoke', 'publish'),
    event(1, 'ok', 'publish'),
    event(1, 'invoke', 'publish'),
    event(1, 'info', 'publish'),
    event('c1', 'ok', 'deliver'),
    event('nemesis', 'info', 'kill'),
  ]
  expect(countsOf(history)).toEqual({ 'ok.publish': 1, 'info.publish': 1, 'ok.deliver': 1 })
})
