import { expect, it } from 'vitest'
import { Bindings } from '../../../jepsen-lite/check/bindings.ts'
import { operationsOf } from '../../../jepsen-lite/check/operations.ts'
import { HistoryBuilder } from './history-builder.ts'

const A = { pattern: 'a.*' }
const bindings = (builder: HistoryBuilder) => new Bindings(operationsOf(builder.history))

it('is yes from the confirmation of a bind to the invocation of an unbind', () => {
  const bound = bindings(new HistoryBuilder().wait(1).did(0, 'bind', A).did(0, 'publish', {}).did(0, 'unbind', A))
  // 0 bind, 1 ok, 2 publish, 3 ok, 4 unbind, 5 ok
  expect(bound.during('a.b', 2, 3)).toBe('yes')
  expect(bound.during('b.b', 2, 3)).toBe('no')
  expect(bound.during('a.b', 6, 7)).toBe('no')
  expect(bound.during('a.b', -1, -1)).toBe('no')
})

it('is unknown while a bind or an unbind is in progress', () => {
  const bound = bindings(new HistoryBuilder().did(0, 'bind', A).did(0, 'unbind', A))
  expect(bound.during('a.b', 0.5, 0.7)).toBe('unknown')
  expect(bound.during('a.b', 1.5, 2.5)).toBe('unknown')
  expect(bound.during('a.b', 0, 9)).toBe('unknown')
  expect(bound.during('a.b', 1.5, 1.7)).toBe('yes')
})

it('does not change after a failed bind, and is unknown after a bind with an unknown result', () => {
  const failed = bindings(new HistoryBuilder().invoke(0, 'bind', A).fail(0))
  expect(failed.during('a.b', 2, 3)).toBe('no')
  const unknown = bindings(new HistoryBuilder().invoke(0, 'bind', A).info(0))
  expect(unknown.during('a.b', 2, 3)).toBe('unknown')
})

it('stays yes if a bound pattern is bound again', () => {
  const bound = bindings(new HistoryBuilder().did(0, 'bind', A).invoke(0, 'bind', A).info(0))
  expect(bound.during('a.b', 2, Number.POSITIVE_INFINITY)).toBe('yes')
})

it('is yes if any of several patterns is bound', () => {
  const builder = new HistoryBuilder().did(0, 'bind', A).did(0, 'bind', { pattern: '*.b' }).did(0, 'unbind', A)
  expect(bindings(builder).during('a.b', 3.5, 9)).toBe('yes')
  expect(bindings(builder).during('a.c', 3.5, 9)).toBe('unknown')
  expect(bindings(builder).during('a.c', 6, 9)).toBe('no')
})
