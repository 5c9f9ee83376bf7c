/** Users of a cluster of three nodes, as applications and operators see them. The tests build on each other. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect, type MeshError } from '../../client/index.ts'
import { get } from '../support/admin.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const FIRST = 'first-token-of-the-app'
const SECOND = 'second-token-of-the-app'
const ROOT = { user: 'root', password: 'pässword: with a colon' }

let mesh: LoopbackMesh
/** May change users. */
let root: Client
/** An application with a token. */
let app: Client

beforeAll(async () => {
  mesh = await LoopbackMesh.start()
})

afterAll(async () => {
  await Promise.all([root, app].map((client) => client?.close()))
  await mesh.close()
})

function open(node: string, options: object): Promise<Client> {
  return connect({ servers: [mesh.url(node), ...mesh.urls], serverOrder: 'listed', logger: false, ...options })
}

/** Resolves when the client has lost its connection and its reconnect is refused. */
async function ended(client: Client): Promise<void> {
  for await (const { type, error } of client.status() as AsyncIterable<{ type: string; error?: MeshError }>) {
    if (type === 'reconnecting' && error?.code === 'Unauthorized') return
  }
}

it('The first user ends anonymous access, and has to be an admin', async () => {
  const anybody = await open('n3', {})
  await expect(anybody.admin.setUser('app', { password: 'x' })).rejects.toMatchObject({ code: 'Precondition' })
  await anybody.publish('still.open', 1, { requireQueue: false })
  const rights = { admin: true, manage: true, queues: ['#'], publish: ['#'], subscribe: ['#'] }
  await anybody.admin.setUser(ROOT.user, { password: ROOT.password, rights })
  await ended(anybody)
  await anybody.close()
  await expect(mesh.client('n2')).rejects.toMatchObject({ code: 'Unauthorized' })
  await expect(mesh.client('n2', { ...ROOT, password: 'wrong' })).rejects.toMatchObject({ code: 'Unauthorized' })
  root = await open('n2', ROOT)
  expect(await root.admin.users()).toEqual([{ user: 'root', hasPassword: true, tokens: [], rights }])
})

it('An application may do what its permissions allow, and errors name the missing permission', async () => {
  await root.queue('jobs').declare()
  await root.queue('others').declare()
  await root.admin.setUser('app', {
    tokens: { one: FIRST },
    rights: { publish: ['jobs.*'], subscribe: ['jobs.*'], queues: ['jobs'] },
  })
  app = await open('n3', { token: FIRST })
  await app.queue('jobs').bind('jobs.*')
  await app.publish('jobs.a', 1)
  expect(await app.queue('jobs').stats()).toMatchObject({ ready: 1 })
  expect((await app.admin.queues()).map(({ queue }) => queue)).toEqual(['jobs'])
  for (const token of ['short', ' '.repeat(20)]) {
    await expect(root.admin.setUser('app', { tokens: { weak: token } })).rejects.toMatchObject({ code: 'Validation' })
  }
  const refusals: [() => Promise<unknown>, string][] = [
    [() => app.publish('bills.a', 1), "'publish' for 'bills.a'"],
    [() => app.request('bills.a', 1), "'publish' for 'bills.a'"],
    [() => app.queue('others').send(1), "'write' for 'others'"],
    [() => app.queue('others').peek(), "'read' for 'others'"],
    [() => app.queue('others').stats(), "'read' for 'others'"],
    [() => app.queue('jobs').bind('bills.*'), "'subscribe' for 'bills.*'"],
    [() => app.subscribe('bills.*', () => {}), "'subscribe' for 'bills.*'"],
    [() => app.respond('jobs.*', () => 1), "'respond' for 'jobs.*'"],
    [() => app.queue('jobs').pause(), "'configure' for 'jobs'"],
    [() => app.queue('others').purge(), "'configure' for 'others'"],
    [() => app.admin.route('jobs.a'), "'observe'"],
    [() => app.admin.users(), "'admin'"],
    [() => app.admin.setUser('app', { rights: { admin: true } }), "'admin'"],
  ]
  for (const [call, right] of refusals) {
    await expect(call()).rejects.toMatchObject({ code: 'Forbidden', message: expect.stringContaining(right) })
  }
})

it('A change of permissions takes effect at once for a connected application', async () => {
  const taken: unknown[] = []
  const subscription = await app.subscribe('jobs.b', (body) => void taken.push(body))
  await app.publish('jobs.b', 'seen')
  await eventually(async () => taken.length === 1 || undefined, { what: 'the message arrives' })
  await root.admin.setUser('app', { rights: { publish: ['bills.*'], subscribe: [] } })
  await expect(subscription.closed).rejects.toMatchObject({ code: 'Cancelled' })
  await expect(app.publish('jobs.b', 'unseen')).rejects.toMatchObject({ code: 'Forbidden' })
  await app.publish('bills.a', 1, { requireQueue: false })
})

it('HTTP accepts a password or a token, and requires the same permissions', async () => {
  const basic = { authorization: `Basic ${Buffer.from(`${ROOT.user}:${ROOT.password}`).toString('base64')}` }
  const bearer = { authorization: `Bearer ${FIRST}` }
  expect((await get(mesh.url('n1'), '/status', basic)).status).toBe(200)
  expect((await get(mesh.url('n1'), '/status', bearer)).status).toBe(403)
  expect((await get(mesh.url('n1'), '/status')).status).toBe(401)
  const post = async (path: string, headers: Record<string, string>, body = '{}') => {
    const options = { method: 'POST', headers: { 'content-type': 'application/json', ...headers }, body }
    return (await fetch(new URL(path, mesh.url('n1').replace('ws', 'http')), options)).status
  }
  expect(await post('/publish/bills.a?requireQueue=false', bearer)).toBe(200)
  expect(await post('/publish/jobs.a', bearer)).toBe(403)
  expect(await post('/cluster/remove', bearer, '{"id":"n1"}')).toBe(403)
  expect(await post('/cluster/remove', basic, '{"id":"unknown"}')).not.toBe(403)
})

it('A token is replaced without a gap, and the old one ends with its connections', async () => {
  await root.admin.setUser('app', { tokens: { two: SECOND } })
  const next = await open('n1', { token: SECOND })
  await root.admin.setUser('app', { tokens: { one: null } })
  await ended(app)
  await app.close()
  await expect(mesh.client('n3', { token: FIRST })).rejects.toMatchObject({ code: 'Unauthorized' })
  app = next
  await app.publish('bills.a', 1, { requireQueue: false })
})

it('Users outlive the leader and a restart, and clients come back without a check of their passwords', async () => {
  const leader = mesh.node('n1').status().leader!
  await mesh.stopNode(leader)
  await root.admin.setUser('app', { rights: { publish: ['late.*'] } })
  await app.publish('late.a', 1, { requireQueue: false })
  await expect(app.publish('bills.a', 1)).rejects.toMatchObject({ code: 'Forbidden' })
  await mesh.startNode(leader)
  await mesh.ready()
  const again = await open(leader, { token: SECOND })
  await again.publish('late.a', 1, { requireQueue: false })
  await expect(again.publish('bills.a', 1)).rejects.toMatchObject({ code: 'Forbidden' })
  await again.close()
  await root.admin.removeUser('app')
  await ended(app)
})
