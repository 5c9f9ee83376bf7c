import path from 'node:path'
import { expect, it } from 'vitest'
import { commandOf } from '../../../jepsen-lite/report/command.ts'
import { introductionOf, summaryOf } from '../../../jepsen-lite/report/summary.ts'
import { workloads } from '../../../jepsen-lite/workloads/index.ts'
import { syntheticRun } from './synthetic.ts'

it('a run begins by naming its faults, and those that it leaves out', () => {
  const unavailable = [{ name: 'pause', why: 'there is no signal' }]
  const text = introductionOf(
    { settings: syntheticRun().settings, workload: workloads[0]!, nemeses: [], unavailable },
    'f',
  )
  expect(text).toContain("the workload 'queue' on 3 nodes for 60 s (seed 7), with these faults: kill, partition")
  expect(text).toContain("The fault 'pause' is left out: there is no signal")
})

it('the summary gives the verdict, the faults, the outcomes and the next steps in plain words', () => {
  const run = syntheticRun({ valid: true })
  const publishes = (type: string) =>
    run.history.filter((event) => event.f === 'publish' && event.type === type).length.toLocaleString('en-US')
  const text = summaryOf(run, 'results')
  expect(text).toMatch(/^VALID: every guarantee that this workload checks has held\.\n\n/)
  expect(text).toContain('kill: 3 times (kills: 4)\n  partition: 2 times (bytes dropped: 48,213)')
  expect(text).toContain(
    `publish: ${publishes('ok')} succeeded; ${publishes('fail')} failed without effect; ${publishes('info')} timed out`,
  )
  const event = { ...run.history.at(-1)!, process: 999, type: 'ok', f: 'lost' } as const
  expect(summaryOf({ ...run, history: [...run.history, event] }, 'results')).not.toContain('lost:')
  expect(text).toContain(`${path.join('results', 'report.html')}\nRepeat this run: ${commandOf(run.settings)}`)
})

it.each([
  [false, 'INVALID: a guarantee was violated.'],
  ['unknown', 'UNKNOWN: no violation was found, but the run is inconclusive.'],
] as const)('the summary of a run that is not valid (%s) begins with the reasons', (valid, headline) => {
  const run = syntheticRun({ valid })
  expect(summaryOf(run, 'results').split('\n', 2)).toEqual([headline, `  ${run.verdict.reasons[0]}`])
})
