import { expect, it } from 'vitest'
import { checkFlows } from '../../../jepsen-lite/check/flows/check.ts'
import type { Operation } from '../../../jepsen-lite/history.ts'
import { Recorder } from '../../../jepsen-lite/run/recorder.ts'

const child = { job: 'child', rejects: false, continues: false, children: [] }
const tree = { ...child, job: 'parent', children: [child] }
const childRun = { job: 'child', message: 'm2', result: 'r', results: [] }
const parentRun = { job: 'parent', message: 'm1', result: 'p', results: ['r'] }

it.each([
  [3, []],
  [4, ['unexpected']],
])('judges %i runs of a job after its flow was cancelled', (runs, expected) => {
  let time = 0
  const recorder = new Recorder(() => ++time)
  recorder.invoke(0, { f: 'flow', value: tree })
  recorder.complete(0, { type: 'ok' })
  recorder.invoke(0, { f: 'cancel', value: { job: 'parent' } })
  recorder.complete(0, { type: 'ok', value: { job: 'parent', removed: true } })
  for (let i = 0; i < runs; i++) recorder.emit('0 worker', 'run', childRun)
  expect(checkFlows(recorder.events, { concurrency: 1 }).anomalies.map(({ type }) => type)).toEqual(expected)
})

it.each([
  ['a parent after its child', [childRun, parentRun], []],
  ['a parent before its child', [parentRun, childRun], ['premature']],
  ['a result that no child has returned', [childRun, { ...parentRun, results: ['x'] }], ['premature']],
  ['a parent that never runs', [childRun], ['stuck']],
  ['a job with two ids', [childRun, { ...childRun, message: 'm4' }, parentRun], ['duplicated']],
])('judges %s', (_, runs, expected) => {
  let time = 0
  const recorder = new Recorder(() => ++time)
  const did = (operation: Operation) => {
    recorder.invoke(0, operation)
    recorder.complete(0, { type: 'ok' })
  }
  did({ f: 'flow', value: tree })
  for (const run of runs) recorder.emit('0 worker', 'run', run)
  did({ f: 'drain', value: null })
  expect(checkFlows(recorder.events, { concurrency: 1 }).anomalies.map(({ type }) => type)).toEqual(expected)
})
