/** An upgrade may leave work for the state machine, which the leader must begin although no client is active. */
import { expect, it } from 'vitest'
import { Cluster } from '../streams/support/cluster.ts'

it('an idle cluster fails the parents that machine version 6 has redriven without their children', async () => {
  const cluster = await Cluster.start({ nodes: 1, heldBackAt: 6 })
  const { client } = cluster
  const [parents, children] = [client.queue('parents'), client.queue('children')]
  for (const queue of [parents, children]) await cluster.run(queue.declare())
  const { id } = await cluster.run(client.flow({ queue: parents, body: 0, children: [{ queue: children, body: 1 }] }))
  await cluster.run((await cluster.run(children.receive()))[0]!.reject())
  await cluster.run(client.queue('meshmq.dead-letters').redrive({ ids: [id] }))
  await cluster.run(client.close())
  for (const node of cluster.nodes) {
    node.crash()
    node.release = 'present'
  }
  await cluster.restart()
  const machine = () => cluster.leader.core!.replica.machine
  expect([machine().version, machine().queues.stats('parents')!.ready]).toEqual([6, 1])
  await cluster.operate({ what: 'upgrade', timeoutMs: 10_000 })
  await cluster.until(() => machine().queues.stats('parents')!.deadLettered === 2)
  expect(machine().queues.stats('parents')!.ready).toBe(0)
})
