/** A test with TestMesh, and a service with an embedded node, must get the same values as a client over the network. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { LoopbackMesh } from './mesh.ts'

/** What is sent, and what arrives if that differs. */
const samples = (): [unknown, unknown?][] => [
  [Buffer.from('hi')],
  [Buffer.alloc(0)],
  [Uint8Array.of(1, 2), Buffer.of(1, 2)],
  [{ nested: [new Map([['a', Uint8Array.of(1)]])] }, { nested: [new Map([['a', Buffer.of(1)]])] }],
  [[new Float64Array([1.5]), new Int8Array([-1]), new DataView(new ArrayBuffer(2)), new ArrayBuffer(3)]],
  [['text', '\ud800', true, null, undefined, -0, Number.NaN, 2n ** 70n]],
  [5n],
  [[new Date(5), /a/g, new Set([1]), new Map([[{ key: 1 }, 2]])]],
  [new TypeError('wrong', { cause: Buffer.of(1) })],
  [new URL('ws://host/'), 'ws://host/'],
]

/** Each sends a value in one way, and returns what has arrived. `name` is unique. */
const ways: Record<string, (client: Client, name: string, value: unknown) => Promise<unknown>> = {
  async receive(client, name, value) {
    const [message] = await (await sent(client, name, value)).receive()
    await message!.ack()
    return message!.body
  },
  async peek(client, name, value) {
    return (await (await sent(client, name, value)).peek())[0]!.body
  },
  async header(client, name, value) {
    const [message] = await (await sent(client, name, 0, { value })).receive()
    await message!.ack()
    return message!.headers.value
  },
  async 'request and reply'(client, name, value) {
    let request: unknown
    await client.respond(name, ({ body }) => (request = body))
    const { body } = await client.request(name, value)
    expect(request).toStrictEqual(body)
    return body
  },
  broadcast(client, name, value) {
    return new Promise((resolve) => {
      void client.listen(name, ({ body }) => resolve(body)).then(() => client.broadcast(name, value))
    })
  },
  async result(client, name, value) {
    const queue = client.queue(name)
    await queue.declare({ results: { ttlMs: 60_000 } })
    await queue.consume(() => value)
    return queue.result((await queue.send(0)).id)
  },
  async stream(client, name, value) {
    const stream = client.stream(name)
    await stream.declare({ bind: name, retention: 'forever' })
    await stream.append(name, value)
    for await (const { body } of stream.read({ from: 'first', follow: false })) return body
    throw new Error('the stream is empty')
  },
  async store(client, name, value) {
    const store = client.store(name)
    await store.declare()
    await store.set('key', value)
    return (await store.get('key'))!.value
  },
}

async function sent(client: Client, name: string, body: unknown, headers = {}) {
  const queue = client.queue(name)
  await queue.declare()
  await queue.send(body, { headers })
  return queue
}

let mesh: LoopbackMesh
let testMesh: TestMesh
let clients: Record<string, Client>

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  testMesh = await TestMesh.start()
  clients = {
    network: await connect(mesh.url('n1')),
    embedded: await mesh.node('n1').connect(),
    test: await testMesh.connect(),
  }
})

afterAll(async () => {
  await Promise.all([clients.network!.close(), clients.embedded!.close()])
  await Promise.all([mesh.close(), testMesh.close()])
})

describe.each(['network', 'embedded', 'test'])('the %s client', (kind) => {
  it.each(Object.keys(ways))('gets the documented types by %s', async (way) => {
    const name = `${kind}.${way.replaceAll(' ', '-')}`
    const arrived = samples().map(([value], i) => ways[way]!(clients[kind]!, `${name}.${i}`, value))
    expect(await Promise.all(arrived)).toStrictEqual(samples().map((sample) => sample.at(-1)))
  })

  it.each([10, 300_000, 2_000_000])('gets %i bytes as a Buffer that it may change', async (length) => {
    const queue = await sent(clients[kind]!, `${kind}.bytes.${length}`, Buffer.alloc(length, 1))
    for (let attempt = 1; attempt <= 2; attempt++) {
      const [message] = await queue.receive<Buffer>()
      const { body } = message!
      expect([Buffer.isBuffer(message!.raw), body.equals(Buffer.alloc(length, 1))]).toEqual([true, true])
      body.fill(2)
      await message!.nack({ delayMs: 0 })
    }
  })
})
