import { expect, it } from 'vitest'
import { WriteScheduler } from '../../../node/base/write-scheduler.ts'

const MIB = 1024 * 1024

function scheduler() {
  const deferred: (() => void)[] = []
  const writes = new WriteScheduler({ defer: (callback) => void deferred.push(callback) })
  const nextTurn = () => {
    for (const callback of deferred.splice(0)) callback()
  }
  return { writes, deferred, nextTurn }
}

it('Writes run at once until the budget of a turn is spent, and then in their order in later turns', () => {
  const { writes, deferred, nextTurn } = scheduler()
  const done: number[] = []
  for (let i = 0; i < 10; i++) {
    writes.whenRoom(() => {
      done.push(i)
      writes.spend(MIB)
    })
  }
  expect(done).toEqual([0, 1, 2, 3])
  nextTurn()
  expect(done).toHaveLength(8)
  nextTurn()
  expect(done).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
  nextTurn()
  expect(deferred).toEqual([])
})

it('A few writes in each turn never wait, and rarely need a callback', () => {
  const { writes, deferred, nextTurn } = scheduler()
  let callbacks = 0
  for (let turn = 0; turn < 1_024; turn++) {
    expect(writes.hasRoom).toBe(true)
    writes.spend(8 * 1024)
    callbacks += deferred.length
    nextTurn()
  }
  expect(callbacks).toBe(4)
})

it('A long job takes turns with the writes that wait', () => {
  const { writes, nextTurn } = scheduler()
  const done: unknown[] = []
  function* steps() {
    for (let i = 0; i < 3; i++) {
      done.push(i)
      yield 4 * MIB
    }
  }
  writes.run(steps())
  writes.whenRoom(() => done.push('other'))
  for (let i = 0; i < 4; i++) nextTurn()
  expect(done).toEqual([0, 1, 'other', 2])
})
