/** Follows "Move a backlog" and "The way back" in docs/migrate/from-rabbitmq.md, with the page's own shovels. */
import { readFileSync } from 'node:fs'
import { type ConsumeMessage, connect } from 'amqplib'
import { expect, it } from 'vitest'
import { connect as connectToMesh } from '../../client/index.ts'
import { program } from '../cli/run-cli.ts'
import { startCluster } from '../proof/for-test.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/place.ts'
import { startRabbitmq } from './rabbitmq.ts'

const QUEUE = 'invoices'
const COUNT = 10_000
/** The shovel's default, which bounds the duplicates of one failure. */
const PREFETCH = 1_000
const POLLING = { withinMs: 400_000, pollMs: 100 }

/** The definition that the page gives to `rabbitmqctl set_parameter`. */
function definitionOf(name: string, ports: readonly number[]): object {
  const page = readFileSync(new URL('../../docs/migrate/from-rabbitmq.md', import.meta.url), 'utf8')
  const text = new RegExp(`set_parameter shovel ${name} '(.*?)'`, 's')
    .exec(page)![1]!
    .replaceAll('USER:PASSWORD', 'guest:guest')
  return JSON.parse(text.replace(/n(\d)\.example/g, (_, number) => `127.0.0.1:${ports[number - 1]}`))
}

/** Every hundredth message has all the kinds of properties that a dead letter may have. */
function messageOf(id: number) {
  const plain = { content: Buffer.from([id % 256, 0, 255]), properties: { messageId: `${id}`, deliveryMode: 2 } }
  if (id % 100 !== 0) return plain
  const death = {
    count: 2,
    queue: 'work',
    reason: 'rejected',
    'routing-keys': ['a'],
    time: { '!': 'timestamp', value: 7 },
  }
  const headers = { 'x-death': [death], nested: { bytes: Buffer.from([255]), none: null, ratio: 0.5 } }
  const more = { contentType: 'application/json', correlationId: 'c', replyTo: 'r', timestamp: 7, priority: 3 }
  return {
    content: Buffer.alloc(id === 0 ? 1_000_000 : 0, 'x'),
    properties: { ...plain.properties, ...more, type: 't', appId: 'a', expiration: '86400000', headers },
  }
}

it('the shovel moves a backlog to meshmq and back, and a killed node loses nothing', {
  timeout: 1_800_000,
}, async () => {
  const [ports, rabbitmqPorts] = [await freePorts(3), await freePorts(4)]
  const rabbitmq = closeAfterTest(await startRabbitmq(rabbitmqPorts, ['/']))
  const manage = async (method: string, path: string, value?: object) => {
    const headers = { Authorization: `Basic ${btoa('guest:guest')}`, 'Content-Type': 'application/json' }
    const body = value === undefined ? null : JSON.stringify({ value })
    const response = await fetch(`http://127.0.0.1:${rabbitmqPorts[3]}/api/${path}`, { method, headers, body })
    const text = await response.text()
    expect(response.ok, text).toBe(true)
    return text
  }
  const startShovel = (name: string) => manage('PUT', `parameters/shovel/%2f/${name}`, definitionOf(name, ports))
  await eventually(() => manage('GET', 'vhosts'), POLLING)
  const options = ports.map((port) => ({ amqp: { listen: `127.0.0.1:${port}` } }))
  const cluster = await startCluster(options, 3, program)
  const client = closeAfterTest(await connectToMesh({ servers: cluster.urls }))
  const channel = await closeAfterTest(await connect(`amqp://127.0.0.1:${rabbitmq.port}`)).createConfirmChannel()
  const atRabbitmq = async () => (await channel.checkQueue(QUEUE)).messageCount
  const atMeshmq = async () => {
    const { ready, unsettled } = await client.queue(QUEUE).stats()
    return ready + unsettled
  }
  /** Kills the shovel's node and the leader in turn, each time after more messages have arrived. */
  const killDuringCopy = async (arrived: () => Promise<number>) => {
    const nodeOfShovel = async () => {
      const { connections } = await client.admin.connections()
      return cluster.node(connections.find(({ protocol }) => protocol === 'amqp')!.node)
    }
    for (const [count, choose] of [
      [COUNT / 10, nodeOfShovel],
      [COUNT / 2, () => cluster.leader()],
    ] as const) {
      await eventually(async () => (await arrived()) >= count, POLLING)
      const node = await eventually(choose, POLLING)
      await node.kill()
      node.start()
    }
    await cluster.ready()
  }
  await channel.assertQueue(QUEUE)
  const sent = Array.from({ length: COUNT }, (_, id) => messageOf(id))
  for (const { content, properties } of sent) channel.sendToQueue(QUEUE, content, properties)
  await channel.waitForConfirms()

  await Promise.all([startShovel('move-invoices'), killDuringCopy(atMeshmq)])
  await eventually(async () => (await atRabbitmq()) === 0, POLLING)
  await eventually(async () => JSON.parse(await manage('GET', `queues/%2f/${QUEUE}`)).messages === 0, POLLING)
  await manage('DELETE', 'parameters/shovel/%2f/move-invoices')
  const moved = await atMeshmq()
  expect(moved).toBeGreaterThanOrEqual(COUNT)
  expect(moved).toBeLessThanOrEqual(COUNT + 2 * PREFETCH)

  await Promise.all([startShovel('return-invoices'), killDuringCopy(atRabbitmq)])
  await eventually(async () => (await atMeshmq()) === 0, POLLING)
  const [returned, received] = [await atRabbitmq(), [] as ConsumeMessage[]]
  await channel.consume(QUEUE, (message) => void received.push(message!), { noAck: true })
  await eventually(() => received.length >= returned)
  expect(new Set(received.map(({ properties }) => properties.messageId)).size).toBe(COUNT)
  for (const { content, properties } of received) {
    const original = sent[Number(properties.messageId)]!
    expect(properties).toMatchObject(original.properties)
    expect(content.equals(original.content)).toBe(true)
  }
})
