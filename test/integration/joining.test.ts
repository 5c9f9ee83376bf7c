/** Embedded nodes that join and leave over real sockets, and what they must prove. members/joining has the rules. */
import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { expect, it } from 'vitest'
import { type MeshNode, type NodeOptions, restoreNode } from '../../node/index.ts'
import { get } from '../support/admin.ts'
import { TestAuthority } from '../support/certificates.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { realDiskFolder } from '../support/place.ts'
import { LoopbackMesh, type MeshNodeOptions } from './mesh.ts'

const authority = new TestAuthority()

/** n1 bootstraps a cluster by itself, and restarts with `join`, so that the cluster may grow. */
async function startFounder(options: MeshNodeOptions = {}) {
  const mesh = closeAfterTest(await LoopbackMesh.prepare(options, 2))
  await (await mesh.startNode('n1', { cluster: { n1: mesh.url('n1') } })).ready()
  await mesh.stopNode('n1')
  const founder = await mesh.startNode('n1', { cluster: undefined, join: [mesh.url('n2')] })
  await founder.ready()
  const join = (more: Partial<NodeOptions> = {}) =>
    mesh.startNode('n2', { cluster: undefined, join: [mesh.url('n1')], ...more })
  return { mesh, founder, join }
}

const refused = (node: MeshNode, why: string) => eventually(() => expect(node.status().alarms[0]).toContain(why))
const idsAt = (node: MeshNode) => node.status().members.map(({ id }) => id)

it('A node on its own thread joins, serves, and leaves; its directory then fails instead of joining again', async () => {
  const { mesh, founder, join } = await startFounder()
  const node = await join({ thread: true })
  await node.ready()
  await (await mesh.client('n2')).queue('jobs').declare()
  expect(founder.status().members[1]).toMatchObject({ id: 'n2', url: mesh.url('n2'), role: 'learner' })
  expect(await (await get(mesh.url('n2'), '/metrics')).text()).toMatch(/^meshmq_raft_spare_voters\S* 0$/m)
  await expect(founder.leave()).rejects.toMatchObject({ code: 'Precondition' })
  await node.leave()
  expect(idsAt(founder)).toEqual(['n1'])
  await expect((await join({ thread: true })).failed).rejects.toThrow(/'n2' was removed from the cluster.* option join/)
})

it('A node must prove the secret, and have a certificate for the address that it advertises', async () => {
  const tls = await authority.sign('member')
  const { mesh, founder, join } = await startFounder({ tls, secret: 'right' })
  await refused(await join({ secret: 'wrong' }), 'does not know the cluster secret')
  await mesh.stopNode('n2')
  await refused(await join({ tls: await authority.sign('other', ['localhost']) }), 'a certificate for another host')
  await mesh.stopNode('n2')
  expect(idsAt(founder)).toEqual(['n1'])
  await (await join()).ready()
})

it('Without a secret, a cluster behind a proxy takes a node only from an operator', async () => {
  const tls = await authority.sign('member')
  const { founder, join } = await startFounder({ tls, tokens: ['the-token-of-the-node'], proxyProtocol: ['127.0.0.9'] })
  await refused(
    await join(),
    "a cluster without a secret accepts nodes only on loopback, and only without logins: run 'meshmq cluster add n2",
  )
  expect(idsAt(founder)).toEqual(['n1'])
})

it('Without a secret, a cluster with tokens takes no node that asks, even on loopback', async () => {
  const { founder, join } = await startFounder({ tokens: ['t'] })
  await refused(await join({ tokens: [] }), 'only without logins')
  expect(idsAt(founder)).toEqual(['n1'])
})

it('A restore stores the new addresses, so its members need no option cluster', async () => {
  const { mesh } = await startFounder()
  const file = path.join(realDiskFolder(), 'backup')
  await writeFile(file, (await mesh.client('n1')).admin.backup())
  const other = closeAfterTest(await LoopbackMesh.prepare({}, 2))
  const cluster = { n1: other.url('n1'), n2: other.url('n2') }
  const restore = (id: string, members = cluster) =>
    restoreNode({ file, id, cluster: members, dataDir: other.dataDir(id) })
  await expect(restore('n1', { ...cluster, n2: '127.0.0.1:1' })).rejects.toThrow('cluster.n2: must be ws://host:port')
  for (const id of other.ids) {
    await restore(id)
    await other.startNode(id, { cluster: undefined, join: [other.url(id)] })
  }
  await other.ready()
  expect(
    other
      .node('n2')
      .status()
      .members.map(({ url }) => url),
  ).toEqual(other.urls)
})
