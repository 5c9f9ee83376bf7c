/** Groups that are fed from segments, on real nodes: failovers, full disks, lost pages, restarts and permissions. */
import { closeSync, openSync, readdirSync, writeSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import type { Client, Group, Message, Stream } from '../../client/index.ts'
import { metricOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { addTokenUser } from '../support/token-user.ts'
import { LoopbackMesh } from './mesh.ts'

const MIB = 1024 * 1024
const quiet = { logger: false } as const
/** No disk has this much space left. */
const fullDisk = { diskReserveBytes: 2 ** 50 }

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)
const numberOf = ({ body }: Pick<Message, 'body'>) => Number.parseInt(body as string, 10)

/** Appends 0, 1, 2, … as messages of 1,000 bytes, and then one on the topic `filler` that seals them all. */
async function sealed(client: Client, count: number, topicOf = (n: number) => `t.${n % 2}`): Promise<Stream> {
  const stream = client.stream('log')
  await stream.declare({ retention: 'forever', segmentBytes: 64 * 1024 })
  await Promise.all(upTo(count).map((n) => stream.append(topicOf(n), `${n}`.padEnd(1_000))))
  await stream.append('filler', 'x'.repeat(20_000))
  await stream.group('g').declare({ match: 't.*' })
  return stream
}

/** Makes each node write a checkpoint. It needs `checkpointBytes` of 1 MiB. */
async function checkpoint(mesh: LoopbackMesh, client: Client): Promise<void> {
  await client.publish('nowhere', new Uint8Array(2 * MIB), { requireQueue: false })
  for (const url of mesh.urls) await eventually(async () => (await metricOf(url, 'meshmq_checkpoints_total'))! > 0)
}

async function consumed(group: Group): Promise<number[]> {
  const seen: number[] = []
  await group.consume((message) => void seen.push(numberOf(message)))
  return seen
}

async function drain(group: Group): Promise<Message[]> {
  const all: Message[] = []
  for (let got = await group.receive({ max: 100 }); got.length > 0; got = await group.receive({ max: 100 })) {
    all.push(...got)
    await Promise.all(got.map((message) => message.ack()))
  }
  return all
}

it('A filter that matches almost nothing finds its messages once, while leaders fail', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const client = await mesh.clientOf(mesh.urls, quiet)
  const stream = await sealed(client, 1_500, (n) => (n % 500 === 499 ? 't.rare' : `other.${n % 2}`))
  const group = stream.group('g')
  const all: Message[] = []
  for (const _ of upTo(2)) {
    // With room for one message, the feeds stop at each match.
    await group.declare({ maxLength: 1, overflow: 'reject' })
    const leader = await mesh.leader()
    const receiving = group.receive()
    await mesh.stopNode(leader)
    const [message] = await receiving
    await message!.ack()
    all.push(message!)
    await mesh.startNode(leader)
    await mesh.ready()
  }
  expect([...all, ...(await drain(group))].map(numberOf)).toEqual([499, 999, 1_499])
  expect(await group.lag({ consistent: true })).toMatchObject({ messages: 0, missed: 0 })
})

it('A new leader makes the feed that the old one owed, which had a full disk', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  await sealed(await mesh.clientOf(mesh.urls, quiet), 50)
  await mesh.stopNode('n1')
  await mesh.startNode('n1', fullDisk)
  await mesh.ready()
  await eventually(async () => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"to":"n1"}' }
    await (await fetch(new URL('/cluster/transfer', mesh.url('n2').replace(/^ws/, 'http')), request)).text()
    return (await mesh.leader()) === 'n1'
  })
  // This client keeps its connection, so no entry about its consumer wakes the next leader.
  const group = (await mesh.client('n2', quiet)).stream('log').group('g')
  const seen = await consumed(group)
  await mesh.stopNode('n1')
  await eventually(() => seen.length >= 50)
  expect(seen).toEqual(upTo(50))
})

it('A group takes nothing from segments while the disk is full, and goes on from the tail', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.client('n1', quiet)
  const stream = await sealed(client, 50)
  await stream.append('t.last', '50')
  await mesh.stopNode('n1')
  await mesh.startNode('n1', fullDisk)
  await mesh.ready()
  await eventually(async () => (await metricOf(mesh.url('n1'), 'meshmq_disk_full')) === 1)
  const [old, recent] = [stream.group('g'), stream.group('recent')]
  const seen = await consumed(old)
  await recent.declare({ start: { offset: 51 } })
  expect((await drain(recent)).map(numberOf)).toEqual([50])
  // A reader gets its messages after a feed would have got them.
  for await (const _ of stream.read({ follow: false }));
  await recent.declare()
  expect(await old.stats({ consistent: true })).toMatchObject({ group: { offsets: [0] } })

  await mesh.stopNode('n1')
  await mesh.startNode('n1')
  await eventually(() => seen.length >= 51)
  expect(seen).toEqual(upTo(51))
})

it('The messages of lost pages count as missed, and the group gets all that a reader gets', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ checkpointBytes: MIB }, 1))
  const client = await mesh.client('n1', quiet)
  const stream = await sealed(client, 200)
  // Before a checkpoint, a start would seal the messages again.
  await checkpoint(mesh, client)
  await mesh.stopNode('n1')
  const folder = path.join(mesh.dataDir('n1'), 'streams')
  const file = openSync(path.join(folder, readdirSync(folder).toSorted()[1]!), 'r+')
  writeSync(file, new Uint8Array(100).fill(7), 0, 100, 4_096 + 500)
  closeSync(file)
  await mesh.startNode('n1')
  await mesh.ready()

  const group = stream.group('g')
  const got = (await drain(group)).map(numberOf)
  const read: number[] = []
  for await (const message of stream.read({ follow: false, onGap: () => {} })) read.push(numberOf(message))
  expect(got).toEqual(read.slice(0, -1))
  expect(got.length).toBeLessThan(200)
  expect(await group.lag({ consistent: true })).toMatchObject({ messages: 0, missed: 200 - got.length })
})

it('Fed messages outlive the retention of their stream, a checkpoint and a restart of all nodes', async () => {
  const mesh = closeAfterTest(
    await LoopbackMesh.start({ segmentBytes: 2 * MIB, checkpointBytes: MIB, trailingLogBytesMax: MIB }),
  )
  const client = await mesh.clientOf(mesh.urls, quiet)
  const stream = await sealed(client, 20)
  const group = stream.group('g')
  const [first] = await group.receive()
  await first!.ack()
  const taken = await group.peek({ max: 20 })
  expect(taken.map(numberOf)).toEqual(upTo(20).slice(1))
  await stream.setRetention({ count: 1 })
  await stream.append('t.last', '20')
  await checkpoint(mesh, client)

  for (const each of mesh.ids) await mesh.stopNode(each)
  await Promise.all(mesh.ids.map((each) => mesh.startNode(each)))
  await mesh.ready()
  const expected = taken.map(({ id, timestamp, body }) => ({ id, timestamp, body }))
  expect(await drain(group)).toMatchObject([...expected, { body: '20' }])
  await mesh.agreedState()
})

it('The largest message is fed', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const stream = await sealed(await mesh.client('n1', quiet), 1)
  const large = new Uint8Array(16 * MIB).fill(9)
  const { id } = await stream.append('t.large', large, { key: 'k'.repeat(200), headers: { h: 'h'.repeat(30_000) } })
  await stream.append('t.last', '2')
  const [, fed, last] = await drain(stream.group('g'))
  expect([fed!.id, Buffer.compare(fed!.body as Uint8Array, large), last!.body]).toEqual([id, 0, '2'])
})

it('The right to a group allows consuming, and declaring and seeking need the right to its stream too', async () => {
  const token = 'a-token-that-nobody-guesses-in-time'
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token] }, 1))
  const admin = await mesh.client('n1', { token })
  await sealed(admin, 3)
  const streamOf = async (user: string, queues: string[]) => {
    const login = await addTokenUser(admin, user, { rights: { queues } })
    return (await mesh.client('n1', { ...quiet, ...login })).stream('log')
  }
  const [worker, reader, owner] = await Promise.all([
    streamOf('worker', ['log.*']),
    streamOf('reader', ['log']),
    streamOf('owner', ['log.#']),
  ])
  const forbidden = { code: 'Forbidden' }
  for (const stream of [worker, reader]) {
    await expect(stream.group('new').declare()).rejects.toMatchObject(forbidden)
    await expect(stream.group('g').declare({ match: [] })).rejects.toMatchObject(forbidden)
    await expect(stream.group('g').seek('first')).rejects.toMatchObject(forbidden)
  }
  await expect(reader.group('g').receive()).rejects.toMatchObject(forbidden)
  expect((await drain(worker.group('g'))).map(numberOf)).toEqual([0, 1, 2])
  expect(await worker.group('g').lag()).toMatchObject({ messages: 0 })
  expect(await owner.group('g').seek({ offset: 1 })).toEqual({ before: 0, after: 3 })
})
