/** A read waits for a slow disk while a trim and a checkpoint remove its segment. Redis has tests of its own. */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import amqp from 'amqplib'
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest'
import { type Client, connect, type ReadOptions } from '../../../client/index.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { nodeFiles } from '../../../node/storage/files/node-files.ts'
import { limits } from '../../../wire/limits.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { wireClientOf } from '../kafka/cluster.ts'

const PORT = { listen: '127.0.0.1:0' }
const MIB = 1024 * 1024
/** The messages fill more segments than a node keeps open, so a read of the first one opens its file. */
const MESSAGES = 100
const KEPT_FROM = 90

const errors: string[] = []
let mesh: LoopbackMesh
let client: Client
let streams = 0

beforeAll(async () => {
  const ignore = () => {}
  const logger = { debug: ignore, info: ignore, warn: ignore, error: (message: string) => void errors.push(message) }
  mesh = await LoopbackMesh.start({ amqp: PORT, kafka: PORT, checkpointBytes: MIB, logger }, 1)
  client = await connect({ servers: mesh.urls })
})
afterEach(() => vi.restoreAllMocks())
afterAll(async () => {
  await client.close()
  await mesh.close()
})

/** `timeMs` lies between the first two messages, so only the first segment can tell its offset. */
type Read = (name: string, timeMs: number) => Promise<unknown>

function sdk(from: (timeMs: number) => ReadOptions['from'], options: ReadOptions = {}): Read {
  return async (name, timeMs) => {
    for await (const { offset } of client.stream(name).read({ from: from(timeMs), ...options })) return offset
    return 'no message'
  }
}

function amqpConsumer(start: (timeMs: number) => unknown): Read {
  return async (name, timeMs) => {
    const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh.node('n1').amqpPort}`))
    const channel = await connection.createChannel()
    await channel.prefetch(1)
    return new Promise((resolve, reject) => {
      channel.on('error', reject)
      const options = { arguments: { 'x-stream-offset': start(timeMs) } }
      channel.consume(name, (each) => resolve(each!.properties.headers!['x-stream-offset']), options).catch(reject)
    })
  }
}

it.each<[string, unknown, Read]>([
  ["the SDK from 'first'", KEPT_FROM, sdk(() => 'first')],
  ['the SDK from a time', KEPT_FROM, sdk((timeMs) => ({ time: new Date(timeMs) }))],
  ['the SDK with onGap', KEPT_FROM, sdk(() => ({ offset: 0 }), { onGap() {} })],
  ['the SDK from an offset', expect.stringMatching(/^the offsets 0 to 89 .* removed$/), sdk(() => ({ offset: 0 }))],
  ["AMQP from 'first'", KEPT_FROM, amqpConsumer(() => 'first')],
  ['AMQP from an offset', KEPT_FROM, amqpConsumer(() => 0)],
  ['Fetch', Code.offsetOutOfRange, async (name) => (await (await wireClientOf(mesh)).fetch(name, 0)).errorCode],
  ['ListOffsets', KEPT_FROM, async (name, timeMs) => (await (await wireClientOf(mesh)).offsetAt(name, timeMs)).offset],
])('%s reports no damage, and answers as it would after the trim', async (_, expected, read) => {
  const name = `stream-${++streams}`
  const [stream, body] = [client.stream(name), Buffer.alloc(3_000)]
  await stream.declare({ retention: 'forever', segmentBytes: limits.segmentBytesMin })
  // Kafka trims only what it has used.
  const kafka = await wireClientOf(mesh)
  const configs = [{ name: 'segment.ms', value: '1000' }]
  await kafka.call('IncrementalAlterConfigs', { resources: [{ resourceType: 2, resourceName: name, configs }] })
  await stream.append('t', body)
  // The cluster's clock is rounded, so a millisecond would not do.
  const timeMs = Date.now() + 10
  await eventually(() => Date.now() > timeMs + 10)
  for (let i = 1; i < MESSAGES; i++) await stream.append('t', body)

  const open = nodeFiles.open.bind(nodeFiles)
  let [held, release, isHolding] = ['', () => {}, false]
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  vi.spyOn(nodeFiles, 'open').mockImplementation(async (file, options) => {
    if (isHolding && /-0-0-\d+\.seg$/.test(file) && (held === '' || held === file)) {
      held = file
      await released
    }
    return open(file, options)
  })
  let result: Promise<unknown> | undefined
  try {
    // The node's own reads, such as those of its scrubber, may leave the file open. Then the read is tried again.
    for (let attempt = 0; held === '' && attempt < 5; attempt++) {
      isHolding = false
      for await (const _ of stream.read({ follow: false }));
      isHolding = true
      let isOver = false
      result = read(name, timeMs).catch(({ message }) => message)
      void result.then(() => {
        isOver = true
      })
      await eventually(() => held !== '' || isOver)
    }
    expect(held, `the read gave ${held || (await result)} without opening the file`).not.toBe('')
    const topics = [{ name, partitions: [{ offset: KEPT_FROM }] }]
    const trimmed = await kafka.call('DeleteRecords', { topics })
    expect(trimmed.topics[0]!.partitions[0]!.errorCode).toBe(Code.none)
    await eventually(async () => {
      await client.publish('filler', Buffer.alloc(MIB / 2), { requireQueue: false })
      return !readdirSync(path.dirname(held)).includes(path.basename(held))
    })
  } finally {
    release()
  }
  expect([await result, errors]).toEqual([expected, []])
})
