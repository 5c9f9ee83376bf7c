/** The AMQP methods in the table of permissions. */
import type { ConfirmChannel, ConsumeMessage } from 'amqplib'
import { type Calls, exchangeAs, type Names, queue, type Run, type Setup, stream } from './scene.ts'

const [exchange, source, target] = [exchangeAs('object'), exchangeAs('source'), exchangeAs('target')]
const binding: Setup = ({ raw }, names) =>
  raw.command({ type: 'bindExchange', exchange: names.source, queue: names.object, key: '' })
const STREAM = { arguments: { 'x-queue-type': 'stream' } }

/** A refusal closes the channel, so each call has its own. */
function onChannel(act: (channel: ConfirmChannel, names: Names) => Promise<unknown>): Run {
  return async ({ connection }, names) => {
    const channel = await connection.createConfirmChannel()
    const failed = new Promise((_, reject) => channel.on('error', reject))
    await Promise.race([failed, act(channel, names).catch(() => failed)])
    await channel.close()
  }
}

const publish = (exchangeOf: (names: Names) => string, role: keyof Names) =>
  onChannel((channel, names) => {
    channel.publish(exchangeOf(names), names[role], Buffer.from('x'))
    return channel.waitForConfirms()
  })
const consume = onChannel(async (channel, { object }) => {
  await channel.prefetch(1)
  await channel.consume(object, () => {})
})
const serve = onChannel((channel, { topic }) => channel.consume(`amq.request.${topic}`, () => {}))
const responder: Setup = ({ sdk }, { topic }) => sdk.respond(topic, () => 1)
/** A reply queue would need permissions of its own, so the reply goes to a request that an operator has made. */
const call: Run = async (clients, names, root) => {
  const operator = await root.connection.createChannel()
  const request = Promise.withResolvers<ConsumeMessage | null>()
  await operator.consume('amq.request.relay', request.resolve, { noAck: true })
  const replying = root.sdk.request('relay', 1)
  const { replyTo } = (await request.promise)!.properties
  const send = onChannel(async (channel) => {
    channel.sendToQueue(`amq.request.${names.topic}`, Buffer.from('x'), { replyTo })
    await replying.catch(() => {})
  })
  await send(clients, names, root).finally(() => operator.close())
  await replying
}
const declare = onChannel((channel, { object }) => channel.assertQueue(object))
const declareStream = onChannel((channel, { object }) => channel.assertQueue(object, STREAM))
const declareExchange = onChannel((channel, { object }) => channel.assertExchange(object, 'fanout'))
const bind = onChannel((channel, names) => channel.bindQueue(names.object, names.source, ''))
/** AMQP deletes and purges only what an AMQP client has used. */
const asOperator =
  (run: Run): Setup =>
  (root, names) =>
    run(root, names, root)
const remove = onChannel((channel, { object }) => channel.deleteQueue(object))

export const amqpCalls: Calls = {
  'basic.publish': [[exchange], publish(({ object }) => object, 'topic')],
  'basic.publish to a queue': [[queue], publish(() => '', 'object')],
  'basic.publish to a stream': [[stream], publish(() => '', 'object')],
  'basic.publish to amq.topic': [[], publish(() => 'amq.topic', 'topic')],
  'basic.publish to a request queue': [[responder], call],
  'basic.consume from a request queue': [[], serve],
  'basic.consume': [[queue], consume],
  'basic.consume from a stream': [[stream], consume],
  'basic.get': [[queue], onChannel((channel, { object }) => channel.get(object))],
  'queue.declare': [[], declare],
  'queue.declare of a stream': [[], declareStream],
  'queue.declare of an existing queue': [[queue], declare],
  'queue.declare of an existing stream': [[stream], declareStream],
  'queue.declare with passive': [[queue], onChannel((channel, { object }) => channel.checkQueue(object))],
  'queue.declare with a dead-letter exchange': [
    [target],
    onChannel((channel, names) => channel.assertQueue(names.object, { deadLetterExchange: names.target })),
  ],
  'queue.bind': [[queue, source], bind],
  'queue.bind that exists': [[queue, source, binding], bind],
  'queue.bind to amq.topic': [
    [queue],
    onChannel((channel, { object, topic }) => channel.bindQueue(object, 'amq.topic', topic)),
  ],
  'queue.unbind': [
    [queue, source, binding],
    onChannel((channel, names) => channel.unbindQueue(names.object, names.source, '')),
  ],
  'queue.purge': [[queue, asOperator(declare)], onChannel((channel, { object }) => channel.purgeQueue(object))],
  'queue.delete': [[queue, asOperator(declare)], remove],
  'queue.delete of a stream': [[stream, asOperator(declareStream)], remove],
  'exchange.declare': [[], declareExchange],
  'exchange.declare of an existing exchange': [[exchange], declareExchange],
  'exchange.declare with passive': [[exchange], onChannel((channel, { object }) => channel.checkExchange(object))],
  'exchange.declare with an alternate': [
    [target],
    onChannel((channel, names) => channel.assertExchange(names.object, 'fanout', { alternateExchange: names.target })),
  ],
  'exchange.bind': [
    [exchange, source],
    onChannel((channel, names) => channel.bindExchange(names.object, names.source, '')),
  ],
  'exchange.unbind': [
    [exchange, source],
    onChannel((channel, names) => channel.unbindExchange(names.object, names.source, '')),
  ],
  'exchange.delete': [[exchange], onChannel((channel, { object }) => channel.deleteExchange(object))],
}
