/** Programs with a pool of channels publish a request on one channel, and consume its reply on another. */
import { once } from 'node:events'
import { expect, it } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { connect, newName, sdk } from './rabbit.ts'
import { HOUR_MS, inbox } from './rpc.ts'

/** Starts a call whose channel closes while the responder works on it. */
async function scene() {
  const [client, connection, topic] = [await sdk(), await connect(), newName()]
  const [started, answer] = [Promise.withResolvers<AbortSignal>(), Promise.withResolvers<string>()]
  await client.respond(topic, ({ signal }) => {
    started.resolve(signal)
    return Promise.race([answer.promise, once(signal, 'abort')])
  })
  const [consuming, publishing] = [await connection.createChannel(), await connection.createChannel()]
  const { queue } = await consuming.assertQueue('', { exclusive: true })
  const replies = await inbox(consuming, queue, { noAck: true })
  const properties = { replyTo: queue, correlationId: 'a', expiration: HOUR_MS }
  publishing.sendToQueue(`amq.request.${topic}`, Buffer.alloc(0), properties)
  const signal = await started.promise
  await publishing.close()
  return { connection, replies, signal, answer }
}

it('delivers the reply to a call whose channel has closed', async () => {
  const { replies, answer } = await scene()
  answer.resolve('done')
  const { content, properties } = await eventually(() => replies.unread[0])
  expect([String(content), properties.correlationId]).toEqual(['done', 'a'])
})

it('cancels such a call when its connection closes', async () => {
  const { connection, signal } = await scene()
  expect(signal.aborted).toBe(false)
  await connection.close()
  await eventually(() => signal.aborted)
})
