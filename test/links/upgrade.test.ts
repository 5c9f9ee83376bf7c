/** Links whose source streams hold the same messages. */
import { expect, it } from 'vitest'
import { Client } from '../../client/client.ts'
import { LINKS_STORE } from '../../wire/model/links/link.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import {
  AUDIT,
  append,
  bodiesIn,
  type Cluster,
  create,
  downgradeRecord,
  PATIENTLY,
  run,
  startPair,
  untilBodies,
  untilLink,
} from './scene.ts'

async function startSecured(): Promise<Cluster> {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['master'] }, 1))
  const client = await mesh.client('n1', { token: 'master' })
  for (const name of ['s', 'audit']) await client.stream(name).declare({ retention: 'forever', bind: 't' })
  return { mesh, client }
}

async function logIn({ mesh, client }: Cluster, user: string, rights: object): Promise<Cluster> {
  const token = user.padEnd(40, 'x')
  await client.admin.setUser(user, { tokens: { main: token }, rights })
  return { mesh, client: await mesh.client('n1', { token }) }
}

it('A runner needs permissions only for its own streams', async () => {
  const [a, b] = await Promise.all([startSecured(), startSecured()])
  for (const { client } of [a, b]) await client.stream('s').bind('u')
  await b.client.stream('audit').bind('u')
  for (const stream of ['s', 'audit']) {
    const from = await logIn(a, stream, { read: [stream] })
    const to = await logIn(b, stream, { queues: [stream, LINKS_STORE], publish: ['t', 'u'] })
    await create(from, to, { name: stream, stream })
    run(from, to, { name: stream, stream })
  }
  await a.client.publish('t', 'in both')
  await untilLink(b, { copied: 1 }, 'audit')
  await a.client.publish('u', 'only in s')
  await untilLink(b, { copied: 2 }, 's')
  for (const stream of ['s', 'audit']) expect(await bodiesIn(b, stream)).toEqual(['in both', 'only in s'])
})

it('The source compares only messages that the user may read, and does not tell which other streams exist', async () => {
  const a = await startSecured()
  await a.client.stream('unbound').declare({ retention: 'forever' })
  await append(a, 1)
  const { queries } = Client.sessionOf((await logIn(a, 'link', { read: ['s'] })).client)
  const { identity } = (await queries.ask('stream', { name: 's' }, {})) as { identity: string }
  const ask = (name: string, other: string) =>
    queries.ask(
      'sharedMessages',
      { name, cursor: { identity, offsets: [0], waitMs: 0 }, other: { name: other, id: 0 } },
      {},
    )
  expect(await ask('s', 'audit')).toEqual({ verdicts: [[0, 0, true]], isSameStream: false })
  for (const other of ['unbound', 'missing', ''])
    expect(await ask('s', other)).toEqual({ verdicts: [[0, 0, false]], isSameStream: false })
  await expect(ask('audit', 's')).rejects.toMatchObject({ code: 'Forbidden' })
})

it('Overlapping sources lead into one stream, which gets each message once', async () => {
  const [a, b] = await startPair()
  await b.client.stream('audit').delete()
  await a.client.stream('audit').bind('u')
  await append(a, 'before')
  run(a, b)
  await untilBodies(b, ['before'])
  run(a, b, { ...AUDIT, into: 's' })
  const expected = ['before', 'equal', 'equal', ...Array.from({ length: 20 }, (_, i) => `shared ${i}`), 'audit']
  for (const body of expected.slice(1)) await a.client.publish(body === 'audit' ? 'u' : 't', body)
  const passed = async () => (await b.client.admin.links()).map(({ copied, filtered }) => copied + filtered).sort()
  await expect.poll(passed, PATIENTLY).toEqual([23, 24])
  expect(await bodiesIn(b)).toEqual(expected)
})

it('A new link into the same stream is noticed by a runner that has just listed the links', async () => {
  const [a, b] = await startPair()
  await b.client.stream('audit').unbind('t')
  // With many links, a runner reuses its list for long.
  await create(a, b)
  const store = b.client.store<object>(LINKS_STORE)
  const { value } = (await store.get('l'))!
  await Promise.all(
    Array.from({ length: 100 }, (_, i) => store.set(`old${i}`, { ...value, into: 'x', isRemoved: true })),
  )
  run(a, b)
  await append(a, 1)
  await untilLink(b, { copied: 1 })
  run(a, b, { ...AUDIT, into: 's' })
  await untilLink(b, { filtered: 1 }, 'audit')
  const bodies = Array.from({ length: 20 }, (_, i) => i + 2)
  for (const body of bodies) await append(a, body)
  const passed = async () => (await b.client.admin.links()).map(({ copied, filtered }) => copied + filtered)
  await expect.poll(passed, PATIENTLY).toEqual([21, 21])
  expect(await bodiesIn(b)).toEqual([1, ...bodies])
})

it('Overlapping links with records of release 0.4.0, which have no markers, go on without duplicates', async () => {
  const [a, b] = await startPair()
  for (const options of [{ name: 'l' }, AUDIT]) {
    await create(a, b, options)
    await downgradeRecord(b, options.name)
  }
  const store = b.client.store(LINKS_STORE)
  for (const marker of await store.keys('meshmq.linked')) await store.delete(marker)
  await append(a, 1)
  const runner = run(a, b)
  await untilLink(b, { state: 'running', copied: 1 })
  await runner.close()
  await append(a, 2)
  run(a, b, AUDIT)
  await untilLink(b, { state: 'running', copied: 1, filtered: 1 }, 'audit')
  run(a, b)
  await untilLink(b, { state: 'running', copied: 2, filtered: 0 })
  await append(a, 3)
  await untilLink(b, { copied: 3, lag: 0 })
  await untilLink(b, { copied: 2, lag: 0 }, 'audit')
  for (const stream of ['s', 'audit']) expect(await bodiesIn(b, stream)).toEqual([1, 2, 3])
})
