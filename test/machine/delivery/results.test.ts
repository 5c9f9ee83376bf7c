/** Reports in settle frames, the limits of results, and their values in the log. */

import { describe, expect, it } from 'vitest'
import { addResult } from '../../../node/machine/delivery/results.ts'
import {
  CheckpointReader,
  compactEntry,
  messagePosition,
  REPORTS_AT,
  StoredFrame,
} from '../../../node/machine/index.ts'
import { LOG_HEADER_BYTES, viewOf } from '../../../wire/frame.ts'
import { ReportKind } from '../../../wire/frames/job-reports.ts'
import {
  type SettleItem,
  SettleOutcome,
  settleFailure,
  settleReports,
  withoutValues,
} from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { encodeFrame, entryOf } from '../support/frames.ts'
import { scene } from '../support/scene.ts'
import { codeOf, deliveriesOf, World } from '../support/world.ts'

const results = { ttlMs: 60_000 }

/** The acknowledgement of a delivery, whose number is also the sequence of its message. */
function ack(consumer: number, delivery: number, value = new Uint8Array(8).fill(delivery)): SettleItem {
  const report = { kind: ReportKind.value, session: 7, sequence: delivery, value }
  return { consumer, firstDelivery: delivery, count: 1, outcome: SettleOutcome.accepted, ms: 0, report }
}

/** A queue that keeps results, and a consumer with this many deliveries. */
function running(count: number, world?: World) {
  const made = scene(world)
  made.configure('q', { results })
  made.send('q', ...Array(count).fill({}))
  return { ...made, consumer: made.client.consume('q', count).consumer }
}

describe('a settle frame with reports', () => {
  it('is malformed for machine version 4, which has no such setting', () => {
    const { client, configure } = scene(undefined, 4)
    expect(codeOf(configure('q', { results }))).toBe('Validation')
    expect(codeOf(client.settleItems(ack(1, 1)))).toBe('Protocol')
  })

  it('settles the same without its values, as on a full disk', () => {
    const { world, client, consumer } = running(2)
    const frame = encodeFrame(
      client.settleFrame(ack(consumer, 1, new Uint8Array(9000)), ack(consumer, 2, new Uint8Array(0))),
    )
    expect(withoutValues(frame)).toHaveLength(frame.length - 9000)
    world.applyBytes(entryOf(world.timeMs, [withoutValues(frame)]))
    expect(world.machine.totals.acked).toBe(2)
    expect(
      world.machine.queues
        .jobs('q')!
        .latest(2)
        .map(({ value }) => value),
    ).toEqual([undefined, 'disk-full'])
  })

  it('harms neither the leader nor the machine, whichever byte is wrong', () => {
    const { world, client, consumer } = running(2)
    const frame = encodeFrame(client.settleFrame(ack(consumer, 1), ack(consumer, 2)))
    const chunks = bytesOf(world.machine.checkpoint())
    for (let at = 40; at < frame.length; at++) {
      const machine = restoredFrom(chunks)
      const damaged = frame.with(at, frame[at]! ^ 0xff)
      machine.apply(100, 1, entryOf(world.timeMs, [damaged, withoutValues(damaged)]))
      expect(restoredFrom(bytesOf(machine.checkpoint())).inspect(brokenInvariants)).toEqual([])
    }
  })

  it.each([REPORTS_AT, messagePosition(1, 1)])(
    'has no error with the number %i, which is not one of its own',
    (number) => {
      const { world, client, consumer } = running(1)
      const frame = encodeFrame(
        client.settleFrame({ ...ack(consumer, 1), outcome: SettleOutcome.rejected, error: 'boom' }),
      )
      // The last field of the first item.
      viewOf(frame).setUint32(LOG_HEADER_BYTES + 28, number, true)
      world.applyBytes(entryOf(world.timeMs, [frame]))
      const [delivery] = deliveriesOf(client.consume('meshmq.dead-letters').effects)
      expect(delivery!.deaths![0]!.map(({ reason, error }) => [reason, error])).toEqual([['rejected', undefined]])
    },
  )

  it('keeps only the needed values and errors through compactions', () => {
    const { client, consumer } = running(3)
    const rejection = { ...ack(consumer, 3), outcome: SettleOutcome.rejected, error: 'boom' }
    const frame = encodeFrame(client.settleFrame(ack(consumer, 1), ack(consumer, 2), rejection))
    const read = (entry: Uint8Array) => {
      const { at } = StoredFrame.find(entry, viewOf(entry), 1)!
      const values = [...settleReports(viewOf(entry), at)!].map(([item, { value }]) => [item, value[0]])
      return [values, settleFailure(entry, viewOf(entry), at, 1)?.error]
    }
    const [error, second] = [messagePosition(1, 1), messagePosition(1, REPORTS_AT + 1)]
    const once = compactEntry(entryOf(1, [frame, frame]), [
      [error, 1],
      [second, 1],
    ])
    expect(read(once)).toEqual([[[1, 2]], 'boom'])
    expect(read(compactEntry(once, [[second, 1]]))).toEqual([[[1, 2]], undefined])
    expect(read(compactEntry(once, [[error, 1]]))).toEqual([[], 'boom'])
  })
})

describe('the limits of results', () => {
  it('take the oldest from the largest queue when the cluster is full', () => {
    const { world, client, configure, consumer } = running(2, new World())
    configure('large', { results })
    // Rows without their gigabyte of values.
    const reader = new CheckpointReader()
    for (const chunk of bytesOf(world.machine.checkpoint())) reader.push(chunk)
    const restored = reader.finish()
    const state = restored.take()
    const large = state.queues.get('large')!
    const count = limits.resultsBytesMax / limits.resultBytesMax
    for (let sequence = 1; sequence <= count; sequence++) {
      const value = { index: 1, position: 0, bytes: limits.resultBytesMax }
      const times = { timeMs: world.timeMs, wallMs: 0 }
      addResult(state, large, {
        session: 9,
        sequence,
        state: 'completed',
        attempt: 1,
        ...times,
        value,
        message: undefined,
      })
    }
    state.timers.set(large.results!.timer, world.timeMs + 1)
    world.machine.restore({ ...restored, group: 0, take: () => state } as typeof restored)
    const effects = client.settleItems(ack(consumer, 1), ack(consumer, 2))
    expect(effects.flatMap((effect) => (effect.type === 'resultStored' ? [effect.evicted] : []))).toEqual([1, 0])
    const { machine } = world
    expect(['q', 'large'].map((queue) => machine.queues.stats(queue)!.storedResults)).toEqual([2, count - 1])
    expect(machine.queues.jobs('large')!.result({ session: 9, sequence: 1 })).toBeUndefined()
    expect(machine.inspect(brokenInvariants)).toEqual([])
  })

  it('spread the expiry of many results over entries, also across a checkpoint', () => {
    const { world, client, configure, send, runTimers } = scene(new World())
    configure('q', { results })
    for (let round = 0; round < 5; round++) {
      send('q', ...Array(4000).fill({}))
      const { consumer } = client.consume('q', 4000)
      const items = Array.from({ length: 4000 }, (_, i) => ack(consumer, i + 1))
      client.settleItems(
        ...items.map((item, i) => ({ ...item, report: { ...item.report!, sequence: 1 + round * 4000 + i } })),
      )
      client.control({ type: 'cancel', consumer })
    }
    world.advance(61_000)
    const { count } = world.machine.queues.resultTotals
    expect(count).toBeGreaterThan(0)
    expect(count).toBeLessThan(5000)
    const twin = restoredFrom(bytesOf(world.machine.checkpoint()))
    expect([twin.nextTimerMs(), twin.inspect(brokenInvariants)]).toEqual([world.machine.nextTimerMs(), []])
    runTimers(world.timeMs + 10)
    expect(world.machine.queues.resultTotals).toEqual({ count: 0, bytes: 0 })
  })
})
