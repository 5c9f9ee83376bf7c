/** The routes of the management API that deployment tools use, on one node with users. */

import amqp from 'amqplib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { isAllowed } from '../../../wire/model/permissions/decisions.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { callApi, namesOf, WITH_AMQP } from './api-client.ts'

const ROOT = 'root:root secret'
const ALL = { configure: '.*', write: '.*', read: '.*' }

let mesh: LoopbackMesh
const audit: object[] = []
const ignore = () => {}
const logger = { debug: ignore, info: ignore, error: ignore, warn: (_: string, fields = {}) => void audit.push(fields) }

function api(method: string, path: string, body?: unknown, auth = ROOT) {
  return callApi(mesh.url('n1'), path, { method, body, auth })
}
const status = async (...request: Parameters<typeof api>) => (await api(...request)).status
const get = async (path: string, auth?: string) => (await api('GET', path, undefined, auth)).body

async function channelIn(vhost: string, auth = ROOT) {
  const connection = await amqp.connect(`amqp://${encodeURI(auth)}@127.0.0.1:${mesh.node('n1').amqpPort}/${vhost}`)
  // The node closes the connection if its virtual host is deleted.
  connection.on('error', ignore)
  closeAfterTest({ close: () => connection.close().catch(ignore) })
  return await connection.createConfirmChannel()
}

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ ...WITH_AMQP, logger }, 1)
  const first = (body: object) => api('PUT', 'users/root', body, 'guest:guest')
  expect((await first({ password: 'root secret', tags: '' })).body.reason).toContain('must be an administrator')
  expect((await first({ password: 'root secret', tags: 'administrator' })).status).toBe(201)
  await api('PUT', 'permissions/%2F/root', ALL)
  await api('PUT', 'users/app', { password: 'app secret', tags: 'management' })
})

afterAll(() => mesh.close())

describe('a deployment tool', () => {
  it('creates a topology with a policy that AMQP clients then use, and deletes it', async () => {
    const requests = [
      ['vhosts/shop'],
      ['exchanges/shop/left%20over', { type: 'headers' }],
      ['queues/shop/kept', { durable: true, arguments: { 'x-max-length': 5 } }],
      [
        'policies/shop/keep',
        { pattern: '^orders\\.', definition: { 'dead-letter-exchange': 'left over', expires: 1e6 } },
      ],
    ] as const
    for (const expected of [201, 204])
      for (const [path, body] of requests) expect(await status('PUT', path, body)).toBe(expected)
    const { headers } = await api('POST', 'bindings/shop/e/left%20over/q/kept', {
      routing_key: '#',
      arguments: { a: 1 },
    })

    const channel = await channelIn('shop')
    await channel.assertQueue('kept', { maxLength: 5 })
    await channel.assertQueue('orders.eu')
    channel.sendToQueue('orders.eu', Buffer.from('7'), { headers: { a: 1 } })
    await channel.waitForConfirms()
    channel.reject((await channel.get('orders.eu')) as amqp.GetMessage, false)
    expect(await channel.checkQueue('kept')).toMatchObject({ messageCount: 1 })
    const row = await get('queues/shop/orders.eu')
    expect([row.policy, row.effective_policy_definition.expires, row.arguments]).toEqual([
      'keep',
      1e6,
      { 'x-queue-type': 'classic' },
    ])
    expect(await get('queues/shop/kept/bindings')).toMatchObject([
      { source: '', routing_key: 'kept' },
      { source: 'left over', routing_key: '#', arguments: { a: 1 } },
    ])
    expect(namesOf(await api('GET', 'exchanges/shop')).filter((name) => !name.startsWith('amq.'))).toEqual([
      '',
      'left over',
    ])

    expect(await status('DELETE', 'queues/shop/kept?if-empty=true')).toBe(400)
    expect(await status('DELETE', 'queues/shop/kept/contents')).toBe(204)
    const paths = [`bindings/shop/e/left%20over/q/${headers.location}`, 'queues/shop/kept?if-empty=true']
    for (const path of [...paths, 'exchanges/shop/left%20over', 'policies/shop/keep']) {
      expect([await status('DELETE', path), await status('DELETE', path)], path).toEqual([204, 404])
    }
    expect([await status('DELETE', 'vhosts/shop'), await status('GET', 'vhosts/shop')]).toEqual([204, 404])
  })

  it('exports a virtual host, and imports it into another one', async () => {
    for (const vhost of ['from', 'to']) await api('PUT', `vhosts/${vhost}`)
    const common = { durable: true, auto_delete: false }
    const policy = { name: 'p', pattern: '^x', 'apply-to': 'all', priority: 1 }
    const { name: _, ...value } = { ...policy, definition: { 'max-length': 3 } }
    const file = {
      exchanges: [
        { name: 'x', type: 'x-consistent-hash', ...common, internal: false, arguments: { 'hash-header': 'h' } },
      ],
      queues: [
        { name: 'a b', ...common, arguments: { 'x-queue-type': 'quorum', 'x-dead-letter-exchange': '' } },
        { name: 'log', ...common, arguments: { 'x-queue-type': 'stream', 'x-max-age': '1D' } },
      ],
      bindings: [{ source: 'x', destination: 'log', destination_type: 'queue', routing_key: '2', arguments: {} }],
      policies: [{ ...policy, definition: { 'alternate-exchange': 'amq.fanout' } }],
      parameters: [{ component: 'operator_policy', name: 'cap', value }],
    }
    expect(await status('POST', 'definitions/from', file)).toBe(204)
    expect(await status('POST', 'definitions/to', await get('definitions/from'))).toBe(204)
    expect(await get('definitions/to')).toMatchObject(file)
    const { policy: name, arguments: table } = await get('exchanges/to/x')
    expect([name, table]).toEqual(['p', { 'hash-header': 'h' }])
    const shovel = { parameters: [{ component: 'shovel', name: 's', value: {} }] }
    expect((await api('POST', 'definitions/to', shovel)).body).toMatchObject({ omissions: [{ name: 's' }] })
  })

  it.each([
    ['queues/%2F/q', '{', 400, 'not JSON'],
    ['queues/%2F/q', { durable: 'yes' }, 400, 'durable: expected boolean'],
    ['queues/%2F/q', { arguments: { 'x-max-length': -1 } }, 400, "invalid arg 'x-max-length'"],
    ['queues/%2F/q', { padding: 'x'.repeat(70_000) }, 413, 'larger than'],
    ['queues/%2F/q', `{"a":${'['.repeat(9000)}${']'.repeat(9000)}}`, 400, 'nested'],
    ['queues/nope/q', {}, 404, 'Not Found'],
    ['exchanges/%2F/amq.direct', { type: 'fanout' }, 400, "inequivalent arg 'type'"],
    ['policies/%2F/p', { pattern: '(', definition: { expires: 1 } }, 400, 'a group is not closed'],
    ['policies/%2F/p', { pattern: '', definition: { size: 1 } }, 400, "'size' is not a supported policy setting"],
    ['users/u', { password_hash: 'abc' }, 400, 'not a salted sha256 hash'],
    ['vhosts/amq', {}, 400, 'reserved'],
  ])('is told why PUT %s is refused, case %#', async (path, body, status, reason) => {
    expect(await api('PUT', path, body)).toMatchObject({ status, body: { reason: expect.stringContaining(reason) } })
  })

  it('cannot make the node evaluate regular expressions for long', async () => {
    const queues = Array.from({ length: 100 }, (_, i) => ({ name: `${i}`.padEnd(250, 'a'), vhost: '/' }))
    const permissions = [{ user: 'app', vhost: '/', ...ALL, read: '(a*){200}b' }]
    const { status, body } = await api('POST', 'definitions', { queues, permissions })
    expect([status, body.reason]).toEqual([400, expect.stringContaining('take too long')])
  })
})

describe('a caller', () => {
  const APP = 'app:app secret'

  it('has its own permissions, sees only its own objects, and is named in the audit log', async () => {
    for (const vhost of ['mine', 'theirs']) await api('PUT', `vhosts/${vhost}`)
    await api('PUT', 'permissions/mine/app', ALL)
    await api('PUT', 'queues/theirs/q', {})
    expect(await status('PUT', 'queues/mine/q', {}, APP)).toBe(201)
    const refused = [
      ['PUT', 'queues/theirs/new', {}],
      ['DELETE', 'queues/theirs/q'],
      ['DELETE', 'queues/theirs/absent'],
      ['DELETE', 'queues/theirs/q/contents'],
      ['GET', 'queues/theirs/q/bindings'],
      ['PUT', 'exchanges/theirs/x', {}],
      ['GET', 'exchanges/theirs/amq.direct'],
      ['POST', 'bindings/theirs/e/amq.direct/q/q', {}],
      ['PUT', 'policies/mine/p', { pattern: '', definition: { expires: 1 } }],
      ['GET', 'policies'],
      ['PUT', 'vhosts/new'],
      ['DELETE', 'vhosts/mine'],
      ['PUT', 'users/app', { tags: 'administrator' }],
      ['DELETE', 'users/root'],
      ['GET', 'users'],
      ['PUT', 'permissions/theirs/app', ALL],
      ['GET', 'definitions/mine'],
      ['POST', 'definitions/mine', {}],
    ] as const
    for (const [method, path, body] of refused) expect(await status(method, path, body, APP), path).toBe(401)
    for (const path of ['exchanges', 'bindings']) {
      expect(new Set((await get(path, APP)).map(({ vhost }: { vhost: string }) => vhost))).toEqual(new Set(['mine']))
    }
    expect(await status('DELETE', 'queues/mine/q/contents', undefined, APP)).toBe(204)
    expect(audit).toContainEqual(expect.objectContaining({ by: 'app', action: 'purgeQueue', subject: 'mine.q' }))
    expect(audit).toContainEqual(expect.objectContaining({ by: 'app', action: 'setPolicy', result: 'Forbidden' }))
  })

  it('gets no other virtual host from its permissions in /, and keeps those that it has', async () => {
    await api('PUT', 'users/wide', { password: 'wide secret', tags: '' })
    for (const vhost of ['a', 'b', 'c']) await api('PUT', `vhosts/${vhost}`)
    const hosts = async () => (await get('users/wide/permissions')).map(({ vhost }: { vhost: string }) => vhost)
    await Promise.all(['a', 'b', '%2F'].map((vhost) => api('PUT', `permissions/${vhost}/wide`, ALL)))
    await api('PUT', 'vhosts/later')
    expect(await hosts()).toEqual(['/', 'a', 'b'])
    await expect(channelIn('later', 'wide:wide secret')).rejects.toThrow()
    expect(await get('permissions/%2F/wide')).toEqual({ user: 'wide', vhost: '/', ...ALL })
    const part = { configure: '^a\\..*', write: '^a\\..*', read: '^a\\..*' }
    expect((await api('PUT', 'permissions/c/wide', part)).body.reason).toContain('either all of another virtual host')
    await api('DELETE', 'permissions/a/wide')
    expect(await hosts()).toEqual(['/', 'b'])
    await api('DELETE', 'permissions/%2F/wide')
    await api('PUT', 'permissions/c/wide', part)
    expect(await hosts()).toEqual(['b', 'c'])
    const shown = new RegExp((await get('permissions/c/wide')).read)
    expect(['a.x', 'a.x.y', 'ab', 'b.a.x'].filter((name) => shown.test(name))).toEqual(['a.x', 'a.x.y'])
    await api('DELETE', 'vhosts/b')
    expect(await status('PUT', 'queues/%2F/b.q', {}, 'wide:wide secret')).toBe(401)
  })

  it('gets none of several virtual hosts that are added at once, and can still use dead letters in /', async () => {
    const { admin } = await mesh.client('n1', { user: 'root', password: 'root secret' })
    await admin.setUser('own', { password: 'own secret', rights: { queues: ['#'] } })
    await Promise.all(['p1', 'p2'].map((vhost) => api('PUT', `vhosts/${vhost}`)))
    const hosts = (await get('users/own/permissions')).map(({ vhost }: { vhost: string }) => vhost)
    expect(hosts.filter((vhost: string) => /^p\d/.test(vhost))).toEqual([])
    await (await channelIn('%2F', 'own:own secret')).assertQueue('retries', { deadLetterExchange: '' })
    const policy = { pattern: '^none$', definition: { 'dead-letter-exchange': 'dlx' } }
    expect(await status('PUT', 'policies/%2F/forwards', policy)).toBe(201)
  })

  it("keeps its denials for other virtual hosts, Kafka's ACLs and its subscriptions when one host changes", async () => {
    const { admin } = await mesh.client('n1', { user: 'root', password: 'root secret' })
    await api('PUT', 'vhosts/one')
    const rights = { queues: ['#'], read: ['#group:g'], subscribe: ['#'] }
    await admin.setUser('mixed', { rights, denied: { queues: ['#.payroll'], read: ['#stream:secret'] } })
    const current = async () => (await admin.users()).find(({ user }) => user === 'mixed')!
    await api('PUT', 'permissions/one/mixed', ALL)
    expect(isAllowed(await current(), 'subscribe', '#.error')).toBe(true)
    await api('DELETE', 'permissions/%2F/mixed')
    const user = await current()
    expect(['one.jobs', 'one.payroll', 'jobs'].map((name) => isAllowed(user, 'read', name))).toEqual([
      true,
      false,
      false,
    ])
    expect([user.rights.read, user.denied?.read]).toEqual([
      expect.arrayContaining(['#group:g']),
      expect.arrayContaining(['#stream:secret']),
    ])
    await admin.setUser('sender', { rights: { publish: ['#'] } })
    expect([
      await status('DELETE', 'permissions/%2F/sender'),
      await status('DELETE', 'permissions/%2F/sender'),
    ]).toEqual([204, 404])
  })

  it('keeps its stored password when a tool sets the same one again', async () => {
    const { admin } = await mesh.client('n1', { user: 'root', password: 'root secret' })
    const storedAfter = async (password: string) => {
      await api('PUT', 'users/again', { password, tags: '' })
      return (await admin.exportDefinitions()).users!.find(({ user }) => user === 'again')!.password
    }
    const first = await storedAfter('one secret')
    expect([(await storedAfter('one secret')) === first, (await storedAfter('two secret')) === first]).toEqual([
      true,
      false,
    ])
  })

  it('keeps its trust rules when a tool changes its password, tags and permissions', async () => {
    const { admin } = await mesh.client('n1', { user: 'root', password: 'root secret' })
    await admin.setUser('staff', { trust: { 'corp:groups=staff': true } })
    expect([
      await status('PUT', 'users/staff', { password_hash: '', tags: 'monitoring' }),
      await status('PUT', 'permissions/%2F/staff', { configure: '.*', write: '.*', read: '.*' }),
    ]).toEqual([204, 201])
    expect((await admin.users()).find(({ user }) => user === 'staff')!.trust).toEqual(['corp:groups=staff'])
  })

  it('keeps its password when a tool sends its row back', async () => {
    expect(await status('PUT', 'users/app', { ...(await get('users/app')), tags: ['monitoring'] })).toBe(204)
    expect(await get('whoami', APP)).toEqual({ name: 'app', tags: ['monitoring'] })
  })
})

describe('what a tool has set', () => {
  const adminOfRoot = async () => (await mesh.client('n1', { user: 'root', password: 'root secret' })).admin
  const LOGS = { configure: '^$', write: 'log.*', read: '^log-' }

  it('comes back unchanged, until the permissions are changed in another way', async () => {
    const tags = ['policymaker', 'management']
    await api('PUT', 'users/put', { tags, permissions: { '/': LOGS } })
    await api('POST', 'definitions', {
      users: [{ name: 'imported', tags }],
      permissions: [{ user: 'imported', vhost: '/', ...LOGS }],
    })
    await api('PUT', 'vhosts/unrelated')
    const admin = await adminOfRoot()
    for (const user of ['put', 'imported']) {
      const shown = async () => ({ ...(await get(`users/${user}`)), ...(await get(`permissions/%2F/${user}`)) })
      expect(await shown()).toMatchObject({ tags, ...LOGS })
      await admin.setUser(user, { rights: { read: ['#'], policymaker: false } })
      expect(await shown()).toMatchObject({ tags: ['management'], read: '.*' })
    }
  })

  it('comes with the expressions in effect, if those differ', async () => {
    await api('PUT', 'users/narrow', { tags: '', permissions: { '/': { ...ALL, configure: '^log-|[0-9]$' } } })
    const [{ effective }] = await get('users/narrow/permissions')
    expect(['log-a', 'a7'].filter((name) => new RegExp(effective.configure).test(name))).toEqual(['log-a'])
    expect(await get('permissions/%2F/root')).toEqual({ user: 'root', vhost: '/', ...ALL })
  })

  it('may allow nothing, and stays if a new expression is invalid', async () => {
    const [path, nothing] = ['permissions/unrelated/app', { configure: '^$', write: '', read: '^$' }]
    await api('PUT', 'vhosts/unrelated')
    await api('PUT', path, nothing)
    expect(await status('PUT', path, { ...ALL, read: '(' })).toBe(400)
    expect(await get(path)).toMatchObject(nothing)
    for (const method of ['DELETE', 'PUT']) await api(method, 'vhosts/unrelated')
    expect(await status('GET', path)).toBe(404)
  })

  it('describes a virtual host, and gives new queues its default type', async () => {
    await api('PUT', 'vhosts/typed', { description: 'Orders', tags: 'eu,prod' })
    const channel = await channelIn('typed')
    await channel.assertQueue('before')
    await api('PUT', 'vhosts/typed', { default_queue_type: 'quorum' })
    for (const queue of ['before', 'new', 'new']) await channel.assertQueue(queue)
    await channel.assertQueue('private', { exclusive: true })
    expect(await get('queues/typed?sort=name')).toMatchObject([
      { type: 'classic' },
      { type: 'quorum' },
      { type: 'classic' },
    ])
    const metadata = { description: 'Orders', tags: ['eu', 'prod'], default_queue_type: 'quorum' }
    expect(await get('vhosts/typed')).toMatchObject(metadata)
    expect((await get('definitions')).vhosts).toContainEqual({ name: 'typed', metadata })
    expect(await status('PUT', 'vhosts/typed', { default_queue_type: 'other' })).toBe(400)
  })

  it('lets a policymaker set and list the policies of its own virtual host', async () => {
    const [auth, policy] = ['maker:maker secret', { pattern: '', definition: { 'dead-letter-exchange': 'x' } }]
    for (const vhost of ['made', 'foreign']) await api('PUT', `vhosts/${vhost}`)
    await api('PUT', 'policies/foreign/p', policy)
    const permissions = { made: { configure: '.', write: '.', read: '.' } }
    await api('PUT', 'users/maker', { password: 'maker secret', tags: 'policymaker', permissions })
    expect(await status('PUT', 'policies/made/p', policy, auth)).toBe(201)
    expect(await status('DELETE', 'policies/foreign/p', undefined, auth)).toBe(401)
    expect(await get('policies', auth)).toMatchObject([{ vhost: 'made' }])
  })

  it('closes the common dead-letter queue to a user who loses a virtual host', async () => {
    const admin = await adminOfRoot()
    await api('PUT', 'vhosts/lost')
    await admin.setUser('former', { rights: { queues: ['#'] } })
    await api('DELETE', 'permissions/lost/former')
    const user = (await admin.users()).find((each) => each.user === 'former')
    expect(['jobs', 'lost.jobs', 'meshmq.dead-letters'].filter((name) => isAllowed(user, 'read', name))).toEqual([
      'jobs',
    ])
  })

  it("deletes a virtual host's dead letters, which users of '/' could otherwise read afterwards", async () => {
    const operator = await mesh.client('n1', { user: 'root', password: 'root secret' })
    for (const vhost of ['left', 'leftover']) {
      await api('PUT', `vhosts/${vhost}`)
      await api('PUT', `queues/${vhost}/jobs`, { durable: true })
      await operator.queue(`${vhost}.jobs`).declare({ ttlMs: 0 })
      await operator.queue(`${vhost}.jobs`).send('secret')
    }
    const origins = async () =>
      (await operator.queue('meshmq.dead-letters').deadLetterCounts()).map(({ queue }) => queue)
    expect(await origins()).toEqual(['left.jobs', 'leftover.jobs'])
    // The administrator needs no permission in the virtual host, and keeps none.
    await api('DELETE', 'permissions/left/root')
    expect(await status('DELETE', 'vhosts/left')).toBe(204)
    expect(await origins()).toEqual(['leftover.jobs'])
    expect(JSON.stringify(await operator.admin.users())).not.toContain('"left.')
  })

  it('can be uploaded as a form by an administrator without permissions, who gains none from a failure', async () => {
    await api('PUT', 'users/bare', { password: 'bare secret', tags: 'administrator' })
    const upload = async (vhost: string) => {
      const file = JSON.stringify({ vhosts: [{ name: 'uploaded' }], queues: [{ name: 'new', vhost }] })
      const body = `--B\r\nContent-Disposition: form-data; name="file"; filename="d.json"\r\n\r\n${file}\r\n--B--\r\n`
      const headers = { 'content-type': 'multipart/form-data; boundary=B' }
      return (await callApi(mesh.url('n1'), 'definitions', { method: 'POST', auth: 'bare:bare secret', body, headers }))
        .status
    }
    expect([await upload('/'), await get('users/bare/permissions')]).toEqual([401, []])
    expect([await upload('uploaded'), await upload('uploaded'), await status('GET', 'queues/uploaded/new')]).toEqual([
      204, 204, 200,
    ])
  })
})
