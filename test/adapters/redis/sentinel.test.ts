/** The sentinel port of real nodes. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { Redis, type RedisOptions } from 'ioredis'
import { expect, it } from 'vitest'
import { adapters } from '../../../node/adapters/list.ts'
import { chooseAdapterPorts } from '../../../node/cli/local/dev-ports.ts'
import { LoopbackMesh, type MeshNodeOptions } from '../../integration/mesh.ts'
import { metricOf, statusOf } from '../../support/admin.ts'
import { TestAuthority } from '../../support/certificates.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/place.ts'
import { errorOf, REDIS_PORT, redisAt, socketAt, useCluster } from './cluster.ts'

const listen = '127.0.0.1:0'
const PORTS = { ...REDIS_PORT, redisSentinel: { listen } }
const authority = new TestAuthority()
const shared = useCluster(3, { redisSentinel: { listen, masters: ['mymaster', 'jobs'] }, electionTimeoutMs: 3_000 })

const portOf = (mesh: LoopbackMesh, id: string) => mesh.node(id).adapterPorts.redisSentinel!
const addressOf = (mesh: LoopbackMesh, id: string) => ['127.0.0.1', `${mesh.node(id).adapterPorts.redis}`]
const masterAt = (sentinel: Redis, name = 'mymaster') => sentinel.call('SENTINEL', 'get-master-addr-by-name', name)

function sentinelAt(mesh: LoopbackMesh, id = 'n1', options: RedisOptions = {}): Redis {
  return redisAt(mesh, id, { port: portOf(mesh, id), enableReadyCheck: false, ...options })
}

async function ask(sentinel: Redis, ...words: string[]): Promise<Record<string, string>[]> {
  const rows = (await sentinel.call('SENTINEL', ...words)) as string[][]
  return rows.map((row) => Object.fromEntries(row.flatMap((name, i) => (i % 2 === 0 ? [[name, row[i + 1]!]] : []))))
}

/** Resolves with the leader, once every node knows the addresses of all nodes. */
async function untilAdvertised(mesh: LoopbackMesh): Promise<string> {
  for (const id of mesh.ids) {
    const sentinel = sentinelAt(mesh, id)
    await eventually(async () => {
      const [master] = await ask(sentinel, 'masters')
      return master!.flags === 'master' && master!['num-other-sentinels'] === `${mesh.ids.length - 1}`
    })
  }
  return mesh.leader()
}

/** Sends the text, finishes sending, and resolves with all replies. */
async function exchange(port: number, text: string): Promise<string> {
  const socket = connect(port, '127.0.0.1').end(text)
  return Buffer.concat(await socket.toArray()).toString()
}

it('Every sentinel names the leader as the master of each name, and the other nodes as sentinels', async () => {
  const mesh = shared()
  const [ip, port] = addressOf(mesh, await untilAdvertised(mesh))
  for (const id of mesh.ids) {
    const sentinel = sentinelAt(mesh, id)
    expect(await masterAt(sentinel, 'jobs')).toEqual([ip, port])
    const master = { ip, port, flags: 'master', 'num-slaves': '0', quorum: '2' }
    expect(await ask(sentinel, 'masters')).toMatchObject(['mymaster', 'jobs'].map((name) => ({ name, ...master })))
    const others = mesh.ids.filter((other) => other !== id).map((other) => `${portOf(mesh, other)} sentinel`)
    const listed = (await ask(sentinel, 'sentinels', 'jobs')).map((each) => `${each.port} ${each.flags}`)
    expect(listed.sort()).toEqual(others.sort())
    expect([await ask(sentinel, 'replicas', 'jobs'), await ask(sentinel, 'slaves', 'jobs')]).toEqual([[], []])
    expect(await sentinel.info()).toContain('redis_mode:sentinel\r\n')
    expect(await sentinel.info()).toContain(`name=jobs,status=ok,address=${ip}:${port},slaves=0,sentinels=3`)
    expect(await sentinel.call('ROLE')).toEqual(['sentinel', ['mymaster', 'jobs']])
    expect(await redisAt(mesh, id).call('ROLE')).toEqual(['master', 0, []])
  }
})

it('Replies keep their order, and are maps in RESP3', async () => {
  await untilAdvertised(shared())
  const requests = 'HELLO 3\r\nSENTINEL master jobs\r\nSENTINEL get-master-addr-by-name other\r\nPING\r\n'
  expect(await exchange(portOf(shared(), 'n1'), requests)).toMatch(
    /^%6\r\n.*\$8\r\nsentinel\r\n.*%10\r\n\$4\r\nname\r\n\$4\r\njobs\r\n.*\r\n_\r\n\+PONG\r\n$/s,
  )
})

it.for([
  ['SENTINEL master other', /^-ERR No such master/],
  ['SENTINEL failover jobs', /^-ERR unknown subcommand/],
  ['SENTINEL', /^-ERR wrong number of arguments/],
  ['GET key', /^-ERR unknown command 'GET': this is a sentinel port/],
  ['POST / HTTP/1.1\r\nPING', /^-ERR Protocol error: .* not HTTP\r\n$/],
  ['*2\r\n$4\r\nPING\r\n$17000', /^-ERR Protocol error/],
  [`SUBSCRIBE ${'a'.repeat(129)}`, /^-REFUSED a connection may have 128 subscriptions/],
  [Array.from({ length: 129 }, (_, i) => `SUBSCRIBE c${i}`).join('\r\n'), /:128\r\n-REFUSED a connection may have/],
  ['SUBSCRIBE a\r\nPING\r\nUNSUBSCRIBE\r\nPING', /:1\r\n\*2\r\n\$4\r\npong\r\n.*\r\na\r\n:0\r\n\+PONG\r\n$/s],
  ['QUIT\r\nPING', /^\+OK\r\n$/],
] as const)('The request %# gets its reply', async ([request, reply]) => {
  await untilAdvertised(shared())
  expect(await exchange(portOf(shared(), 'n2'), `${request}\r\n`)).toMatch(reply)
})

it('The status and the metrics show the port', async () => {
  const mesh = shared()
  await sentinelAt(mesh, 'n3').info()
  await eventually(async () => (await metricOf(mesh.url('n3'), 'meshmq_redis_sentinel_connections')) === 1)
  const address = `127.0.0.1:${portOf(mesh, 'n3')}`
  expect((await statusOf(mesh.url('n3'))).adapters!.redisSentinel).toEqual({ address, connections: 1 })
})

it('A change of the leader is published, and the former leader keeps serving its connections', async () => {
  const mesh = shared()
  const old = await untilAdvertised(mesh)
  const next = mesh.ids.find((id) => id !== old)!
  const [byName, byPattern, data] = [sentinelAt(mesh, old), sentinelAt(mesh, next), redisAt(mesh, old)]
  const events: string[] = []
  byName.on('message', (channel, text) => events.push(`${channel} ${text}`))
  byPattern.on('pmessage', (pattern, channel, text) => events.push(`${pattern} ${channel} ${text}`))
  await Promise.all([byName.subscribe('+switch-master'), byPattern.psubscribe('[-+]sw*')])
  expect(await data.publish('+switch-master', 'from a program')).toBe(0)

  const body = JSON.stringify({ to: next })
  const url = `${mesh.url(old).replace('ws', 'http')}/cluster/transfer`
  const response = await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  expect(response.ok, await response.text()).toBe(true)
  const change = [...addressOf(mesh, old), ...addressOf(mesh, next)].join(' ')
  await eventually(() => events.length >= 4)
  const expected = ['mymaster', 'jobs'].map((name) => `+switch-master ${name} ${change}`)
  expect(events.sort()).toEqual([...expected, ...expected.map((text) => `[-+]sw* ${text}`)].sort())
  expect(await data.set('key', 'value')).toBe('OK')
})

it('A stopping leader closes its connections only when it has a successor', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...PORTS, electionTimeoutMs: 3_000 }))
  const old = await untilAdvertised(mesh)
  const [node, data] = [mesh.node(old), await socketAt(mesh, old)]
  await data.exchange('SET key value\r\n')
  const leaderAtClose = once(data.socket, 'end').then(() => node.status().leader)
  await mesh.stopNode(old)
  expect(mesh.ids.filter((id) => id !== old)).toContain(await leaderAtClose)
  const sentinel = sentinelAt(mesh, mesh.ids.find((id) => id !== old)!)
  await eventually(async () =>
    (await ask(sentinel, 'sentinels', 'mymaster')).some(({ flags }) => /s_down/.test(flags!)),
  )
})

it('A leader without a majority does not name itself, even before it steps down', async () => {
  const options = { ...PORTS, electionTimeoutMs: 5_000, heartbeatMs: 10, leaderlessCloseMs: 3_600_000, drainMs: 0 }
  const mesh = closeAfterTest(await LoopbackMesh.start(options))
  const leader = await untilAdvertised(mesh)
  const [sentinel, subscriber] = [sentinelAt(mesh, leader), sentinelAt(mesh, leader)]
  const data = await socketAt(mesh, leader)
  const events: string[] = []
  await subscriber.on('pmessage', (_, channel, text) => events.push(`${channel} ${text}`)).psubscribe('+?down')
  for (const id of mesh.ids) if (id !== leader) await mesh.stopNode(id)

  expect(await masterAt(sentinel)).toBeNull()
  const [ip, port] = addressOf(mesh, leader)
  expect(await ask(sentinel, 'masters')).toMatchObject([{ ip, port, flags: 's_down,master,disconnected' }])
  await eventually(() => events.length >= 2)
  expect(events).toEqual(['+sdown', '+odown'].map((channel) => `${channel} master mymaster ${ip} ${port}`))
  const handshakes = ['HELLO 3', 'PING', 'AUTH secret'].map((text) =>
    exchange(portOf(mesh, leader), `${text}\r\nROLE\r\n`),
  )
  for (const reply of await Promise.all(handshakes)) expect(reply).toMatch(/^-LOADING [^\n]*\n$/)
  data.socket.write('PING\r\n')
  expect(await data.closed).toBe('-LOADING this node has no leader\r\n')
})

it('With TLS and tokens, discovery works in plain text and without a login, and a login is checked', async () => {
  const tls = await authority.sign()
  const redis = { listen, advertise: 'mq.example.com:6380' }
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...PORTS, redis, tls, tokens: ['a-token'] }, 1))
  await eventually(() => masterAt(sentinelAt(mesh)))
  const client = { tls: { ca: readFileSync(tls.ca) } }
  for (const options of [{}, client, { ...client, password: 'a-token' }]) {
    expect(await masterAt(sentinelAt(mesh, 'n1', options))).toEqual(['mq.example.com', '6380'])
  }
  expect(await errorOf(sentinelAt(mesh).auth('wrong'))).toMatch(/^WRONGPASS/)
  expect(await errorOf(sentinelAt(mesh).call('HELLO', '2', 'AUTH', 'ann', 'wrong'))).toMatch(/^WRONGPASS/)
  expect(await exchange(mesh.node('n1').adapterPorts.redis!, 'PING\r\n')).toMatch(/^-REFUSED .* TLS/)
})

it('ioredis continues through a restart of every node', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start(PORTS))
  await untilAdvertised(mesh)
  const ports = mesh.ids.map((id) => portOf(mesh, id))
  const sentinels = ports.map((port) => ({ host: '127.0.0.1', port }))
  const redis = new Redis({ sentinels, name: 'mymaster', maxRetriesPerRequest: null }).on('error', () => {})
  closeAfterTest({ close: async () => redis.disconnect() })
  for (const [i, id] of mesh.ids.entries()) {
    await mesh.stopNode(id)
    await eventually(() => redis.sadd('stopped', id).catch(() => false))
    await (await mesh.startNode(id, { redisSentinel: { listen: `127.0.0.1:${ports[i]}` } })).ready()
  }
  expect((await redis.smembers('stopped')).sort()).toEqual(mesh.ids)
})

it.for<[MeshNodeOptions, string]>([
  [{ redisSentinel: { listen } }, 'redis: must be set, because redisSentinel needs that port'],
  [{ ...PORTS, redis: { listen: '0.0.0.0:0' } }, 'redis.advertise: must be set'],
  [{ ...PORTS, redisSentinel: { listen: '0.0.0.0:0' } }, 'redisSentinel.advertise: must be set'],
  [{ ...PORTS, redisSentinel: { listen, advertise: 'host' } }, 'redisSentinel.advertise: must be host:port'],
  [{ ...PORTS, redisSentinel: { listen, masters: ['two words'] } }, 'redisSentinel.masters: must be a list'],
])('A node refuses %j', async ([options, text]) => {
  const mesh = closeAfterTest(await LoopbackMesh.prepare({ ...options, tokens: ['the-token-of-the-node'] }, 1))
  await expect(mesh.startNode('n1')).rejects.toThrow(text)
})

it('`meshmq dev` opens the Redis port with the sentinel port', async () => {
  const [port, redis, redisSentinel] = (await freePorts(3)) as [number, number, number]
  const list = { ...adapters, redis: { ...adapters.redis, defaultPort: redis } }
  const chosen = await chooseAdapterPorts({ nodes: 1, port, redisSentinelPort: redisSentinel }, list)
  expect(Object.fromEntries(chosen)).toEqual({ redis, redisSentinel })
})
