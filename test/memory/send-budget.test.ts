/** Which clients wait, and which listeners are disconnected, while the node's budget for unsent bytes is full. */
import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { SendBudget, SendShare } from '../../node/base/send-budget.ts'

const MIB = 2 ** 20

function setUp() {
  const deferred: (() => void)[] = []
  const timers: (() => void)[] = []
  let nowMs = 0
  const budget = new SendBudget({
    now: () => nowMs,
    setTimer: (_, call) => {
      timers.push(call)
      return () => {}
    },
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
  const broadcast = (atMs: number, listeners: Record<string, number>, flush = () => {}, payload?: Uint8Array) => {
    nowMs = atMs
    for (const [name, mib] of Object.entries(listeners)) {
      const bytes = mib * MIB - (shares.get(name)?.bytes ?? 0)
      hold(name, mib).pushed(bytes, () => dropped.push(name), payload)
    }
    deferred.push(flush)
    while (deferred.length > 0) deferred.shift()!()
    return dropped
  }
  const reply = (name: string, mib: number) => hold(name, mib).replied(() => dropped.push(name))
  /** Fires the timers at this time, and returns all clients that were dropped so far. */
  const wake = async (atMs: number) => {
    nowMs = atMs
    for (const call of timers.splice(0)) call()
    await setImmediate()
    return dropped
  }
  return { budget, hold, broadcast, reply, wake }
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
  broadcast(0, { a: 1, b: 1, c: 1 })
  expect(broadcast(0, { a: 100, b: 101, c: 102 }, () => void hold('c', 0))).toEqual([])
  broadcast(0, { c: 1 })
  expect(broadcast(0, { c: 102 })).toEqual(['c'])
})

const many = (mib: number) => Object.fromEntries(Array.from({ length: 48 }, (_, i) => [`listener ${i}`, mib]))

it('gives any number of listeners time for one large message, also if small ones follow', () => {
  const { broadcast } = setUp()
  expect(broadcast(0, many(8))).toEqual([])
  expect(broadcast(999, many(8.25))).toEqual([])
  expect(broadcast(1_000, many(8.5))).toHaveLength(33)
})

it('counts a shared payload once, until its last listener has read it', () => {
  const { budget, hold, broadcast } = setUp()
  const mibs = () => Math.floor(budget.bytes / MIB)
  broadcast(0, many(8), undefined, new Uint8Array(8 * MIB))
  expect(broadcast(5_000, many(16), undefined, new Uint8Array(8 * MIB))).toEqual([])
  const [last, ...others] = Object.keys(many(0))
  for (const name of others) hold(name, 0)
  expect(mibs()).toBe(16)
  hold(last!, 8)
  expect(mibs()).toBe(8)
  hold(last!, 0)
  expect(budget.bytes).toBe(0)
})

it('does not count the deliveries of a worker that also gets replies', () => {
  const { hold, broadcast } = setUp()
  // The worker never reads all of its deliveries, but it reads each reply.
  for (let second = 0; second < 100; second++) {
    hold('worker', 200)
    expect(broadcast(1_000 * second, { worker: 202 })).toEqual([])
    hold('worker', 1)
  }
  hold('worker', 200)
  broadcast(100_000, { worker: 201 })
  expect(broadcast(105_000, { worker: 202 })).toEqual([])
})

it('spares a client that goes on reading its reply', () => {
  const { hold, broadcast, reply } = setUp()
  for (const name of ['reader', 'a', 'b', 'c']) reply(name, name === 'reader' ? 60 : 40)
  expect(broadcast(2_900, {}, () => void hold('reader', 58))).toEqual([])
  expect(broadcast(3_500, { listener: 1 })).toEqual(['a', 'b'])
})

it('gives a client three seconds for its reply, not counting a stall of the node', async () => {
  const { budget, reply, wake } = setUp()
  for (const name of ['a', 'b', 'c']) reply(name, name === 'a' ? 60 : 40)
  const room = budget.untilRoom()
  for (let atMs = 60_000; atMs < 63_000; atMs += 500) expect(await wake(atMs)).toEqual([])
  expect(await wake(63_000)).toEqual(['a'])
  await room
  expect(budget.untilRoom()).toBeUndefined()
})

it('gives replies no time beyond twice the budget and the largest, and drops the older ones first', () => {
  const { broadcast, reply } = setUp()
  for (const name of ['a', 'b', 'c', 'd', 'e']) reply(name, 60)
  expect(broadcast(100, {})).toEqual([])
  reply('new', 64)
  expect(broadcast(100, {})).toEqual(['a'])
})
