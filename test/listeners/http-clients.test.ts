import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { backgroundClock } from '../../node/base/clock.ts'
import { HttpClients, type HttpClientsOptions } from '../../node/listeners/http-clients.ts'
import { connected } from '../client/support/scene.ts'

const ann = { name: 'ann', kind: 'user' } as const
const publisherOf = (connect: HttpClientsOptions['connect']) =>
  new HttpClients({ clock: backgroundClock, connect, hasMessageQuotas: () => false, connectionsMax: () => 100 })

it('connects for the first message, uses that client for all, and connects again after a failure', async () => {
  const { node, clock, client } = await connected({}, (node) => {
    node.auto.confirm = true
  })
  const answers = [Promise.reject(new Error('no leader')), Promise.resolve(client)]
  const publisher = publisherOf(() => answers.shift()!)
  await expect(publisher.publish('a', 1, {}, () => {}, ann)).rejects.toThrow('no leader')
  const published = Promise.all([
    publisher.publish('a', 1, { headers: { x: 'y' } }, () => {}, ann),
    publisher.publish('a', 2, {}, () => {}, ann),
  ])
  await clock.settle()
  expect(await published).toEqual([{ id: '0-4096-1' }, { id: '0-4096-2' }])
  expect(node.publishes).toMatchObject([{ bodies: [1, 2], headers: [{ x: 'y' }, undefined] }])
  expect(answers).toEqual([])
})

it('does not keep a node from stopping while it still connects', async () => {
  const publisher = publisherOf((signal) => {
    return new Promise<Client>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  })
  const published = publisher.publish('a', 1, {}, () => {}, ann).catch(() => 'failed')
  await publisher.close()
  expect(await published).toBe('failed')
})

it('checks the caller after the client has connected, and publishes nothing if the check fails', async () => {
  const events: string[] = []
  const publisher = publisherOf(async () => {
    await Promise.resolve()
    events.push('connected')
    return { publish: () => events.push('published') } as unknown as Client
  })
  const refuse = () => {
    events.push('checked')
    throw new Error('refused')
  }
  await expect(publisher.publish('a', 1, {}, refuse, ann)).rejects.toThrow('refused')
  expect(events).toEqual(['connected', 'checked'])
})

it('closes the client of a user with quotas when it is idle', async () => {
  const shared = await connected()
  const own = await connected({}, (node) => {
    node.auto.confirm = true
  })
  const connect: HttpClientsOptions['connect'] = async (_, user) => (user === ann ? own : shared).client
  const publisher = new HttpClients({
    clock: own.clock,
    connect,
    hasMessageQuotas: () => true,
    connectionsMax: () => 100,
  })
  const published = publisher.publish('a', 1, {}, () => {}, ann)
  await own.clock.settle()
  await published
  await own.clock.advance(10_100)
  const later = own.client.publish('a', 2).catch(({ code }) => code)
  await own.clock.settle()
  expect(await later).toBe('Closed')
})

it('keeps the clients of customers that have sent jobs for longer, up to a tenth of the connections', async () => {
  const scenes = await Promise.all(Array.from({ length: 5 }, () => connected()))
  const { clock } = scenes[0]!
  const clients = new HttpClients({
    clock,
    connect: async (_, user) => scenes[Number(user!.proof)]!.client,
    hasMessageQuotas: () => false,
    connectionsMax: (user) => (user === 'limited' ? 10 : 20),
  })
  const act = (i: number, name: string, sendsJob: boolean) =>
    clients.actAs({ name, kind: 'user', principal: `${name} sub=${i}`, proof: String(i) }, async () => {}, sendsJob)
  const closed = new Set<number>()
  for (const [i, { client }] of scenes.entries()) void Array.fromAsync(client.status()).then(() => closed.add(i))
  const closedAfter = async (ms: number) => {
    await clock.advance(ms)
    for (const scene of scenes) await scene.clock.advance(10)
    return [...closed].sort()
  }
  await act(0, 'limited', true)
  await act(1, 'limited', true)
  await act(2, 'customer', false)
  expect(await closedAfter(10_100)).toEqual([0, 2])
  await act(3, 'customer', true)
  await act(4, 'customer', true)
  expect(await closedAfter(10_100)).toEqual([0, 1, 2])
  expect(await closedAfter(580_000)).toEqual([0, 1, 2])
  expect(await closedAfter(10_000)).toEqual([0, 1, 2, 3, 4])
})

it('closes a client whose login is revoked, so that its calls end', async () => {
  const { node, clock, client } = await connected()
  const request = publisherOf(async () => client)
    .actAs(ann, (own) => own.request('a', 1, { timeoutMs: 3_600_000 }), false)
    .catch(({ code, outcome }) => [code, outcome])
  await clock.settle()
  node.socket.fault('Unauthorized', 'the token has changed')
  await clock.advance(100)
  expect(await Promise.race([request, 'pending'])).toEqual(['Closed', 'unknown'])
})
