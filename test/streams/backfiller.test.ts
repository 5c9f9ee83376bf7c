/** The feeder, with a disk and a log that the test controls. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { systemClock } from '../../client/base/clock.ts'
import { Machine } from '../../node/machine/index.ts'
import { Backfiller, type BackfillerOptions } from '../../node/streams/backfiller.ts'
import type { StoredRange } from '../../node/streams/record.ts'
import { streamScene } from '../machine/support/stream-scene.ts'
import { World } from '../machine/support/world.ts'

const MIB = 1024 * 1024

/** Starts a feeder for a group that waits for one sealed message, which is read with this size. */
function startFeeder(bytes: number, space: BackfillerOptions['space']): Uint8Array[] {
  const { world, client, publish } = streamScene(new World())
  client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['t'], segmentBytes: 16_384 })
  publish([5_000])
  client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
  client.consume('s.g')
  const sender = { session: 1, sequence: 1, publishedMs: 1 }
  const run = { offset: 0, count: 1, ...sender, envelope: { topic: 't' }, messages: [new Uint8Array(bytes)] }
  const proposed: Uint8Array[] = []
  const feeder = new Backfiller({
    clock: systemClock,
    group: 0,
    machine: world.machine,
    copies: { framesOf: () => expect.unreachable() },
    reader: {
      prefetch: () => undefined,
      read: async () => ({ ranges: [run as unknown as StoredRange], buffer: new Uint8Array(0) }),
    },
    space,
    propose: (frame) => void proposed.push(frame),
    onFatal: (error) => expect.unreachable(String(error)),
  })
  feeder.start()
  onTestFinished(() => feeder.stop())
  return proposed
}

it('A feed is proposed only if the disks have room for it after its read', async () => {
  let freeBytes = MIB
  const oneMib = { isShortFor: (bytes: number) => bytes > MIB }
  const fitting = startFeeder(5_000, oneMib)
  const large = startFeeder(2 * MIB, oneMib)
  const late = startFeeder(5_000, { isShortFor: (bytes) => bytes > freeBytes })
  freeBytes = 0
  await nextTurn()
  expect([fitting.length, large.length, late.length]).toEqual([1, 0, 0])
})

it('Many groups are checked over several event-loop turns', async () => {
  const ids = Array.from({ length: 1_000 }, (_, id) => id)
  const checked: number[] = []
  const feeder = new Backfiller({
    clock: systemClock,
    group: 0,
    machine: {
      bucket: new Machine().bucket,
      streamGroups: {
        ids: () => ids.values(),
        planBackfill: (id) => void checked.push(id),
        planScan: () => undefined,
        cursorOf: () => undefined,
      },
      streams: { planCopies: () => undefined, deadLetters: { count: 0, streamIds: [], of: () => undefined } },
    },
    copies: { framesOf: () => expect.unreachable() },
    reader: { prefetch: () => undefined, read: () => expect.unreachable() },
    space: { isShortFor: () => false },
    propose: () => expect.unreachable(),
    onFatal: (error) => expect.unreachable(String(error)),
  })
  feeder.start()
  expect(checked.length).toBeLessThan(100)
  for (let turn = 0; turn < 20; turn++) await nextTurn()
  expect(checked).toEqual(ids)
})
