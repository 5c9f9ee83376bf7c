import { describe, expect, it } from 'vitest'
import { small, streamScene } from '../support/stream-scene.ts'

const KIB = 1024

describe('a retention by bytes', () => {
  it('keeps the newest messages with this many bytes, and up to 64 KiB more', () => {
    const { declare, publish, held } = streamScene()
    declare('s', { bytes: 100 * KIB })
    publish(Array(32).fill(16 * KIB))
    expect(held()).toEqual({ first: 24, next: 32, bytes: 128 * KIB })
    publish([36 * KIB - 1])
    expect(held().first).toBe(24)
    publish([1])
    expect(held()).toEqual({ first: 28, next: 34, bytes: 100 * KIB })
  })

  it('keeps the newest message, however large it is', () => {
    const { declare, publish, held } = streamScene()
    declare('s', { bytes: 1 })
    publish([2, 200 * KIB])
    expect(held()).toEqual({ first: 1, next: 2, bytes: 200 * KIB })
  })
})

describe('a retention by age', () => {
  it('empties the stream of an idle machine, which then has no timer', () => {
    const { world, declare, publish, held, runTimers } = streamScene()
    declare('s', { ageMs: 5000 })
    expect(world.machine.nextTimerMs()).toBeUndefined()
    publish(small(3))
    expect(world.machine.nextTimerMs()).toBe(world.timeMs + 5000)
    world.advance(4999)
    expect(held().first).toBe(0)
    expect(runTimers()).toBe(1)
    expect(held()).toEqual({ first: 3, next: 3, bytes: 0 })
    expect([world.machine.nextTimerMs(), world.machine.streams.totals.tailRanges]).toEqual([undefined, 0])
  })

  it('takes at most one entry a second, however many batches reach their age', () => {
    const { world, declare, publish, held, runTimers } = streamScene()
    declare('s', { ageMs: 5000 })
    for (let i = 0; i < 21; i++) {
      publish([2])
      world.timeMs += 100
    }
    expect(runTimers()).toBe(3)
    expect(held().first).toBe(21)
  })

  it('counts from the end of a delay, and not by the wall clock', () => {
    const { world, declare, publish, held } = streamScene()
    declare('s', { ageMs: 5000 })
    publish([2], { delayMs: 9000 })
    world.advance(9000)
    world.clockMs = 2 * world.machine.wallMs
    world.advance(4999)
    expect(held()).toMatchObject({ first: 0, next: 1 })
    world.advance(1)
    expect(held().first).toBe(1)
  })
})

it('A reader learns which of its next messages are gone', () => {
  const { world, declare, publish } = streamScene()
  declare('s', { count: 3 })
  publish(small(10))
  const { identity } = world.machine.streams.info('s')!
  const plan = (offset: number, ends?: number[]) =>
    world.machine.streams.planRead(
      's',
      { identity, offsets: [offset], waitMs: 0, ...(ends && { ends }) },
      Infinity,
      Infinity,
    )
  expect(plan(2)).toEqual({ offsets: [2], gap: [0, 2, 5], ranges: [] })
  expect(plan(2, [4])).toEqual({ offsets: [2], gap: [0, 2, 2], ranges: [] })
  expect(plan(7)).toMatchObject({ ranges: [{ offset: 7, count: 3, position: 7 }] })
})
