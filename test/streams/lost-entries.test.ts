/** Entries with the newest messages of streams that no member has any more, on whole simulated nodes. */
import { expect, it } from 'vitest'
import { verifyBackup } from '../../node/offline/backups.ts'
import type { SimulatedNode } from '../system/node.ts'
import { Cluster, corruptInLog } from './support/cluster.ts'

/** The stream `s` has three messages, which are not sealed. A store and a stream with keys have one each. */
async function withTails(nodes: number, prepare = async (_: Cluster) => {}): Promise<Cluster> {
  const cluster = await Cluster.start({ nodes })
  const { client } = cluster
  await cluster.run(client.stream('s').declare({ retention: 'forever', segmentBytes: 2 ** 27 }))
  await cluster.run(client.stream('keyed').declare({ retention: 'forever', keys: true }))
  await cluster.run(client.store('store').declare())
  await cluster.append(3)
  await cluster.run(client.stream('keyed').append('t', 'message of a key', { key: 'k' }))
  await cluster.run(client.store('store').set('k', 'value of a store'))
  await cluster.run(client.queue('q').declare())
  await cluster.run(client.queue('q').send('message of a queue'))
  await prepare(cluster)
  await cluster.append(4, 50_000)
  await cluster.checkpoint()
  await cluster.pass(3_000)
  return cluster
}

async function backupAt(cluster: Cluster, node: SimulatedNode) {
  return await cluster.run(verifyBackup((await cluster.connect([node])).admin.backup()))
}

it.each([1, 3])('A tail entry that all %i members lack is a gap, and blocks no backup', async (nodes) => {
  const cluster = await withTails(nodes)
  const { client, leader } = cluster
  for (const node of cluster.nodes) {
    for (const body of [cluster.confirmed[1]!, 'message of a key', 'value of a store']) corruptInLog(node, body)
  }
  expect(await cluster.gapsAt(leader)).toEqual([1])
  await expect(cluster.run(client.store('store').get('k'))).rejects.toMatchObject({ code: 'OffsetGone' })
  const ofKey = client.stream('keyed').read({ key: 'k', follow: false })[Symbol.asyncIterator]()
  await expect(cluster.run(ofKey.next())).rejects.toMatchObject({ code: 'OffsetGone' })
  expect(await backupAt(cluster, leader)).toMatchObject({ missingEntries: 3 })
})

it('A tail entry is not lost while a member is down that may have it', async () => {
  const cluster = await withTails(3)
  const { leader } = cluster
  const [holder, other] = cluster.followers as [SimulatedNode, SimulatedNode]
  holder.crash()
  for (const node of [leader, other]) corruptInLog(node, cluster.confirmed[1]!)
  await expect(cluster.gapsAt(leader)).rejects.toMatchObject({ code: 'Overloaded' })
  await expect(backupAt(cluster, leader)).rejects.toThrow('lacks 1 log entry')
  await cluster.restart()
  expect(await cluster.gapsAt(leader)).toEqual([])
})

it('A member does not report an entry as lost that it has not applied, or no longer needs', async () => {
  const cluster = await withTails(3)
  await cluster.run(cluster.client.stream('keyed').delete())
  await cluster.checkpoint()
  const { checkpointing, replica } = cluster.leader.core!
  const indexes = Array.from({ length: replica.machine.appliedIndex + 5 }, (_, i) => i + 1)
  const query = checkpointing.client.request(
    cluster.followers[0]!.id,
    { what: 'lacks', indexes },
    new AbortController().signal,
  )
  expect(await cluster.run(query)).toEqual({ what: 'lacks', appliedIndex: replica.machine.appliedIndex, indexes: [] })
})

it('A lost entry of a queue still fails a backup', async () => {
  const cluster = await withTails(1)
  corruptInLog(cluster.leader, 'message of a queue')
  await cluster.until(() => cluster.leader.core!.checkpointing.status.missingBodies > 0)
  await expect(backupAt(cluster, cluster.leader)).rejects.toThrow('lacks 1 log entry')
})

it('A tail entry that the only member has lost blocks no new member', async () => {
  const cluster = await withTails(1, async (each) => {
    each.addNode()
    each.nodes[0]!.crash()
    await each.restart([each.nodes[0]!])
  })
  const [n1, n2] = cluster.nodes as [SimulatedNode, SimulatedNode]
  corruptInLog(n1, cluster.confirmed[1]!)
  n2.start()
  await cluster.pass(1_000)
  await cluster.operate({ what: 'add', id: n2.id, promote: true, timeoutMs: 30_000 })
  expect(n2.core!.checkpointing.status).toMatchObject({ installed: 1, missingBodies: 1 })
  expect(await cluster.gapsAt(n2)).toEqual([1])
})

it('The verification of a backup counts the messages that the only member has sealed as lost', async () => {
  const cluster = await Cluster.start({ nodes: 1 })
  await cluster.append(1, 1_000)
  await cluster.checkpoint()
  corruptInLog(cluster.leader, cluster.confirmed[0]!)
  await cluster.append(8)
  expect(await backupAt(cluster, cluster.leader)).toMatchObject({ missingEntries: 0, lostMessages: 1 })
})
