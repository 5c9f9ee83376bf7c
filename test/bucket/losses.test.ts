// @needs simulation
/** The ways to lose data with a bucket, on whole simulated nodes. Those of the machine are in machine/streams/bucket.test.ts. */
import { describe, expect, it } from 'vitest'
import { FIRST_PASS_MS } from '../../node/bucket/checks/verifier.ts'
import { UPLOAD_MS_MAX } from '../../node/bucket/upload.ts'
import { type Cluster, corruptPage, namesOn } from '../streams/support/cluster.ts'
import { holdSegmentWrites } from '../streams/support/held-writes.ts'
import { hasAllRuns } from '../support/property.ts'
import { bucketCluster, DELETE_AFTER_MS, SimulatedBucket, warningsOf } from './simulated.ts'

const PLENTY = 2 ** 30

/** Consumes the stream from its beginning with a group. */
async function consume(cluster: Cluster) {
  const [group, bodies] = [cluster.client.stream('s').group('g'), [] as unknown[]]
  await cluster.run(group.declare({ start: 'first' }))
  await cluster.run(group.consume(({ body }) => void bodies.push(body)))
  return { bodies, missed: async () => (await cluster.run(group.stats({ consistent: true }))).group!.missed }
}

describe('an evicted page is not declared lost', () => {
  it.each(['missing', 'down', 'stalled'] as const)('while the bucket says %s', async (fault) => {
    const { cluster, store, evicted } = await bucketCluster({ nodes: fault === 'down' ? 3 : 1 })
    await cluster.append(14)
    await evicted()
    store.fault = () => fault
    const { bodies, missed } = await consume(cluster)
    await expect(cluster.gapsAt(cluster.leader)).rejects.toMatchObject({
      retryable: true,
      message: expect.stringContaining('bucket'),
    })
    expect([bodies, await missed()]).toEqual([[], 0])
    store.fault = () => false
    await cluster.until(() => bodies.length === 14 && warningsOf(cluster.leader) === '')
    expect([bodies, await missed()]).toEqual([cluster.confirmed, 0])
  })

  it('by a member, when a node asks that does not know the object yet', async () => {
    const { cluster, evicted } = await bucketCluster({ nodes: 1 })
    await cluster.append(7)
    await evicted()
    const { name, index } = cluster.segments[0]!
    expect(
      await cluster.run(cluster.leader.core!.segments.answer({ what: 'pages', name, index, page: 0, count: 1 })),
    ).toMatchObject({ isFinal: false })
  })

  it('until an operator accepts the loss, which needs a working store and a missing object', async () => {
    const { cluster, store, admin, evicted, liveKeys } = await bucketCluster()
    await cluster.append(14)
    await evicted()
    const key = liveKeys()[1]!
    const accept = () => cluster.run(admin.acceptObjectLoss(key))
    await expect(accept()).rejects.toThrow('is intact')
    store.fault = ({ method }) => method !== 'list' && 'missing'
    await expect(accept()).rejects.toThrow('access-test')
    store.fault = (call) => call.key === key && 'down'
    await expect(accept()).rejects.toThrow('is down')
    store.fault = () => false
    store.objects.delete(key)
    expect((await cluster.run(admin.checkBucket())).faults).toMatchObject([{ key, stream: 's', first: 4, next: 8 }])
    const { bodies, missed } = await consume(cluster)
    await accept()
    await cluster.until(() => bodies.length === 10)
    expect([await missed(), await cluster.gapsAt(cluster.followers[0]!)]).toEqual([4, [4, 5, 6, 7]])
    expect((await cluster.run(admin.checkBucket())).faulty).toBe(0)
    await cluster.until(() => cluster.nodes.every((node) => warningsOf(node) === ''))
  })
})

describe('a local file stays', () => {
  it('until the durable checkpoint names its object', async () => {
    const { cluster, store, uploaded, evicted, copiesOn } = await bucketCluster({ nodes: 1 })
    const node = cluster.leader
    store.fault = () => 'stalled'
    await cluster.append(7)
    await cluster.checkpoint()
    // The next checkpoint waits for this seal.
    const release = holdSegmentWrites(node.disk.files)
    await cluster.append(1)
    store.fault = () => false
    await uploaded()
    await cluster.pass(8_000)
    expect([copiesOn(node).length, node.core!.segments.pages.isLocal(cluster.segments[0]!)]).toEqual([1, true])
    node.crash()
    release()
    await cluster.restart()
    await evicted()
    expect(await cluster.gapsAt(node)).toEqual([])
  })

  it('if its object is truncated, and replaces that object', async () => {
    const { cluster, store, uploaded, evicted, liveKeys, restartWith } = await bucketCluster({ localBytes: PLENTY })
    await cluster.append(10)
    await uploaded()
    await cluster.checkpoint()
    const key = liveKeys()[0]!
    store.objects.set(key, store.objects.get(key)!.subarray(0, -1))
    await restartWith(0)
    await evicted()
    expect([liveKeys().includes(key), await cluster.gapsAt(cluster.leader)]).toEqual([false, []])
  })

  it('if the store corrupts its upload', async () => {
    const { cluster, store, evicted, liveKeys } = await bucketCluster({ nodes: 1 })
    store.fault = ({ key }) => key.includes('.seg') && 'corrupting'
    await cluster.append(7)
    await cluster.until(() => warningsOf(cluster.leader).includes('bucket fails'))
    expect(liveKeys()).toEqual([])
    store.fault = () => false
    await evicted()
    expect([store.segmentKeys, await cluster.gapsAt(cluster.leader)]).toEqual([liveKeys(), []])
  })

  it('if it has lost pages, which does not delay the other segments', async () => {
    const { cluster, liveKeys } = await bucketCluster({ nodes: 1 })
    await cluster.append(4)
    await cluster.checkpoint()
    corruptPage(cluster.leader, cluster.segments[0]!, 1)
    await cluster.append(10)
    await cluster.until(() => liveKeys().length === 2)
    expect([cluster.segments[0]!.object, await cluster.gapsAt(cluster.leader)]).toEqual([undefined, [1]])
    expect(warningsOf(cluster.leader)).not.toContain('bucket')
  })

  it('while the bucket is down, and nodes start, appends continue and retention runs', async () => {
    const { cluster, store, uploaded, evicted, copiesOn, liveKeys, restartWith } = await bucketCluster({
      localBytes: PLENTY,
    })
    await cluster.append(10)
    await uploaded()
    await cluster.checkpoint()
    store.fault = () => 'down'
    await restartWith(0)
    await cluster.append(8)
    await cluster.pass(3_000)
    expect(cluster.nodes.map((node) => copiesOn(node).length)).toEqual([2, 2, 2])
    expect(warningsOf(cluster.leader)).toContain('bucket fails')
    const { name } = cluster.segments[0]!
    await cluster.run(cluster.client.stream('s').setRetention({ count: 14 }))
    await cluster.checkpoint()
    expect([namesOn(cluster.leader).includes(name), await cluster.gapsAt(cluster.leader)]).toEqual([
      false,
      [0, 1, 2, 3],
    ])
    store.fault = () => false
    await evicted()
    await cluster.until(() => store.segmentKeys.join() === liveKeys().sort().join())
  })
})

describe('an object that somebody has deleted', () => {
  it('is found by the daily pass, and uploaded again from a local copy', async () => {
    const { cluster, store, uploaded, liveKeys } = await bucketCluster({ nodes: 1, localBytes: PLENTY })
    await cluster.append(7)
    await uploaded()
    for (const key of store.segmentKeys) store.objects.delete(key)
    await cluster.pass(FIRST_PASS_MS + 5_000, () => cluster.leader.core!.bucket.warnings().length > 0)
    expect(warningsOf(cluster.leader)).toContain('1 object in the bucket is missing')
    await cluster.until(() => warningsOf(cluster.leader) === '')
    expect(store.segmentKeys).toEqual(liveKeys())
  })

  it('or archived raises an alarm, although the store only denies the access', async () => {
    const { cluster, store, evicted } = await bucketCluster({ nodes: 1 })
    await cluster.append(7)
    await evicted()
    store.fault = ({ key }) => key.includes('.seg') && 'down'
    await cluster.pass(FIRST_PASS_MS + 10_000)
    expect(warningsOf(cluster.leader)).toContain('bucket fails')
    store.fault = () => false
    await cluster.until(() => warningsOf(cluster.leader) === '')
  })

  it('is not given up while another member has a copy', async () => {
    const { cluster, store, evicted, liveKeys, restartWith } = await bucketCluster()
    const [keeper, ...others] = cluster.nodes
    await restartWith(PLENTY, [keeper!])
    await cluster.append(7)
    await evicted(others)
    for (const key of store.segmentKeys) store.objects.delete(key)
    const { admin } = await cluster.connect(others)
    await expect(cluster.run(admin.acceptObjectLoss(liveKeys()[0]!))).rejects.toThrow('a member still has')
    await cluster.until(() => store.objects.has(liveKeys()[0]!))
  })
})

describe('an object is deleted', () => {
  it('only when it is due, and regardless of another that cannot be deleted', async () => {
    const { cluster, store, bucket, uploaded } = await bucketCluster({ nodes: 1 })
    await cluster.append(14)
    await uploaded()
    const keys = store.segmentKeys
    store.fault = ({ key }) => key === keys[0] && 'down'
    await cluster.run(cluster.client.stream('s').delete())
    await cluster.pass(DELETE_AFTER_MS - 100)
    expect(store.segmentKeys).toEqual(keys)
    await cluster.until(() => bucket().usage()!.deletions === 1)
    expect(store.segmentKeys).toEqual([keys[0]])
  })

  it('as an orphan only on request, if it is old, and no upload can still propose it', async () => {
    const { cluster, store, admin, bucket, uploaded } = await bucketCluster({ nodes: 1 })
    await cluster.append(10)
    await uploaded()
    await cluster.run(cluster.client.stream('s').setRetention({ count: 5 }))
    const { path } = bucket().current!
    for (const key of ['prod/other/1-0-0-0.seg.a', `${path}notes.txt`]) store.objects.set(key, Uint8Array.of(1))
    const kept = [...store.objects.keys()]
    for (const name of ['1-0-0-0.seg', cluster.segments.at(-1)!.name])
      store.objects.set(`${path}${name}.a`, Uint8Array.of(1))
    const check = async (ageMs: number, deleteOrphans: boolean) => {
      store.ageMs = ageMs
      const { orphans, deletedOrphans } = await cluster.run(admin.checkBucket({ deleteOrphans }))
      return [orphans, deletedOrphans]
    }
    expect(await check(3 * UPLOAD_MS_MAX, false)).toEqual([2, 0])
    expect(await check(DELETE_AFTER_MS, true)).toEqual([2, 0])
    expect(await check(UPLOAD_MS_MAX, true)).toEqual([2, 1])
    expect(await check(3 * UPLOAD_MS_MAX, true)).toEqual([1, 1])
    expect([...store.objects.keys()]).toEqual(kept)
  })

  it('as an orphan at no step of the deletion of its stream', async () => {
    const { cluster, store, uploaded, bucket } = await bucketCluster({ nodes: 1 })
    await cluster.append(7)
    await uploaded()
    Object.assign(store, { ageMs: 3 * UPLOAD_MS_MAX, latencyMs: 0 })
    const deletion = cluster.client.stream('s').delete()
    await cluster.until(() => bucket().current!.isReleasing)
    const sweep = cluster.leader.core!.bucket.runTask('1', { kind: 'check', deleteOrphans: true, full: false })
    await cluster.run(deletion)
    expect([(await cluster.run(sweep)).isDone, store.segmentKeys.length]).toEqual([true, 1])
  })

  it('on the word of no member whose endpoint leads to another store', async () => {
    const { cluster, store, admin, evicted, liveKeys, restartWith } = await bucketCluster()
    const node = cluster.followers[0]!
    await restartWith(PLENTY, [node])
    await cluster.append(7)
    await evicted(cluster.nodes.filter((each) => each !== node))
    const [keys, other] = [liveKeys(), new SimulatedBucket()]
    node.crash()
    node.bucket = { open: (clock) => other.open(node.id, clock), localBytes: 0 }
    await cluster.restart()
    await cluster.pass(4 * DELETE_AFTER_MS)
    expect([store.segmentKeys, liveKeys()]).toEqual([keys, keys])
    const { members } = (await cluster.run(admin.bucketStatus()))!
    expect(members.find((each) => each.node === node.id)!.problem).toContain('another store')
  })

  it('by no node with an old state', async () => {
    const { cluster, store, uploaded, liveKeys } = await bucketCluster()
    const stale = cluster.followers[0]!
    cluster.client = await cluster.connect([cluster.leader])
    for (const { id } of cluster.nodes) cluster.network.cut(id, stale.id)
    await cluster.append(7)
    await uploaded()
    store.ageMs = 3 * UPLOAD_MS_MAX
    const sweep = async () => {
      while (!(await stale.core!.bucket.runTask('1', { kind: 'check', deleteOrphans: true, full: false })).isDone);
    }
    await expect(cluster.run(sweep())).rejects.toMatchObject({ code: 'NoQuorum' })
    expect(store.segmentKeys).toEqual(liveKeys())
  })
})

it.each([1, 3])(
  'nothing is lost if the power of all %i nodes fails at any step of an upload, eviction or deletion',
  async (nodes) => {
    const { cluster, store, evicted, liveKeys, copiesOn, bucket } = await bucketCluster({ nodes })
    const stride = hasAllRuns ? 1 : 2 * nodes - 1
    /** Cuts the power ever later after the first call of this kind for an object, until the work was over before. */
    const cutEachStep = async (method: string, prepare: () => Promise<unknown>, isDone: () => boolean) => {
      for (let [steps, isOver] = [0, false]; !isOver; steps += stride + (steps >> 3)) {
        await prepare()
        store.calls.length = 0
        await cluster.until(
          () => isDone() || store.calls.some((call) => call.method === method && call.key.includes('.seg')),
        )
        await cluster.steps(steps)
        isOver = steps > 0 && isDone()
        for (const node of cluster.nodes) node.crash()
        await cluster.restart()
        await cluster.until(isDone)
        for (const { core } of cluster.nodes)
          expect(core!.segments.pages.counts).toEqual({ missing: 0, lost: 0, repaired: 0 })
      }
    }
    const closeSegment = () => cluster.append(1, 13_000)
    const isUploaded = () => bucket().usage()!.waitingBytes === 0
    const offloadSegment = async () => {
      await closeSegment()
      await cluster.until(isUploaded)
      await cluster.checkpoint()
    }
    await closeSegment()
    await cutEachStep('put', closeSegment, isUploaded)
    await cutEachStep('get', offloadSegment, () => cluster.nodes.some((node) => copiesOn(node).length === 0))
    await evicted()
    for (const node of cluster.nodes) expect(await cluster.gapsAt(node)).toEqual([])
    await cluster.run(cluster.client.stream('s').setRetention({ count: 3 }))
    await cutEachStep('delete', offloadSegment, () => bucket().usage()!.deletions === 0)
    expect(liveKeys().filter((key) => !store.objects.has(key))).toEqual([])
    expect(await cluster.gapsAt(cluster.leader)).toEqual([...cluster.confirmed.keys()].slice(0, -3))
  },
)
