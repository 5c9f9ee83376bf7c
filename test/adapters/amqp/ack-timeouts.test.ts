// @needs nothing
import { expect, it } from 'vitest'
import { AckTimeouts } from '../../../node/adapters/amqp/methods/ack-timeouts.ts'

/** A clock that the test advances. */
function handClock() {
  let nowMs = 0
  const timers = new Map<object, { readonly atMs: number; readonly callback: () => void }>()
  const setTimer = (ms: number, callback: () => void) => {
    const key = {}
    timers.set(key, { atMs: nowMs + ms, callback })
    return () => void timers.delete(key)
  }
  const advance = (ms: number) => {
    nowMs += ms
    for (const [key, { atMs, callback }] of timers) {
      if (atMs <= nowMs && timers.delete(key)) callback()
    }
  }
  return { now: () => nowMs, setTimer, defer: (callback: () => void) => callback(), advance, timers }
}

it("each delivery has its own consumer's timeout, and settled deliveries do not time out", () => {
  const clock = handClock()
  const open = new Set<object>()
  const exceeded: number[] = []
  const timeouts = new AckTimeouts(
    clock,
    () => open,
    (timeoutMs) => exceeded.push(timeoutMs),
  )
  const [slow, settled, fast] = [{ is: 'slow' }, { is: 'settled' }, { is: 'fast' }]
  for (const each of [slow, settled, fast]) open.add(each)
  timeouts.begin(slow, 1_000)
  timeouts.begin(settled, 100)
  clock.advance(50)
  timeouts.begin(fast, 100)
  open.delete(settled)
  clock.advance(50)
  expect(exceeded).toEqual([])
  clock.advance(49)
  expect(exceeded).toEqual([])
  open.delete(fast)
  clock.advance(1)
  clock.advance(849)
  expect(exceeded).toEqual([])
  clock.advance(1)
  expect(exceeded).toEqual([1_000])
})

it('a timeout of years does not fire at once, and a closed channel leaves no timer', () => {
  const clock = handClock()
  const delivery = {}
  const timeouts = new AckTimeouts(
    clock,
    () => [delivery],
    () => expect.unreachable(),
  )
  timeouts.begin(delivery, 10 ** 11)
  expect([...clock.timers.values()][0]!.atMs).toBeLessThan(2 ** 31)
  clock.advance(2 ** 31)
  expect(clock.timers.size).toBe(1)
  timeouts.stop()
  expect(clock.timers.size).toBe(0)
})
