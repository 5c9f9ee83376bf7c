// @needs nothing
/** What a cluster knows about damaged objects, through restarts, repairs and copies, on whole simulated nodes. */
import { expect, it } from 'vitest'
import { FIRST_PASS_MS } from '../../node/bucket/checks/verifier.ts'
import { Random } from '../support/random.ts'
import { bucketCluster, DELETE_AFTER_MS, warningsOf } from './simulated.ts'

const ALARM = '1 object in the bucket is missing or damaged: see meshmq bucket check'

/** The first object has five blocks. `flip` damages the second one, or repairs it. */
async function withLargeObject(nodes: number, localBytes: number) {
  const scene = await bucketCluster({ nodes, localBytes, checkpointBytes: 2 ** 26 })
  const [{ cluster, store }, random] = [scene, new Random(1)]
  const stream = cluster.client.stream('s')
  await cluster.run(stream.declare({ retention: 'forever', segmentBytes: 1_200_000 }))
  for (let i = 0; i < 36; i++) {
    const bytes = Uint32Array.from({ length: 8_000 }, () => random.uint32()).buffer
    await cluster.run(
      stream.append('t', cluster.confirmed[cluster.confirmed.push(Buffer.from(bytes).toString('base64')) - 1]),
    )
  }
  await (localBytes === 0 ? scene.evicted() : scene.uploaded())
  const key = scene.liveKeys()[0]!
  const flip = () => {
    store.objects.get(key)![400_000]! ^= 1
  }
  /** A power cut might bring evicted files back. */
  const restart = async () => {
    for (const node of cluster.nodes) await cluster.run(node.stop())
    await cluster.restart()
  }
  return { ...scene, key, flip, restart }
}

it('eviction keeps the last copy of an object that is damaged in its middle, and replaces the object', async () => {
  const { cluster, key, flip, evicted, liveKeys, restartWith } = await withLargeObject(1, 2 ** 30)
  flip()
  await restartWith(0)
  await evicted()
  expect([liveKeys().includes(key), await cluster.gapsAt(cluster.leader)]).toEqual([false, []])
})

it('the alarm for a damaged object stands on all nodes after a restart, until the object is put back', async () => {
  const { cluster, admin, flip, restart } = await withLargeObject(3, 0)
  flip()
  expect((await cluster.run(admin.checkBucket({ full: true }))).faulty).toBe(1)
  await restart()
  await cluster.pass(25_000)
  expect(cluster.nodes.map(warningsOf)).toEqual([ALARM, ALARM, ALARM])
  expect((await cluster.run(admin.checkBucket())).faulty).toBe(1)
  flip()
  await cluster.until(() => cluster.nodes.every((node) => warningsOf(node) === ''))
})

it.each(['a check', 'the daily pass'])('an accepted loss ends when %s finds the object intact', async (finder) => {
  const { cluster, store, admin, bucket, evicted, liveKeys } = await bucketCluster({ nodes: 1 })
  await cluster.run(admin.setBucket('s3://acme/prod', { deleteAfterMs: 3_600_000 }))
  await cluster.append(7)
  await evicted()
  const key = liveKeys()[0]!
  const saved = store.objects.get(key)!
  store.objects.delete(key)
  await cluster.run(admin.acceptObjectLoss(key))
  expect(await cluster.run(admin.checkBucket())).toMatchObject({ objects: 0, faulty: 0, lost: 1 })
  store.objects.set(key, saved)
  if (finder === 'a check') expect(await cluster.run(admin.checkBucket())).toMatchObject({ objects: 1, lost: 0 })
  else await cluster.pass(FIRST_PASS_MS + 5_000, () => bucket().usage()!.lost === 0)
  expect(bucket().usage()!.lost).toBe(0)
})

it.each([
  ['was put back unnoticed', []],
  ['is still damaged', [5, 6, 7, 8, 9, 10, 11]],
  ['is missing', [...Array(27).keys()]],
])('a cluster that borrows an object whose loss was accepted keeps what is left, if it %s', async (state, gaps) => {
  const { cluster, store, admin, bucket, key, flip, restart } = await withLargeObject(1, 0)
  const { path } = bucket().current!
  flip()
  await cluster.run(admin.acceptObjectLoss(key))
  if (state === 'is missing') store.objects.delete(key)
  else if (gaps.length === 0) flip()
  store.objects.set(`${path}claim.9-9-9`, Uint8Array.of(1))
  await cluster.until(() => bucket().current!.path !== path && bucket().usage()!.borrowed === 0)
  for (const each of store.segmentKeys) if (each.startsWith(path)) store.objects.delete(each)
  await restart()
  expect([await cluster.gapsAt(cluster.leader), bucket().usage()!.lost]).toEqual([gaps, Math.sign(gaps.length)])
})

it('a cluster that borrows a damaged object keeps its notice until it accepts the loss', async () => {
  const { cluster, store, admin, bucket, key, flip } = await withLargeObject(1, 0)
  const { path } = bucket().current!
  const hasNotice = () => [...store.objects.keys()].some((each) => each.startsWith(`${path}borrowed-by.`))
  flip()
  await cluster.run(admin.checkBucket({ full: true }))
  store.objects.set(`${path}claim.9-9-9`, Uint8Array.of(1))
  await cluster.until(() => bucket().current!.path !== path)
  await cluster.pass(DELETE_AFTER_MS)
  expect([bucket().usage()!.borrowed, hasNotice()]).toEqual([1, true])
  await cluster.run(admin.acceptObjectLoss(key))
  await cluster.until(() => !hasNotice())
})
