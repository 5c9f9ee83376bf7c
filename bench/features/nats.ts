/** What NATS does for the features of the SDK. A store is a stream with one message for each subject, as its buckets are. */
import { equal, ok } from 'node:assert/strict'
import { AckPolicy, type JsMsg, jetstream, jetstreamManager, type StreamConfig } from '@nats-io/jetstream'
import { connect, type Msg, type NatsConnection } from '@nats-io/transport-node'
import { inGroups } from '../in-groups.ts'
import { fill, listOf, type Prepare, rowsWith, scattered, TEXT, textOf } from './feature.ts'
import { calls } from './scope.ts'

const on = rowsWith(async ({ server, address, name, defer }) => {
  const open = async () => {
    const connection = await connect({ servers: address, noAsyncTraces: true })
    defer(() => connection.close())
    return connection
  }
  const client = await open()
  const [js, manager] = [jetstream(client), await jetstreamManager(client)]
  return {
    client,
    open,
    js,
    manager,
    /** A stream that has a message on each of the subjects `NAME.0`, `NAME.1` and so on. */
    async newStream(messages = 0, settings: Partial<StreamConfig> = {}) {
      await manager.streams.add({ name, subjects: [name, `${name}.>`], num_replicas: server.pids.length, ...settings })
      defer(() => manager.streams.delete(name))
      await fill(messages, (i) => js.publish(`${name}.${i}`, TEXT))
    },
    /** Resolves when the server has the subscription. */
    async serve(connection: NatsConnection, subject: string, handle: (message: Msg) => unknown) {
      connection.subscribe(subject, { callback: (_, message) => void handle(message) })
      await connection.flush()
    },
  }
})

const STORE = { max_msgs_per_subject: 1, allow_direct: true }
const WAIT = { timeout: 60_000 }

const append = on(async ({ newStream, js, name, size }) => {
  const text = textOf(size)
  await newStream()
  return calls(100, async (i) => equal((await js.publish(name, text)).seq, i + 1))
})

export const natsFeatures: Readonly<Record<string, Prepare>> = {
  publish: append,
  'stream.append': append,
  'publish and consume': on(async ({ newStream, js, manager, name, size, defer, arrived, delivered }) => {
    const text = textOf(size)
    await newStream()
    await manager.consumers.add(name, { durable_name: name, ack_policy: AckPolicy.Explicit })
    const callback = (message: JsMsg) => {
      message.ack()
      arrived(message.string(), text)
    }
    const messages = await (await js.consumers.get(name, name)).consume({ callback })
    defer(() => messages.stop())
    return delivered(100, () => js.publish(name, text))
  }),
  request: on(async ({ client, open, serve, name, size }) => {
    const text = textOf(size)
    await serve(await open(), name, (request) => request.respond(request.data))
    return calls(20, async () => equal((await client.request(name, text, WAIT)).string(), text))
  }),
  'request to one of many services': on(async ({ client, open, serve, name, size }) => {
    const service = await open()
    await fill(size, (i) => serve(service, `${name}.${i}.*`, (request) => request.respond(`${i}`)))
    return calls(20, async (i) =>
      equal((await client.request(`${name}.${i % size}.${i}`, TEXT, WAIT)).json(), i % size),
    )
  }),
  requestStream: on(async ({ client, open, serve, name, size, arrived, delivered }) => {
    await serve(await open(), name, (request) => listOf(size, () => request.respond(TEXT)))
    await serve(client, `${name}.inbox`, (chunk) => arrived(chunk.string(), TEXT))
    return delivered(1, () => client.publish(name, TEXT, { reply: `${name}.inbox` }), size)
  }),
  requestAll: on(async ({ client, open, serve, name, size, arrived, delivered }) => {
    await inGroups(size, async () => serve(await open(), name, (request) => request.respond(TEXT)))
    await serve(client, `${name}.inbox`, (reply) => arrived(reply.string(), TEXT))
    return delivered(1, () => client.publish(name, TEXT, { reply: `${name}.inbox` }), size)
  }),
  broadcast: on(async ({ client, open, serve, name, size, arrived, delivered }) => {
    await inGroups(size, async () => serve(await open(), name, (message) => arrived(message.string(), TEXT)))
    return delivered(20, () => client.publish(name, TEXT), size)
  }),
  'stream.read': on(async ({ newStream, js, name, size, arrived, delivered }) => {
    await newStream(size)
    return delivered(
      1,
      async () => {
        const consumer = await js.consumers.get(name)
        for await (const message of await consumer.fetch({ max_messages: size })) arrived(message.string(), TEXT)
        await consumer.delete()
      },
      size,
    )
  }),
  'stream.read of one message at an offset': on(async ({ newStream, manager, name, size }) => {
    await newStream(size, { allow_direct: true })
    return calls(1, async (i) =>
      equal((await manager.direct.getMessage(name, { seq: 1 + scattered(i, size) }))?.string(), TEXT),
    )
  }),
  'store.get': on(async ({ newStream, manager, name, size }) => {
    await newStream(size, STORE)
    const get = (key: number) => manager.direct.getMessage(name, { last_by_subj: `${name}.${key}` })
    return calls(100, async (i) => equal((await get(scattered(i, size)))?.string(), TEXT))
  }),
  'store.set of any key': on(async ({ newStream, js, name, size }) => {
    await newStream(size, STORE)
    return calls(100, async (i) => ok((await js.publish(`${name}.${scattered(i, size)}`, TEXT)).seq > size))
  }),
  'store.set': on(async ({ newStream, js, name, size, defer, arrived, delivered }) => {
    await newStream(0, STORE)
    await inGroups(size, async (i) => {
      const consumer = await js.consumers.get(name, { filter_subjects: `${name}.${i}.*` })
      const messages = await consumer.consume({ callback: ({ subject }) => arrived(subject, `${name}.${i}.key`) })
      defer(() => messages.stop())
    })
    return delivered(1, (i) => js.publish(`${name}.${i % size}.key`, TEXT))
  }),
}
