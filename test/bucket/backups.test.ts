// @needs nothing
/** What the backup of a running cluster says about missing and damaged objects, on whole simulated nodes. */
import { Readable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { verifyBackup } from '../../node/index.ts'
import { Cluster, corruptInLog, corruptPage } from '../streams/support/cluster.ts'
import { bucketCluster, SimulatedBucket } from './simulated.ts'

const PLENTY = 2 ** 30
const refer = true

async function backUp(cluster: Cluster, options: Parameters<Client['admin']['backup']>[0], client = cluster.client) {
  const parts: Uint8Array[] = []
  const collect = async () => {
    for await (const part of client.admin.backup(options)) parts.push(part)
  }
  await cluster.run(collect())
  return { format: Buffer.concat(parts).readUInt32LE(8), ...(await verifyBackup(Readable.from(parts))) }
}

describe('a referring backup', () => {
  it('includes the segments of missing and truncated objects, also right after a backup that found all', async () => {
    const { cluster, store, uploaded, liveKeys } = await bucketCluster({ nodes: 1, localBytes: PLENTY })
    await cluster.append(14)
    await uploaded()
    const complete = { isStateVerified: true, missingEntries: 0, streams: 1, streamMessages: 14 }
    const before = store.calls.length
    expect(await backUp(cluster, { refer })).toEqual({
      ...complete,
      format: 3,
      refersTo: expect.objectContaining({ objects: 3, isChecked: true }),
    })
    expect(store.calls.slice(before).filter(({ key }) => key.includes('.seg'))).toEqual([])
    const [first, second] = liveKeys() as [string, string]
    store.objects.delete(first)
    store.objects.set(second, store.objects.get(second)!.subarray(0, -1))
    const refersTo = expect.objectContaining({ objects: 1 })
    expect(await backUp(cluster, { refer })).toEqual({ ...complete, format: 4, refersTo })
    for (const key of liveKeys()) store.objects.delete(key)
    expect(await backUp(cluster, { refer })).toEqual({ ...complete, format: 4 })
  })

  it('includes the segment of an object that has its size, and that a check has found damaged', async () => {
    const { cluster, store, admin, uploaded, liveKeys } = await bucketCluster({ nodes: 1, localBytes: PLENTY })
    await cluster.append(10)
    await uploaded()
    const bytes = store.objects.get(liveKeys()[0]!)!
    bytes[bytes.length - 1]! ^= 1
    store.fault = ({ method, key }) => method === 'put' && key.includes('.seg') && 'down'
    await cluster.run(admin.checkBucket())
    expect(await backUp(cluster, { refer })).toMatchObject({ streamMessages: 10, refersTo: { objects: 1 } })
  })

  it('takes the segment from another member, and fails while that member is down', async () => {
    const { cluster, store, evicted, liveKeys, restartWith } = await bucketCluster()
    const [keeper, ...others] = cluster.nodes
    await restartWith(PLENTY, [keeper!])
    await cluster.append(10)
    await evicted(others)
    await cluster.checkpoint()
    store.objects.delete(liveKeys()[0]!)
    store.fault = ({ method, key }) => method === 'put' && key.includes('.seg') && 'down'
    const client = await cluster.connect([others[0]!])
    expect(await backUp(cluster, { refer }, client)).toMatchObject({ streamMessages: 10, refersTo: { objects: 1 } })
    keeper!.crash()
    await cluster.pass(5_000)
    await expect(backUp(cluster, { refer }, client)).rejects.toThrow('no member that answers has a copy')
  })

  it("is refused by a copy of the cluster while its objects are in the original's folder", async () => {
    const { cluster, store, evicted } = await bucketCluster({ nodes: 1 })
    await cluster.append(7)
    await evicted()
    const copy = cluster.copy()
    await cluster.restart()
    await cluster.pass(3_000)
    store.fault = ({ method }) => method === 'copy' && 'down'
    await copy.restart()
    await expect(backUp(copy, { refer }, await copy.connect())).rejects.toThrow('still to be copied')
  })

  it('fails with the cause if the store cannot be listed, and waits for a slow one', async () => {
    const { cluster, store, uploaded } = await bucketCluster({ nodes: 1, localBytes: PLENTY })
    await cluster.append(7)
    await uploaded()
    store.fault = ({ method }) => method === 'list' && 'down'
    await expect(backUp(cluster, { refer, acceptLoss: true })).rejects.toThrow(/cannot be checked: .* is down/)
    const endMs = cluster.scheduler.now() + 30_000
    store.fault = ({ method }) => method === 'list' && cluster.scheduler.now() < endMs && 'stalled'
    expect(await backUp(cluster, { refer })).toMatchObject({ format: 3, refersTo: { objects: 1, isChecked: true } })
  })
})

describe.each([true, false])('a backup with refer: %s', (refer) => {
  it('names the messages of an object that nobody has, and needs an acceptance of that loss', async () => {
    const { cluster, store, admin, evicted, liveKeys } = await bucketCluster({ nodes: 1 })
    await cluster.append(14)
    await evicted()
    const key = liveKeys()[1]!
    store.objects.delete(key)
    await expect(backUp(cluster, { refer })).rejects.toThrow("stream 's', partition 0, at offsets 4 to 7")
    const lacking = (isAccepted: boolean) => ({
      streamMessages: 10,
      missingMessages: [{ stream: 's', partition: 0, first: 4, next: 8, key, isAccepted }],
    })
    expect(await backUp(cluster, { refer, acceptLoss: true })).toMatchObject(lacking(false))
    await cluster.run(admin.acceptObjectLoss(key))
    expect(await backUp(cluster, { refer })).toMatchObject(lacking(true))
  })

  it('does not take a wrong endpoint for a loss', async () => {
    const { cluster, evicted } = await bucketCluster({ nodes: 1 })
    await cluster.append(7)
    await evicted()
    const [node, other] = [cluster.leader, new SimulatedBucket()]
    await cluster.run(node.stop())
    node.bucket = { open: (clock) => other.open(node.id, clock), localBytes: 0 }
    await cluster.restart()
    const backup = backUp(cluster, { refer, acceptLoss: true }, await cluster.connect())
    await expect(backup).rejects.toThrow(refer ? /cannot be checked: .* last claim/ : /from the bucket: .* last claim/)
  })

  it('has the messages of an object that was put back after its loss was accepted', async () => {
    const { cluster, store, admin, evicted, liveKeys } = await bucketCluster({ nodes: 1 })
    await cluster.append(7)
    await evicted()
    const key = liveKeys()[0]!
    const bytes = store.objects.get(key)!
    store.objects.delete(key)
    await cluster.run(admin.acceptObjectLoss(key))
    store.objects.set(key, bytes)
    await cluster.pass(3_000)
    const backup = await backUp(cluster, { refer })
    expect([backup.streamMessages, backup.missingMessages]).toEqual([7, undefined])
  })
})

it('a backup that may lack messages does not take a failing store for a loss', async () => {
  const { cluster, store, evicted } = await bucketCluster({ nodes: 1 })
  await cluster.append(7)
  await evicted()
  store.fault = ({ key }) => key.includes('.seg') && 'down'
  await expect(backUp(cluster, { acceptLoss: true })).rejects.toThrow('cannot be read from the bucket')
})

it('a backup names exactly the offsets that a reader loses with damaged pages', async () => {
  const { cluster } = await bucketCluster({ nodes: 1, localBytes: PLENTY })
  const stream = cluster.client.stream('t')
  await cluster.run(stream.declare({ retention: 'forever', segmentBytes: 262_144 }))
  // Records share pages and span pages, and some of their headers cross the end of a page.
  const sizes = Array.from({ length: 400 }, (_, i) => (i % 97 === 50 ? 13_000 : (i * 37) % 900))
  await cluster.run(Promise.all(sizes.map((size, i) => stream.append(`t.${i}`, 'x'.repeat(size)))))
  await cluster.run(stream.append('t', 'x'.repeat(300_000)))
  await cluster.checkpoint()
  const segment = cluster.segments[0]!
  for (let page = 0; page < segment.pages; page++)
    if (page % 4 === 0 || page === segment.pages - 1) corruptPage(cluster.leader, segment, page)
  const gaps: number[] = []
  const offsetsOf = (first: number, count: number) => Array.from({ length: count }, (_, i) => first + i)
  const onGap = ({ offset, count }: { offset: number; count: number }) => void gaps.push(...offsetsOf(offset, count))
  const readAll = async () => {
    for await (const _ of stream.read({ from: 'first', follow: false, onGap }));
  }
  await cluster.run(readAll())
  const { missingMessages = [], streamMessages } = await backUp(cluster, {})
  expect(missingMessages.length).toBeGreaterThan(8)
  expect(missingMessages.flatMap(({ first, next }) => offsetsOf(first, next - first))).toEqual(gaps)
  expect(streamMessages).toBe(401 - gaps.length)
})

it('a backup names the messages that were damaged in the log, before and after their seal', async () => {
  const cluster = await Cluster.start({ nodes: 1 })
  const { client, leader } = cluster
  await cluster.run(client.store('store').declare())
  for (const key of ['a', 'b', 'c']) await cluster.run(client.store('store').set(key, `the value of ${key}`))
  await cluster.run(client.stream('parts').declare({ retention: 'forever', partitions: 3 }))
  const { partition, offset } = await cluster.run(client.stream('parts').append('t', 'in a partition', { key: 'k' }))
  await cluster.append(2, 1_000)
  await cluster.checkpoint()
  for (const body of [cluster.confirmed[1]!, 'the value of b', 'in a partition']) corruptInLog(leader, body)
  await cluster.append(8)
  const { missingMessages } = await backUp(cluster, {})
  expect(missingMessages).toEqual([
    { stream: 'parts', partition, first: offset, next: offset! + 1, isAccepted: false },
    { stream: 's', partition: 0, first: 1, next: 2, isAccepted: false },
    { stream: 'store', partition: 0, first: 1, next: 2, isAccepted: false },
  ])
})
