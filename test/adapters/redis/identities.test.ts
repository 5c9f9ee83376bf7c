/** Logins to the Redis and sentinel ports with a provider's token or a certificate, and their renewal and end. */
import { once } from 'node:events'
import { describe, expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { type Issued, issue, keyOf, TlsFiles } from '../../support/company-ca.ts'
import { eventually } from '../../support/eventually.ts'
import { IdentityProvider, newKey } from '../../support/identity-provider.ts'
import { errorOf, REDIS_PORT, redisAt, repliesOf, socketAt, untilBlocked } from './cluster.ts'

const PORTS = { ...REDIS_PORT, redisSentinel: { listen: '127.0.0.1:0' }, tokens: ['root'] }
const rights = { queues: ['billing.#'], publish: ['billing.#'], subscribe: ['billing.#'] }
const QUIET = { enableReadyCheck: false, disableClientInfo: true }

async function withProvider(count = 1) {
  const provider = await IdentityProvider.start()
  const options = { ...PORTS, issuers: provider.issuers, leaderlessCloseMs: 3_600_000 }
  const mesh = closeAfterTest(await LoopbackMesh.start(options, count))
  const { admin } = await mesh.client('n1', { token: 'root', logger: false })
  const both = { 'corp:sub=both': true } as const
  await admin.setUser('billing', { rights, trust: { 'corp:sub=ann': true, 'corp:sub=renewed': true, ...both } })
  await admin.setUser('other', { rights: { queues: ['other.#'] }, trust: { 'corp:sub=bob': true, ...both } })
  const revokeFirst = () => admin.setUser('billing', { trust: { 'corp:sub=ann': null } })
  return { provider, mesh, admin, revokeFirst, root: redisAt(mesh, 'n1', { password: 'root' }) }
}

describe('A token of a provider', () => {
  it('logs in at both ports, with any user name or none, as the user that trusts it', async () => {
    const { provider, mesh } = await withProvider()
    const password = provider.token({ padding: 'x'.repeat(8_000) })
    expect(password.length).toBeGreaterThan(10.5 * 1024)
    for (const login of [{}, { username: 'other' }, { protocol: 3 }] as const) {
      const redis = redisAt(mesh, 'n1', { password, ...login })
      expect(await redis.acl('WHOAMI')).toBe('billing')
      expect(await redis.client('LIST')).toContain(' user=billing ')
    }
    const sentinel = redisAt(mesh, 'n1', { ...QUIET, port: mesh.node('n1').adapterPorts.redisSentinel! })
    expect(await sentinel.auth(password)).toBe('OK')
    expect(await errorOf(sentinel.auth(provider.token({}, { key: newKey() })))).toMatch(/^WRONGPASS/)
  })

  it('is refused with the reason only if its signature is right', async () => {
    const { provider, mesh } = await withProvider()
    const { exchange } = await socketAt(mesh)
    const auth = (token: string) => exchange(`AUTH ${provider.token()}\r\nAUTH ${token}\r\n`)
    expect(await auth(provider.token({}, { key: newKey() }))).toBe('+OK\r\n-WRONGPASS the token is not accepted\r\n')
    expect(await auth(provider.token({}, { seconds: -60 }))).toContain('-WRONGPASS the token has expired')
    expect(await auth(`x ${provider.token({ sub: 'both' })}`)).toContain('name one of them: billing, other')
    expect(await exchange('ACL WHOAMI\r\n')).toContain('billing')
    expect(await exchange('ACL LIST\r\n')).toContain("manage users with 'meshmq user'")
  })

  it('gets an error that clients retry while it cannot be checked', async () => {
    const provider = await IdentityProvider.start()
    provider.misbehave = (response) => response.writeHead(503).end()
    const mesh = closeAfterTest(await LoopbackMesh.start({ ...PORTS, issuers: provider.issuers }, 1))
    const { socket, closed } = await socketAt(mesh)
    socket.write(`AUTH ${provider.token()}\r\n`)
    expect(await closed).toMatch(/^-LOADING /)
  })

  it('is renewed in the same session, which keeps subscriptions and watched keys', async () => {
    const { provider, mesh, admin, root, revokeFirst } = await withProvider()
    const sessions = async () => (await admin.connections()).connections.map(({ session }) => session).sort()
    const [subscriber, watcher, stale] = [await socketAt(mesh), await socketAt(mesh), await socketAt(mesh)]
    await subscriber.exchange(`HELLO 3 AUTH default ${provider.token()}\r\nSUBSCRIBE billing.news\r\n`)
    await watcher.exchange(`AUTH ${provider.token()}\r\nWATCH billing.key\r\n`)
    await root.set('billing.key', 'changed')
    const before = await sessions()
    const next = provider.token({ sub: 'renewed' })
    expect(await subscriber.exchange(`AUTH an-object-id ${next}\r\n`)).toBe('+OK\r\n')
    expect(await watcher.exchange(`AUTH ${next}\r\n`)).toBe('+OK\r\n')
    expect(await sessions()).toEqual(before)
    await stale.exchange(`AUTH ${provider.token()}\r\n`)
    await Promise.all([stale.closed, revokeFirst()])
    expect(await root.publish('billing.news', 'news')).toBe(1)
    expect(await watcher.exchange('MULTI\r\nSET billing.key mine\r\nEXEC\r\n')).toBe('+OK\r\n+QUEUED\r\n*-1\r\n')
  })

  it('changes the user if it resolves to another one', async () => {
    const { provider, mesh } = await withProvider()
    const { exchange } = await socketAt(mesh)
    const [bob, both] = [provider.token({ sub: 'bob' }), provider.token({ sub: 'both' })]
    const users: string[] = []
    for (const login of [provider.token(), both, `other ${both}`, provider.token(), `billing ${bob}`, 'other root']) {
      users.push((await exchange(`AUTH ${login}\r\nACL WHOAMI\r\n`)).split('\r\n')[2]!)
    }
    expect(users).toEqual(['billing', 'billing', 'other', 'billing', 'other', 'default'])
  })

  it('ends idle, blocked and subscribed connections when it expires', async () => {
    const { provider, mesh, root } = await withProvider()
    const password = provider.token({}, { seconds: -27 })
    const [idle, blocked, subscriber] = [0, 1, 2].map(() => redisAt(mesh, 'n1', { password }))
    const ends = [idle!, blocked!, subscriber!].map((redis) => once(redis, 'end'))
    const popped = errorOf(blocked!.blpop('billing.jobs', 0))
    await Promise.all([subscriber!.subscribe('billing.news'), untilBlocked(root, 1)])
    await Promise.all(ends)
    expect(await popped).toBe('Connection is closed.')
  })

  it('ends the connections of the sentinel port too, unless they are renewed', async () => {
    const { provider, mesh, admin, revokeFirst } = await withProvider()
    const secret = 'a-token-of-billing'
    await admin.setUser('billing', { tokens: { old: secret } })
    const open = async (...logins: string[][]) => {
      const sentinel = redisAt(mesh, 'n1', { ...QUIET, port: mesh.node('n1').adapterPorts.redisSentinel! })
      const ended = once(sentinel, 'end')
      for (const login of logins) await sentinel.call('AUTH', ...login)
      return { sentinel, ended }
    }
    const [trusted, owner] = [await open([provider.token()]), await open(['billing', secret])]
    const [other, anonymous] = [await open([provider.token({ sub: 'bob' })]), await open()]
    const short = [provider.token({ sub: 'renewed' }, { seconds: -27 })]
    const [renewed, expiring] = [await open(short, [provider.token({ sub: 'renewed' })]), await open(short)]
    await expiring.sentinel.subscribe('+switch-master')
    expect(await errorOf(trusted.sentinel.auth('wrong'))).toMatch(/^WRONGPASS/)
    await expiring.ended
    await Promise.all([trusted.ended, revokeFirst()])
    await Promise.all([owner.ended, admin.setUser('billing', { tokens: { old: null } })])
    await Promise.all([other.ended, admin.removeUser('other')])
    for (const { sentinel } of [renewed, anonymous]) expect(await sentinel.ping()).toBe('PONG')
  })

  it('does not lose the elements of a pop that commits after the expiry', async () => {
    const { provider, mesh, root: first } = await withProvider(3)
    first.disconnect()
    const leader = mesh.ids.find((id) => mesh.node(id).status().role === 'leader')!
    const followers = mesh.ids.filter((id) => id !== leader)
    const keys = ['billing.jobs', 'billing.others']
    const workers = [await socketAt(mesh, leader), await socketAt(mesh, leader)]
    for (const [i, { exchange }] of workers.entries()) {
      await exchange(`AUTH ${provider.token()}\r\nRPUSH ${keys[i]} a b c\r\n`)
    }
    for (const id of followers) await mesh.stopNode(id)
    for (const [i, { socket }] of workers.entries()) {
      const pop = i === 0 ? `BLPOP ${keys[i]} 0` : `RPOP ${keys[i]} 2\r\nPING\r\nDEL ${keys[i]}`
      socket.write(`AUTH ${provider.token({}, { seconds: -27 })}\r\n${pop}\r\n`)
    }
    for (const { closed } of workers) expect(await closed).toMatch(/end\r\n\+OK\r\n$/)
    await mesh.startNode(followers[0]!)
    await mesh.ready()
    const root = redisAt(mesh, leader, { password: 'root' })
    await eventually(async () => (await root.info('clients')).includes('connected_clients:1\r'))
    for (const key of keys) expect(await root.lrange(key, 0, -1)).toEqual(['a', 'b', 'c'])
  })

  it('is renewed by a subscriber in RESP2, and after MULTI', async () => {
    const { provider, mesh, root, revokeFirst } = await withProvider()
    const [subscriber, writer] = [await socketAt(mesh), await socketAt(mesh)]
    const [first, next] = [provider.token(), provider.token({ sub: 'renewed' })].map((token) => `AUTH ${token}\r\n`)
    let text = ''
    subscriber.socket.on('data', (chunk) => (text += chunk)).write(`${first}SUBSCRIBE billing.news\r\n${next}`)
    await eventually(() => text.endsWith(':1\r\n+OK\r\n'))
    expect(await writer.exchange(`${first}MULTI\r\nINCR billing.count\r\n${next}EXEC\r\n`)).toBe(
      '+OK\r\n+OK\r\n+QUEUED\r\n+OK\r\n*1\r\n:1\r\n',
    )
    await revokeFirst()
    expect(await root.publish('billing.news', 'news')).toBe(1)
  })
})

describe('A certificate', () => {
  const files = new TlsFiles()
  async function withCertificates(options = {}) {
    const [members, clients] = [await issue('members'), await issue('clients')]
    const tls = files.write('member', [await issue('n1', { by: members })], [members], [clients])
    const mesh = closeAfterTest(await LoopbackMesh.start({ ...PORTS, tls, ...options }, 1))
    const tlsOf = (own?: Issued) => ({ ca: members.pem, ...(own && { cert: own.pem, key: keyOf(own) }) })
    const { admin } = await mesh.clientOf([mesh.node('n1').url], { tls: tlsOf(), token: 'root', logger: false })
    await admin.setUser('billing', { rights, trust: { 'certificate:cn=billing': true } })
    await admin.setUser('other', { rights: { queues: ['other.#'] }, trust: { 'certificate:cn=other': true } })
    const open = async (name: string, more = {}) =>
      redisAt(mesh, 'n1', { ...QUIET, tls: tlsOf(await issue(name, { by: clients })), ...more })
    return { mesh, admin, open }
  }

  it('logs in at HELLO, and shares no writes with the connections of other users', async () => {
    const { mesh, admin, open } = await withCertificates()
    const [billing, other] = [await open('billing', { protocol: 3 }), await open('other', { protocol: 3 })]
    expect([await billing.acl('WHOAMI'), await other.acl('WHOAMI')]).toEqual(['billing', 'other'])
    for (let i = 0; i < 20; i++) {
      const writes = [billing.set('billing.a', 1), errorOf(other.set('billing.b', 1))]
      expect(await Promise.all(writes)).toEqual(['OK', expect.stringMatching(/^NOPERM/)])
    }
    const sentinel = await open('billing', { protocol: 3, port: mesh.node('n1').adapterPorts.redisSentinel })
    expect(await sentinel.ping()).toBe('PONG')
    await Promise.all([once(billing, 'end'), admin.setUser('billing', { trust: { 'certificate:cn=billing': null } })])
  })

  it('never stands in for wrong credentials', async () => {
    const { open } = await withCertificates({ handshakeTimeoutMs: 3_600_000 })
    for (const protocol of [2, 3]) {
      const redis = await open('billing', { protocol })
      const replies = await redis.pipeline().auth('billing', 'wrong').get('billing.a').exec()
      expect(repliesOf(replies)).toEqual(['WRONGPASS', 'NOAUTH'])
    }
  })

  it("logs in at the first command, which may be larger than a login's, if a user trusts it", async () => {
    const { open } = await withCertificates()
    expect(await (await open('billing')).set('billing.a', 'x'.repeat(100_000))).toBe('OK')
    const stranger = await open('stranger')
    expect(await errorOf(stranger.info())).toBe('NOAUTH Authentication required: no user trusts this certificate')
    expect(await errorOf(stranger.ping())).toMatch(/^NOAUTH/)
  })

  it('keeps a silent connection open only if a user trusts it', async () => {
    const { open } = await withCertificates({ handshakeTimeoutMs: 1_000 })
    const billing = await open('billing')
    await once(billing, 'ready')
    await once(await open('stranger'), 'end')
    await eventually(async () => (await errorOf(billing.acl('WHOAMI'))).includes('"billing"'))
  })
})
