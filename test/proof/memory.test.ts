/** A real node whose small heap fills up. test/memory/fill does the same through every call, in the full check. */
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { promisify } from 'node:util'
import { beforeAll, expect, it } from 'vitest'
import { HANG_MS, SmallNode } from '../memory/fill/small-node.ts'
import { get, metricOf } from '../support/admin.ts'
import { packedBin, packMeshmq } from './packed.ts'

beforeAll(packMeshmq, 200_000)

it('A backlog raises the memory alarm, which all protocols and tools report, and a purge ends it', async () => {
  const node = await SmallNode.start(128)
  const { url } = node.process
  const orders = node.client.queue('orders')
  await Promise.all([orders.declare(), node.client.queue('next').declare()])
  const send = () => orders.send(1, { key: randomUUID().repeat(6), timeoutMs: HANG_MS })
  for (let i = 0; i < 500 && (await node.memory()).alarm === 'none'; i++)
    await Promise.allSettled(Array.from({ length: 2_000 }, send))
  await expect(send()).rejects.toMatchObject({ code: 'DiskFull', message: expect.stringContaining('low on memory') })
  await expect(node.redis().lpush('tasks', 'a')).rejects.toThrow(/^OOM .*low on memory/)
  await expect(node.sqs().createQueue({ QueueName: 'new' })).rejects.toThrow('low on memory')

  const { connection, channel, blocked } = await node.amqp()
  const { queue: replies } = await channel.assertQueue('', { exclusive: true })
  channel.sendToQueue(replies, Buffer.from('a reply'))
  await Promise.race([channel.waitForConfirms(), blocked])
  await channel.consume('next', () => {}, { noAck: true })
  channel.sendToQueue('next', Buffer.from('a job that a worker passes on'))
  await Promise.race([channel.waitForConfirms(), blocked])
  channel.sendToQueue('orders', Buffer.from('an order'))
  await expect(blocked).rejects.toThrow('low on memory')

  expect(await metricOf(url, 'meshmq_memory_alarm')).toBe(1)
  const health = await get(url, '/api/health/checks/alarms', { authorization: `Basic ${btoa('guest:guest')}` })
  expect(await health.json()).toMatchObject({ alarms: [{ node: 'n1', resource: 'memory' }] })
  const { stdout } = await promisify(execFile)(process.execPath, [packedBin(), 'cluster', 'status', '--server', url])
  expect(stdout).toMatch(/the memory alarm is raised by n1.*queue orders/s)

  await Promise.all([once(connection, 'unblocked'), orders.purge()])
  await channel.waitForConfirms()
  expect((await orders.stats()).ready).toBe(1)
}, 300_000)
