// @needs processes
import { expect, it } from 'vitest'
import type { Delivery } from '../../../client/message/delivery.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'

it("A private queue's deliveries say whether they count toward a quota", async () => {
  const [token, password] = ['node-token-0123456789', 'a long password']
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token] }, 1))
  const root = await mesh.client('n1', { token })
  await root.admin.setUser('ann', { password, rights: { publish: ['#'] }, quotas: { queuedMessages: 100 } })
  const ann = await mesh.client('n1', { user: 'ann', password })
  const marks: unknown[][] = [[], [], [], []]
  for (const [i, all] of marks.entries()) {
    const options = i === 0 ? { queue: 'named' } : {}
    await root.subscribe('a', (message) => void all.push((message as Delivery).row.hasQuota), options)
  }
  await root.publish('a', 1)
  await eventually(() => marks.flat().length === 4)
  await ann.publish('a', 2)
  await eventually(() => marks.flat().length === 8)
  expect(marks).toEqual([[undefined, undefined], ...new Array(3).fill([undefined, true])])
})
