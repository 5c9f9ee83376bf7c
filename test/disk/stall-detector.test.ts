import { expect, it } from 'vitest'
import { WriteWatch } from '../../node/disk/stall-detector.ts'
import { HandClock, silent } from '../checkpointing/support.ts'

function watching() {
  const clock = new HandClock()
  const state = { write: undefined as number | undefined, calls: 0, told: [] as string[] }
  const tell = (what: string) => void state.told.push(what)
  const logger = { ...silent, warn: tell, error: tell }
  const watch = new WriteWatch({ clock, logger, pending: () => state.write, onStill: () => state.calls++ })
  watch.start()
  return { clock, state, watch }
}

it('a write that six checks in a row find under way is reported once, and so is its end', async () => {
  const { clock, state, watch } = watching()
  state.write = 7
  for (let look = 1; look <= 5; look++) await clock.advance(1_000)
  expect([watch.isStill, state.told, state.calls]).toEqual([false, [], 0])
  await clock.advance(1_000)
  expect([watch.isStill, state.calls]).toEqual([true, 1])
  expect(state.told).toEqual([expect.stringMatching(/does not come back.*UV_THREADPOOL_SIZE/)])
  for (let look = 1; look <= 10; look++) await clock.advance(1_000)
  expect([state.told.length, state.calls]).toEqual([1, 3])
  state.write = 8
  await clock.advance(1_000)
  expect([watch.isStill, state.told.at(-1)]).toEqual([false, 'the log is written again'])
})

it('a busy disk, a quiet log and a pause of the whole process are not reported', async () => {
  const { clock, state, watch } = watching()
  for (state.write = 1; state.write < 20; state.write++) await clock.advance(1_000)
  await clock.advance(3_600_000)
  state.write = undefined
  for (let look = 1; look <= 10; look++) await clock.advance(1_000)
  expect([watch.isStill, state.told]).toEqual([false, []])
  watch.stop()
  expect(clock.timers).toBe(0)
})
