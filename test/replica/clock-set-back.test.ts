/** A cluster whose clock was ahead, and is set back. */
import { describe, expect, it } from 'vitest'
import { readEntry } from '../../node/machine/entry/entry.ts'
import { encodeEntry, encodeNodeCommand } from '../../node/machine/index.ts'
import { Proposer } from '../../node/replica/proposer.ts'
import { consuming } from '../client/support/consuming.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { encodeFrame } from '../machine/support/frames.ts'
import { deliveriesOf, World } from '../machine/support/world.ts'

const NOW_MS = 1_700_000_000_000
const YEARS_MS = 2 * 365 * 24 * 3_600_000

/** Returns the stamps of a leader whose clock shows these times, a second after each other, and what it reported. */
async function stamped(lastWallMs: number, shownMs: readonly number[]) {
  const clock = new ManualClock()
  const entries: Uint8Array[] = []
  const reported: number[] = []
  let wallMs = 0
  const proposer = new Proposer({
    machine: { appliedIndex: 0, streams: { extraCopyBytes: () => 0 } },
    clock,
    wallNow: () => wallMs,
    group: 0,
    driver: { canPropose: () => true, propose: (data) => ({ index: entries.push(data), term: 1 }) },
    space: { isShortFor: () => false },
    onClockSetBack: (ms) => void reported.push(ms),
  })
  proposer.lead()
  proposer.begin({ timeMs: 0, wallMs: lastWallMs })
  for (wallMs of shownMs) {
    proposer.gather(encodeNodeCommand(0, { type: 'advance' }))
    await clock.advance(1_000)
  }
  const stamps = entries.map((data) => readEntry(data)!.stamp)
  return { wallMs: stamps.map((each) => each.wallMs), timeMs: stamps.map((each) => each.timeMs), reported }
}

describe('the leader', () => {
  it('follows the corrected clock after a restart, and reports that once', async () => {
    expect(await stamped(NOW_MS + YEARS_MS, [NOW_MS, NOW_MS + 1_000])).toEqual({
      wallMs: [NOW_MS, NOW_MS + 1_000],
      timeMs: [0, 1_000],
      reported: [YEARS_MS],
    })
  })

  it('follows a clock that jumps ahead and back while it leads, and keeps the time of timers steady', async () => {
    const shownMs = [NOW_MS, NOW_MS + 60_000, NOW_MS + 2_000]
    expect(await stamped(0, shownMs)).toMatchObject({ wallMs: shownMs, timeMs: [0, 1_000, 2_000] })
  })

  it('keeps timestamps in order while the clock is only a little behind', async () => {
    expect(await stamped(NOW_MS, [NOW_MS - 2_000, NOW_MS - 1, NOW_MS + 1])).toMatchObject({
      wallMs: [NOW_MS, NOW_MS, NOW_MS + 1],
      reported: [],
    })
  })
})

it.each([
  [4, NOW_MS + YEARS_MS],
  [5, NOW_MS],
])('machine version %i stamps a dead letter with %i, and ends the visibility timeout in time', (version, wallMs) => {
  const world = new World()
  world.machine.raise(version)
  const client = world.open()
  client.queue('q', 't')
  client.control({ type: 'configureQueue', queue: 'q', settings: { maxAttempts: 1 } })
  client.consume('meshmq.dead-letters')
  client.consume('q', 1, 5_000)
  const advance = encodeNodeCommand(0, { type: 'advance' })
  world.applyBytes(encodeEntry({ timeMs: 1_000, wallMs: NOW_MS + YEARS_MS }, [encodeFrame(client.publishFrame('t'))]))
  expect(world.applyBytes(encodeEntry({ timeMs: 5_999, wallMs: NOW_MS }, [advance]))).toEqual([])
  const [dead] = deliveriesOf(world.applyBytes(encodeEntry({ timeMs: 6_000, wallMs: NOW_MS }, [advance])))
  expect(dead!.deaths![0]).toMatchObject([{ wallMs }])
})

it.each([
  ['one publisher', 8192],
  ['two publishers', 4096],
])('a subscriber keeps the order of messages from %s when their timestamps go back', async (_, session) => {
  const { node, clock, held, consumer } = await consuming({ concurrency: 1, prefetch: 10 })
  node.socket.deliver(consumer, 1, ['a', 'b'], { session: 8192, wallMs: NOW_MS + YEARS_MS })
  node.socket.deliver(consumer, 3, ['c'], { session, wallMs: NOW_MS })
  for (let i = 0; i < 2; i++) {
    await clock.settle()
    held.finish(i)
  }
  await clock.settle()
  expect(held.deliveries).toEqual(['a 1', 'b 1', 'c 1'])
})
