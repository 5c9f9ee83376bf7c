/** A deletion that a node reads after a stall does not run if its client has gone. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { StallWatch } from '../../../node/base/stall-watch.ts'
import { openChannel, WITH_AMQP } from '../../admin/management/api-client.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { encodeRequest, REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { endpointOf, queueAt, sqsAt, useCluster } from '../sqs/cluster.ts'

const ignore = () => {}
const mesh = useCluster(1, { ...KAFKA, ...REDIS_PORT, ...WITH_AMQP })
const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex')

async function socketTo(protocol: string): Promise<Socket> {
  const socket = connect(mesh().node('n1').adapterPorts[protocol as 'redis']!, '127.0.0.1').on('error', ignore)
  await once(socket, 'connect')
  return socket.resume()
}

it('No adapter begins the deletion of a client that has gone, and each serves a client that waits', async () => {
  const sdk = closeAfterTest(await mesh().client('n1', { logger: false }))
  const [sqs, redis, kafka] = [sqsAt(endpointOf(mesh())), redisAt(mesh()), kafkaJsOf(mesh(), ['n1'])]
  const staying = await openChannel(mesh())
  const leaving = (await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').amqpPort}`)).on('error', ignore)
  await leaving.createChannel()
  await staying.assertQueue('a')
  await sdk.queue('a').send('x')
  await sqs.createQueue({ QueueName: 's' })
  await queueAt(sqs, 's').send('x')
  await redis.rpush('r', 'x')
  await (await connected(kafka.producer())).send({ topic: 'k', messages: [{ value: 'x' }] })
  const body = JSON.stringify({ QueueUrl: queueAt(sqs, 's').QueueUrl })
  const headers = `host: a\r\nx-amz-target: AmazonSQS.PurgeQueue\r\ncontent-length: ${body.length}`
  const { stream } = leaving.connection as unknown as { stream: Socket }
  const requests: [Socket, Uint8Array | string][] = [
    // queue.purge of 'a' on channel 1, and DeleteTopics v1 of 'k'
    [stream, hex('01 0001 00000009 0032 001e 0000 0161 00 ce')],
    [await socketTo('kafka'), hex('00000015 0014 0001 00000001 ffff 00000001 00016b 000007d0')],
    [await socketTo('sqs'), `POST / HTTP/1.1\r\n${headers}\r\n\r\n${body}`],
    [await socketTo('redis'), encodeRequest('DEL', 'r')],
  ]
  const closed = requests.map(([socket, bytes]) => new Promise((resolve) => socket.end(bytes).once('close', resolve)))
  // The node runs on this thread.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_700)
  await Promise.all(closed)

  const admin = await connected(kafka.admin())
  const { ready } = await sdk.queue('s').stats({ consistent: true })
  const left = [(await staying.purgeQueue('a')).messageCount, await admin.listTopics(), ready, await redis.del('r')]
  expect(left).toEqual([1, ['k'], 1, 1])
  await admin.deleteTopics({ topics: ['k'] })
  await sqs.purgeQueue({ QueueUrl: queueAt(sqs, 's').QueueUrl })
  expect((await sdk.queue('s').stats({ consistent: true })).ready).toBe(0)
})

it('After a stall that has outlasted the timeout, the first deletions are refused even if their clients wait', async () => {
  let nowMs = 0
  const watch = new StallWatch({ now: () => nowMs, setTimer: () => ignore, defer: (callback) => callback() })
  const open = { destroyed: false, readableEnded: false }
  expect(watch.check({ ...open, destroyed: true })).toBeUndefined()
  nowMs += 31_000
  await expect(watch.check(open)).rejects.toMatchObject({ code: 'Timeout', outcome: 'not-applied' })
  nowMs += 1_000
  await watch.check(open)
  await expect(watch.check({ ...open, destroyed: true })).rejects.toThrow('stalled')
})
