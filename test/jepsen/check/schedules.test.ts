import { expect, it } from 'vitest'
import { checkSchedules } from '../../../jepsen-lite/check/schedules.ts'
import { found, good, HistoryBuilder } from './history-builder.ts'

const definition = { id: 1, periodMs: 100, missed: 'all' }
const check = ({ history }: HistoryBuilder) => found(checkSchedules(history, { concurrency: 1, nodes: 3 }))
const invalid = (type: string) => ({ valid: false, types: [type] })
const scheduled = (missed = 'all') => new HistoryBuilder().did(0, 'schedule', { ...definition, missed })

/** Delivers and acknowledges runs, given as the message's id and its due time. */
function withRuns(builder: HistoryBuilder, runs: Readonly<Record<string, number>>, wallMs = 10_000): HistoryBuilder {
  for (const [message, scheduledForMs] of Object.entries(runs)) {
    const which = { queue: 'q', message, attempt: 1 }
    builder.emit('c', 'deliver', { ...which, id: 1, topic: 'q', scheduledForMs, wallMs })
    builder.emit('c', 'settle', { ...which, as: 'ack' }).emit('c', 'settled', which)
  }
  return builder
}

it.each([
  ['one run for each due time, in any order', { 'a-2': 230, 'a-1': 130, 'a-3': 330 }, good],
  ['two runs for one due time', { 'a-1': 130, 'a-2': 130 }, invalid('duplicated')],
  ['a due time without a run', { 'a-1': 130, 'a-2': 330 }, invalid('skipped')],
  ['a run that no consumer got', { 'a-1': 130, 'a-3': 330 }, invalid('lost')],
  ['a due time that has moved', { 'a-1': 130, 'a-2': 250 }, invalid('untimely')],
  ['a due time before the last one', { 'a-1': 230, 'a-2': 130 }, invalid('reordered')],
  ['a run before its time', { 'a-1': 10_130 }, invalid('premature')],
  ['a schedule that was created twice', { 'a-1': 130, 'b-1': 250 }, invalid('restarted')],
])('judges %s', (_, runs, verdict) => {
  expect(check(withRuns(scheduled(), runs).drained())).toEqual(verdict)
})

it('allows gaps if missed runs are not wanted, or if more were missed than are made up for', () => {
  expect(check(withRuns(scheduled('last'), { 'a-1': 130, 'a-2': 330 }).drained())).toEqual(good)
  expect(check(withRuns(scheduled(), { 'a-1': 130, 'a-2': 330 }, 100_300).drained())).toEqual(good)
})

it('allows gaps and early runs under wrong clocks, but no second run', () => {
  const underClocks = (runs: Record<string, number>) =>
    check(withRuns(scheduled().emit('nemesis', 'clock'), runs).drained())
  expect(underClocks({ 'a-1': 130, 'a-2': 9_000_130 })).toEqual(good)
  expect(underClocks({ 'a-1': 130, 'a-2': 130 })).toEqual(invalid('duplicated'))
})

it('misses a last run that the cluster has reported, but only after the drain', () => {
  const builder = withRuns(scheduled(), { 'a-1': 130 }).emit('reader', 'ran', { id: 1, message: 'a-2' })
  expect(check(builder)).toEqual({ valid: 'unknown', types: [] })
  expect(check(builder.drained())).toEqual(invalid('lost'))
})

it('finds runs after a removal, unless an indeterminate call may have set the schedule again', () => {
  const removed = (builder: HistoryBuilder) => builder.did(0, 'unschedule', { id: 1 }, { id: 1, wallMs: 150 })
  expect(check(withRuns(removed(scheduled()), { 'a-1': 130, 'a-2': 230 }).drained())).toEqual(invalid('revived'))
  const late = removed(scheduled().invoke(1, 'schedule', definition).info(1))
  expect(check(withRuns(late, { 'a-1': 130, 'b-1': 450 }).drained())).toEqual(good)
})

it('finds runs of a schedule that was refused', () => {
  const refused = new HistoryBuilder().invoke(0, 'schedule', definition).fail(0)
  expect(check(withRuns(refused, { 'a-1': 130 }).drained())).toEqual(invalid('unexpected'))
})
