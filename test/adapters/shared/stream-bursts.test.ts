/** In each protocol, a burst to many live readers of a stream is written over several event-loop turns. */
import { Socket } from 'node:net'
import amqp from 'amqplib'
import { afterEach, expect, it, vi } from 'vitest'
import { openBatches } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { PartitionWatch } from '../../../node/streams/partition-watch.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { mostPerTurn } from '../../support/most-per-turn.ts'
import { KAFKA, newName, wireClientOf } from '../kafka/cluster.ts'
import { redisAt, untilBlocked, useCluster } from '../redis/cluster.ts'

const READERS = 150
const BODY = 'x'.repeat(256 * 1024)
const mesh = useCluster(1, { ...KAFKA, amqp: { listen: '127.0.0.1:0' } })

afterEach(() => void vi.restoreAllMocks())

/** Each of `sizes` resolves with the size of the message that its reader has got. */
async function expectSpread(publish: () => Promise<unknown>, sizes: Promise<number | undefined>[]) {
  const writes = vi.spyOn(Socket.prototype, 'write')
  const written = () => writes.mock.calls.reduce((sum, [chunk]) => sum + chunk.length, 0)
  const most = await mostPerTurn(written, () => Promise.all([publish(), ...sizes]))
  expect(await Promise.all(sizes)).toEqual(Array(READERS).fill(BODY.length))
  expect(most).toBeLessThan((READERS * BODY.length) / 3)
}

/** Declares a stream. `untilWaiting` resolves when all readers wait for it. */
async function newStream() {
  const [client, name] = [closeAfterTest(await mesh().client('n1', { logger: false })), newName()]
  await client.stream(name).declare({ retention: 'forever' })
  const watches = vi.spyOn(PartitionWatch.prototype, 'add')
  const untilWaiting = () => eventually(() => watches.mock.calls.filter(([each]) => each === name).length >= READERS)
  return { name, untilWaiting, publish: () => client.stream(name).append('t', Buffer.from(BODY)) }
}

it('Kafka', async () => {
  const { name: topic, untilWaiting, publish } = await newStream()
  const topics = [{ topic, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }] }]
  const sizes = []
  for (let i = 0; i < READERS; i++) {
    const fetching = (await wireClientOf(mesh())).call('Fetch', { minBytes: 1, maxWaitMs: 30_000, topics })
    sizes.push(
      fetching.then(({ responses }) => openBatches(responses[0]!.partitions[0]!.records!).records[0]!.value?.length),
    )
  }
  await untilWaiting()
  await expectSpread(publish, sizes)
})

it('AMQP', async () => {
  const { name, untilWaiting, publish } = await newStream()
  const sizes = []
  for (let i = 0; i < READERS; i++) {
    const connection = closeAfterTest(
      await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`, { noDelay: true }),
    )
    const channel = await connection.createChannel()
    const { promise, resolve } = Promise.withResolvers<number | undefined>()
    await channel.prefetch(1)
    await channel.consume(name, (message) => resolve(message?.content.length))
    sizes.push(promise)
  }
  await untilWaiting()
  await expectSpread(publish, sizes)
})

it.each(['the log', 'memory'])('Redis, with a stream in %s', async (form) => {
  const [writer, key] = [redisAt(mesh()), newName()]
  if (form === 'memory') await writer.eval("redis.call('XADD', KEYS[1], '1-1', 'f', 'old')", 1, key)
  else await writer.xadd(key, '1-1', 'f', 'old')
  const sizes = Array.from({ length: READERS }, async () => {
    const reply = await redisAt(mesh()).xread('BLOCK', 0, 'STREAMS', key, '1-1')
    return reply![0]![1][0]![1][1]!.length
  })
  await untilBlocked(writer, READERS)
  await expectSpread(() => writer.xadd(key, '*', 'f', BODY), sizes)
})
