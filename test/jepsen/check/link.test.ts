import { expect, it } from 'vitest'
import { checkLink } from '../../../jepsen-lite/check/link/check.ts'
import { HistoryBuilder } from './history-builder.ts'

it.each([
  ['12 3', null, []],
  ['1 3', null, ['lost']],
  ['122 3', null, ['duplicated']],
  ['12 34', null, ['unexpected']],
  ['21 3', null, ['reordered']],
  ['1 23', null, ['reordered']],
  ['12 3', 'rolled back', ['interrupted']],
])('the copy %s of the partitions 12 3, with the problem %s, has the anomalies %j', (copy, problem, types) => {
  const partitionsOf = (text: string) => text.split(' ').map((ids) => [...ids].map(Number))
  const drained = { source: partitionsOf('12 3'), copy: partitionsOf(copy), problem }
  const { valid, anomalies } = checkLink(new HistoryBuilder().invoke(0, 'drain').ok(0, drained).history)
  expect([valid, anomalies.map(({ type }) => type)]).toEqual([types.length === 0, types])
})
