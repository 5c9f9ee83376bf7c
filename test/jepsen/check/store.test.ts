import { expect, it } from 'vitest'
import { checkStore, VALUE_STEP } from '../../../jepsen-lite/check/store.ts'
import type { Json } from '../../../jepsen-lite/history.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

type Result = readonly [f: string, value: { readonly [key: string]: Json }]

const [ONE, TWO] = [VALUE_STEP, 2 * VALUE_STEP]
const key = 'k'
const check = ({ history }: HistoryBuilder) => found(checkStore(history, { concurrency: 1, nodes: 3 }))
const get = (value: number | null, revision: number | null): Result => ['get', { value, revision }]
const nonlinearizable = bad('nonlinearizable')

/** Operations one after the other. One with `actual` fails with a conflict. */
function after(builder: HistoryBuilder, ...results: readonly Result[]): HistoryBuilder {
  for (const [f, value] of results) {
    builder.invoke(0, f)['actual' in value ? 'fail' : 'ok'](0, { key, ...value })
  }
  return builder
}

/** The key has the value ONE, with the revision 5. */
const written = (...results: readonly Result[]) =>
  after(new HistoryBuilder(), ['set', { value: ONE, revision: 5 }], ...results)
const second: Result = ['set', { value: TWO, revision: 8 }]
const increment: Result = ['increment', { sum: ONE + 1 }]
const deletion: Result = ['delete', {}]

it.each<[string, Result[], object]>([
  ['a get of the last value', [second, get(TWO, 8)], good],
  ['a get of a replaced value', [second, get(ONE, 5)], nonlinearizable],
  ['a get that finds nothing', [get(null, null)], nonlinearizable],
  ['a get with another revision', [get(ONE, 6)], nonlinearizable],
  ['a revision that falls', [['set', { value: TWO, revision: 4 }]], nonlinearizable],
  ['a set at the right revision', [['set', { value: TWO, ifRevision: 5, revision: 8 }]], good],
  ['a set at an old revision', [second, ['set', { value: 0, ifRevision: 5, revision: 9 }]], nonlinearizable],
  ['a second claim', [['set', { value: TWO, ifRevision: null, revision: 8 }]], nonlinearizable],
  ['a claim after a delete', [deletion, ['set', { value: TWO, ifRevision: null, revision: 8 }]], good],
  ['a delete at another revision', [['delete', { ifRevision: 4 }]], nonlinearizable],
  ['a value that returns after a delete', [deletion, get(ONE, 5)], nonlinearizable],
  ['a conflict', [['set', { value: TWO, ifRevision: 4, actual: 5 }], get(ONE, 5)], good],
  ['a conflict at the right revision', [['set', { value: TWO, ifRevision: 5, actual: 5 }]], nonlinearizable],
  ['a conflict that names an old revision', [second, ['delete', { ifRevision: 4, actual: 5 }]], nonlinearizable],
  ['an increment', [increment, get(ONE + 1, 7)], good],
  ['an increment after a delete', [deletion, ['increment', { sum: 1 }]], good],
  ['a lost increment', [increment, increment], nonlinearizable],
  ['an increment with two revisions', [increment, get(ONE + 1, 7), get(ONE + 1, 8)], nonlinearizable],
  ['an increment without a new revision', [increment, ['delete', { ifRevision: 5 }]], nonlinearizable],
  ['one revision for two keys', [['set', { key: 'other', value: TWO, revision: 5 }]], bad('forked')],
])('judges %s', (_, results, verdict) => {
  expect(check(written(...results).drained())).toEqual(verdict)
})

it('allows either value while a set is open', () => {
  const builder = after(written().invoke(1, 'set'), get(ONE, 5), get(TWO, 8))
  expect(check(builder.ok(1, { key, ...second[1] }).drained())).toEqual(good)
})

it('allows an indeterminate write to take effect late or never, but not twice, and no refused or unsent one', () => {
  const sent = () => written().invoke(1, 'increment').emit('writer 1', 'call', { key })
  expect(check(after(sent().info(1), get(ONE, 5)).drained())).toEqual(good)
  expect(check(after(sent().info(1), get(ONE, 5), get(ONE + 1, 6)).drained())).toEqual(good)
  expect(check(after(sent().info(1), get(ONE + 2, 7)))).toEqual(nonlinearizable)
  expect(check(after(sent().fail(1), get(ONE + 1, 6)))).toEqual(nonlinearizable)
  expect(check(after(sent().fail(1).invoke(1, 'increment').info(1), get(ONE + 1, 6)))).toEqual(nonlinearizable)
})

/** The watcher sees these changes, and then the drain finds the final entry, and writes the revision 20. */
function watched(builder: HistoryBuilder, changes: readonly Result[], [, final]: Result): HistoryBuilder {
  for (const [, change] of changes) builder.emit('w', 'change', { key, ...change })
  return builder.did(0, 'drain', null, { watcher: 'w', revision: 20, entries: [{ key, ...final }] })
}

it.each([
  ['sees each value', [get(ONE, 5), get(TWO, 8)], good],
  ['misses a replaced value', [get(TWO, 8)], good],
  ['misses the last value', [get(ONE, 5)], bad('stale')],
  ['sees nothing', [], bad('stale')],
  ['sees a value twice', [get(TWO, 8), get(TWO, 8)], bad('reordered')],
  ['sees another value at a revision', [get(TWO, 5), get(TWO, 8)], bad('forked')],
  ['sees a value that nobody set', [get(3 * VALUE_STEP, 6), get(TWO, 8)], bad('unexpected')],
  ['sees an increment that nobody sent', [get(ONE + 1, 6), get(TWO, 8)], bad('unexpected')],
  ['sees a deletion that nobody sent', [get(null, 6), get(TWO, 8)], bad('unexpected')],
])('judges a watcher that %s', (_, changes, verdict) => {
  expect(check(watched(written(second), changes, get(TWO, 8)))).toEqual(verdict)
})

it('requires a watcher to see the deletion of a key only if it saw a value', () => {
  const deleted = (...changes: Result[]) => check(watched(written(deletion), changes, get(null, null)))
  expect(deleted()).toEqual(good)
  expect(deleted(get(ONE, 5), get(null, 6))).toEqual(good)
  expect(deleted(get(ONE, 5))).toEqual(bad('stale'))
})

it('finds a write that only the drain misses', () => {
  expect(check(watched(written(second), [get(ONE, 5)], get(ONE, 5)))).toEqual(nonlinearizable)
})

it('finds a watcher that fails, and decides nothing without a drain', () => {
  expect(check(written().emit('w', 'failed', { error: 'OffsetGone: forgotten' }))).toEqual(bad('interrupted'))
  expect(check(written())).toEqual({ valid: 'unknown', types: [] })
})
