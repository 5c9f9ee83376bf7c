/** A member that does not answer may have readers, until the cluster has marked it as lost. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

async function withoutMember(detachGraceMs: number) {
  const mesh = closeAfterTest(await LoopbackMesh.start({ detachGraceMs }))
  const leader = await mesh.leader()
  const gone = mesh.ids.find((id) => id !== leader)!
  const [client, other] = [await mesh.client(leader, { logger: false }), await mesh.client(gone, { logger: false })]
  await other.stream('events').declare({ retention: 'forever' })
  await other.close()
  await mesh.stopNode(gone)
  return { admin: client.admin, gone }
}

it('A stream is in use while a member does not answer', async () => {
  const { admin, gone } = await withoutMember(3_600_000)
  const use = `the node ${gone} does not answer`
  expect(await admin.useOf('events')).toContain(use)
  await expect(admin.importDefinitions({}, { prune: ['events'] })).rejects.toThrow(use)
})

it('A member that is lost keeps no stream', async () => {
  const { admin } = await withoutMember(100)
  await eventually(async () => (await admin.useOf('events')) === undefined)
  await admin.importDefinitions({}, { prune: ['events'] })
  expect((await admin.exportDefinitions()).streams ?? []).toEqual([])
})
