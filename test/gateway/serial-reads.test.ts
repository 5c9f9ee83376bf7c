import { expect, it } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { SerialReads } from '../../node/gateway/queries/serial-reads.ts'
import { World } from '../machine/support/world.ts'

it.each([
  { grows: false, together: 3 },
  { grows: true, together: 1 },
])('Small reads run $together at a time if their value grows meanwhile: $grows', async ({ grows, together }) => {
  const reads = new SerialReads(new World().machine, systemClock)
  const session = { untilSendable: () => undefined } as never
  let [isSmall, running, most] = [true, 0, 0]
  const read = async () => {
    most = Math.max(most, ++running)
    await Promise.resolve()
    running--
    return 'value'
  }
  const values = Promise.all([1, 2, 3].map(() => reads.runSmall(session, read, () => isSmall)))
  isSmall = !grows
  expect([await values, most]).toEqual([['value', 'value', 'value'], together])
})
