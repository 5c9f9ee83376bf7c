/** The AMQP adapter on real nodes: logins, TLS, limits, shutdown and metrics. */
import { readFileSync } from 'node:fs'
import amqp, { type ChannelModel } from 'amqplib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect as connectSdk } from '../../../client/index.ts'
import { packageVersion } from '../../../node/base/version.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { metricOf } from '../../support/admin.ts'
import { TestAuthority } from '../../support/certificates.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { NO_DELAY } from './rabbit.ts'
import { header, type Introduction, RawClient } from './raw-client.ts'

const listen = { amqp: { listen: '127.0.0.1:0' } }

async function connect(url: string, options?: object): Promise<ChannelModel> {
  const connection = await amqp.connect(url, { ...NO_DELAY, ...options })
  // Tests close connections in ways that the client reports as errors.
  connection.on('error', () => {})
  return connection
}

describe('a node without users and tokens', () => {
  let mesh: LoopbackMesh
  let port: number

  beforeAll(async () => {
    mesh = await LoopbackMesh.start(listen, 1)
    port = mesh.node('n1').amqpPort!
  })

  afterAll(() => mesh.close())

  it('accepts guest, and lists the client with its library', async () => {
    const connection = await connect(`amqp://127.0.0.1:${port}`, { clientProperties: { connection_name: 'worker' } })
    const { connections } = await (await mesh.client('n1')).admin.connections({ search: 'worker' })
    expect(connections).toMatchObject([
      { client: expect.stringMatching(/^worker \(amqplib [\d.]+, AMQP\)$/), user: '' },
    ])
    expect(await metricOf(mesh.url('n1'), 'meshmq_amqp_connections')).toBe(1)
    await connection.close()
    await eventually(async () => (await metricOf(mesh.url('n1'), 'meshmq_amqp_connections')) === 0)
  })

  it('reports a RabbitMQ version for which Celery raises the prefetch of its channel', async () => {
    const client = closeAfterTest(new RawClient(port))
    client.socket.write(header)
    expect((await client.next('connection.start')).serverProperties).toMatchObject({
      ...{ product: 'RabbitMQ', version: '3.13.0' },
      meshmq_version: packageVersion(),
    })
  })

  it.each<[string, number, Introduction]>([
    ['another password', 403, { login: ['PLAIN', '\0guest\0wrong'] }],
    ['another user', 403, { login: ['PLAIN', '\0ann\0guest'] }],
    ['an unknown mechanism', 503, { login: ['MAGIC', ''] }],
    ['a malformed login', 501, { login: ['PLAIN', 'guest'] }],
    ['an unknown virtual host', 530, { virtualHost: 'other' }],
    ['too large frames', 530, { frameMax: 1_000_000 }],
    ['too small frames', 530, { frameMax: 100 }],
    ['too many channels', 530, { channelMax: 60_000 }],
  ])('rejects %s with %i', async (_, code, introduction) => {
    const client = closeAfterTest(await RawClient.open(port, introduction))
    expect(await client.next('connection.close')).toMatchObject({ replyCode: code })
    client.send(0, { name: 'connection.close-ok' })
    await client.closed()
  })

  it('closes the socket after a wrong password if the client lacks authentication_failure_close', async () => {
    const introduction = {
      login: ['PLAIN', '\0guest\0x'],
      capabilities: { authentication_failure_close: false },
    } as const
    const client = closeAfterTest(await RawClient.open(port, introduction))
    await client.closed()
    expect(client.methods).toEqual([])
  })

  it.each<[string, Introduction]>([
    ['the virtual host without a name', { virtualHost: '' }],
    ['AMQPLAIN', { login: ['AMQPLAIN', '\x05LOGINS\0\0\0\x05guest\x08PASSWORDS\0\0\0\x05guest'] }],
  ])('accepts %s', async (_, introduction) => {
    const client = closeAfterTest(await RawClient.open(port, introduction))
    expect([client.isClosed, client.methods]).toEqual([false, []])
  })

  it.each(['AMQP\x01\x01\x08\x00', 'GET / HTTP/1.1\r\n\r\n'])(
    'replies to %j with the supported protocol header',
    async (first) => {
      const client = closeAfterTest(new RawClient(port))
      const answer: Buffer[] = []
      client.socket.removeAllListeners('data').on('data', (chunk: Buffer) => answer.push(chunk))
      client.socket.write(first)
      await client.closed()
      expect(Buffer.concat(answer)).toEqual(header)
    },
  )
})

describe('users and tokens', () => {
  let mesh: LoopbackMesh
  let port: number

  beforeAll(async () => {
    mesh = await LoopbackMesh.start({ ...listen, tokens: ['the-token-of-the-node'] }, 1)
    port = mesh.node('n1').amqpPort!
    const client = await connectSdk({ servers: mesh.urls, token: 'the-token-of-the-node' })
    const { admin } = client
    await admin.setUser('root', { password: 'a password', rights: { admin: true } })
    await admin.setUser('ann', { password: 'p:ss w@rd', tokens: { main: 'a-token-of-ann-with-enough-characters' } })
    await client.close()
  })

  afterAll(() => mesh.close())

  it.each([
    ['a password', 'ann:p%3Ass%20w%40rd'],
    ["a token of the user's own", 'ann:a-token-of-ann-with-enough-characters'],
    ['a token of the node with any name', 'anybody:the-token-of-the-node'],
  ])('accept %s', async (_, login) => {
    const connection = await connect(`amqp://${login}@127.0.0.1:${port}`)
    const { admin } = await mesh.client('n1', { token: 'the-token-of-the-node' })
    const { connections } = await admin.connections({ search: 'amqplib' })
    expect(connections.map(({ user }) => user)).toEqual([login.startsWith('ann') ? 'ann' : ''])
    await connection.close()
  })

  it.each(['guest:guest', 'ann:wrong', 'root:a-token-of-ann-with-enough-characters', 'ann:', ':'])(
    'reject %s',
    async (login) => {
      await expect(connect(`amqp://${login}@127.0.0.1:${port}`)).rejects.toThrow(/403|ACCESS_REFUSED/)
    },
  )
})

describe('a node with TLS', () => {
  it('accepts TLS on the same port, and rejects plaintext with an explanation', async () => {
    const authority = new TestAuthority()
    const tls = await authority.sign('amqp')
    const mesh = closeAfterTest(await LoopbackMesh.start({ ...listen, tls }, 1))
    const port = mesh.node('n1').amqpPort!
    const connection = await connect(`amqps://127.0.0.1:${port}`, { ca: [readFileSync(authority.ca)] })
    await connection.close()
    const client = closeAfterTest(new RawClient(port))
    client.socket.write(header)
    expect(await client.next('connection.close')).toMatchObject({ replyText: expect.stringContaining('amqps://') })
  })
})

it('a stopping node closes its connections with 320, and does not wait for the drain timeout', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...listen, drainMs: 60_000 }, 1))
  const connection = await connect(`amqp://127.0.0.1:${mesh.node('n1').amqpPort}`)
  const closed = new Promise<Error>((resolve) => connection.once('close', resolve))
  await mesh.stopNode('n1')
  expect((await closed).message).toContain('320')
})

it('a node at its connection limit rejects further clients with the reason', async () => {
  const warnings: string[] = []
  const logger = { debug() {}, info() {}, error() {}, warn: (message: string) => void warnings.push(message) }
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...listen, connectionsMax: 1, logger }, 1))
  await mesh.client('n1')
  for (let i = 0; i < 2; i++) {
    await expect(connect(`amqp://127.0.0.1:${mesh.node('n1').amqpPort}`)).rejects.toThrow(/320.*as many clients/)
  }
  expect(warnings).toContainEqual(expect.stringMatching(/^rejected a connection for AMQP/))
})

it('a port in use fails the start of a node', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(listen, 1))
  const other = closeAfterTest(
    await LoopbackMesh.prepare({ amqp: { listen: `127.0.0.1:${mesh.node('n1').amqpPort}` } }, 1),
  )
  await expect(other.startNode('n1')).rejects.toThrow(/^amqp\.listen: 127\.0\.0\.1:\d+ is in use$/)
})

it('sends connection.blocked to a client that publishes while the disks are nearly full', async () => {
  // No disk has this much free space.
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...listen, diskReserveBytes: 2 ** 52 }, 1))
  const connection = await connect(`amqp://127.0.0.1:${mesh.node('n1').amqpPort}`)
  const channel = await connection.createChannel()
  await channel.assertQueue('orders')
  const blocked = new Promise<string>((resolve) => connection.once('blocked', resolve))
  channel.sendToQueue('orders', Buffer.from('first'))
  expect(await blocked).toBe('low on disk')
})

it('a client that reads slowly holds back only its own messages', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(listen, 1))
  const port = mesh.node('n1').amqpPort!
  const slow = closeAfterTest(await RawClient.open(port))
  await slow.openChannel(1)
  const queue = { queue: 'films', passive: false, durable: true, exclusive: false, autoDelete: false, noWait: false }
  slow.send(1, { name: 'queue.declare', ...queue, arguments: {} })
  await slow.next('queue.declare-ok')
  const client = await mesh.client('n1')
  const film = new Uint8Array(1_000_000)
  for (let i = 0; i < 60; i++) await client.queue('films').send(film)
  slow.socket.pause()
  const consume = { consumerTag: 'c', noLocal: false, noAck: false, exclusive: false, noWait: true }
  slow.send(1, { name: 'basic.consume', queue: 'films', ...consume, arguments: {} })
  // The cluster has assigned all messages, but the node holds most of their bodies back.
  await eventually(async () => (await client.queue('films').stats()).unsettled === 60)
  await eventually(async () => (await metricOf(mesh.url('n1'), 'meshmq_client_connections{state="slow"}')) === 1)
  slow.socket.resume()
  for (let i = 0; i < 60; i++) expect((await slow.next('basic.deliver')).content!.body.length).toBe(1_000_000)
})

it('a connection survives a leader change, and its messages are confirmed by the new leader', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(listen))
  const leader = await mesh.leader()
  const other = mesh.ids.find((id) => id !== leader)!
  const connection = await connect(`amqp://127.0.0.1:${mesh.node(other).amqpPort}`)
  const channel = await connection.createConfirmChannel()
  await channel.assertQueue('orders')
  const stopped = mesh.stopNode(leader)
  for (let i = 0; i < 100; i++) channel.sendToQueue('orders', Buffer.from(String(i)))
  await channel.waitForConfirms()
  await stopped
  expect((await channel.checkQueue('orders')).messageCount).toBe(100)
  await connection.close()
})
