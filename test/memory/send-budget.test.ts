/** Which clients wait, and which listeners are disconnected, while the node's budget for unsent bytes is full. */
import { expect, it } from 'vitest'
import { SendBudget, SendShare } from '../../node/base/send-budget.ts'

const MIB = 2 ** 20

function setUp() {
  const deferred: (() => void)[] = []
  let nowMs = 0
  const budget = new SendBudget({
    now: () => nowMs,
    setTimer: () => () => {},
    defer: (call) => void deferred.push(call),
  })
  const dropped: string[] = []
  const shares = new Map<string, SendShare>()
  const hold = (name: string, mib: number) => {
    if (!shares.has(name)) shares.set(name, new SendShare(budget))
    shares.get(name)!.set(mib * MIB)
    return shares.get(name)!
  }
  /** Broadcasts at this time to listeners that then have so many MiB unsent, and returns all that were dropped so far. */
  const broadcast = (atMs: number, listeners: Record<string, number>, flush = () => {}) => {
    nowMs = atMs
    for (const [name, mib] of Object.entries(listeners)) budget.pushed(hold(name, mib), () => dropped.push(name))
    deferred.push(flush)
    while (deferred.length > 0) deferred.shift()!()
    return dropped
  }
  return { budget, hold, broadcast }
}

it('lowers the limit of each client only while it is full', () => {
  const { budget, hold } = setUp()
  hold('worker', 127)
  expect(budget.limit(16 * MIB)).toBe(16 * MIB)
  hold('other', 1)
  expect(budget.limit(16 * MIB)).toBe(64 * 1024)
  hold('other', 0)
  expect([budget.limit(16 * MIB), budget.bytes]).toEqual([16 * MIB, 127 * MIB])
})

it('drops the listeners with the most, until it is no longer full', () => {
  const { budget, broadcast } = setUp()
  const listeners = { a: 28, b: 31, c: 29, d: 30, e: 27, f: 26 }
  expect(broadcast(0, listeners)).toEqual([])
  expect(broadcast(1_000, listeners)).toEqual(['b', 'd'])
  expect([budget.bytes, budget.dropped]).toEqual([110 * MIB, 2])
})

it('drops no listener for the bytes of paused consumers', () => {
  const { hold, broadcast } = setUp()
  hold('workers', 500)
  broadcast(0, { a: 30, b: 30 })
  expect(broadcast(5_000, { a: 30, b: 30 })).toEqual([])
})

it('gives a listener time for each burst', () => {
  const { hold, broadcast } = setUp()
  broadcast(0, { a: 100, b: 100 })
  hold('a', 0)
  hold('b', 0)
  expect(broadcast(5_000, { a: 100, b: 100 })).toEqual([])
})

it('gives no time beyond twice the budget, but does not count what the kernel takes at once', () => {
  const { hold, broadcast } = setUp()
  expect(broadcast(0, { a: 100, b: 101, c: 102 }, () => void hold('c', 0))).toEqual([])
  expect(broadcast(0, { a: 100, b: 101, c: 102 })).toEqual(['c'])
})
