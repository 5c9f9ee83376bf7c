/** Logins to the AMQP and Kafka ports with a provider's token or a certificate, and their renewal. */
import { once } from 'node:events'
import { connect as connectTls } from 'node:tls'
import { connect as connectAmqp, credentials } from 'amqplib'
import { describe, expect, it } from 'vitest'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { type Issued, issue, keyOf, TlsFiles } from '../../support/company-ca.ts'
import { IdentityProvider, newKey } from '../../support/identity-provider.ts'
import { connected, KAFKA, kafkaJsOf, wireClientOf } from '../kafka/cluster.ts'

const PORTS = { ...KAFKA, amqp: { listen: '127.0.0.1:0' }, tokens: ['root'] }
const rights = { queues: ['billing.#'], publish: ['billing.#'], subscribe: ['billing.#'] }
const ignore = () => {}

async function withProvider({ isDown = false } = {}) {
  const provider = await IdentityProvider.start()
  if (isDown) provider.misbehave = (response) => response.writeHead(503).end()
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...PORTS, issuers: provider.issuers }, 1))
  const root = await mesh.client('n1', { token: 'root', logger: false })
  const trust = { 'corp:sub=ann': true, 'corp:sub=renewed': true } as const
  await root.admin.setUser('billing', { rights, trust, password: 'secret' })
  await root.admin.setUser('other', { rights: { queues: ['#'] }, trust: { 'corp:sub=bob': true } })
  /** Ends the connections that still have the first token. */
  const revokeFirst = () => root.admin.setUser('billing', { trust: { 'corp:sub=ann': null } })
  const amqp = async (password: string, username = '', vhost = '/') => {
    const connection = await connectAmqp({
      port: mesh.node('n1').adapterPorts.amqp!,
      hostname: '127.0.0.1',
      username,
      password,
      vhost,
    })
    closeAfterTest({ close: () => connection.close().catch(ignore) })
    return connection.on('error', ignore)
  }
  return { provider, mesh, root, revokeFirst, amqp }
}

it("HTTP takes the largest token together with a proxy's cookies and groups", async () => {
  const { provider, mesh, root } = await withProvider()
  await root.admin.setUser('billing', { rights: { observe: true } })
  const groups = 'g'.repeat(8_000)
  const token = provider.token({ groups })
  const headers = { authorization: `Bearer ${token}`, 'x-forwarded-access-token': token, 'x-forwarded-groups': groups }
  const statusWith = async (cookie: string) =>
    (await fetch(`${mesh.node('n1').url.replace('ws', 'http')}/status`, { headers: { ...headers, cookie } })).status
  expect(await statusWith('c'.repeat(4 * token.length))).toBe(200)
})

describe('AMQP with a token', () => {
  it('believes the resolved user, and not the typed name', async () => {
    const { provider, root, amqp } = await withProvider()
    await root.admin.addVirtualHost('shop')
    await expect(amqp(provider.token(), 'nobody', 'shop')).rejects.toThrow('Expected ConnectionOpenOk')
    const channel = (await (await amqp(provider.token(), 'other')).createConfirmChannel()).on('error', ignore)
    channel.sendToQueue('billing.jobs', Buffer.from('job'), { userId: 'billing' })
    await channel.waitForConfirms()
    channel.sendToQueue('billing.jobs', Buffer.from('job'), { userId: 'other' })
    expect(`${await once(channel, 'error')}`).toContain("authenticated user was 'billing'")
    await expect(amqp(provider.token({ sub: 'eve' }))).rejects.toThrow(/403.*trusts/)
  })

  it('renews in place, so that a held message is not delivered again', async () => {
    const { provider, root, revokeFirst, amqp } = await withProvider()
    await root.queue('billing.jobs').declare()
    await root.queue('billing.jobs').send('job')
    const [renewed, stale] = [await amqp(provider.token()), await amqp(provider.token())]
    const channel = await renewed.createChannel()
    const message = await channel.get('billing.jobs')
    await renewed.updateSecret(Buffer.from(provider.token({ sub: 'renewed' })), 'renewal')
    await Promise.all([new Promise((closed) => stale.on('close', closed)), revokeFirst()])
    channel.ack(message as never)
    await channel.close()
    expect(await root.queue('billing.jobs').stats({ consistent: true })).toMatchObject({ settled: 1, redelivered: 0 })
  })

  it("closes with 530 for a bad secret or another user's, and ignores the secret after a login with a password", async () => {
    const { provider, amqp } = await withProvider()
    for (const secret of [provider.token({}, { key: newKey() }), provider.token({ sub: 'bob' })]) {
      const connection = await amqp(provider.token())
      const failed = once(connection, 'error')
      connection.updateSecret(Buffer.from(secret), 'renewal').catch(ignore)
      expect((await failed)[0]).toMatchObject({ code: 530 })
    }
    const connection = await amqp('secret', 'billing')
    await connection.updateSecret(Buffer.from('anything'), 'renewal')
    expect(await (await connection.createChannel()).assertQueue('billing.jobs')).toMatchObject({ messageCount: 0 })
  })
})

describe('Kafka with a token', () => {
  const bearer = (token: string, header = 'n,,') => `${header}\x01host=mq\x01auth=Bearer ${token}\x01\x01`
  async function logIn(client: WireClient, message: string, mechanism = 'OAUTHBEARER') {
    const handshake = await client.call('SaslHandshake', { mechanism })
    if (handshake.errorCode !== 0) return handshake
    return await client.call('SaslAuthenticate', { authBytes: Buffer.from(message) })
  }

  it('serves KafkaJS through OAUTHBEARER', async () => {
    const { provider, mesh } = await withProvider()
    const sasl = { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: provider.token() }) } as const
    const producer = await connected(kafkaJsOf(mesh, ['n1'], { sasl }).producer())
    expect(await producer.send({ topic: 'billing.events', messages: [{ value: 'one' }] })).toMatchObject([
      { errorCode: 0 },
    ])
  })

  it('closes the connection without a refusal, and serves nothing, while the token cannot be checked', async () => {
    const { provider, mesh } = await withProvider({ isDown: true })
    const [named, unnamed] = [await wireClientOf(mesh), await wireClientOf(mesh)]
    await named.call('ApiVersions', { clientSoftwareName: 'librdkafka', clientSoftwareVersion: '2.6.0' })
    await expect(logIn(named, bearer(provider.token()))).rejects.toThrow('the connection has closed')
    await unnamed.call('SaslHandshake', { mechanism: 'OAUTHBEARER' })
    const login = unnamed.call('SaslAuthenticate', { authBytes: Buffer.from(bearer(provider.token())) })
    await expect(unnamed.call('Metadata', { topics: [] })).rejects.toThrow('the connection has closed')
    expect(await login).toMatchObject({ errorCode: 0 })
  })

  it('names a lifetime that is never 0, renews in place, and ends the idle connection that did not renew', async () => {
    const { provider, mesh, revokeFirst } = await withProvider()
    const [renewed, stale] = [await wireClientOf(mesh), await wireClientOf(mesh)]
    const lifetime = (most: number) => ({
      errorCode: 0,
      sessionLifetimeMs: expect.toSatisfy((ms) => ms > 0 && ms <= most),
    })
    expect(await logIn(stale, `\0\0${provider.token()}`, 'PLAIN')).toMatchObject(lifetime(601_000))
    expect(await logIn(renewed, bearer(provider.token({}, { seconds: -1 })))).toMatchObject(lifetime(30_000))
    expect(await logIn(renewed, bearer(provider.token({ sub: 'renewed' })))).toMatchObject(lifetime(601_000))
    await Promise.all([stale.closed, revokeFirst()])
    expect((await renewed.call('Metadata', { topics: [] })).brokers).toHaveLength(1)
  })

  it('chooses among several users by the extension `user`', async () => {
    const { provider, mesh, root } = await withProvider()
    await root.admin.setUser('readers', { trust: { 'corp:sub=ann': true } })
    const message = bearer(provider.token())
    expect(await logIn(await wireClientOf(mesh), message)).toMatchObject({ errorCode: 58 })
    const extended = `${message.slice(0, -1)}cluster=a\x01user=readers\x01\x01`
    expect(await logIn(await wireClientOf(mesh), extended)).toMatchObject({ errorCode: 0 })
    expect(JSON.stringify(await root.admin.connections())).toContain('"user":"readers"')
  })

  it('refuses at once with error 58, also in a renewal, and takes no second handshake after a password', async () => {
    const { provider, mesh } = await withProvider()
    const token = provider.token()
    const malformed = [
      '',
      token,
      'n,,\x01\x01',
      bearer(token, 'p=tls-unique,,'),
      bearer(token).slice(0, -1),
      bearer(''),
    ]
    for (const message of [...malformed, bearer(provider.token({}, { key: newKey() }))])
      expect(await logIn(await wireClientOf(mesh), message)).toMatchObject({ errorCode: 58 })
    const client = await wireClientOf(mesh)
    expect(await logIn(client, bearer(token, 'n,a=billing,'))).toMatchObject({ errorCode: 0 })
    expect(await logIn(client, `\0\0${token}`, 'PLAIN')).toMatchObject({ errorCode: 34 })
    expect(await logIn(client, bearer(provider.token({ sub: 'bob' })))).toMatchObject({ errorCode: 58 })
    await client.closed
    const other = await wireClientOf(mesh)
    expect(await logIn(other, '\0billing\0secret', 'PLAIN')).toMatchObject({ errorCode: 0, sessionLifetimeMs: 0 })
    expect(await logIn(other, '\0billing\0secret', 'PLAIN')).toMatchObject({ errorCode: 34 })
  })
})

describe('a certificate', () => {
  const files = new TlsFiles()
  async function withCertificates() {
    const [members, clients] = [await issue('members'), await issue('clients')]
    const tls = files.write('member', [await issue('n1', { by: members })], [members], [clients])
    const mesh = closeAfterTest(await LoopbackMesh.start({ ...PORTS, tls }, 1))
    const tlsOf = (own?: Issued) => ({ ca: members.pem, ...(own && { cert: own.pem, key: keyOf(own) }) })
    const { admin } = await mesh.clientOf([mesh.node('n1').url], { tls: tlsOf(), token: 'root', logger: false })
    await admin.setUser('billing', { rights, trust: { 'certificate:cn=billing': true } })
    const [billing, stranger] = [await issue('billing', { by: clients }), await issue('stranger', { by: clients })]
    return { ports: mesh.node('n1').adapterPorts, billing: tlsOf(billing), stranger: tlsOf(stranger), none: tlsOf() }
  }

  it('logs in with EXTERNAL, which is offered only if a user trusts it', async () => {
    const { ports, billing, stranger, none } = await withCertificates()
    const open = (tls: object) =>
      connectAmqp(`amqps://127.0.0.1:${ports.amqp}`, { ...tls, credentials: credentials.external() })
    const channel = await closeAfterTest(await open(billing)).createChannel()
    expect(await channel.assertQueue('billing.jobs')).toMatchObject({ queue: 'billing.jobs' })
    for (const tls of [stranger, none]) await expect(open(tls)).rejects.toThrow('EXTERNAL is not provided')
    await closeAfterTest(await connectAmqp(`amqps://any:root@127.0.0.1:${ports.amqp}`, stranger)).createChannel()
  })

  it("logs in a Kafka client without SASL, whose first request may be larger than a login's", async () => {
    const { ports, billing, stranger, none } = await withCertificates()
    const topics = Array.from({ length: 400 }, (_, i) => ({ name: `billing.${'x'.repeat(200)}${i}` }))
    const ask = (tls: object) =>
      closeAfterTest(new WireClient(connectTls({ host: '127.0.0.1', port: ports.kafka!, ...tls }))).call('Metadata', {
        topics,
        allowAutoTopicCreation: false,
      })
    expect((await ask(billing)).topics).toHaveLength(400)
    for (const tls of [stranger, none]) await expect(ask(tls)).rejects.toThrow('the connection has closed')
  })
})
