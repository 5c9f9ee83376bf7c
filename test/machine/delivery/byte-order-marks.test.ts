import { expect, it } from 'vitest'
import { publishAttributed } from '../support/attributed.ts'
import { MirroredWorld } from '../support/checkpoints.ts'

const MARK = '\ufeff'

it.each([
  [4, 2],
  [5, 3],
])('machine version %i stores %i of three messages whose ids differ by byte-order marks', (version, stored) => {
  for (const id of ['17', 'long'.repeat(30)]) {
    const world = new MirroredWorld()
    world.raise(version)
    const client = world.open()
    client.queue('q', 'a')
    for (const dedupId of [MARK + id, id, MARK + MARK + id, MARK + id]) {
      publishAttributed(world, client, ['a', { dedupId, dedupMs: 60_000 }])
    }
    expect(world.machine.queues.stats('q')!.published).toBe(stored)
  }
})
