/** The requests that look at every key of a stream do so in time slices. */
import { expect, it } from 'vitest'
import { ROWS_PER_SLICE } from '../../../node/machine/queries/queued-messages.ts'
import { finish } from '../support/listings.ts'
import { small, streamScene } from '../support/stream-scene.ts'
import { World } from '../support/world.ts'

it('pauses in the scans for names and timestamps, and still reaches the last key', () => {
  const { client, publish, world } = streamScene(new World())
  const { machine } = world
  client.control({ type: 'declareStream', stream: 'meshmq.keys', retention: {}, latest: true, bind: ['t'] })
  for (let i = 0; i < ROWS_PER_SLICE; i += 512)
    publish(
      small(512),
      small(512).map((_, j) => ({ key: `k${i + j}` })),
    )
  world.advance(1_000)
  publish(small(1), { key: 'last' })
  const partition = machine.streams.partition('meshmq.keys', 0)!
  const scans = [partition.latestTimestamp(), partition.findTimestamp(machine.wallMs)]
  expect(scans.map((scan) => scan.next().done)).toEqual([false, false])
  expect(scans.map((scan) => finish<unknown>(scan))).toEqual([machine.wallMs, ROWS_PER_SLICE])
  const page = machine.redis.scan(0, 0, 100)
  expect([page.cursor > 0, page.names.length < ROWS_PER_SLICE / 2]).toEqual([true, true])
})
