import { expect, it } from 'vitest'
import { checkStream, type Row } from '../../../jepsen-lite/check/stream.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

const check = ({ history }: HistoryBuilder, groups: string[] = []) =>
  found(checkStream(history, { concurrency: 1, groups }))

/** Confirmed appends, one after the other. */
function appended(...rows: readonly Row[]): HistoryBuilder {
  const builder = new HistoryBuilder()
  for (const { offset, ...message } of rows) builder.did(0, 'append', message, { ...message, offset })
  return builder
}

function read(builder: HistoryBuilder, rows: readonly Row[], name = 'r', start = {}): HistoryBuilder {
  return builder.emit(name, 'reading', { offset: 0, ...start }).emit(name, 'messages', rows)
}

const [a, b, c] = [
  { offset: 0, id: 'a' },
  { offset: 1, id: 'b', key: 'k' },
  { offset: 2, id: 'c', key: 'k' },
] as const
const whole = () => read(appended(a, b, c), [a, b, c])

it.each([
  ['from an offset', [b, c], { offset: 1 }, good],
  ['of a key', [b, c], { key: 'k' }, good],
  ['that stops early', [a], {}, good],
  ['that leaves out an offset', [a, c], {}, bad('skipped')],
  ['that begins too late', [c], { offset: 1 }, bad('skipped')],
  ['that leaves out a message of its key', [c], { key: 'k' }, bad('skipped')],
  ['that goes back', [a, b, b], {}, bad('repeated')],
  ['that gets another key', [a], { key: 'k' }, bad('misrouted')],
  ['that sees another order', [a, { ...b, id: 'c' }, { ...c, id: 'b' }], {}, bad('forked')],
  ['that gets another body', [{ ...a, difference: 'its padding is missing' }], {}, bad('corrupt')],
])('judges a reader %s', (_, rows, start, verdict) => {
  expect(check(read(whole(), rows, 'second', start).drained())).toEqual(verdict)
})

it('finds a gap that all readers see', () => {
  expect(check(read(appended(a, c), [a, c]).drained())).toEqual(bad('skipped'))
})

it('finds a lost message, but only after the drain', () => {
  const builder = read(appended(a), [a]).did(0, 'publish', { id: 'p' })
  expect(check(builder)).toEqual({ valid: 'unknown', types: [] })
  expect(check(builder.drained())).toEqual(bad('lost'))
})

it('finds a message at another offset than the confirmed one, with another key, or at two offsets', () => {
  expect(check(read(appended({ ...a, offset: 5 }), [a]))).toEqual(bad('misplaced'))
  expect(check(read(appended(a), [{ ...a, key: 'k' }]))).toEqual(bad('misrouted'))
  expect(check(read(appended(a), [a, { ...a, offset: 1 }]))).toEqual(bad('duplicated'))
})

it('allows an indeterminate append to be stored or not, but no refused or unsent one', () => {
  const sent = () => new HistoryBuilder().invoke(1, 'append', { id: 'a' })
  expect(check(read(sent().info(1), [a]).drained())).toEqual(good)
  expect(check(read(sent().info(1), []).drained())).toEqual(good)
  expect(check(read(sent().fail(1), [a]))).toEqual(bad('unexpected'))
  expect(check(read(new HistoryBuilder(), [a]))).toEqual(bad('unexpected'))
})

it('finds a message before one that was confirmed earlier, unless their calls overlap', () => {
  const rows = [a, { offset: 1, id: 'p' }]
  const begun = () => new HistoryBuilder().invoke(1, 'publish', { id: 'p' })
  expect(check(read(begun().ok(1).did(0, 'publish', { id: 'a' }), rows))).toEqual(bad('reordered'))
  expect(check(read(begun().did(0, 'publish', { id: 'a' }).ok(1), rows).drained())).toEqual(good)
})

it.each([
  [1, good],
  [null, bad('unchecked')],
  [0, bad('unchecked')],
])('judges a second append of a key that won with the expected offset %s', (expectedOffset, verdict) => {
  const rows = [a, { ...b, expectedOffset: null }, { ...c, expectedOffset }]
  expect(check(read(appended(...rows), rows).drained())).toEqual(verdict)
})

it.each([
  ['the last offset of the key', 1, 2, good],
  ['the expected offset', 2, 2, bad('misjudged')],
  ['an offset that was replaced before', null, 1, bad('misjudged')],
  ['no offset', 1, null, bad('misjudged')],
  ['an offset of another key', null, 3, bad('misjudged')],
  ['an offset that was written later', null, 4, bad('misjudged')],
])('judges a conflict that names %s', (_, expectedOffset, actual, verdict) => {
  const [d, e] = [
    { offset: 3, id: 'd' },
    { offset: 4, id: 'e', key: 'k' },
  ] as const
  const call = { id: 'x', key: 'k', expectedOffset }
  const builder = appended(a, b, c, d).invoke(0, 'append', call)
  builder.fail(0, { ...call, actual }).did(0, 'append', e)
  expect(check(read(builder, [a, b, c, d, e]).drained())).toEqual(verdict)
})

it('finds a reader that ends before a message that was confirmed when it started', () => {
  const result = (isAtEnd: boolean) => ({ reader: 'short', isAtEnd })
  const ended = (isAtEnd: boolean) => read(whole().invoke(1, 'read'), [a, b], 'short').ok(1, result(isAtEnd))
  expect(check(ended(true))).toEqual(bad('stale'))
  expect(check(ended(false).drained())).toEqual(good)
  const meanwhile = read(appended(a).invoke(1, 'read').did(0, 'append', b), [a], 'short').ok(1, result(true))
  expect(check(read(meanwhile, [a, b]).drained())).toEqual(good)
})

it('finds a follower that fails, and a read whose messages are gone, but allows a timeout', () => {
  expect(check(whole().emit('r', 'failed', { error: 'Timeout: late' }))).toEqual(bad('interrupted'))
  const failedWith = (error: string) => {
    const builder = whole().invoke(1, 'read').fail(1)
    builder.history.push({ ...builder.history.pop()!, error })
    return check(builder.drained())
  }
  expect(failedWith('OffsetGone: removed')).toEqual(bad('interrupted'))
  expect(failedWith('Timeout: late')).toEqual(good)
})

it('requires each group to deliver each message, and to finish it once', () => {
  const of = (id: string, queue = 'g') => ({ consumer: queue, queue, id })
  const taken = () => whole().take(of('a')).take(of('b'))
  expect(check(taken().take(of('c')).drained(), ['g'])).toEqual(good)
  expect(check(taken().take(of('c', 'other')).drained(), ['g'])).toEqual(bad('missed'))
  expect(check(taken().deliver(of('c')).drained(), ['g'])).toEqual(bad('dropped'))
  expect(check(taken().take(of('b')))).toEqual(bad('repeated'))
  expect(check(taken().take(of('x')))).toEqual(bad('unexpected'))
})

it('requires a group to deliver an indeterminate append only if it was read before the drain', () => {
  const sent = () => new HistoryBuilder().invoke(1, 'append', { id: 'a' }).info(1)
  expect(check(read(sent(), [a]).drained(), ['g'])).toEqual(bad('missed'))
  expect(check(read(sent().drained(), [a]), ['g'])).toEqual(good)
})
