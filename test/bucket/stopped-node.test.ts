/** The commands that back up, rescue and restore a real node whose stream is offloaded. */
import { cpSync, existsSync, readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { backupNode, verifyBackup } from '../../node/index.ts'
import { PAGE_BYTES } from '../../node/machine/index.ts'
import { runCli } from '../cli/run-cli.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { ADAPTERS, fill, redisAt, testFolder, untilEvicted, untilOffloaded } from './real-nodes.ts'

const PLENTY = 2 ** 30

/** Starts a node with `count` messages, of which each has a page of its own. */
async function startFilled(localBytes: number, count = 14, segmentBytes = 16_384) {
  const [store, folder] = [closeAfterTest(await MemoryObjectStore.start()), testFolder()]
  const options = { bucket: { ...store.nodeOption(folder), localBytes } }
  const mesh = closeAfterTest(await LoopbackMesh.start(options, 1))
  const client = await mesh.client('n1')
  await client.admin.setBucket('s3://meshmq', { deleteAfterMs: 3_600_000 })
  await client.stream('s').declare({ retention: 'forever', segmentBytes, offload: true })
  const bodies = await fill(client, count, 3_000)
  await (localBytes === 0 ? untilEvicted(mesh, client) : untilOffloaded(client))
  const [file, dataDir] = [path.join(folder, 'backup'), mesh.dataDir('n1')]
  const keyAt = (first: number) =>
    [...store.objects.keys()].find((key) => /\/\d+-0-(\d+)-/.exec(key)?.[1] === `${first}`)!
  const fileAt = (first: number) => path.join(dataDir, 'streams', /[\d-]+\.seg/.exec(keyAt(first))![0])
  const backup = (...args: string[]) =>
    runCli(['backup', file, '--force', ...args], { environment: { MESHMQ_SERVERS: mesh.url('n1') } })
  const stop = () => client.close().then(() => mesh.stopNode('n1'))
  const restore = async () => {
    const copy = closeAfterTest(await LoopbackMesh.prepare({ ...options, redis: ADAPTERS.redis }, 1))
    const member = ['--id', 'n1', '--cluster', `n1=${copy.url('n1')}`, '--data', copy.dataDir('n1')]
    const { stdout, stderr } = await runCli(['restore', file, ...member, '--json'])
    await (await copy.startNode('n1')).ready()
    return { report: JSON.parse(stdout), stderr, copy, restored: await copy.client('n1') }
  }
  return { store, client, bodies, file, dataDir, keyAt, fileAt, backup, stop, restore }
}

/** The bodies, with undefined for each offset of a gap. */
async function readWithGaps(client: Client): Promise<unknown[]> {
  const all: unknown[] = []
  const onGap = ({ count }: { count: number }) => void all.push(...Array(count).fill(undefined))
  for await (const { body } of client.stream('s').read({ from: 'first', follow: false, onGap })) all.push(body)
  return all
}

it('the backup of a stopped node is self-contained only if the local copies are complete', async () => {
  const { dataDir, fileAt, stop } = await startFilled(PLENTY)
  await stop()
  const backUp = (options = {}) => verifyBackup(backupNode(dataDir, options))
  expect(await backUp()).toEqual({ isStateVerified: true, missingEntries: 0, streams: 1, streamMessages: 14 })
  truncateSync(fileAt(0), PAGE_BYTES)
  writeFileSync(fileAt(4), readFileSync(fileAt(4)).fill(0, 100, 101))
  await expect(backUp()).rejects.toThrow(/^2 segments .* back up with --refer/)
  const { refersTo, missingMessages } = await backUp({ acceptLoss: true })
  expect([refersTo?.objects, missingMessages]).toEqual([2, undefined])
})

it('a restored cluster uploads the segments again that a referring backup has included', async () => {
  const { store, bodies, keyAt, backup, stop, restore } = await startFilled(PLENTY)
  store.objects.delete(keyAt(4))
  const { code, stdout } = await backup('--refer')
  expect([code, stdout]).toEqual([0, expect.stringMatching(/including 14 messages.*refers to 2 objects.*is valid/s)])
  await stop()
  const { restored } = await restore()
  await untilOffloaded(restored)
  expect(await restored.admin.checkBucket({ full: true })).toMatchObject({ objects: 3, faulty: 0 })
  expect(await readWithGaps(restored)).toEqual(bodies)
})

it('the rescue of a damaged directory keeps evicted segments, and says what it lacks and has not checked', async () => {
  const { client, bodies, dataDir, backup, restore } = await startFilled(0)
  for (const body of ['the damaged one', 'a later one']) await client.stream('s').append('s', body)
  const crashed = testFolder()
  cpSync(dataDir, crashed, { recursive: true })
  const log = path.join(crashed, 'wal', readdirSync(path.join(crashed, 'wal')).sort()[0]!)
  const bytes = readFileSync(log)
  bytes[bytes.indexOf('the damaged one')]! ^= 1
  writeFileSync(log, bytes)
  const { code, stdout, stderr } = await backup('--data', crashed, '--accept-loss')
  expect([code, stdout]).toEqual([
    0,
    expect.stringContaining('refers to 3 objects in s3://meshmq, which were not checked'),
  ])
  expect([stdout.includes('valid'), stderr.includes('pages')]).toEqual([false, false])
  expect(stderr).toContain('ends where the log of its node is damaged')
  const { report, restored } = await restore()
  expect(report).toMatchObject({ isLogCut: true, refersTo: { isChecked: false } })
  expect(await readWithGaps(restored)).toEqual(bodies)
  expect((await runCli(['repair', '--data', crashed])).stdout).toContain('not checked: the segment files of streams')
})

it('a referring backup keeps the rest of a truncated object, and its key for the case that it is put back', async () => {
  const { store, client, bodies, file, dataDir, keyAt, backup, stop, restore } = await startFilled(0, 190, 400_000)
  const key = keyAt(0)
  const object = store.objects.get(key)!
  store.objects.set(key, { ...object, body: object.body.subarray(0, -1) })
  const refused = await backup('--refer')
  expect([refused.code, refused.stderr, existsSync(file)]).toEqual([1, expect.stringContaining(key), false])
  const { missingMessages } = JSON.parse((await backup('--refer', '--accept-loss', '--json')).stdout)
  const [{ first, next }] = missingMessages
  expect(first).toBeGreaterThan(60)
  await client.admin.checkBucket()
  await stop()
  // The directory knows that the object is damaged.
  expect(await backup('--data', dataDir, '--refer')).toMatchObject({ code: 1, stderr: expect.stringContaining(key) })
  store.objects.delete(key)
  const { report, stderr, restored } = await restore()
  expect(report.missingMessages).toEqual(missingMessages)
  expect(stderr).toContain(`stream 's' lacks offsets ${first} to ${next - 1} of partition 0`)
  // Without any of its objects, the restored cluster cannot tell that this store is the right one.
  await restored.admin.setBucket('s3://meshmq', { acceptMissing: true })
  await restored.admin.acceptObjectLoss(key)
  expect(await readWithGaps(restored)).toEqual([...bodies].fill(undefined!, first, next))
  store.objects.set(key, object)
  await eventually(async () => !(await readWithGaps(restored)).includes(undefined), { pollMs: 200 })
})

it("an accepted loss is a gap after a self-contained restore, which leaves the original's folder alone", async () => {
  const { store, client, bodies, dataDir, keyAt, backup, stop, restore } = await startFilled(0)
  const key = keyAt(4)
  store.objects.delete(key)
  await client.admin.acceptObjectLoss(key)
  // The object of the first segment now waits for its deletion.
  await client.stream('s').setRetention({ count: 10 })
  const lacks = `stream 's' lacks offsets 4 to 7 of partition 0 (object ${key}, whose loss was accepted)`
  expect(await backup()).toMatchObject({ code: 0, stderr: expect.stringContaining(lacks) })
  await stop()
  const inFolder = () => [...store.objects.keys()].filter((each) => each.startsWith(path.dirname(key)))
  const originals = inFolder()
  store.fault = '403'
  const { report, stderr, copy, restored } = await restore()
  expect([report.streamMessages, report.refersTo, stderr]).toEqual([6, undefined, expect.stringContaining(lacks)])
  expect(await readWithGaps(restored)).toEqual(bodies.slice(4).fill(undefined!, 0, 4))
  expect(await restored.admin.bucketStatus()).toMatchObject({ objects: 0, deletions: 0, borrowed: 0 })
  expect((await verifyBackup(restored.admin.backup())).missingMessages).toMatchObject([{ first: 4, isAccepted: true }])
  const redis = redisAt(copy)
  expect(await redis.xrange('s', '-', '+')).toHaveLength(6)
  store.fault = undefined
  await restored.stream('s').delete()
  await restored.admin.checkBucket({ deleteOrphans: true })
  expect(inFolder()).toEqual(originals)
  expect(await backup('--data', dataDir, '--refer')).toMatchObject({ code: 0, stderr: expect.stringContaining(lacks) })
})
