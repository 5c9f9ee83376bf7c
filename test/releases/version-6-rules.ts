/** Continues the work that version-6-state.ts left unfinished. */
import { expect } from 'vitest'
import type { BucketUsage, Client } from '../../client/index.ts'
import type { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import type { WireClient } from '../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../node/adapters/kafka/errors.ts'
import { TestConsumer } from '../adapters/kafka/group-consumer.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import {
  type Clusters,
  connectKafka,
  copyWith,
  EPOCH_VERSIONS,
  type IssuedInVersion6,
  linksOf,
  SEGMENT_BYTES,
} from './version-6-state.ts'

/** What the release reported. */
export interface Version6Report {
  readonly issued: IssuedInVersion6
  readonly state: object
  readonly bucket: BucketUsage
}

export interface Version6Scene extends Clusters, Version6Report {
  readonly clerk: Client
  readonly store: MemoryObjectStore
  /** The objects that the store had before the cluster started. */
  readonly objectsBefore: ReadonlyMap<string, Buffer>
  /** False: the cluster runs on the data directories of the release. */
  readonly isRestored: boolean
}

export async function expectVersion6Continues(scene: Version6Scene): Promise<void> {
  await expectRules(scene)
  await expectFlow(scene)
  await expectBucket(scene)
  await expectLinks(scene)
  const kafka = closeAfterTest(await connectKafka(scene.ports))
  await expectCleaner(kafka)
  await expectGroup(kafka, scene)
  await expectTransaction(kafka, scene)
}

async function expectRules({ client, clerk }: Version6Scene): Promise<void> {
  // The upgrade has restricted the policies to AMQP's queues, and this one is the SDK's.
  expect((await client.queue('capped').stats({ consistent: true })).policies).toBeUndefined()
  for (const policy of await client.admin.policies()) await client.admin.setPolicy({ ...policy, amqpOnly: false })
  // The limit comes from the operator policy, and the rejection from the ordinary one.
  await expect(client.queue('capped').send('one more')).rejects.toMatchObject({ code: 'QueueFull' })
  await clerk.queue('desk-in').send('allowed')
  await expect(clerk.queue('desk-out').send('over the quota')).rejects.toMatchObject({ code: 'LimitExceeded' })
  await expect(clerk.queue('desk-out').receive()).rejects.toMatchObject({ code: 'Forbidden' })
  expect(await clerk.queue('desk-in').receive()).toMatchObject([{ body: 'allowed' }])
  // The limit is ten jobs, of which the unfinished flow has three.
  const children = Array.from({ length: 7 }, (_, body) => ({ queue: 'chapters', body }))
  await expect(client.flow({ queue: 'books', body: 0, children })).rejects.toMatchObject({ code: 'LimitExceeded' })
}

async function expectFlow({ client, issued }: Version6Scene): Promise<void> {
  const [child] = await client.queue('chapters').receive()
  await child!.ack({ result: `chapter ${child!.body}` })
  const [parent] = await client.queue('books').receive({ waitMs: 60_000 })
  await parent!.ack({ result: await parent!.childResults!() })
  expect(await client.queue('books').result(issued.flowId)).toEqual(['chapter 1', 'chapter 2'])
}

/** Resolves with the bucket's usage when the cluster has nothing left to upload or to copy. */
export function waitForUploads(client: Client, objectsBefore: ReadonlyMap<string, Buffer>): Promise<BucketUsage> {
  // A self-contained backup has the segment whose loss was accepted without its pages. Such a segment stays local.
  const waitingBytesMax = objectsBefore.size === 0 ? SEGMENT_BYTES : 0
  return eventually(async () => {
    const status = (await client.admin.bucketStatus())!
    return status.waitingBytes <= waitingBytesMax && status.borrowed === 0 && status
  })
}

async function expectBucket(scene: Version6Scene): Promise<void> {
  const { client, store, bucket, objectsBefore, isRestored } = scene
  const cold = client.stream<{ i: number }>('cold')
  const read: number[] = []
  while (read.at(-1) !== 23) {
    for (const message of await cold.group('auditors').receive({ max: 24, waitMs: 60_000 })) {
      read.push(message.body.i)
      await message.ack()
    }
  }
  expect(read).toEqual(Array.from({ length: 24 }, (_, i) => i).filter((i) => i < 8 || i >= 12))

  const settled = () => waitForUploads(client, objectsBefore)
  const before = await settled()
  if (isRestored) expect(before).toMatchObject({ url: bucket.url, deletions: 0 })
  else expect(before).toMatchObject(bucket)
  expect(before.folder === bucket.folder).toBe(!isRestored)
  for (let i = 0; i < 5; i++) await client.stream('cold').append('cold', '.'.repeat(4_000))
  await eventually(async () => (await settled()).objects > before.objects, { what: 'new segments are offloaded' })
  expect(await client.admin.checkBucket({ full: true })).toMatchObject({ faulty: 0, orphans: 0 })
  // No deletion is due, and a restored cluster leaves the original's objects alone.
  for (const [key, body] of objectsBefore) {
    // The cluster that continues in the folder replaces its claims.
    if (isRestored || !key.includes('/claim.')) expect(store.objects.get(key)?.body, key).toEqual(body)
  }
}

/** Each link continues at its position. A link stops at a source that was restored, so the outbound one is then left out. */
async function expectLinks(scene: Version6Scene): Promise<void> {
  const { inbound, outbound } = linksOf(scene)
  for (const link of scene.isRestored ? [inbound] : [inbound, outbound]) {
    await link.from.stream(link.stream).append(link.stream, 4)
    await copyWith(scene, link, 4)
    const copies: unknown[] = []
    for await (const { body } of link.to.stream(link.stream).read({ from: 'first', follow: false })) copies.push(body)
    expect(copies, link.name).toEqual([1, 2, 3, 4])
  }
}

/** The cleaner rewrites a segment that the release has cleaned. */
async function expectCleaner(kafka: WireClient): Promise<void> {
  const value = '.'.repeat(2_000)
  expect(await kafka.produce('balances', [{ key: 'once-0', value }])).toMatchObject({ errorCode: 0, baseOffset: 20 })
  const offsets = async () => (await kafka.readAll('balances')).map(({ offset }) => offset)
  await expect.poll(offsets, { timeout: 60_000 }).toEqual([3, 5, 7, 9, 11, 13, 15, 17, 18, 19, 20])
}

/** The member keeps its epoch and its partition. A backup has no members. */
async function expectGroup(kafka: WireClient, { issued, isRestored }: Version6Scene): Promise<void> {
  const member = Object.assign(new TestConsumer(kafka, 'tellers', 'teller'), issued.member)
  expect(await member.heartbeat()).toEqual(isRestored ? Code.unknownMemberId : [[0]])
  if (isRestored) await member.join(['balances'])
  else expect(member.epoch).toBe(issued.member.epoch)
  expect([member.assigned, await member.commit('balances')]).toEqual([issued.member.assigned, 0])
}

/** The epoch of the first transaction writes no more. The second transaction can be committed, unless a restore has aborted it. */
async function expectTransaction(kafka: WireClient, { issued: { producer }, isRestored }: Version6Scene) {
  const earlier = { ...producer, producerEpoch: producer.producerEpoch - 1 }
  const late = await kafka.produce('transfers', ['late'], { producer: earlier, version: EPOCH_VERSIONS.Produce })
  expect(late.errorCode).not.toBe(0)
  const ended = await kafka.call('EndTxn', { ...producer, committed: true }, EPOCH_VERSIONS.EndTxn)
  if (isRestored) expect(ended.errorCode).not.toBe(0)
  else expect(ended).toMatchObject({ errorCode: 0, producerEpoch: producer.producerEpoch + 1 })
  const values = (await kafka.readAll('transfers', 0, { isolationLevel: 1 })).map(({ value }) => value)
  expect(values).toEqual(isRestored ? ['first'] : ['first', 'second'])
}
