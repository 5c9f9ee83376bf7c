/** Two customers who log in as one user, on what they share: a queue of orders, dedup ids, schedules and listings. */
import { connect as connectAmqp } from 'amqplib'
import { Redis } from 'ioredis'
import { expect, it } from 'vitest'
import { type Client, encodeWord } from '../../client/index.ts'
import { RawClient } from '../../client/raw/index.ts'
import { cursorText } from '../../node/gateway/queries/message-source.ts'
import type { DeadLetterRoute } from '../../wire/model/queue-settings.ts'
import { runCli } from '../cli/run-cli.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { LoopbackMesh } from './mesh.ts'

const HOUR_MS = 3_600_000
const PORT = { listen: '127.0.0.1:0' }
const forbidden = { code: 'Forbidden' }
const rights = { subscribe: ['inbox.{{sub}}.#'], publish: ['cart.{{sub}}.*', 'feedback'], write: ['orders'] }

async function start() {
  const provider = await IdentityProvider.start()
  const options = { tokens: ['master'], issuers: provider.issuers, amqp: PORT, redis: PORT }
  const mesh = closeAfterTest(await LoopbackMesh.start(options, 1))
  const root = await mesh.client('n1', { token: 'master', logger: false })
  await root.admin.setUser('customer', { rights, trust: { 'corp:aud=meshmq': true } })
  await root.queue('orders').declare({ results: { ttlMs: HOUR_MS }, maxAttempts: 1 })
  const logIn = (sub: unknown, more = {}) =>
    mesh.client('n1', { token: provider.token({ sub, ...more }), logger: false })
  const http = (sub: string, path: string, init?: RequestInit) =>
    fetch(`http://127.0.0.1:${mesh.node('n1').port}${path}`, {
      ...init,
      headers: { authorization: `Bearer ${provider.token({ sub })}`, ...init?.headers },
    })
  return { provider, mesh, root, logIn, http, ann: await logIn('ann'), bob: await logIn('bob') }
}

const orders = (client: Client) => client.queue('orders')

it('tells a customer and its responder the resolved names', async () => {
  const { root, logIn } = await start()
  const client = await logIn('ann@shop.example')
  const sub = encodeWord('ann@shop.example')
  expect(await client.whoami()).toEqual({
    user: 'customer',
    placeholders: { user: 'customer', sub: 'ann@shop~2Eexample' },
    rights: { subscribe: [`inbox.${sub}.#`], publish: [`cart.${sub}.*`, 'feedback'], write: ['orders'] },
    denied: {},
  })
  await root.respond('cart.*.add', ({ caller }) => caller)
  const { body } = await client.request(`cart.${sub}.add`, 1)
  expect(body).toMatchObject({ user: 'customer', subject: 'ann@shop.example', placeholders: { sub } })
  expect((await root.admin.connections()).connections.map(({ user }) => user)).toContain('customer')
  await expect(root.whoami()).rejects.toMatchObject({ code: 'Precondition' })
})

it('lets a customer follow only the jobs that it has sent, also in a later session', async () => {
  const { root, logIn, ann, bob } = await start()
  const { id } = await orders(ann).send('ok', { dedupId: 'first' })
  const failing = await orders(ann).send('bad')
  const bobs = await orders(bob).send('ok')
  await ann.close()
  const again = await logIn('ann')
  const refusesBob = async () => {
    for (const method of ['status', 'result', 'get', 'flowOf'] as const)
      await expect(orders(bob)[method](id), method).rejects.toMatchObject(forbidden)
    await expect(orders(bob).watch(id).next()).rejects.toMatchObject(forbidden)
    await expect(orders(bob).status(id)).rejects.toThrow('only the jobs that it has sent')
    expect((await orders(bob).watch({ dedupId: 'first' }).next()).value).toEqual({ state: 'unknown' })
    expect(await orders(bob).status({ dedupId: 'first' })).toEqual({ state: 'unknown' })
  }
  expect(await orders(again).status(id)).toMatchObject({ state: 'waiting', id })
  expect((await orders(again).watch(id).next()).value).toMatchObject({ state: 'waiting', id })
  await refusesBob()

  // A cursor names the messages that are still sought.
  const refOf = (each: string) => each.split('-').slice(-2).map(Number) as [number, number]
  const [session, sequence] = refOf(bobs.id)
  const after = cursorText('located', [1, 1_000, 0, 1, ...refOf(id)])
  const page = await RawClient.of(bob).query('locate', { name: 'orders', messages: [{ session, sequence }], after })
  expect(page.messages).toEqual([])

  await orders(root).consume(({ body }) => (body === 'ok' ? 'shipped' : Promise.reject(new Error('sold out'))))
  expect(await orders(again).result(id)).toBe('shipped')
  expect((await orders(again).watch(id).next()).value).toMatchObject({ state: 'completed', result: 'shipped' })
  expect(await orders(again).status({ dedupId: 'first' })).toMatchObject({ state: 'completed', id })
  await expect(orders(again).result(failing.id)).rejects.toMatchObject({ code: 'Remote' })
  await refusesBob()
  for (const method of ['jobs', 'list', 'peek', 'stats'] as const)
    await expect(orders(again)[method](), method).rejects.toMatchObject(forbidden)
  await orders(root).declare({ results: null })
  expect(await orders(again).status(failing.id)).toMatchObject({ state: 'failed', error: 'failed' })
  await expect(orders(bob).status(failing.id)).rejects.toMatchObject(forbidden)
})

it('keeps the dedup ids of customers apart', async () => {
  const { root, ann, bob } = await start()
  await orders(root).bind('feedback')
  for (const client of [ann, bob, ann, bob]) {
    await orders(client).send(1, { dedupId: 'plain' })
    await orders(client).send(1, { dedupId: 'later', debounce: true, delayMs: 300_000 })
    await client.transaction((tx) => void tx.publish('feedback', 1, { dedupId: 'atomic' }))
  }
  expect(await orders(root).stats({ consistent: true })).toMatchObject({ ready: 4, delayed: 2 })
})

it('knows which customer has sent a job over HTTP', async () => {
  const { root, http, ann, bob } = await start()
  await orders(root).bind('feedback')
  for (const [sub, own, other] of [
    ['ann', ann, bob],
    ['bob', bob, ann],
  ] as const) {
    const { id } = (await (await http(sub, '/publish/feedback', { method: 'POST', body: '1' })).json()) as {
      id: string
    }
    expect(await orders(own).status(id)).toMatchObject({ state: 'waiting' })
    await expect(orders(other).status(id)).rejects.toMatchObject(forbidden)
  }
})

it('keeps those apart who lack the claim', async () => {
  const { root, logIn } = await start()
  await root.admin.setUser('customer', { rights: { subscribe: ['inbox.{{org}}.#'], publish: [] } })
  const [ann, bob] = [await logIn('ann'), await logIn('bob', { org: ['a'] })]
  expect((await bob.whoami()).rights).toEqual({ write: ['orders'] })
  await expect(bob.subscribe('inbox.a.x', () => {})).rejects.toThrow('missing:org')
  await expect(orders(bob).status((await orders(ann).send(1)).id)).rejects.toMatchObject(forbidden)
})

it.each([[undefined], [''], [2 ** 60], [['ann']]])('refuses a login that has only the subject %j', async (sub) => {
  const { logIn } = await start()
  await expect(logIn(sub)).rejects.toMatchObject({ code: 'Unauthorized', message: expect.stringContaining("'s sub") })
})

it('takes an integer as the subject', async () => {
  const { root, logIn } = await start()
  await root.respond('cart.*.add', ({ caller }) => caller?.subject)
  expect((await (await logIn(42)).request(`cart.${encodeWord(42)}.add`, 1)).body).toBe('42')
})

it('refuses the options with which a customer would disturb the others in a shared queue', async () => {
  const { root, bob } = await start()
  await root.admin.setUser('customer', { rights: { write: ['orders', 'mine.{{sub}}', 'carts.{{sub}}'] } })
  await Promise.all([
    orders(root).bind('feedback'),
    root.queue('mine.bob').declare(),
    root.store('carts.bob').declare(),
  ])
  const long = [{ delayMs: HOUR_MS }, { deliverAt: Date.now() + HOUR_MS }, { dedupId: 'a', dedupMs: HOUR_MS }]
  for (const options of [{ key: 'ann' }, { key: 'bobby' }, { priority: 9 }, { maxAttempts: 9 }, ...long]) {
    await expect(orders(bob).send(1, options)).rejects.toMatchObject(forbidden)
    await expect(bob.publish('feedback', 1, options)).rejects.toMatchObject(forbidden)
    await expect(bob.transaction((tx) => void tx.publish('feedback', 1, options))).rejects.toMatchObject(forbidden)
    await bob.queue('mine.bob').send(1, options)
  }
  await bob.store('carts.bob').set('teapot', 1)
  // These share a frame.
  const sent = await Promise.allSettled(['bob', 'ann', 'bob.7'].map((key) => orders(bob).send(1, { key })))
  expect(sent.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled'])
  expect(await orders(root).stats({ consistent: true })).toMatchObject({ ready: 2, delayed: 0 })
})

it('lets a customer pass queued messages on only to where it may choose their keys and priorities', async () => {
  const { provider, mesh, root, bob } = await start()
  await root.admin.setUser('customer', { rights: { queues: ['mine.{{sub}}.*'] } })
  const mine = bob.queue('mine.bob.a')
  await Promise.all([mine.declare(), bob.queue('mine.bob.b').declare(), orders(root).bind('feedback')])
  await mine.send(1, { key: 'ann', priority: 9 })
  const refusal = { ...forbidden, message: expect.stringContaining('may move or dead-letter messages only') }
  const raw = RawClient.of(bob)
  const setDeadLetter = (deadLetter: DeadLetterRoute | string) =>
    raw.command({ type: 'configureQueue', queue: mine.name, settings: { deadLetter } })
  const routes = [{ topic: 'feedback' }, { exchange: '', key: 'orders' }, { exchange: 'amq.topic', key: 'feedback' }]
  for (const to of ['orders', ...routes]) await expect(setDeadLetter(to)).rejects.toMatchObject(refusal)
  for (const to of ['mine.bob.b', { exchange: '', key: 'mine.bob.b' }, { drop: true } as const]) await setDeadLetter(to)
  for (const fields of [{ type: 'move' }, { type: 'redrive' }, { type: 'redriveMessages', messages: [] }] as const)
    await expect(raw.command({ ...fields, queue: mine.name, to: 'orders' })).rejects.toMatchObject(refusal)
  const redis = new Redis({
    host: '127.0.0.1',
    port: mesh.node('n1').adapterPorts.redis!,
    password: provider.token({ sub: 'bob' }),
  })
  closeAfterTest({ close: async () => redis.disconnect() })
  await expect(redis.rpoplpush(mine.name, 'orders')).rejects.toThrow('may move or dead-letter messages only')
  await raw.command({ type: 'move', queue: mine.name, to: 'mine.bob.b' })
})

it('puts what a customer pushes at either end of a shared list at the back', async () => {
  const { provider, mesh, root } = await start()
  const [worker, bob] = ['master', provider.token({ sub: 'bob' })].map((password) => {
    const client = new Redis({ host: '127.0.0.1', port: mesh.node('n1').adapterPorts.redis!, password })
    return closeAfterTest({ client, close: async () => client.disconnect() }).client
  })
  await root.admin.setUser('customer', { quotas: { queuedMessages: 4 } })
  await worker!.lpush('orders', 'first')
  await bob!.rpush('orders', 'second', 'third')
  await expect(bob!.rpush('orders', 'fourth')).rejects.toThrow('its share')
  expect(await worker!.rpop('orders', 3)).toEqual(['first', 'second', 'third'])
})

it.each([{ queuedMessages: 10 }, { diskBytes: 10 * 80 }])(
  "leaves room in %j beside a customer's backlog",
  async (quotas) => {
    const { root, ann, bob } = await start()
    await root.admin.setUser('customer', { quotas })
    const flood = async (client: Client) => {
      const sent = await Promise.allSettled(Array.from({ length: 12 }, () => orders(client).send('0123456789')))
      expect(sent.at(-1)).toMatchObject({
        reason: { code: 'LimitExceeded', message: expect.stringContaining('its share') },
      })
      return sent.filter(({ status }) => status === 'fulfilled').length
    }
    expect([await flood(bob), (await flood(ann)) >= 2]).toEqual([5, true])
    await orders(root).purge()
    expect(await flood(bob)).toBe(5)
  },
)

it("shows a customer's share in the SDK, the CLI and the metrics", async () => {
  const { mesh, root, ann, bob } = await start()
  await root.admin.setUser('customer', { quotas: { queuedMessages: 10 } })
  for (const customer of [bob, ann, ann]) await orders(customer).send(1)
  const ofBob = { principal: 'customer sub=bob', quota: 'queuedMessages', used: 1 }
  expect((await bob.usage()).customers).toEqual([ofBob])
  expect((await root.usage({ user: 'customer' })).customers).toEqual([
    { ...ofBob, principal: 'customer sub=ann', used: 2, share: 5 },
    { ...ofBob, share: 4 },
  ])
  const { stdout } = await runCli(['usage', 'customer', '-s', mesh.url('n1'), '--token', 'master'])
  expect(stdout).toMatch(/^customer sub=ann +queuedMessages +2 +5$/m)
  const headers = { authorization: 'Bearer master' }
  const metrics = await (await fetch(`http://127.0.0.1:${mesh.node('n1').port}/metrics`, { headers })).text()
  expect(metrics).toContain('meshmq_user_share{user="customer",quota="queuedMessages"} 5')
  expect(metrics).toContain('meshmq_user_share_used{user="customer",quota="queuedMessages"} 2')
})

it('gives a customer only schedules of its own, within its rates', async () => {
  const { root, ann, bob } = await start()
  const every = (client: Client, id: string, everyMs: number, more = {}) =>
    client.schedule(id, { everyMs }, { queue: 'orders', body: 1, ...more })
  for (const id of ['orders', 'cart.bob.a']) await expect(every(bob, id, HOUR_MS)).rejects.toMatchObject(forbidden)
  const quotas = { messagesPerSecond: 21, bytesPerSecond: 50_000 }
  await root.admin.setUser('customer', { rights: { configure: ['cart.{{sub}}.*', 'shared'] }, quotas })
  await expect(every(bob, 'shared', HOUR_MS)).rejects.toMatchObject(forbidden)
  await expect(every(bob, 'cart.bob.a', HOUR_MS, { priority: 9 })).rejects.toMatchObject(forbidden)
  await expect(every(bob, 'cart.bob.a', 100, { body: 'x'.repeat(5_001) })).rejects.toThrow('bytes per second')
  for (const id of ['a', 'b']) await every(bob, `cart.bob.${id}`, 100)
  await every(bob, 'cart.bob.c', HOUR_MS)
  await expect(every(bob, 'cart.bob.d', HOUR_MS)).rejects.toThrow('messages per second')
  await every(bob, 'cart.bob.a', 101)
  await every(ann, 'cart.ann.a', 100)
})

it("works with an email address in AMQP's queues and Redis's keys, and shows nobody the totals", async () => {
  const { provider, mesh, root, bob } = await start()
  const quotas = { queues: 9, connectionsPerIdentity: 9 }
  await root.admin.setUser('customer', { rights: { queues: ['mine.{{sub}}.#'] }, quotas })
  const { amqp, redis } = mesh.node('n1').adapterPorts
  const [password, word] = [provider.token({ sub: 'ann@shop.example' }), encodeWord('ann@shop.example')]
  const connection = closeAfterTest(await connectAmqp({ hostname: '127.0.0.1', port: amqp, username: '', password }))
  await (await connection.createChannel()).assertQueue(`mine.${word}.jobs`)
  const client = new Redis({ host: '127.0.0.1', port: redis!, password })
  closeAfterTest({ close: async () => client.disconnect() })
  expect(await client.set(`mine.${word}.cart`, 1)).toBe('OK')

  await expect(client.dbsize()).rejects.toThrow('NOPERM')
  await expect(client.eval("return redis.call('DBSIZE')", 0)).rejects.toThrow('observe')
  const fields = async () => (await client.info('everything')).match(/^\w+:.*/gm)
  const shown = await fields()
  await root.queue('internal').declare()
  await client.set(`mine.${word}.other`, 1)
  expect(await fields()).toEqual(shown)
  expect(shown).toEqual(expect.arrayContaining(['redis_version:7.4.0', 'maxmemory_policy:noeviction', 'loading:0']))
  expect(shown!.join()).not.toMatch(/db0|used|clients|process_id/)
  const identityQuotas = [{ quota: 'connectionsPerIdentity', limit: 9 }]
  expect(await bob.usage()).toEqual({ user: 'customer', identityQuotas, quotas: [], locations: [] })
  await root.admin.setUser('customer', { rights: { observe: true } })
  await eventually(async () => (await client.info()).includes('limit_redisKeys:used=2'))
})

it('refuses a renewal with other values', async () => {
  const { provider, ann } = await start()
  const renew = (sub: string) => RawClient.of(ann).query('renewLogin', { secret: provider.token({ sub }) })
  await expect(renew('bob')).rejects.toMatchObject(forbidden)
  await renew('ann')
  expect((await ann.whoami()).placeholders.sub).toBe('ann')
})

it('reconnects the customers when the placeholders come to name another claim', async () => {
  const { root, logIn } = await start()
  const client = await logIn('ann', { org: 42 })
  await root.admin.setUser('customer', { rights: { read: ['news.{{org}}'] } })
  await eventually(async () => expect((await client.whoami()).rights.read).toEqual(['news.42']))
})

it("shows a customer nothing of another's connections, schedules, subscriptions and messages", async () => {
  const { provider, mesh, root, http, ann, bob } = await start()
  await root.admin.setUser('customer', { rights: { read: ['mine.{{sub}}'], configure: ['cart.{{sub}}.*'] } })
  const { amqp, redis } = mesh.node('n1').adapterPorts
  const password = (sub: string) => provider.token({ sub })
  closeAfterTest(await connectAmqp({ hostname: '127.0.0.1', port: amqp, username: '', password: password('ann') }))
  const connections = async (sub: string) => (await (await http(sub, '/api/connections')).json()) as object[]
  expect([await connections('ann'), await connections('bob')]).toMatchObject([[{ user: 'customer' }], []])

  const [first, second] = ['ann', 'bob'].map((sub) => {
    const client = new Redis({ host: '127.0.0.1', port: redis!, password: password(sub), connectionName: sub })
    return closeAfterTest({ client, close: async () => client.disconnect() }).client
  })
  expect(await first!.call('ACL', 'WHOAMI')).toBe('customer')
  expect(`${await second!.client('LIST')}`.match(/ (name|user)=\w+/g)).toEqual([' name=bob', ' user=customer'])

  const remind = (client: Client, id: string) => client.schedule(id, { everyMs: HOUR_MS }, { queue: 'orders', body: 1 })
  await expect(remind(bob, 'cart.ann.reminder')).rejects.toMatchObject(forbidden)
  await remind(ann, 'cart.ann.reminder')
  const schedules = async (client: Client) => (await RawClient.of(client).query('schedules', {})).schedules
  expect([await schedules(ann), await schedules(bob)]).toMatchObject([[{ owner: 'customer sub=ann' }], []])

  await root.subscribe('cart.#', () => {})
  const isRouted = (client: Client) => RawClient.of(client).query('isRouted', { name: 'cart.ann.add' })
  expect([await isRouted(ann), await isRouted(bob)]).toEqual([true, false])

  const { session } = RawClient.of(ann)
  const find = (client: Client) => RawClient.of(client).query('find', { message: { session, sequence: 99 } })
  expect([await find(ann), await find(bob)]).toEqual([{ copies: [], isKnown: false }, { copies: [] }])
})

it('explains and changes patterns with placeholders in the CLI, and exports them', async () => {
  const { mesh, root } = await start()
  const user = (...args: string[]) => runCli(['user', ...args, '-s', mesh.url('n1'), '--token', 'master'])
  const can = (topic: string, ...more: string[]) => user('can', 'customer', 'subscribe', topic, ...more)
  expect((await can('inbox.a~2Eb.x', '--claim', 'sub=a.b')).stdout).toMatch(/^yes: the pattern 'inbox.a~2Eb.#'/)
  expect((await can('inbox.a.b.x', '--claim', 'sub=a.b')).stderr).toContain("{{sub}} stands for 'a~2Eb'")
  expect(await can('inbox.ann.x')).toMatchObject({
    stdout: expect.stringMatching(/^no/),
    stderr: expect.stringContaining('--claim sub='),
  })
  await user('deny', 'customer', '--subscribe', 'inbox.eve.#')
  expect((await can('inbox.eve.x', '--claim', 'sub=eve')).stdout).toMatch(/^no: the denied pattern/)
  expect((await user('allow', 'customer', '--read', 'cart-{{sub}}')).stderr).toContain('a whole word')

  const definitions = await root.admin.exportDefinitions()
  await root.admin.removeUser('customer')
  await root.admin.importDefinitions(definitions)
  expect(await root.admin.users()).toMatchObject([{ rights, denied: { subscribe: ['inbox.eve.#'] } }])
})

it('warns of single braces, and names a quota that is no number', async () => {
  const { mesh, root } = await start()
  const user = (...args: string[]) => runCli(['user', ...args, '-s', mesh.url('n1'), '--token', 'master'])
  const warning = "the pattern 'inbox.{sub}.#' matches its braces literally: a placeholder has the form {{sub}}"
  expect((await user('add', 'page', '--trust', 'corp:aud=page', '--read', 'inbox.{sub}.#')).stderr).toContain(warning)
  expect((await user('allow', 'page', '--write', 'inbox.{sub}.#')).stderr).toContain(warning)
  expect((await user('allow', 'page', '--write', 'bull:{mails}:*', '--write', 'a.{{sub}}')).stderr).toBe('')
  expect((await root.admin.diffDefinitions(await root.admin.exportDefinitions())).warnings).toEqual([warning])
  const quotas = { messagesPerSecond: '20' as never }
  await expect(root.admin.setUser('page', { quotas })).rejects.toThrow("not the string '20'")
})

it('warns of a comma, and of a claim in a user without a trust rule', async () => {
  const { mesh, root } = await start()
  const user = (...args: string[]) => runCli(['user', ...args, '-s', mesh.url('n1'), '--token', 'master'])
  const [comma, claim] = ["'a,b' is one pattern", "patterns with {{sub}} grant nothing, since 'app' has no trust rule"]
  expect((await user('add', 'app', '--new-token', 'main', '--read', 'inbox.{{sub}}')).stderr).toContain(claim)
  expect((await user('allow', 'app', '--write', 'inbox.{{sub}}')).stderr).toContain(claim)
  expect((await user('allow', 'app', '--write', 'a,b')).stderr).toContain(comma)
  expect((await user('allow', 'app', '--write', 'inbox.{{user}}')).stderr).toBe('')
  const { warnings } = await root.admin.diffDefinitions(await root.admin.exportDefinitions())
  expect(warnings).toEqual([expect.stringContaining(comma), expect.stringContaining(claim)])
})

it.each([undefined, null, {}])('refuses to watch the job %j', async (id) => {
  const { ann } = await start()
  const refusal = { code: 'Validation', message: expect.stringContaining('watch takes the id of a message') }
  await expect(
    orders(ann)
      .watch(id as never)
      .next(),
  ).rejects.toMatchObject(refusal)
})

it('lets a customer watch only its own store', async () => {
  const { root, logIn } = await start()
  await root.admin.setUser('customer', { rights: { read: ['carts.{{sub}}'] } })
  for (const name of ['carts.ann', 'carts.bob']) await root.store(name).declare()
  await root.store('carts.bob').set('cup', 1)
  const ann = await logIn('ann')
  const onCurrent = () => root.store('carts.ann').set('teapot', 1)
  expect((await ann.store('carts.ann').watch(undefined, { onCurrent }).next()).value).toMatchObject({ key: 'teapot' })
  await expect(ann.store('carts.bob').watch(undefined, { onCurrent }).next()).rejects.toMatchObject(forbidden)
})

it('names the customer of an HTTP session, and lets no customer start a dry run with only write', async () => {
  const { root, http, ann } = await start()
  await http('eve', '/publish/feedback?requireQueue=false', { method: 'POST', body: 'x' })
  const { connections } = await root.admin.connections()
  expect(connections.map(({ identity }) => identity)).toContainEqual(expect.stringContaining('eve'))
  await expect(RawClient.of(ann).query('dryRun', { commands: [] })).rejects.toMatchObject(forbidden)
})
