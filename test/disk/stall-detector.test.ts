import { expect, it } from 'vitest'
import { StallDetector } from '../../node/disk/stall-detector.ts'
import { HandClock, silent } from '../checkpointing/support.ts'

function watching() {
  const clock = new HandClock()
  const state = { write: undefined as number | undefined, calls: 0, logged: [] as string[] }
  const log = (what: string) => void state.logged.push(what)
  const logger = { ...silent, warn: log, error: log }
  const watch = new StallDetector({ clock, logger, pending: () => state.write, onStall: () => state.calls++ })
  watch.start()
  return { clock, state, watch }
}

it('a write that six checks in a row find in progress is reported once, and so is its end', async () => {
  const { clock, state, watch } = watching()
  state.write = 7
  for (let poll = 1; poll <= 5; poll++) await clock.advance(1_000)
  expect([watch.isStalled, state.logged, state.calls]).toEqual([false, [], 0])
  await clock.advance(1_000)
  expect([watch.isStalled, state.calls]).toEqual([true, 1])
  expect(state.logged).toEqual([expect.stringMatching(/is stalled.*UV_THREADPOOL_SIZE/)])
  for (let poll = 1; poll <= 10; poll++) await clock.advance(1_000)
  expect([state.logged.length, state.calls]).toEqual([1, 3])
  state.write = 8
  await clock.advance(1_000)
  expect([watch.isStalled, state.logged.at(-1)]).toEqual([false, 'log writes have resumed'])
})

it('a busy disk, a quiet log and a pause of the whole process are not reported', async () => {
  const { clock, state, watch } = watching()
  for (state.write = 1; state.write < 20; state.write++) await clock.advance(1_000)
  await clock.advance(3_600_000)
  state.write = undefined
  for (let poll = 1; poll <= 10; poll++) await clock.advance(1_000)
  expect([watch.isStalled, state.logged]).toEqual([false, []])
  watch.stop()
  expect(clock.timers).toBe(0)
})
