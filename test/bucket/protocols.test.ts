/** Kafka, Redis, backups and the operators' tools on one real node, whose object store fails on request. */
import { createReadStream, readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { expect, it } from 'vitest'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { Code } from '../../node/adapters/kafka/errors.ts'
import { backupNode, restoreNode, verifyBackup } from '../../node/index.ts'
import { runCli } from '../cli/run-cli.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import {
  ADAPTERS,
  fetchAll,
  fill,
  kafkaAt,
  readAll,
  redisAt,
  testFolder,
  untilEvicted,
  untilOffloaded,
} from './real-nodes.ts'

const SETTINGS = { retention: 'forever', segmentBytes: 16_384 } as const
const HOUR_MS = 3_600_000

async function start() {
  const [store, folder] = [closeAfterTest(await MemoryObjectStore.start()), testFolder()]
  const options = { ...ADAPTERS, bucket: store.nodeOption(folder) }
  const mesh = closeAfterTest(await LoopbackMesh.start(options, 1))
  const client = await mesh.client('n1')
  const offload = async () => {
    await client.admin.setBucket('s3://meshmq', { deleteAfterMs: HOUR_MS })
    await client.stream('s').declare({ ...SETTINGS, offload: true })
    await untilEvicted(mesh, client)
  }
  return { store, folder, options, mesh, client, offload }
}

async function startFilled() {
  const started = await start()
  await started.client.stream('s').declare(SETTINGS)
  return { ...started, bodies: await fill(started.client, 14, 3_000) }
}

it('remote.storage.enable needs a bucket, excludes compaction, stays on, and offloads cleaned segments', async () => {
  const { mesh, client } = await start()
  const kafka = await kafkaAt(mesh)
  const [remote, compact] = [{ 'remote.storage.enable': 'true' }, { 'cleanup.policy': 'compact' }]
  const alter = async (given: Record<string, string>) => {
    const configs = Object.entries(given).map(([name, value]) => ({ name, value }))
    return (await kafka.call('AlterConfigs', { resources: [{ resourceType: 2, resourceName: 's', configs }] }))
      .responses[0]!.errorCode
  }
  expect(await kafka.createTopic('t', 1, remote)).toMatchObject({
    errorCode: Code.invalidConfig,
    errorMessage: expect.stringContaining('no bucket'),
  })
  await client.admin.setBucket('s3://meshmq')
  await kafka.createTopic('t', 1, remote)
  expect((await client.stream('t').stats()).offloadedBytes).toBe(0)
  await kafka.createTopic('s', 1, { ...compact, 'max.compaction.lag.ms': '1' })
  await client.stream('s').declare(SETTINGS)
  await kafka.produce(
    's',
    [...'abab'].map((key, i) => ({ key, value: `${i}` })),
  )
  await eventually(async () => (await fetchAll(kafka)).length === 2, { pollMs: 100 })
  expect([await alter({ ...compact, ...remote }), await alter(remote), await alter({})]).toEqual([
    Code.invalidConfig,
    0,
    Code.invalidConfig,
  ])
  const bodies = await fill(client, 3, 3_000)
  await untilEvicted(mesh, client)
  expect(await fetchAll(kafka)).toEqual(['2', '3', ...bodies])
})

it('while the bucket fails, a Fetch serves its other partitions, and Redis claims nothing', async () => {
  const { store, mesh, bodies, offload } = await startFilled()
  const [kafka, redis] = [await kafkaAt(mesh), redisAt(mesh)]
  await redis.xgroup('CREATE', 's', 'g', '0')
  await redis.xreadgroup('GROUP', 'g', 'first', 'COUNT', 2, 'STREAMS', 's', '>')
  await kafka.createTopic('hot')
  await kafka.produce('hot', [{ value: 'recent' }])
  await offload()
  store.fault = '403'
  const topics = ['s', 'hot'].map((topic) => ({
    topic,
    partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 2 ** 20 }],
  }))
  const { responses } = await kafka.call('Fetch', { minBytes: 2 ** 20, maxWaitMs: 300, topics })
  expect(responses.map(({ partitions: [each] }) => [each!.errorCode, each!.records!.length > 0])).toEqual([
    [0, false],
    [0, true],
  ])
  const pending = async () =>
    ((await redis.xpending('s', 'g', '-', '+', 9)) as string[][]).map(([id, consumer, , count]) => [
      id,
      consumer,
      count,
    ])
  const before = await pending()
  for (const command of [
    'XRANGE s - +',
    'XAUTOCLAIM s g second 0 0',
    `XCLAIM s g second 0 ${before[0]![0]}`,
    'XREADGROUP GROUP g first STREAMS s 0',
    'XREADGROUP GROUP g first STREAMS s >',
  ]) {
    const [name, ...args] = command.split(' ')
    await expect(redis.call(name!, ...args)).rejects.toThrow('cannot be read from the bucket')
  }
  expect(await pending()).toEqual(before)
  const fetched = fetchAll(kafka)
  store.fault = undefined
  expect(await fetched).toEqual(bodies)
  expect((await redis.xautoclaim('s', 'g', 'second', 0, 0))[1]).toHaveLength(2)
  const { results } = await kafka.call('DescribeConfigs', {
    resources: [{ resourceType: 2, resourceName: 's', configurationKeys: ['remote.storage.enable'] }],
  })
  expect(results[0]!.configs).toMatchObject([{ value: 'true' }])
})

it('a plain backup needs no bucket, and a cluster from a referring one deletes no borrowed object', async () => {
  const { store, folder, options, mesh, client, bodies, offload } = await startFilled()
  const save = async (name: string, parts: AsyncIterable<Uint8Array>) => {
    await writeFile(path.join(folder, name), parts)
    return readFileSync(path.join(folder, name)).readUInt32LE(8)
  }
  const restore = async (name: string) => {
    const copy = closeAfterTest(await LoopbackMesh.prepare(options, 1))
    await restoreNode({
      file: path.join(folder, name),
      id: 'n1',
      cluster: { n1: copy.url('n1') },
      dataDir: copy.dataDir('n1'),
    })
    await (await copy.startNode('n1')).ready()
    return { copy, restored: await copy.client('n1') }
  }
  const beganMs = Date.now()
  await offload()
  expect([
    await save('plain', client.admin.backup()),
    await save('referring', client.admin.backup({ refer: true })),
  ]).toEqual([2, 3])
  const { refersTo, missingPages } = await verifyBackup(createReadStream(path.join(folder, 'referring')))
  const validFromMs = refersTo!.validUntil.getTime() - HOUR_MS
  expect([refersTo!.objects, missingPages, beganMs <= validFromMs && validFromMs <= Date.now()]).toEqual([
    3,
    undefined,
    true,
  ])
  await client.stream('s').setRetention({ count: 10 })
  await client.close()
  await mesh.stopNode('n1')
  await expect(save('stopped', backupNode(mesh.dataDir('n1')))).rejects.toThrow('--refer')
  await save('stopped', backupNode(mesh.dataDir('n1'), { refer: true }))

  store.fault = '403'
  const { restored: local } = await restore('plain')
  expect([await readAll(local), await save('local', local.admin.backup({ refer: true }))]).toEqual([bodies, 2])
  const { copy, restored } = await restore('stopped')
  expect(copy.node('n1').status().alarms.join()).toContain('2 objects are still to be copied')
  await expect(save('refused', restored.admin.backup({ refer: true }))).rejects.toThrow('still to be copied')
  await restored.stream('s').setRetention({ count: 6 })
  store.fault = undefined
  await untilOffloaded(restored)
  expect(await restored.admin.bucketStatus()).toMatchObject({ objects: 1, deletions: 0 })
  expect(await readAll(restored)).toEqual(bodies.slice(8))
})

it('the command line and the metrics name the objects that are missing, as in a copy that starts too late', async () => {
  const { store, mesh, offload } = await startFilled()
  const cli = (...args: string[]) => runCli(['bucket', ...args, '-s', mesh.url('n1')])
  expect((await cli('status')).stdout).toBe('no bucket\n')
  expect((await cli('set', 's3://wrong')).stderr).toMatch(
    /n1 cannot use s3:\/\/wrong: .* at http:\/\/127.0.0.1:\d+: 404 NoSuchBucket/,
  )
  await offload()
  const key = [...store.objects.keys()].find((each) => each.includes('-0-4-'))!
  store.objects.delete(key)
  expect(await cli('check')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining(`${key}\n  offsets 4 to 7 of 's', partition 0`),
  })
  const metrics = await (await fetch(`${mesh.url('n1').replace('ws', 'http')}/metrics`)).text()
  for (const line of ['objects 3', 'damaged_objects 1', 'offloaded_bytes 49152'])
    expect(metrics).toContain(`\nmeshmq_bucket_${line}\n`)
  expect([(await cli('check', '--accept-loss', key)).code, (await cli('check')).code]).toEqual([0, 0])
  expect((await cli('status')).stdout).toMatch(
    /offloaded +48KiB, stored as .* in 3 objects.*accepted as lost +1 object/s,
  )
})
