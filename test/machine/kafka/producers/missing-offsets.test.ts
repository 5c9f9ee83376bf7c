import { expect, it } from 'vitest'
import { MissingOffsets } from '../../../../node/backup/missing-messages.ts'
import { producerScene } from './scene.ts'

it('A backup counts neither aborted records nor transaction markers among its missing messages', () => {
  const { world, transactional } = producerScene({ segmentBytes: 65_536 })
  const producer = transactional()
  for (const commits of [true, false, true]) {
    producer.send(3, { size: 3_000 })
    producer.end(commits)
  }
  const missing = new MissingOffsets(world.machine)
  missing.addGaps(world.machine.streams.segments()[0]!, [[0, 8]], undefined)
  expect(missing.count).toBe(3)
})
