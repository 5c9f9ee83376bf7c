import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const MARK = '\ufeff'

it('keys, routing keys and error texts keep a leading byte-order mark', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' } }, 1))
  const queue = (await mesh.client('n1')).queue('q')
  await queue.declare()
  const keys = ['a', `${MARK}a`, MARK, MARK + 'long'.repeat(30)]
  for (const key of keys) await queue.send(1, { key })
  // Messages with the same key would come one after the other.
  const messages = await queue.receive({ max: keys.length, waitMs: 10_000 })
  expect(messages.map(({ key }) => key).sort()).toEqual([...keys].sort())
  await Promise.all(messages.slice(1).map((message) => message.ack()))
  await messages[0]!.reject({ error: `${MARK}bad` })
  const dead = await (await mesh.client('n1')).queue('meshmq.dead-letters').receive({ waitMs: 10_000 })
  expect(JSON.stringify(dead[0]!.deadLetters)).toContain(`${MARK}bad`)

  const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh.node('n1').amqpPort}`))
  const channel = await connection.createChannel()
  await channel.bindQueue('q', 'amq.direct', `${MARK}k`)
  channel.publish('amq.direct', `${MARK}k`, Buffer.of(1))
  let routingKey: string | undefined
  await channel.consume('q', (message) => {
    routingKey = message?.fields.routingKey
  })
  await eventually(() => routingKey !== undefined)
  expect(routingKey).toBe(`${MARK}k`)
})
