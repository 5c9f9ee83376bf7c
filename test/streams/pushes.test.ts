/** The node pushes new pages to the readers at the end of a stream, and reads each page once for all of them. */
import { afterEach, expect, it, vi } from 'vitest'
import { Queries as ClientQueries, type PushedPage } from '../../client/connection/queries.ts'
import type { Client } from '../../client/index.ts'
import { Queries } from '../../node/gateway/queries/queries.ts'
import { PageAnswer } from '../../node/gateway/reads/page-answer.ts'
import { PAGE_BYTES_MAX } from '../../node/gateway/reads/partition-reader.ts'
import { ANSWERS_MAX } from '../../node/gateway/reads/shared-polls.ts'
import { StreamReads } from '../../node/gateway/reads/stream-reads.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { mostPerTurn } from '../support/most-per-turn.ts'

/** Readers ask for their first pages one by one. This is the time of that many empty polls. */
const BEGINNING_MS = 10_000

afterEach(() => void vi.restoreAllMocks())

async function start() {
  const mesh = closeAfterTest(await TestMesh.start())
  const client = await mesh.connect({ logger: false })
  const log = client.stream('log')
  await log.declare({ retention: 'forever', keys: true })
  const append = async (count: number, body: (i: number) => unknown = (i) => i) => {
    for (let i = 0; i < count; i++) {
      await log.append('t', body(i), { key: 'mine' })
      await mesh.advance(1)
    }
  }
  return { mesh, client, log, append }
}

function collect<T>(messages: AsyncIterable<T>) {
  const got: T[] = []
  const ended = (async () => {
    for await (const each of messages) got.push(each)
  })().catch((error: unknown) => error)
  return { got, ended }
}

function countPolls(): () => number {
  const answer = vi.spyOn(Queries.prototype, 'answer')
  return () => answer.mock.calls.filter(([, { what }]) => what === 'readStream').length
}

const numbers = (length: number) => Array.from({ length }, (_, i) => i)

it.each([undefined, 'mine'])('Live readers of the key %s share each page, and rarely ask for one', async (key) => {
  const { mesh, client, append } = await start()
  const readers = numbers(20).map(() => collect(client.stream('log').read({ key })))
  await mesh.advance(6 * BEGINNING_MS)
  const [polls, reads] = [countPolls(), vi.spyOn(StreamReads.prototype, 'read')]
  await append(2 * ANSWERS_MAX)
  for (const { got } of readers) expect(got.map(({ body }) => body)).toEqual(numbers(2 * ANSWERS_MAX))
  expect(polls()).toBe(2 * readers.length)
  expect(reads).toHaveBeenCalledTimes(2 * ANSWERS_MAX)
})

it('Watchers of a store share its pages, although they have begun at different times', async () => {
  const { mesh, client } = await start()
  const store = client.store('s')
  await store.declare()
  const watchers = []
  for (let i = 0; i < 5; i++) {
    watchers.push(collect(store.watch({ prefix: 'k' })))
    await store.set('k', -1)
    await mesh.advance(BEGINNING_MS)
  }
  const reads = vi.spyOn(StreamReads.prototype, 'read')
  for (const i of numbers(10)) await store.set('k', i).then(() => mesh.advance(1))
  for (const { got } of watchers) expect(got.slice(-10).map(({ value }) => value)).toEqual(numbers(10))
  expect(reads).toHaveBeenCalledTimes(10)
})

it('A crowd gets a page over several turns', async () => {
  const { mesh, client, log } = await start()
  const nexts = numbers(600).map(() => client.stream('log').read().next())
  await mesh.advance(1)
  const answers = vi.spyOn(PageAnswer.prototype, 'encode')
  const most = await mostPerTurn(
    () => answers.mock.calls.length,
    () => Promise.all([log.append('t', 'x'.repeat(64 * 1024)), ...nexts]),
  )
  expect(most).toBeLessThan(nexts.length / 4)
})

it('Pushed pages do not count toward the quota of a customer', async () => {
  const { mesh, client, append } = await start()
  await client.admin.setUser('page', { rights: { read: ['#key:log/mine'] }, quotas: { messagesPerSecond: 2 } })
  const page: Client = await mesh.connect({ user: 'page', logger: false })
  const { got } = collect(page.stream('log').read({ key: 'mine' }))
  await mesh.advance(6 * BEGINNING_MS)
  await append(30)
  expect(got.map(({ body }) => body)).toEqual(numbers(30))
})

it('A reader that has lost its permission gets no further page', async () => {
  const { mesh, client, append } = await start()
  await client.admin.setUser('page', { rights: { read: ['log'] } })
  const page = await mesh.connect({ user: 'page', logger: false })
  const { got, ended } = collect(page.stream('log').read())
  await mesh.advance(BEGINNING_MS)
  await append(3)
  await client.admin.setUser('page', { rights: { read: ['other'] } })
  await append(3)
  expect(await ended).toMatchObject({ code: 'Forbidden' })
  expect(got).toHaveLength(3)
})

it('A reader fails if its stream is deleted between two pushed pages', async () => {
  const { mesh, log, append } = await start()
  const { ended } = collect(log.read())
  await mesh.advance(BEGINNING_MS)
  await append(3)
  await log.delete()
  expect(await ended).toMatchObject({ code: 'NotFound' })
})

it.each([
  [10, ANSWERS_MAX],
  [PAGE_BYTES_MAX / 4, 4],
])('With messages of %i bytes, a program that takes none is sent %i pages, and misses nothing', async (bytes, most) => {
  const { mesh, log, append } = await start()
  const reader = log.read()
  const first = reader.next()
  await mesh.advance(BEGINNING_MS)
  const answers = vi.spyOn(PageAnswer.prototype, 'encode')
  await append(most + 10, () => 'x'.repeat(bytes))
  expect(answers).toHaveBeenCalledTimes(most)
  expect((await first).value?.offset).toBe(0)
  for (let offset = 1; offset < most + 10; offset++) expect((await reader.next()).value?.offset).toBe(offset)
})

it('After a reconnect, a query that has had its answer is not sent again, and its next page is given up', async () => {
  const clock = new ManualClock()
  const now = () => clock.now()
  const problem = () => expect.unreachable()
  const queries = new ClientQueries({ clock, scheduleFlush: now, scheduleCall: now, problem }, 5_000)
  const asking = queries.ask('readStream', { name: 'log', cursor: { identity: '', offsets: [0], waitMs: 1 } })
  queries.flush(() => {})
  queries.answered({ id: 1, value: { offsets: [0], pushesNext: true } })
  queries.answered({ id: 1, value: { offsets: [1], pushesNext: true } })
  queries.attached()
  queries.flush(() => expect.unreachable())
  const second = await ((await asking) as PushedPage).next
  expect(second?.offsets).toEqual([1])
  expect(await second!.next).toBeUndefined()
})
