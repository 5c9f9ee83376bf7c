/** A team finds and frees what fills its quota, with `meshmq usage` and `meshmq dlq purge` and in the SDK. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect, type UserChanges } from '../../client/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { runCli } from './run-cli.ts'

const COMMON = 'meshmq.dead-letters'
const tokenOf = (user: string) => `the-long-token-of-${user}`

let mesh: LoopbackMesh
let root: Client

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ tokens: [tokenOf('root')] }, 1)
  root = await connect(mesh.url('n1'), { token: tokenOf('root'), logger: false })
})

afterAll(async () => {
  await root?.close()
  await mesh?.close()
})

async function team(user: string, rights: UserChanges['rights'] = {}) {
  const [own, token] = [[`${user}.#`], tokenOf(user)]
  const quotas = { diskBytes: 2 ** 20, queuedMessages: 6_000 }
  await root.admin.setUser(user, {
    tokens: { main: token },
    rights: { queues: own, publish: own, subscribe: own, ...rights },
    quotas,
  })
  const client = closeAfterTest(await connect(mesh.url('n1'), { token, logger: false }))
  const environment = { MESHMQ_SERVERS: mesh.url('n1'), MESHMQ_TOKEN: token }
  return { client, cli: (line: string) => runCli(line.split(' '), { environment }) }
}

async function rejectAll(client: Client, queue: string): Promise<void> {
  for (let messages = await client.queue(queue).receive({ max: 1000 }); messages.length > 0;) {
    await Promise.all(messages.map((message) => message.reject({ error: `no use for ${message.id}` })))
    messages = await client.queue(queue).receive({ max: 1000 })
  }
}

const namesOf = async (client: Client, user?: string) =>
  (await client.usage({ user })).locations.map(({ kind, name }) => `${kind} ${name}`)

it('a publisher sees a subscriber’s backlog without its name, and does not pay for its dead letters', async () => {
  const [shop, reports] = [await team('shop'), await team('reports', { subscribe: ['shop.#'] })]
  await reports.client.queue('reports.feed').declare()
  await reports.client.queue('reports.feed').bind('shop.sold')
  await shop.client.stream('shop.audit').declare({ retention: { ageMs: 3_600_000 } })
  await shop.client.stream('shop.audit').append('shop.audit', 'opened')
  await shop.client.publish('shop.sold', new Uint8Array(600_000))
  await expect(shop.client.publish('shop.sold', new Uint8Array(600_000))).rejects.toThrow("'meshmq usage'")

  expect((await shop.cli('usage')).stdout).toMatch(
    /diskBytes +\S+KiB +1MiB.*queue +\(others\) +\S+KiB +1\nstream +shop.audit/s,
  )
  expect(await namesOf(root, 'shop')).toEqual(['queue reports.feed', 'stream shop.audit'])
  await expect(shop.client.usage({ user: 'reports' })).rejects.toMatchObject({ code: 'Forbidden' })
  await expect(root.usage()).rejects.toMatchObject({ code: 'Validation' })
  await expect(root.usage({ user: 'nobody' })).rejects.toMatchObject({ code: 'NotFound' })

  await rejectAll(reports.client, 'reports.feed')
  await root.queue('reports.feed').delete()
  expect([await namesOf(shop.client), await namesOf(reports.client)]).toEqual([
    ['stream shop.audit'],
    [`queue ${COMMON}`],
  ])
  const dead = shop.client.queue(COMMON)
  expect(await dead.purgeDeadLetters()).toBe(0)
  await expect(dead.purgeDeadLetters({ origin: 'reports.feed' })).rejects.toMatchObject({ code: 'Forbidden' })
  expect((await reports.cli('dlq purge')).stderr).toContain('--yes')
  expect(await reports.cli('dlq purge --yes')).toMatchObject({ code: 0, stdout: 'deleted 1 dead letter\n' })
  expect(await namesOf(reports.client)).toEqual([])
})

it('a purge deletes more dead letters than one command can, and skips those that the user may only read', async () => {
  const { client } = await team('bulk', { read: ['lent'] })
  for (const queue of ['bulk.jobs', 'lent']) await root.queue(queue).declare()
  await client.queue('bulk.jobs').sendBatch(Array.from({ length: 5_000 }, (_, body) => ({ body })))
  await root.queue('lent').send(1)
  for (const queue of ['bulk.jobs', 'lent']) await rejectAll(client, queue)
  expect(await client.queue(COMMON).purgeDeadLetters()).toBe(5_000)
  expect(await client.queue(COMMON).deadLetterCounts()).toEqual([{ queue: 'lent', reason: 'rejected', messages: 1 }])
})

it('a purge ends a failed flow', async () => {
  const { client, cli } = await team('tree')
  for (const queue of ['tree.root', 'tree.leaf']) await client.queue(queue).declare()
  const leaf = { queue: 'tree.leaf', body: 1 }
  await client.flow({ queue: 'tree.root', body: 0, children: [leaf, leaf] })
  await (await client.queue('tree.leaf').receive())[0]!.ack({ result: 'done' })
  await rejectAll(client, 'tree.leaf')
  expect(await namesOf(client)).toEqual([`queue ${COMMON}`, 'flows tree.root'])
  expect((await cli('dlq purge --yes --json')).stdout).toContain('2')
  expect((await client.usage()).quotas.map(({ used }) => used)).toEqual([0, 0])
})

it('a user can delete the dead letters of its subscriptions, whose queues no permission names', async () => {
  const { client } = await team('tap')
  const subscription = await client.subscribe('tap.seen', (message) => message.reject())
  await client.publish('tap.seen', 1)
  await eventually(async () => (await namesOf(client))[0] === `queue ${COMMON}`)
  await subscription.close()
  expect(await (await team('other')).client.queue(COMMON).purgeDeadLetters()).toBe(0)
  expect(await client.queue(COMMON).purgeDeadLetters()).toBe(1)
})
