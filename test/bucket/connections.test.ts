/** A bucket that fails costs the clients of Redis and AMQP no connection. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { ADAPTERS, fill, redisAt, testFolder, untilEvicted } from './real-nodes.ts'

const SETTINGS = { retention: 'forever', segmentBytes: 16_384 } as const
const PATIENTLY = { timeout: 60_000 }

async function start(options = {}) {
  const store = closeAfterTest(await MemoryObjectStore.start())
  const mesh = closeAfterTest(
    await LoopbackMesh.start({ ...ADAPTERS, ...options, bucket: store.nodeOption(testFolder()) }, 1),
  )
  const client = await mesh.client('n1')
  await client.stream('s').declare(SETTINGS)
  const offloadAndFail = async () => {
    await client.admin.setBucket('s3://meshmq')
    await client.stream('s').declare({ ...SETTINGS, offload: true })
    await untilEvicted(mesh, client)
    store.fault = '403'
  }
  return { store, mesh, offloadAndFail, bodies: await fill(client, 14, 3_000) }
}

it('a Redis transaction that cannot download the entries it would claim changes nothing', async () => {
  const { store, mesh, offloadAndFail } = await start()
  const redis = redisAt(mesh)
  await redis.xgroup('CREATE', 's', 'g', '0')
  await redis.xreadgroup('GROUP', 'g', 'first', 'COUNT', 1, 'STREAMS', 's', '>')
  const id = (await redis.xpending('s', 'g'))[1] as string
  await offloadAndFail()
  // The entry becomes idle, or the consumer's own, only within the transaction.
  const makeIdle = () => redis.multi().call('XCLAIM', 's', 'g', 'second', 0, id, 'IDLE', 3_600_000, 'JUSTID')
  const transactions = [
    makeIdle().xreadgroup('GROUP', 'g', 'second', 'STREAMS', 's', '0'),
    makeIdle().xclaim('s', 'g', 'third', 3_600_000, id),
    makeIdle().xautoclaim('s', 'g', 'fourth', 3_600_000, 0),
  ]
  for (const transaction of transactions)
    await expect(transaction.exec()).rejects.toThrow(/TRYAGAIN .* from the bucket/)
  expect(await redis.xpending('s', 'g')).toEqual([1, id, id, [['first', '1']]])
  store.fault = undefined
  await expect
    .poll(() => redis.xreadgroup('GROUP', 'g', 'first', 'STREAMS', 's', '0'), PATIENTLY)
    .toEqual([['s', [[id, expect.any(Array)]]]])
})

it('AMQP consumers begin while the bucket fails, and get their messages when it is back', async () => {
  const { store, mesh, bodies, offloadAndFail } = await start()
  await offloadAndFail()
  const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh.node('n1').adapterPorts.amqp}`))
  // If the node closes the connection, the pending call fails.
  connection.on('error', () => {})
  const channel = await connection.createChannel()
  await channel.prefetch(100)
  const received: string[][] = []
  for (const offset of ['first', 5, '1h']) {
    const own: string[] = []
    received.push(own)
    await channel.consume('s', (message) => own.push(String(message?.content)), {
      arguments: { 'x-stream-offset': offset },
    })
  }
  await channel.assertQueue('other')
  expect(received.flat()).toEqual([])
  store.fault = undefined
  await expect.poll(() => received, PATIENTLY).toEqual([bodies, bodies.slice(5), bodies])
})
