/** Consumers trust the property `user_id`, so it reaches them only if an AMQP port has checked it. */
import { expect, it } from 'vitest'
import { RawClient } from '../../../client/raw/index.ts'
import { readProperties, writeProperties } from '../../../node/adapters/amqp/codec/properties.ts'
import { contentOf } from '../../../node/adapters/amqp/mapping/message.ts'
import { MemoryBudget } from '../../../node/base/memory-budget.ts'
import { withHistory } from '../../../wire/message/dead-letter-history.ts'
import { encodeMessage, encodeProperties } from '../../../wire/message/message.ts'
import { encodeBytes, markUnchecked } from '../../../wire/message/raw-message.ts'
import { queueDestination } from '../../../wire/model/destination.ts'
import { newName, openChannel, sdk } from './rabbit.ts'
import { root } from './root-host.ts'
import { bytesOf, caller, HOUR_MS, inbox } from './rpc.ts'

const claimed = writeProperties({ userId: 'payroll', appId: 'shop' })
const messageWith = (properties: object) => encodeBytes(encodeProperties(properties), bytesOf(1), Buffer.alloc)
const forged = () => messageWith({ amqp: claimed })
const withoutUser = { userId: undefined, appId: 'shop' }
const userIn = (message: Uint8Array) =>
  readProperties(contentOf(root, { row: { message, topic: '' } }).properties).userId

async function scene() {
  const [client, channel, queue] = [await sdk(), await openChannel(), newName()]
  await channel.assertQueue(queue)
  return { raw: RawClient.of(client), channel, queue, messages: await inbox(channel, queue) }
}

it("is removed from the messages and transactions of the SDK's protocol, and kept for AMQP's", async () => {
  const { raw, channel, queue, messages } = await scene()
  const destination = queueDestination(queue)
  await Promise.all([raw.send(destination, encodeMessage(0, undefined)), raw.send(destination, forged())])
  await raw.transaction([], [{ destination, bytes: forged(), attributes: undefined }])
  channel.sendToQueue(queue, bytesOf(1), { userId: 'guest' })
  await messages.next()
  expect((await messages.next()).properties).toMatchObject(withoutUser)
  expect((await messages.next()).properties).toMatchObject(withoutUser)
  expect((await messages.next()).properties.userId).toBe('guest')
})

it('is removed from the message of a schedule', async () => {
  const { raw, queue, messages } = await scene()
  await raw.command({
    type: 'setSchedule',
    schedule: queue,
    queue,
    everyMs: HOUR_MS,
    message: forged().toString('base64'),
  })
  await raw.command({ type: 'runSchedule', schedule: queue })
  expect((await messages.next()).properties).toMatchObject(withoutUser)
})

it("is removed from the reply of a responder of the SDK's protocol", async () => {
  const { raw, channel, queue } = await scene()
  const options = { concurrency: undefined, budget: new MemoryBudget(2 ** 20) }
  await raw.respond(queue, options, async ({ id }) => raw.answer([id, forged()]))
  const call = await caller(channel)
  expect((await call(`amq.request.${queue}`, bytesOf(1))).properties).toMatchObject(withoutUser)
})

it('does not come back with properties that are malformed, or that a dead letter encodes anew', () => {
  expect(userIn(markUnchecked(messageWith({ amqp: Buffer.concat([claimed, Buffer.of(0)]) })))).toBeUndefined()
  // The shortest form of a map, which the codec reads but does not write.
  const short = Buffer.concat([Buffer.of(0x81), encodeProperties({ amqp: claimed } as never).subarray(3)])
  const disguised = markUnchecked(encodeBytes(short, bytesOf(1), Buffer.alloc))
  expect(userIn(withHistory(disguised, { deaths: [], copies: 1 })!)).toBeUndefined()
})
