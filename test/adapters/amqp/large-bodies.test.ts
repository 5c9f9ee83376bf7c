// @needs nothing
import { expect, it } from 'vitest'
import { FrameType } from '../../../node/adapters/amqp/codec/frame-reader.ts'
import { LargeBodies } from '../../../node/adapters/amqp/large-bodies.ts'
import { MemoryBudget } from '../../../node/base/memory-budget.ts'
import { viewOf } from '../../../wire/frame.ts'

const MIB = 1024 * 1024

/** The beginning of a content header for a body of this size. */
function header(bytes: number): Uint8Array {
  const payload = new Uint8Array(14)
  viewOf(payload).setBigUint64(4, BigInt(bytes))
  return payload
}

it('a large body waits while other connections use the budget, and continues when it is freed', async () => {
  const all = new MemoryBudget(20 * MIB)
  const [one, other] = [new LargeBodies(all), new LargeBodies(all)]
  const begins = (own: LargeBodies, bytes: number, channel = 1) => own.admits(FrameType.header, channel, header(bytes))
  expect(begins(one, 16 * MIB)).toBe(true)
  expect([begins(other, 16 * MIB), begins(other, 1_000), begins(other, 17 * MIB)]).toEqual([false, true, true])
  // A body that has begun can complete only if the connection is read, so its further bodies do not wait.
  expect(begins(one, 16 * MIB, 2)).toBe(true)
  one.ended(2)
  one.addPending(16 * MIB)
  one.ended(1)
  expect(begins(other, 16 * MIB)).toBe(false)
  const freed = new Promise<void>((resolve) => all.onFreed(resolve))
  one.addPending(-16 * MIB)
  await freed
  expect(begins(other, 16 * MIB)).toBe(true)
  other.close()
  expect(all.fits(100 * MIB)).toBe(true)
})
