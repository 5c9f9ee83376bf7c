import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'

const HOUR_MS = 3_600_000
let mesh: LoopbackMesh
let hosts: Client[]
const heard: unknown[] = []

// Two of four services are left. The others' responders remain registered, since their clients were not closed.
beforeAll(async () => {
  mesh = await LoopbackMesh.start(
    { leaderlessCloseMs: 1, drainMs: 0, sessionLeaseMs: HOUR_MS, electionTimeoutMs: 300 },
    4,
  )
  hosts = await Promise.all(mesh.ids.map((id) => mesh.node(id).connect({ logger: false, requestTimeoutMs: 30_000 })))
  for (const [i, host] of hosts.entries()) if (i > 0) await host.respond('price', () => i)
  await hosts[0]!.respond('own', () => 'own')
  await hosts[1]!.listen('news', ({ body }) => heard.push(body))
  await hosts[1]!.subscribe('orders.*', () => {}, { queue: 'orders' })
  await mesh.agreedState()
  const remotes = await Promise.all(
    ['n1', 'n2'].map((id) => connect(mesh.url(id), { logger: false, reconnect: false })),
  )
  const ended = remotes.map(async (remote) => {
    for await (const _ of remote.status());
  })
  await Promise.all([mesh.stopNode('n3'), mesh.stopNode('n4')])
  await Promise.all(ended)
})
afterAll(async () => {
  await Promise.all(hosts.map((host) => host.close({ timeoutMs: 1 })))
  await mesh.close()
})

it("a host's requests reach its own responders, and those of the nodes that are left", async () => {
  expect(await hosts[0]!.request('own', 0)).toMatchObject({ body: 'own' })
  const replies = await Promise.all(Array.from({ length: 6 }, () => hosts[0]!.request('price', 0)))
  expect(replies.map(({ body }) => body)).toEqual([1, 1, 1, 1, 1, 1])
})

it("a host's broadcasts reach the nodes that are left", async () => {
  await hosts[0]!.broadcast('news', 'hello')
  await eventually(() => heard.length > 0)
  expect(heard).toEqual(['hello'])
})

it('a publish fails at its deadline', async () => {
  await expect(hosts[0]!.publish('orders.new', 1, { timeoutMs: 10 })).rejects.toMatchObject({ code: 'NoQuorum' })
})

it('a request whose timeout passes while its host computes is not sent', async () => {
  const request = hosts[0]!.request('own', 0, { timeoutMs: 1 })
  for (const untilMs = performance.now() + 2; performance.now() < untilMs;);
  await expect(request).rejects.toMatchObject({ code: 'Timeout', outcome: 'not-applied' })
})

it('an idle host drains and closes without waiting for its timeouts', async () => {
  expect(await hosts[1]!.drain({ timeoutMs: HOUR_MS })).toEqual({ unfinished: 0 })
  await hosts[1]!.close({ timeoutMs: HOUR_MS })
})
