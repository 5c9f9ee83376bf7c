import { expect, it } from 'vitest'
import { encodeHeartbeat } from '../../../wire/frames/session.ts'
import { featureVersions } from '../../../wire/machine-version.ts'
import { connected, watched } from '../support/scene.ts'

it('A client that stays connected learns from a heartbeat that the upgrade is finalized', async () => {
  const { node, clock, client } = await connected({ publishTimeoutMs: 3_000 })
  node.socket.give(encodeHeartbeat(0, featureVersions.writeDeadlines))
  watched(client.store('carts').set('ann', 1))
  await clock.settle()
  expect(node.publishes[0]!.attributes).toMatchObject([{ deadlineMs: 3_000 }])
})
