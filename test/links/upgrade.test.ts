/** Links that were set up by the manual of release 0.4.0 keep copying. */
import { expect, it } from 'vitest'
import { Client } from '../../client/client.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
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
  startCluster,
  startPair,
  untilBodies,
  untilLink,
  untilMarkers,
} from './scene.ts'

async function startSecured(machineVersionMax: number): Promise<Cluster> {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['master'], machineVersionMax }, 1))
  const client = await mesh.client('n1', { token: 'master' })
  for (const name of ['s', 'audit']) await client.stream(name).declare({ retention: 'forever', bind: 't' })
  return { mesh, client }
}

async function logIn({ mesh, client }: Cluster, user: string, rights: object): Promise<Cluster> {
  const token = user.padEnd(40, 'x')
  await client.admin.setUser(user, { tokens: { main: token }, rights })
  return { mesh, client: await mesh.client('n1', { token }) }
}

async function allowUpgrade({ mesh }: Cluster): Promise<void> {
  await mesh.stopNode('n1')
  await (await mesh.startNode('n1', { machineVersionMax: MACHINE_VERSION })).ready()
}

async function upgrade({ mesh }: Cluster): Promise<void> {
  const url = `${mesh.url('n1').replace('ws', 'http')}/cluster/upgrade`
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }
  await expect.poll(async () => (await fetch(url, request)).ok, PATIENTLY).toBe(true)
}

it.each([6, 7])(
  'A runner needs permissions only for its own streams (source of machine version %i)',
  async (version) => {
    const [a, b] = await Promise.all([startSecured(version), startSecured(7)])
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
  },
)

it('The source compares only messages that the user may read, and does not tell which other streams exist', async () => {
  const a = await startSecured(7)
  await a.client.stream('unbound').declare({ retention: 'forever' })
  await append(a, 1)
  const { requests } = Client.sessionOf((await logIn(a, 'link', { read: ['s'] })).client)
  const { identity } = (await requests.query('stream', { name: 's' }, {})) as { identity: string }
  const ask = (name: string, other: string) =>
    requests.query(
      'sharedMessages',
      { name, cursor: { identity, offsets: [0], waitMs: 0 }, other: { name: other, id: 0 } },
      {},
    )
  expect(await ask('s', 'audit')).toEqual({ verdicts: [[0, 0, true]], isSameStream: false })
  for (const other of ['unbound', 'missing', ''])
    expect(await ask('s', other)).toEqual({ verdicts: [[0, 0, false]], isSameStream: false })
  await expect(ask('audit', 's')).rejects.toMatchObject({ code: 'Forbidden' })
})

it.each([6, 7])(
  'Overlapping sources lead into one stream, which gets each message once (machine version %i)',
  async (machineVersionMax) => {
    const [a, b] = await startPair({ machineVersionMax })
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
  },
)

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

it('Overlapping links of release 0.4.0 stop neither for the upgrade of their runners nor for that of their cluster', async () => {
  const [a, b] = await startPair({ machineVersionMax: 6 })
  await allowUpgrade(b)
  for (const options of [{ name: 'l' }, AUDIT]) {
    await create(a, b, options)
    await downgradeRecord(b, options.name)
  }
  await append(a, 1)
  const runner = run(a, b)
  await untilLink(b, { state: 'running', copied: 1 })
  await runner.close()
  await upgrade(b)
  await append(a, 2)
  run(a, b, AUDIT)
  await untilLink(b, { state: 'running', copied: 1, filtered: 1 }, 'audit')
  run(a, b)
  await untilLink(b, { state: 'running', copied: 1, filtered: 1 })
  await append(a, 3)
  for (const name of ['l', 'audit']) await untilLink(b, { copied: 2, lag: 0 }, name)
  for (const stream of ['s', 'audit']) expect(await bodiesIn(b, stream)).toEqual([1, 2, 3])
})

it('A runner sets its marker before its first batch after the upgrade of its destination', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster({}, { machineVersionMax: 6 })])
  await allowUpgrade(b)
  run(a, b)
  await append(a, 1)
  await untilLink(b, { copied: 1 })
  await untilMarkers(b, 0)
  await upgrade(b)
  await append(a, 2)
  await untilLink(b, { copied: 2 })
  expect(await b.client.store(LINKS_STORE).keys('meshmq.linked')).toHaveLength(1)
})
