/** Offloading and backups against a real S3-compatible store. */
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { connect as connectAmqp } from 'amqplib'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { DUMMY_KEY, type RealStore, STORE_PORTS, startObjectStore } from '../../bench/offload/object-store.ts'
import type { Client } from '../../client/index.ts'
import { systemClock } from '../../node/base/clock.ts'
import { Sender } from '../../node/bucket/s3/sender.ts'
import { restoreNode } from '../../node/index.ts'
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
} from '../bucket/real-nodes.ts'
import { runCli } from '../cli/run-cli.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'

let store: RealStore
beforeAll(async () => {
  store = await startObjectStore(realDiskFolder(), await freePorts(STORE_PORTS))
})
afterAll(() => store?.close())

async function keysIn(prefix: string): Promise<string[]> {
  const keys: string[] = []
  for await (const page of store.client.list(prefix, new AbortController().signal))
    keys.push(...page.map(({ key }) => key))
  return keys.filter((key) => key.includes('.seg.'))
}

it('every protocol reads an evicted stream, and a second restore outlives the original and the first', async () => {
  const options = { ...ADAPTERS, bucket: { ...store.options, localBytes: 0 } }
  const mesh = closeAfterTest(await LoopbackMesh.start(options))
  const client = await mesh.client('n1')
  const cli = (...args: string[]) => runCli([...args, '-s', mesh.url('n1')])
  expect(await cli('bucket', 'set', 's3://meshmq/prod', '--delete-after', '1s')).toMatchObject({ code: 0 })
  expect(await cli('stream', 'declare', 's', '--forever', '--offload', '--segment-bytes', '1MiB')).toMatchObject({
    code: 0,
  })
  const bodies = await fill(client, 80, 50_000)
  await untilEvicted(mesh, client)

  const amqp = await connectAmqp(`amqp://127.0.0.1:${mesh.node('n1').adapterPorts.amqp}`)
  const [channel, delivered, consumed] = [await amqp.createChannel(), [] as string[], [] as unknown[]]
  await channel.prefetch(100)
  await channel.consume('s', (message) => delivered.push(`${message!.content}`), {
    arguments: { 'x-stream-offset': 'first' },
  })
  await eventually(() => delivered.length === bodies.length).finally(() => amqp.close())
  expect(delivered).toEqual(bodies)
  expect(await fetchAll(await kafkaAt(mesh, 'n2'))).toEqual(bodies)
  const redis = redisAt(mesh, 'n3')
  expect((await eventually(() => redis.xrange('s', '-', '+'))).map(([, fields]) => fields.at(-1))).toEqual(bodies)
  expect(await readAll(client)).toEqual(bodies)
  const group = client.stream('s').group('g')
  await group.declare({ start: 'first' })
  const subscription = await group.consume(({ body }) => void consumed.push(body))
  await eventually(() => consumed.length >= bodies.length)
  await subscription.close()
  expect(consumed).toEqual(bodies)
  expect((await cli('bucket', 'check', '--full')).stdout).toMatch(/^([1-9]) of \1 objects? (is|are) intact/)

  const file = path.join(testFolder(), 'backup')
  expect((await cli('backup', file, '--refer')).stdout).toMatch(
    /refers to \d objects in s3:\/\/meshmq\/prod, and \w+ valid until 2/,
  )
  expect(statSync(file).size).toBeLessThan(1_500_000)
  expect(readFileSync(file, 'latin1')).not.toMatch(/dummy/)
  const deleteStream = async (owner: Client) => {
    await owner.stream('s').delete()
    const isEmpty = async () => {
      const { objects, deletions } = (await owner.admin.bucketStatus())!
      return objects + deletions === 0
    }
    await eventually(isEmpty, { pollMs: 100 })
  }
  const copy = closeAfterTest(await LoopbackMesh.prepare(options, 1))
  const restore = async () => {
    rmSync(copy.dataDir('n1'), { recursive: true, force: true })
    await restoreNode({ file, id: 'n1', cluster: { n1: copy.url('n1') }, dataDir: copy.dataDir('n1') })
    await (await copy.startNode('n1')).ready()
    const restored = await copy.client('n1')
    await untilOffloaded(restored)
    return { restored, folder: (await restored.admin.bucketStatus())!.folder }
  }
  const first = await restore()
  await deleteStream(first.restored)
  await first.restored.close()
  await copy.stopNode('n1')
  const { restored, folder } = await restore()
  await deleteStream(client)
  expect(folder).not.toBe(first.folder)
  expect(await keysIn('prod/')).toEqual(await keysIn(`prod/${folder}/`))
  expect(await readAll(restored)).toEqual(bodies)
})

it('a wrong key is named by its source, and a corrected file needs no restart', async () => {
  const credentialsFile = path.join(testFolder(), 'credentials')
  writeFileSync(credentialsFile, `aws_access_key_id=${DUMMY_KEY.accessKey}\naws_secret_access_key=dummywrong`)
  const mesh = closeAfterTest(await LoopbackMesh.start({ bucket: { ...store.options, credentialsFile } }, 1))
  const { admin } = await mesh.client('n1')
  const { message } = await admin.setBucket('s3://meshmq/keys').catch((error) => error)
  for (const part of ['403 SignatureDoesNotMatch', credentialsFile, store.options.endpoint])
    expect(message).toContain(part)
  expect(message).not.toMatch(/dummy/)
  writeFileSync(credentialsFile, readFileSync(store.options.credentialsFile))
  await eventually(() => admin.setBucket('s3://meshmq/keys').then(() => true), { pollMs: 300 })
})

it('backups of several parts are uploaded, rotated, verified and restored', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const queue = (await mesh.client('n1')).queue('jobs')
  await queue.declare()
  for (let i = 0; i < 40; i++) await queue.send(Buffer.alloc(500_000, i))
  const flags = [
    '--bucket-endpoint',
    store.options.endpoint,
    '--bucket-credentials-file',
    store.options.credentialsFile,
  ]
  const cli = (...args: string[]) => runCli([...args, ...flags], { environment: { MESHMQ_SERVERS: mesh.url('n1') } })
  const files: string[] = []
  for (let i = 0; i < 3; i++)
    files.push(JSON.parse((await cli('backup', 's3://meshmq/nightly (eu)/', '--keep', '2', '--json')).stdout).file)
  expect((await cli('restore', files[0]!, '--dry-run')).stderr).toContain('NoSuchKey')
  expect(await cli('restore', files[1]!, '--dry-run')).toMatchObject({ code: 0 })
  expect((await cli('backup', files[2]!)).stderr).toContain('exists already')
  expect(await cli('backup', files[2]!, '--force')).toMatchObject({ code: 0 })
  const member = ['--id', 'n1', '--cluster', `n1=${mesh.url('n1')}`, '--data', path.join(testFolder(), 'restored')]
  expect((await cli('restore', files[2]!, ...member)).stdout).toContain('40 messages in')
})

it('an aborted upload leaves no object and no parts', async () => {
  const { signal } = new AbortController()
  const upload = store.client.upload('aborted', signal)
  await upload.write(Buffer.alloc(17 * 2 ** 20))
  const openUploads = () =>
    new Sender('meshmq', {
      options: store.options,
      env: {},
      clock: systemClock,
      wallNow: Date.now,
      random: Math.random,
    }).send({ method: 'GET', key: '', query: 'uploads=', read: ({ body }) => `${body}` }, signal)
  expect(await openUploads()).toContain('<Key>aborted</Key>')
  await upload.abort()
  expect(await openUploads()).not.toContain('<Key>aborted</Key>')
  await expect(store.client.get('aborted', 0, 1, signal)).rejects.toThrow('NoSuchKey')
})
