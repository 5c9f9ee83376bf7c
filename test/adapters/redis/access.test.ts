/** Logins, permissions and TLS. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import type { UserRights } from '../../../wire/model/permissions/types.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { TestAuthority } from '../../support/certificates.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { encodeRequest, errorOf, REDIS_PORT, redisAt, socketAt, useCluster } from './cluster.ts'

const [token, password] = ['node-token-0123456789', 'a long password']
const mesh = useCluster(1, { tokens: [token] })
const authority = new TestAuthority()

const tokenOf = (user: string) => `the-token-of-${user}-0123456789`

/** Without a password, whose hash is costly, the user gets a token. */
async function addUser(username: string, rights: UserRights, password?: string) {
  const { admin } = closeAfterTest(await mesh().client('n1', { token }))
  await admin.setUser(username, password ? { password, rights } : { tokens: { main: tokenOf(username) }, rights })
  return { admin, redis: redisAt(mesh(), 'n1', { username, password: password ?? tokenOf(username) }) }
}

it('Nothing works before a login, and a large request may follow one at once', async () => {
  const { exchange, socket } = await socketAt(mesh())
  const large = encodeRequest('SET', 'large', 'x'.repeat(100_000))
  const replies = await exchange(
    Buffer.concat([Buffer.from(`GET a\r\nAUTH wrong\r\nMULTI\r\nAUTH ${token}\r\n`), large]),
  )
  expect(replies.split('\r\n').map((line) => line.split(' ')[0])).toEqual([
    '-NOAUTH',
    '-WRONGPASS',
    '-NOAUTH',
    '+OK',
    '+OK',
    '',
  ])
  socket.destroy()
  const stranger = await socketAt(mesh())
  stranger.socket.write(large.subarray(0, 100))
  expect(await stranger.closed).toContain('invalid bulk length')
})

it('Where no login is needed, the user `default` may give any password, as in Redis', async () => {
  const open = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  const firstLine = async (at: LoopbackMesh, request: string) => {
    const { socket, closed } = await socketAt(at)
    socket.write(`${request}\r\nQUIT\r\n`)
    return (await closed).split('\r\n')[0]
  }
  expect(await firstLine(open, 'AUTH default ""')).toBe('+OK')
  expect(await firstLine(open, 'HELLO 3 AUTH default any')).toMatch(/^%/)
  expect(await firstLine(open, 'AUTH ann ""')).toMatch(/^-WRONGPASS/)
  expect(await firstLine(mesh(), 'AUTH default ""')).toMatch(/^-WRONGPASS/)
  // A password without a user is an error, after which a client can go on.
  expect(await firstLine(open, 'AUTH any')).toMatch(/^-ERR .*without any password configured for the default user/)
})

it("A node that starts waits with a login until it knows the cluster's users", async () => {
  const cluster = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 3))
  const { admin } = closeAfterTest(await cluster.client('n1'))
  await cluster.stopNode('n3')
  await admin.setUser('default', { password, rights: { admin: true } })
  await Promise.all(['n1', 'n2'].map((id) => cluster.stopNode(id)))
  await cluster.startNode('n3')
  const { socket, closed } = await socketAt(cluster, 'n3')
  socket.write(`AUTH "${password}"\r\nQUIT\r\n`)
  await cluster.startNode('n1')
  // On a busy machine the node gives up waiting for a leader, which a client retries.
  expect(await closed).not.toMatch(/^-(ERR|WRONGPASS)/)
})

it('A user neither uses nor sees the keys of others, and a transaction with one is refused whole', async () => {
  await redisAt(mesh(), 'n1', { password: token }).pipeline().set('other.count', 'text').rpush('other.jobs', 'a').exec()
  const { redis } = await addUser('ann', { queues: ['ann.#'] }, password)
  const calls = [
    redis.get('other.count'),
    redis.incr('other.count'),
    redis.lrem('other.jobs', 0, 'b'),
    redis.blpop('ann.jobs', 'other.jobs', 1),
    redis.watch('other.count'),
    redis.xadd('ann.events', '*', 'needs', 'publish'),
  ]
  for (const error of await Promise.all(calls.map(errorOf))) expect(error).toMatch(/^NOPERM/)
  await redis.set('ann.mark', 1)
  await expect(redis.multi().del('ann.mark').del('other.count').exec()).rejects.toMatchObject({
    message: expect.stringMatching(/^EXECABORT/),
    previousErrors: [{ message: expect.stringMatching(/^NOPERM/) }],
  })
  expect(await redis.rpop(Buffer.from('ann.\xff', 'latin1'))).toBe(null)
  expect(await redis.scan(0)).toEqual(['0', ['ann.mark']])
})

it('A user publishes to, subscribes to and sees only the channels of its permissions, also by a pattern', async () => {
  const { redis } = await addUser('cat', { publish: ['cat.#'], subscribe: ['cat.#'] })
  const listener = redisAt(mesh(), 'n1', { username: 'cat', password: tokenOf('cat') })
  const operator = redisAt(mesh(), 'n1', { password: token })
  await redisAt(mesh(), 'n1', { password: token }).subscribe('other.news', 'cat.news')
  const calls = [
    redis.publish('other.news', 'a'),
    redis.spublish('other.news', 'a'),
    redis.subscribe('cat.news', 'other.news'),
    redis.ssubscribe('other.news'),
  ]
  for (const error of await Promise.all(calls.map(errorOf))) expect(error).toMatch(/^NOPERM/)
  expect(await redis.pubsub('CHANNELS')).toEqual(['cat.news'])
  expect(await redis.pubsub('NUMSUB', 'other.news', 'cat.news')).toEqual(['other.news', 0, 'cat.news', 1])

  await listener.psubscribe('*.news', 'other.x*')
  const first = once(listener, 'pmessage')
  expect([await operator.publish('other.news', 'private'), await redis.publish('cat.news', 'own')]).toEqual([1, 2])
  expect(await first).toEqual(['*.news', 'cat.news', 'own'])
})

it('A user deletes its own streams only, and loses its connection when it is removed', async () => {
  const { admin, redis } = await addUser('bob', { queues: ['#'], publish: ['#'] })
  await redisAt(mesh(), 'n1', { password: token }).xadd('shared', '*', 'f', 'v')
  await redis.xadd('own', '*', 'f', 'v')
  expect([await redis.del('own'), await errorOf(redis.del('shared'))]).toEqual([1, expect.stringMatching(/^NOPERM/)])
  const blocked = errorOf(redis.blpop('never', 0))
  await admin.removeUser('bob')
  expect(await blocked).toMatch(/closed|NOPERM/)
})

it('An idle connection is closed when its user is removed, but not when it has logged in as another since', async () => {
  const { admin } = await addUser('dan', { subscribe: ['#'] }, password)
  const [subscriber, changed] = [await socketAt(mesh()), await socketAt(mesh())]
  await changed.exchange(`AUTH dan "${password}"\r\nAUTH ${token}\r\n`)
  expect(await subscriber.exchange(`HELLO 3 AUTH dan "${password}"\r\nSUBSCRIBE news\r\n`)).toMatch(/:1\r\n$/)
  await admin.removeUser('dan')
  await subscriber.closed
  expect(await changed.exchange('EXISTS none\r\n')).toBe(':0\r\n')
})

it('A node with TLS serves clients over TLS, and tells the others so', async () => {
  const node = closeAfterTest(
    await LoopbackMesh.start({ ...REDIS_PORT, tls: await authority.sign(), tokens: [token] }, 1),
  )
  expect(await redisAt(node, 'n1', { password: token, tls: { ca: readFileSync(authority.ca) } }).incr('a')).toBe(1)
  const { socket, closed } = await socketAt(node)
  socket.write('PING\r\n')
  expect(await closed).toContain('write rediss://')
})

it('One user cannot take all patterns of a node, whatever the number of its connections', async () => {
  await addUser('greedy', { subscribe: ['#'] })
  const login = { username: 'greedy', password: tokenOf('greedy') }
  const outcomes: string[] = []
  for (let i = 0; i < 8; i++) {
    const patterns = Array.from({ length: 128 }, (_, j) => `${i}-${j}*`)
    outcomes.push(await errorOf(redisAt(mesh(), 'n1', login).psubscribe(...patterns)))
  }
  const { redis } = await addUser('modest', { subscribe: ['#'] })
  expect(await redis.psubscribe('news.*')).toBe(1)
  expect(outcomes.map((each) => each.includes("the user 'greedy' has 512 patterns"))).toEqual(
    outcomes.map((_, i) => i >= 4),
  )
  const client = closeAfterTest(await mesh().client('n1', { token: login.password }))
  await expect(client.listen('news.*', () => {})).rejects.toMatchObject({ code: 'LimitExceeded' })
})
