/** A backend fails in ways that it has not prepared for, and a customer tries each call that could show how. */
import { inspect } from 'node:util'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { Client } from '../../client/client.ts'
import { type MeshError, PermanentError, topic } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { LoopbackMesh } from './mesh.ts'

const patient = { timeoutMs: 3_600_000 }
const results = { ttlMs: 3_600_000 }
const own = ['cart.{{sub}}.#']
const rights = { publish: ['shop.*'], write: ['orders', ...own], read: own, configure: own }

async function start(nodes = 1) {
  const provider = await IdentityProvider.start()
  const token = 'the-token-of-the-backend'
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [token], issuers: provider.issuers }, nodes))
  const backend = await mesh.client(`n${nodes}`, { token, name: 'secret-instance', logger: false })
  await backend.admin.setUser('customer', { rights, trust: { 'corp:aud=meshmq': true } })
  await backend.queue('orders').declare({ results, maxAttempts: 1 })
  return { backend, ann: await mesh.client('n1', { token: provider.token({ sub: 'ann' }), logger: false }) }
}

const textOf = (value: unknown) => inspect(value, { depth: 9 })
const causeOf = (call: Promise<unknown>) =>
  call.then(undefined, ({ code, message, cause }: MeshError) => ({ code, message, cause: { ...(cause as object) } }))

function secretWorker({ body }: { readonly body: unknown }): never {
  throw body === 'permanent' ? new PermanentError('sold out', { cause: 'secret' }) : new TypeError('secret database')
}

it("gives a customer only the handler's own answers, of requests and of streams, from any node", async () => {
  const { backend, ann } = await start(3)
  const answer = (text: string) => Object.assign(new Error(text), { code: 'NO', data: text })
  await backend.respond('fraud', () => Promise.reject(answer('secret')))
  const failures: Record<string, () => Promise<unknown>> = {
    own: () => Promise.reject(answer('sold out')),
    crash: () => Promise.reject(Object.assign(new TypeError('secret'), { code: 'ECONNREFUSED' })),
    nested: () => backend.request('fraud', 0, patient),
    cause: () => backend.request('fraud', 0, patient).catch(({ cause }) => Promise.reject(cause)),
  }
  await backend.respond<string>('shop.buy', ({ body }) => failures[body]!())
  await backend.respond<string>('shop.export', async function* ({ body }) {
    yield 'row'
    await failures[body]!()
  })
  const ends = async (client: Client, how: string) => {
    const stream = client.requestStream('shop.export', how, patient)
    expect((await stream.next()).value.body).toBe('row')
    return [await causeOf(stream.next()), await causeOf(client.request('shop.buy', how, patient))]
  }
  for (const end of await ends(ann, 'own')) expect(end).toMatchObject({ cause: { code: 'NO', data: 'sold out' } })
  for (const how of ['crash', 'nested', 'cause']) {
    for (const end of await ends(ann, how))
      expect(end, how).toEqual({ code: 'Remote', message: expect.stringMatching(/': failed$/), cause: {} })
    for (const end of await ends(backend, how)) expect(textOf(end), how).toContain('secret')
  }
})

const Order = z.object({ items: z.array(z.object({ quantity: z.number().positive('must be positive') })) })
const badOrder = { items: [{ quantity: 0 }] }
const throwing = z.any().transform((): unknown => secretWorker({ body: 0 }))

it("tells a customer which field of its request is invalid, and no other schema's error", async () => {
  const { backend, ann } = await start()
  await backend.respond(topic('shop.buy', Order), () => 1)
  for (const call of [
    ann.request('shop.buy', badOrder, patient),
    ann.requestStream('shop.buy', badOrder, patient).next(),
  ].map(causeOf)) {
    expect(await call).toMatchObject({
      message: expect.stringMatching(
        /: the request does not fit its schema: body.items\[0].quantity: must be positive$/,
      ),
      cause: {
        code: 'Validation',
        data: { issues: [{ path: ['items', 0, 'quantity'], message: 'must be positive' }] },
      },
    })
  }
  const huge = { issues: Array(999).fill({ message: '€'.repeat(9999), path: Array(99).fill('€'.repeat(999)) }) }
  await backend.respond(
    topic('shop.huge', { '~standard': { version: 1, vendor: 'test', validate: () => huge } }),
    () => 1,
  )
  expect(await causeOf(ann.request('shop.huge', 0, patient))).toHaveProperty('cause.data.issues.length', 10)

  await backend.respond(topic('shop.answer', z.any(), Order), () => badOrder)
  await backend.respond(topic('shop.throws', throwing), () => 1)
  await backend.respond('shop.nested', () => backend.request('shop.buy', badOrder, patient))
  await backend.respond('shop.sends', () => backend.queue('orders', Order).send(badOrder))
  for (const name of ['shop.answer', 'shop.throws', 'shop.nested', 'shop.sends']) {
    const hidden = { code: 'Remote', message: expect.stringMatching(/': failed$/), cause: {} }
    expect(await causeOf(ann.request(name, 0, patient)), name).toEqual(hidden)
  }
})

it('tells a customer which field of its job is invalid, but not why a schema has thrown', async () => {
  const { backend, ann } = await start()
  const orders = ann.queue('orders')
  await backend.queue('orders', Order.pipe(throwing)).consume(() => {})
  const ids = [(await orders.send(badOrder)).id, (await orders.send({ items: [] })).id]
  await Promise.allSettled(ids.map((id) => orders.result(id)))
  for (const kept of [results, null]) {
    await backend.queue('orders').declare({ results: kept })
    expect(await Promise.all(ids.map((id) => orders.status(id)))).toMatchObject([
      { errorName: 'SchemaMismatch', error: expect.stringContaining('body.items[0].quantity: must be positive') },
      { error: 'failed' },
    ])
  }
})

it('lets a customer list responders, or choose one, only with observe', async () => {
  const { backend, ann } = await start()
  const { listener } = (await backend.respond('shop.buy', () => 1)) as unknown as { listener: number }
  const requester = Client.sessionOf(ann).requests
  const calls = [
    () => ann.responders('shop.buy'),
    () => ann.requestAll('shop.buy', 0, patient),
    () => requester.send(requester.prepare('request', 'shop.buy', 0, patient, undefined), patient.timeoutMs, listener),
  ]
  for (const call of calls) await expect(call()).rejects.toThrow(/observe/)
  await backend.admin.setUser('customer', { rights: { ...rights, observe: true } })
  for (const call of calls) await call()
})

it("shows a customer only a PermanentError's message of its job, with and without results", async () => {
  const { backend, ann } = await start()
  const orders = ann.queue('orders')
  await backend.queue('orders').consume(secretWorker)
  const ids = [(await orders.send('permanent')).id, (await orders.send('crash')).id]
  const shown = [{ error: 'sold out', errorName: 'PermanentError' }, { error: 'failed' }]
  for (const [i, id] of ids.entries()) {
    const seen = [await orders.result(id).catch(({ cause }) => cause), await Array.fromAsync(orders.watch(id))]
    expect(await orders.status(id)).toMatchObject(shown[i]!)
    expect(textOf([seen, await orders.status(id), await orders.job(id)])).not.toContain('secret')
    expect(textOf(await backend.queue('orders').status(id))).toContain('secretWorker')
  }
  await backend.queue('orders').declare({ results: null })
  for (const [i, id] of ids.entries()) {
    expect(await orders.status(id)).toMatchObject(shown[i]!)
    expect(textOf(await orders.status(id))).not.toContain('secret')
  }
})

it('shows a customer neither who holds its job, nor why that is retried', async () => {
  const { backend, ann } = await start()
  await backend.queue('orders').declare({ maxAttempts: 5 })
  const { id } = await ann.queue('orders').send(1)
  const [message] = await backend.queue('orders').receive({ waitMs: 30_000 })
  const seen = async (client: Client) => textOf(await client.queue('orders').get(id))
  expect([await seen(ann), await seen(backend)]).toEqual([
    expect.not.stringContaining('secret'),
    expect.stringContaining('secret-instance'),
  ])
  await message!.nack({ error: new Error('secret'), delayMs: 3_600_000 })
  expect(await ann.queue('orders').status(id)).toMatchObject({ state: 'delayed', error: 'failed' })
  expect([await seen(ann), await seen(backend)]).toEqual([
    expect.not.stringContaining('secret'),
    expect.stringContaining('secret'),
  ])
})

it("keeps a child's error from a customer whose own queue has the parent, but not the errors of that queue", async () => {
  const { backend, ann } = await start()
  const [parents, dead] = [ann.queue('cart.ann.parents'), ann.queue('cart.ann.dead')]
  await dead.declare()
  await parents.declare({ results, deadLetter: dead.name })
  await backend.queue('orders').consume(secretWorker)
  const flow = { queue: parents.name, body: 0, children: [{ queue: 'orders', body: 'crash' }] }
  const { id } = await backend.flow(flow)
  await expect(parents.result(id)).rejects.toThrow(/in the queue 'orders' has failed$/)
  await expect(backend.queue(parents.name).result(id)).rejects.toThrow('secret')
  const listed = [await dead.peek(), (await dead.list()).messages, [await dead.get(id)].flat()]
  const letters = [...listed.flat(), ...(await ann.find(id)).copies, ...(await dead.receive({ waitMs: 30_000 }))]
  expect(letters.map((letter) => letter!.deadLetters[0]!.errorName)).toEqual(Array(5).fill('ChildFailed'))
  expect(textOf([letters.map((letter) => letter!.deadLetters), await parents.jobs()])).not.toContain('secret')

  await ann.stream('cart.ann.log').declare({ retention: 'forever' })
  await parents.declare({ deadLetter: 'cart.ann.log' })
  await backend.flow(flow)
  for await (const { deadLetters } of ann.stream('cart.ann.log').read({ from: 'first' })) {
    expect(deadLetters).toMatchObject([{ errorName: 'ChildFailed' }])
    expect(textOf(deadLetters)).not.toContain('secret')
    break
  }

  const going = await backend.flow({ ...flow, onChildFailure: 'continue' })
  const [parent] = await parents.receive({ waitMs: 30_000 })
  expect(await parent!.childOutcomes!()).toMatchObject([{ reason: { cause: { message: 'failed' } } }])
  expect(textOf(await parent!.childOutcomes!())).not.toContain('secret')
  await parent!.reject({ error: new Error('its own error') })
  expect(await parents.status(going.id)).toMatchObject({ error: 'its own error', errorStack: expect.any(String) })
})
