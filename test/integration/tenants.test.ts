/** Users that share one node: their isolation from each other, quotas, imports of definitions, and the audit log. */
import amqp from 'amqplib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect, type UserChanges } from '../../client/index.ts'
import { RawClient } from '../../client/raw/index.ts'
import { get } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const COMMON = 'meshmq.dead-letters'
const tokenOf = (user: string) => `the-long-token-of-${user}`
const forbidden = { code: 'Forbidden' }

const audit: Readonly<Record<string, unknown>>[] = []
let mesh: LoopbackMesh
let root: Client

beforeAll(async () => {
  const warn = (message: string, fields = {}) => void (message === 'audit' && audit.push(fields))
  const logger = { debug() {}, info() {}, error() {}, warn }
  mesh = await LoopbackMesh.start({ logger, tokens: [tokenOf('root')], amqp: { listen: '127.0.0.1:0' } }, 1)
  root = await connect(mesh.url('n1'), { token: tokenOf('root'), logger: false })
})

afterAll(async () => {
  await root?.close()
  await mesh?.close()
})

async function open(login: object): Promise<Client> {
  return closeAfterTest(await connect(mesh.url('n1'), { ...login, logger: false }))
}

async function tenant(user: string, { rights, ...changes }: UserChanges = {}): Promise<Client> {
  const own = [`${user}.#`]
  const tokens = { main: tokenOf(user) }
  await root.admin.setUser(user, {
    tokens,
    rights: { queues: own, publish: own, subscribe: own, ...rights },
    ...changes,
  })
  return await open({ token: tokenOf(user) })
}

async function openAmqp(user: string, password = tokenOf(user)) {
  const connection = await amqp.connect(`amqp://${user}:${password}@127.0.0.1:${mesh.node('n1').amqpPort}`)
  closeAfterTest({ close: () => connection.close().catch(() => {}) })
  return (await connection.on('error', () => {}).createChannel()).on('error', () => {})
}

/** Returns the id of the dead letter. */
async function deadLetter(queue: string, body: string): Promise<string> {
  await root.queue(queue).declare()
  const { id } = await root.queue(queue).send(body)
  const [message] = await root.queue(queue).receive()
  await message!.reject()
  return id
}

const bodiesIn = async (client: Client, queue: string) =>
  (await client.queue(queue).peek({ max: 9 })).map(({ body }) => body)

it('Only its owner and admins read an exclusive queue, and only observers see it', async () => {
  const owner = await tenant('owner')
  const all = { queues: ['#'] }
  const [other, observer] = [
    await tenant('other', { rights: all }),
    await tenant('observer', { rights: { ...all, manage: true } }),
  ]
  const name = 'owner.replies'
  await owner.queue(name).declare({ exclusive: true })
  await (await openAmqp('root')).assertExchange('owner.x', 'fanout')
  await owner.admin.importDefinitions({ queues: [{ queue: name, boundTo: [{ exchange: 'owner.x', key: '' }] }] })
  const { id } = await other.queue(name).send('secret')
  for (const reader of [owner, root, await tenant('boss', { rights: { admin: true } })]) {
    expect(await bodiesIn(reader, name)).toEqual(['secret'])
  }
  for (const reader of [other, observer]) await expect(bodiesIn(reader, name)).rejects.toMatchObject(forbidden)
  const lists = async ({ admin }: Client) =>
    [await admin.queues(), await admin.exchanges()].map((list) => JSON.stringify(list).includes(name))
  expect([await lists(owner), await lists(observer), await lists(other)]).toEqual([
    [true, true],
    [true, true],
    [false, false],
  ])
  expect(await other.find(id)).toEqual({ state: 'gone', copies: [] })
  for (const query of ['stats', 'inFlight', 'consumers'] as const)
    await expect(other.queue(name)[query]()).rejects.toThrow('exclusive')
  await expect((await openAmqp('other')).consume(name, () => {})).rejects.toMatchObject({ code: 405 })
})

it('A user finds, lists, peeks at, redrives and purges its own messages, and sees none of other users', async () => {
  const ann = await tenant('ann')
  const [foreign, own] = [await deadLetter('bob.q', 'of bob'), await deadLetter('ann.q', 'of ann')]
  const dead = ann.queue(COMMON)
  expect(await dead.deadLetterCounts()).toEqual([{ queue: 'ann.q', reason: 'rejected', messages: 1 }])
  expect(await bodiesIn(ann, COMMON)).toEqual(['of ann'])
  expect(await dead.stats()).toMatchObject({ ready: 1, published: 0 })
  expect(await ann.find(own)).toMatchObject({ state: 'queued', copies: [{ queue: COMMON, isDeadLetter: true }] })
  expect(await ann.find(foreign)).toEqual({ state: 'gone', copies: [] })
  for (const call of [
    () => dead.peek({ origin: 'bob.q' }),
    () => dead.receive(),
    () => dead.inFlight(),
    () => dead.purge(),
  ]) {
    await expect(call()).rejects.toMatchObject(forbidden)
  }
  expect(await dead.redrive()).toBe(1)
  expect(await bodiesIn(root, COMMON)).toEqual(['of bob'])
  expect(await ann.find(own)).toMatchObject({ topic: 'ann.q', copies: [{ queue: 'ann.q' }] })
  expect(await ann.queue('ann.q').purge()).toEqual({ ready: 1, delayed: 0 })
})

it("The same holds in an operator's dead-letter queue, but not in that of another user", async () => {
  const cat = await tenant('cat')
  for (const queue of ['ops.dead', 'dan.dead']) await root.queue(queue).declare()
  await root.admin.setQueues('*.shared', { deadLetter: 'ops.dead' })
  await root.queue('dan.q').declare({ deadLetter: 'dan.dead' })
  await root.queue('ops.dead').send('no dead letter')
  for (const queue of ['dan.shared', 'cat.shared', 'dan.q']) await deadLetter(queue, queue)
  expect(await bodiesIn(cat, 'ops.dead')).toEqual(['cat.shared'])
  expect(await cat.queue('ops.dead').redrive()).toBe(1)
  await expect(bodiesIn(cat, 'dan.dead')).rejects.toMatchObject(forbidden)
})

it('A user changes its own password', async () => {
  const eve = await tenant('eve', { password: 'old' })
  await expect(eve.admin.setUser('ann', { password: 'new' })).rejects.toMatchObject(forbidden)
  await (await open({ user: 'eve', password: 'old' })).admin.setUser('eve', { password: 'new' })
  await open({ user: 'eve', password: 'new' })
  await expect(open({ user: 'eve', password: 'old' })).rejects.toMatchObject({ code: 'Unauthorized' })
})

it('Quotas refuse with their names over the SDK and AMQP, and come back from an export', async () => {
  const quotas = { queues: 1, dedupIds: 1, connections: 2 }
  const fay = await tenant('fay', { quotas, denied: { publish: ['fay.no'] } })
  const exceeds = (what: string) => ({
    message: expect.stringContaining(`the user 'fay' would exceed its quota of ${what}`),
  })
  await fay.queue('fay.q').declare()
  await fay.queue('fay.q').send(1, { dedupId: 'one' })
  await expect(fay.queue('fay.r').declare()).rejects.toMatchObject({
    code: 'LimitExceeded',
    ...exceeds('1 for queues'),
  })
  await expect(fay.queue('fay.q').send(1, { dedupId: 'two' })).rejects.toMatchObject(exceeds('1 for dedup ids'))
  await expect((await openAmqp('fay')).assertQueue('fay.r')).rejects.toMatchObject({
    code: 406,
    ...exceeds('1 for queues'),
  })
  await expect(open({ token: tokenOf('fay') })).rejects.toMatchObject({
    code: 'LimitExceeded',
    ...exceeds('2 for connections'),
  })
  await expect(openAmqp('fay')).rejects.toMatchObject(exceeds('2 for connections'))
  const info = async () => (await root.admin.users()).find(({ user }) => user === 'fay')
  const before = await info()
  expect(before).toMatchObject({ quotas, usage: quotas, denied: { publish: ['fay.no'] } })
  const users = (await root.admin.exportDefinitions()).users!.filter(({ user }) => user === 'fay')
  await root.admin.setUser('fay', { quotas: { queues: null }, denied: { publish: [] } })
  await root.admin.importDefinitions({ users })
  expect(await info()).toEqual(before)
})

describe('an import', () => {
  const many = Array.from({ length: 250 }, (_, i) => ({ queue: `half.${i}` }))

  it.each([
    ['a password that is no hash', { users: [{ user: 'new', password: 'plain' }] }, 'Validation'],
    [
      'a binding to an exchange that is not there',
      { queues: [{ queue: 'last', boundTo: [{ exchange: 'none', key: '' }] }] },
      'NotFound',
    ],
    ['a queue that exists with other settings', { queues: [{ queue: COMMON, durable: false }] }, 'Precondition'],
    ['a limit without overflow', { settings: [{ queues: 'half.*', settings: { maxLength: 1 } }] }, 'Validation'],
    [
      'one token for two users',
      { users: ['x', 'y'].map((user) => ({ user, tokens: { main: '1'.repeat(64) } })) },
      'Precondition',
    ],
  ])('with %s changes nothing', async (_, part, code) => {
    const before = await root.admin.exportDefinitions()
    const definitions = { ...part, queues: [...many, ...('queues' in part ? part.queues : [])] }
    await expect(root.admin.importDefinitions(definitions)).rejects.toMatchObject({ code, outcome: 'not-applied' })
    expect(await root.admin.exportDefinitions()).toEqual(before)
  })

  it('beyond the permissions or the quota of its user changes nothing', async () => {
    const { admin } = await tenant('gus', { quotas: { queues: 2 } })
    const load = (...names: string[]) => admin.importDefinitions({ queues: names.map((queue) => ({ queue })) })
    await load('gus.a')
    await expect(load('gus.b', 'foreign')).rejects.toMatchObject(forbidden)
    await expect(load('gus.b', 'gus.c')).rejects.toThrow("nothing was imported: the queue 'gus.c'")
    expect((await admin.queues()).map(({ queue }) => queue)).toEqual(['gus.a'])
  })

  it('changes only the definitions that it names', async () => {
    await tenant('hal', { password: 'kept', quotas: { queues: 5 } })
    await root.queue('hal.q').declare({ ttlMs: 9_000, deadLetter: false })
    const queues = [{ queue: 'hal.q', settings: { maxAttempts: 2, deadLetter: 'hal.dead' } }, { queue: 'hal.dead' }]
    await root.admin.importDefinitions({ queues, users: [{ user: 'hal', rights: { publish: [] } }] })
    expect(await root.queue('hal.q').stats()).toMatchObject({ ttlMs: 9_000, maxAttempts: 2, deadLetter: 'hal.dead' })
    const hal = (await root.admin.users()).find(({ user }) => user === 'hal')!
    expect(hal).toMatchObject({ hasPassword: true, tokens: ['main'], quotas: { queues: 5 } })
    expect(Object.keys(hal.rights)).toEqual(['subscribe', 'queues'])
  })

  it('is applied completely even if it revokes the permissions of its own user', async () => {
    const { admin } = await tenant('ida', { rights: { admin: true } })
    await tenant('jon', { rights: { admin: true } })
    await admin.importDefinitions({ users: [{ user: 'ida', rights: { admin: false } }, { user: 'kim' }] })
    expect((await root.admin.users()).map(({ user }) => user)).toContain('kim')
  })
})

it('The audit log names who has copied the cluster or tried to, and who has failed to log in', async () => {
  const [lea, max] = [await tenant('lea', { rights: { admin: true } }), await tenant('max')]
  audit.length = 0
  for await (const _ of lea.admin.backup());
  await lea.admin.exportDefinitions()
  await max.admin.exportDefinitions().catch(() => {})
  await max
    .queue('lea.q')
    .peek()
    .catch(() => {})
  await openAmqp('lea', 'wrong').catch(() => {})
  await open({ token: 'wrong' }).catch(() => {})
  await get(mesh.url('n1'), '/status')
  await get(mesh.url('n1'), '/status', { authorization: `Basic ${btoa('max:wrong')}` })
  await eventually(async () => audit.length >= 7)
  expect(audit.map(({ by, from, action, subject, result }) => [by, from, action, subject, result].join(' '))).toEqual([
    'lea 127.0.0.1 backup cluster done',
    'lea 127.0.0.1 exportDefinitions cluster done',
    'max 127.0.0.1 exportDefinitions cluster Forbidden',
    'max 127.0.0.1 peek lea.q Forbidden',
    'lea 127.0.0.1 login password Unauthorized',
    'unknown 127.0.0.1 login token Unauthorized',
    'max 127.0.0.1 login password Unauthorized',
  ])
})

it('A user who may declare nothing cannot make the node copy its state for a dry run', async () => {
  const client = await tenant('sender', { rights: { queues: [] } })
  await expect(RawClient.of(client).query('dryRun', {})).rejects.toMatchObject(forbidden)
})

it('Schedules count towards a quota, are taken over only with manage, and stay paused without their owner', async () => {
  const rights = { queues: ['timed.#'] }
  const [una, vic] = [await tenant('una', { rights, quotas: { schedules: 1 } }), await tenant('vic', { rights })]
  const set = (client: Client, id: string, body = 1) =>
    client.schedule(id, { cron: '@yearly' }, { queue: 'timed.q', body })
  await set(una, 'first')
  await set(una, 'first', 2)
  await expect(set(una, 'second')).rejects.toThrow("the user 'una' would exceed its quota of 1 for schedules")
  await set(vic, 'other')
  await root.admin.setUser('una', { rights: { queues: [], publish: [] } })
  await expect(set(vic, 'first', 2)).rejects.toMatchObject(forbidden)
  // The node does not even read the expression.
  await expect(una.schedule('first', { cron: 'no good' }, { queue: 'timed.q' })).rejects.toMatchObject(forbidden)
  await root.admin.removeUser('una')
  expect(await root.schedules()).toMatchObject([
    { id: 'first', owner: '', paused: true, problem: { kind: 'orphaned' } },
    { id: 'other', owner: 'vic' },
  ])
})

it('What streams and stores reserve counts towards the quotas of their creator, whoever raises it', async () => {
  const quotas = { keys: 10, storeBytes: 1_000, partitions: 4 }
  const wes = await tenant('wes', { quotas, rights: { manage: true } })
  const exceeds = (most: number) => `the user 'wes' would exceed its quota of ${most} for`
  const retention = 'forever'
  await expect(wes.store('wes.a').declare({ maxKeys: 100_000 })).rejects.toThrow(`${exceeds(10)} keys`)
  await wes.store('wes.a').declare({ maxKeys: 6, maxBytes: 600 })
  await expect(wes.store('wes.b').declare({ maxKeys: 4, maxBytes: 401 })).rejects.toThrow(`${exceeds(1_000)} bytes`)
  await expect(wes.stream('wes.b').declare({ retention, keys: true, maxKeys: 5 })).rejects.toThrow(exceeds(10))
  await wes.stream('wes.b').declare({ retention, partitions: 3 })
  for (const client of [wes, root]) {
    await expect(client.stream('wes.b').declare({ retention, partitions: 4 })).rejects.toThrow(exceeds(4))
  }
  await expect(
    root.admin.importDefinitions({ streams: [{ stream: 'wes.b', retention, partitions: 4 }] }, { dryRun: true }),
  ).rejects.toThrow(exceeds(4))

  await root.store('wes.shared').declare({ maxKeys: 1, maxBytes: 1 })
  await wes.store('wes.shared').declare({ maxKeys: 4 })
  await expect(wes.store('wes.shared').declare({ maxKeys: 5 })).rejects.toThrow(exceeds(10))

  await root.admin.setUser('wes', { quotas: { keys: 1 } })
  await wes.store('wes.a').declare({ maxKeys: 6 })
  await wes.stream('wes.b').delete()
  const { usage } = (await root.admin.users()).find(({ user }) => user === 'wes')!
  expect(usage).toMatchObject({ keys: 6, storeBytes: 600, partitions: 1 })
})

it('a user at its quota of bytes on disk is refused, shows in the metrics, and goes on after consuming', async () => {
  const client = await tenant('hoarder', { quotas: { diskBytes: 2500 } })
  const queue = client.queue('hoarder.jobs')
  await queue.declare()
  const send = () => queue.send(new Uint8Array(1000))
  await send()
  await send()
  const refusal = "the user 'hoarder' would exceed its quota of 2500 for bytes on disk"
  await expect(send()).rejects.toMatchObject({ code: 'LimitExceeded', message: expect.stringContaining(refusal) })
  await root.queue('hoarder.jobs').send(new Uint8Array(1000))

  const { usage } = (await root.admin.users()).find(({ user }) => user === 'hoarder')!
  const headers = { authorization: `Bearer ${tokenOf('root')}` }
  const metrics = await (await fetch(`${mesh.url('n1').replace('ws', 'http')}/metrics`, { headers })).text()
  expect(metrics).toContain('meshmq_user_quota{user="hoarder",quota="diskBytes"} 2500')
  expect(metrics).toContain(`meshmq_user_quota_used{user="hoarder",quota="diskBytes"} ${usage!.diskBytes}`)

  const [message] = await queue.receive()
  await message!.ack()
  await send()
})
