/**
 * A user's Jest test in CommonJS. Jest runs it, and meshmq with it, in a realm that has its own `Object`, `Array` and
 * `Error`. Node's modules create their values in the main realm.
 */
const { mkdtempSync, readFileSync, rmSync } = require('node:fs')
const { tmpdir } = require('node:os')
const { join } = require('node:path')
const { runInThisContext } = require('node:vm')
const sdk = require('meshmq')
const { startNode } = require('meshmq/node')
const { TestMesh } = require('meshmq/testing')
const smallSdk = require('meshmq-client')

jest.setTimeout(60_000)

const values = () => ({
  object: { list: [1, { nested: null }], missing: undefined, large: 2n ** 70n },
  date: new Date(5),
  map: new Map([[{ key: 1 }, new Set([/a/g])]]),
  bytes: Buffer.from('hi'),
  floats: new Float64Array([1.5]),
  errors: [new TypeError('wrong', { cause: new Error('why') }), new AggregateError([new RangeError('far')], 'all')],
})
const inMainRealm = (make) => runInThisContext(`(${make})()`)
const clients = {}
let dataDir
let node
let mesh

beforeAll(async () => {
  dataDir = mkdtempSync(join(tmpdir(), 'meshmq-jest-'))
  const adapter = { listen: '127.0.0.1:0' }
  const adapters = { amqp: adapter, kafka: adapter, redis: adapter, sqs: adapter }
  node = await startNode({
    id: 'n1',
    ...adapter,
    dataDir,
    cluster: { n1: 'ws://127.0.0.1:0' },
    logger: false,
    ...adapters,
  })
  await node.ready()
  mesh = await TestMesh.start()
  clients.meshmq = await sdk.connect(node.url, { logger: false })
  clients['meshmq-client'] = await smallSdk.connect(node.url, { logger: false })
  clients.embedded = await node.connect({ logger: false })
  clients.TestMesh = await mesh.connect({ logger: false })
})

afterAll(async () => {
  await mesh.close()
  await Promise.all(Object.values(clients).map((client) => client.close()))
  await node.stop()
  rmSync(dataDir, { recursive: true })
})

it('runs in a realm of its own', () => {
  expect(inMainRealm(values).date).not.toBeInstanceOf(Date)
})

it('loads the OpenTelemetry entry points', () => {
  expect(Object.keys(require('meshmq/opentelemetry'))).toEqual(Object.keys(require('meshmq-client/opentelemetry')))
})

it('serves metrics and the dashboard', async () => {
  for (const page of ['metrics', 'dashboard/index.html'])
    expect((await fetch(`http://127.0.0.1:${node.port}/${page}`)).status).toBe(200)
})

describe.each(['meshmq', 'meshmq-client', 'embedded', 'TestMesh'])('a client of %s', (name) => {
  it.each([
    ["the test's", values],
    ['the main', () => inMainRealm(values)],
  ])("delivers values of %s realm as values of the test's", async (_, make) => {
    const queue = clients[name].queue(name)
    await queue.declare()
    await queue.send(make(), { headers: make() })
    const [message] = await queue.receive()
    await message.ack()
    for (const received of [message.body, message.headers]) {
      expect(received).toStrictEqual(values())
      expect(received.date).toBeInstanceOf(Date)
      expect(received.errors[0]).toBeInstanceOf(TypeError)
      expect(received.errors[1].errors[0]).toBeInstanceOf(RangeError)
    }
  })

  it("decodes JSON as values of the test's realm", async () => {
    const queue = clients[name].queue(`${name}.json`)
    await queue.declare()
    await queue.send(new TextEncoder().encode('{"list":[1]}'), { contentType: 'application/json' })
    const [message] = await queue.receive()
    await message.ack()
    expect(message.body).toStrictEqual({ list: [1] })
  })

  it('rejects with a MeshError of both packages', async () => {
    const error = await clients[name].publish('a..b', 1).catch((thrown) => thrown)
    for (const type of [Error, sdk.MeshError, smallSdk.MeshError]) expect(error).toBeInstanceOf(type)
  })

  it("keeps the text of an error of Node's modules", async () => {
    const read = () => readFileSync(join(dataDir, 'missing'))
    await clients[name].respond(`${name}.read`, read)
    await expect(clients[name].request(`${name}.read`, 1)).rejects.toThrow('ENOENT: no such file')
    await expect(clients[name].publish('a', { toJSON: read })).rejects.toThrow('cannot be read: ENOENT: no such file')
  })
})

it('keeps TestMesh running with fake timers', async () => {
  jest.useFakeTimers()
  try {
    const bodies = []
    await clients.TestMesh.subscribe('later', ({ body }) => void bodies.push(body))
    await clients.TestMesh.publish('later', 'due', { delayMs: 60_000 })
    await mesh.advance(60_000)
    expect(bodies).toEqual(['due'])
  } finally {
    jest.useRealTimers()
  }
})
