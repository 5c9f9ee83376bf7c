/** Installs and groups on whole simulated nodes, while the bucket fails or has lost objects. */
import { describe, expect, it } from 'vitest'
import { diskReserveBytesMin } from '../../node/config/config.ts'
import { STALL_MS } from '../../node/streams/stalled-groups.ts'
import { bucketCluster, SimulatedBucket, warningsOf } from '../bucket/simulated.ts'
import { Cluster, namesOn } from './support/cluster.ts'

describe('an install on a full disk', () => {
  /** The follower has missed the setting of the bucket, and has the only local copies of four segments. */
  async function behind() {
    const store = new SimulatedBucket()
    const cluster = await Cluster.start({
      prepare(each) {
        each.bucket = { open: (clock) => store.open(each.id, clock), localBytes: 0 }
      },
    })
    const [node, other] = [cluster.followers[0]!, cluster.followers[1]!]
    const client = await cluster.connect([cluster.leader])
    cluster.client = client
    await cluster.append(4, 20_000)
    await cluster.checkpoint()
    // It answers the test of the bucket, and applies nothing more.
    const setting = client.admin.setBucket('s3://acme')
    await cluster.until(() => store.calls.some((call) => call.node === cluster.leader.id && call.method === 'delete'))
    node.crash()
    await cluster.run(setting)
    await cluster.run(client.stream('s').declare({ retention: 'forever', offload: true }))
    await cluster.append(2, 20_000)
    await cluster.until(() => [cluster.leader, other].every((each) => namesOn(each).length === 1))
    await cluster.checkpoint()
    const { files } = node.disk
    const used = () => files.paths('/streams').reduce((sum, path) => sum + files.contents(path).length, 0)
    const capacity = used() + diskReserveBytesMin(32 * 2 ** 20) - 10_000
    Object.defineProperty(files, 'free', { get: () => capacity - used() })
    return { cluster, store, node }
  }

  it('keeps the last copy of a segment whose object is missing', async () => {
    const { cluster, store, node } = await behind()
    store.objects.delete(cluster.segments[0]!.object!.key)
    await cluster.restart()
    await cluster.until(() => store.objects.has(cluster.segments[0]!.object!.key))
    expect([node.core!.checkpointing.status.installed, await cluster.gapsAt(cluster.leader)]).toEqual([1, []])
  })

  it.each(['down', 'stalled'] as const)('keeps all copies while the bucket is %s, and then ends', async (fault) => {
    const { cluster, store, node } = await behind()
    const names = namesOn(node)
    store.fault = () => fault
    node.start()
    await cluster.until(() => node.core !== undefined && warningsOf(node).includes('wait for disk space'))
    expect([names.length, namesOn(node)]).toEqual([4, names])
    store.fault = () => false
    await cluster.restart()
    expect(await cluster.gapsAt(node)).toEqual([])
  })
})

describe('a group that waits for the bucket', () => {
  async function waiting(fail: (store: SimulatedBucket, leader: string) => void) {
    const { cluster, store, evicted } = await bucketCluster()
    await cluster.append(14)
    await evicted()
    const [{ leader }, group, bodies] = [cluster, cluster.client.stream('s').group('g'), [] as unknown[]]
    fail(store, leader.id)
    await cluster.run(group.declare({ start: 'first' }))
    await cluster.run(group.consume(({ body }) => void bodies.push(body)))
    await cluster.pass(STALL_MS - 1_000)
    expect([cluster.leader.id, bodies]).toEqual([leader.id, []])
    return { cluster, leader, group, bodies }
  }

  it('gets another leader if only the leader lacks access', async () => {
    const { cluster, leader, bodies } = await waiting((store, id) => {
      store.fault = ({ node }) => node === id && 'down'
    })
    await cluster.until(() => bodies.length === 14)
    expect(bodies).toEqual(cluster.confirmed)
    expect(warningsOf(leader)).not.toContain('for messages that this leader cannot read')
  })

  it('raises an alarm until it is deleted, and keeps a leader that has access', async () => {
    const { cluster, leader, group } = await waiting((store) => {
      store.fault = ({ key }) => key.includes('.seg') && 'down'
    })
    await cluster.pass(8_000)
    expect(warningsOf(leader)).toContain('1 group waits for messages that this leader cannot read')
    await cluster.run(group.delete())
    await cluster.until(() => warningsOf(leader) === '')
    expect(cluster.leader.id).toBe(leader.id)
  })

  it('does not keep the leadership moving if no member has access', async () => {
    const { cluster, leader } = await waiting((store) => {
      store.fault = () => 'down'
    })
    const termOf = () => leader.core!.replica.driver.status().term
    const before = termOf()
    await cluster.pass(3 * STALL_MS)
    expect(termOf() - before).toBeLessThan(cluster.nodes.length)
    expect(warningsOf(cluster.leader)).toContain('for messages that this leader cannot read')
  })
})
