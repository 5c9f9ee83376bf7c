/** Tests that pages show what the clients of each protocol see, and that they round no setting. */

import type { Message } from 'kafkajs'
import { expect, it } from 'vitest'
import { RawClient } from '../../client/raw/index.ts'
import { connected, KAFKA, kafkaJsOf } from '../adapters/kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../adapters/redis/cluster.ts'
import { runCli } from '../cli/run-cli.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { go, sees, visit } from './actions.ts'
import { logIn, openDashboard } from './browser.ts'

async function start(options = {}) {
  const mesh = closeAfterTest(await LoopbackMesh.start(options, 1))
  return { mesh, client: await mesh.client('n1'), page: await openDashboard(mesh.url('n1'), '', { timezoneId: 'UTC' }) }
}

it('A schedule, a timed pause and a finished job are shown as they are', async () => {
  const { client, page } = await start()
  const jobs = client.queue('jobs')
  await jobs.declare({ results: { ttlMs: 3_600_000 } })
  const body = new TextEncoder().encode('12345678901234567890')
  await client.schedule('often', { everyMs: 630_000 }, { queue: 'jobs', body, contentType: 'application/json' })
  await visit(page, 'schedules/often')
  await sees(page, 'every 10 min 30 s')
  await sees(page, '12345678901234567890')
  const { id } = await jobs.send(1)
  await (await jobs.receive())[0]!.ack({ result: 'rendered' })
  await visit(page, `messages/${id}`)
  await page.getByRole('row', { name: /completed rendered/ }).waitFor()
  await jobs.declare({ maxBytes: 1, overflow: 'reject' })
  await jobs.pause({ forMs: 3_600_000 })
  await client.admin.protect('jobs')
  await visit(page, 'queues/jobs')
  await sees(page, /^paused until \d/)
  await sees(page, /^up to 1 byte$/)
  await sees(page, 'The protected pattern jobs keeps it')
})

it("Kafka's records keep their timestamps, keys and headers, and a search runs again", async () => {
  const { mesh, page } = await start(KAFKA)
  const kafka = kafkaJsOf(mesh)
  await (await connected(kafka.admin())).createTopics({ topics: [{ topic: 'clicks', numPartitions: 1 }] })
  const producer = await connected(kafka.producer())
  const send = (key: Buffer | string, more = {}) =>
    producer.send({ topic: 'clicks', messages: [{ key, value: 'v', ...more }] })
  await send(Buffer.of(0, 0, 18, 103), { timestamp: '1500000000000', headers: { hop: ['first', 'second'] } })
  await send('long'.repeat(100))
  await visit(page, 'streams/clicks')
  await page.getByRole('link', { name: 'long'.repeat(100) }).waitFor()
  const row = page.getByRole('row', { name: /^0 4711/ })
  await row.locator('summary').click()
  await sees(row, '2017-07-14 02:40:00.000')
  expect(await row.locator('dl').last().locator('dd').allInnerTexts()).toEqual(['first', 'second'])
  await visit(page, 'streams/clicks?tab=search&key=4711')
  await sees(page, 'Found 1 in 2 messages.')
  await send(Buffer.of(0, 0, 18, 103))
  await page.getByRole('button', { name: 'Search' }).click()
  await sees(page, 'Found 2 in 3 messages.')
})

it('A Kafka group without a commit has an unknown lag, and its seek sees the members leave', async () => {
  const { client, page } = await start()
  const [orders, raw] = [client.stream('orders'), RawClient.of(client)]
  await orders.declare({ retention: 'forever' })
  await Promise.all(Array.from({ length: 9 }, (_, n) => orders.append('new', n)))
  const offsets = [{ stream: 'orders', partition: 0, offset: 6, metadata: '' }]
  await raw.command({ type: 'commitOffsets', group: 'audit', member: '', generation: -1, offsets })
  const member = {
    group: 'billing',
    member: 'm',
    client: 'c',
    host: '::1',
    sessionTimeoutMs: 3_600_000,
    rebalanceTimeoutMs: 3_600_000,
  }
  const subscription = { topics: ['orders'], regex: '', matches: [] }
  await raw.command({ type: 'reconcileGroupMember', ...member, subscription, epoch: 0 })
  await go(page, 'Groups')
  await sees(page.locator('tbody tr').first(), 'unknown, up to 9')
  await raw.command({ type: 'reconcileGroupMember', ...member, group: 'audit', subscription, epoch: 0 })
  await page.getByRole('link', { name: 'audit' }).click()
  await page.getByRole('button', { name: 'Seek' }).click()
  await sees(page, 'Stop its consumers')
  await raw.command({ type: 'leaveConsumerGroup', group: 'audit', member: 'm' })
  await page.getByText('Stop its consumers').waitFor({ state: 'detached' })
})

it("Redis's names, lists and entry ids are shown as its clients know them", async () => {
  const { mesh, page } = await start(REDIS_PORT)
  const redis = redisAt(mesh)
  await redis.lpush('list', 'a', 'b', 'c')
  await redis.client('SETNAME', 'Mailer-7')
  await visit(page, 'connections?search=mailer')
  await sees(page, 'redis Mailer-7')
  await visit(page, 'queues/list')
  await sees(page, 'as LRANGE lists them')
  expect(await page.locator('.excerpt code').allInnerTexts()).toEqual(await redis.lrange('list', 0, -1))

  await redis.eval("for i = 1, 70 do redis.call('XADD', 'memory', i .. '-5', 'n', i) end", 0)
  await Promise.all(Array.from({ length: 70 }, (_, i) => redis.xadd('disk', `${i + 1}-5`, 'n', i + 1)))
  for (const stream of ['memory', 'disk']) {
    await redis.xgroup('CREATE', stream, 'workers', '29-5')
    await redis.xreadgroup('GROUP', 'workers', 'w', 'COUNT', 1, 'STREAMS', stream, '>')
    await visit(page, `groups/workers?stream=${stream}`)
    await page.getByRole('link', { name: '30-5' }).click()
    await page.getByRole('heading', { name: stream }).waitFor()
    await sees(page.locator(':is(.elements, .of-stream) tbody tr').first(), /^30-5$/)
  }
  await go(page, 'Groups')
  await page.getByRole('link', { name: 'memory' }).click()
  await sees(page, 'n: 1')
  await visit(page, 'streams/meshmq.keys')
  await page.getByRole('heading', { name: 'Values' }).waitFor()
  expect(await page.getByRole('button', { name: 'Delete stream' }).count()).toBe(0)
})

it("A key's page forgets its value when the user may no longer read it", async () => {
  const password = 'a-token-that-nobody-guesses-in-time'
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, tokens: [password] }, 1))
  const { admin } = await mesh.client('n1', { token: password })
  await admin.setUser('ann', { password, rights: { read: ['#'] } })
  await redisAt(mesh, 'n1', { password }).set('salary', 'confidential')
  const page = await openDashboard(mesh.url('n1'), 'redis/salary')
  await logIn(page, 'ann', password)
  await sees(page, 'confidential')
  await admin.setUser('ann', { denied: { read: ['salary'] } })
  await page.getByRole('alert').waitFor()
  expect(await page.getByText('confidential').count()).toBe(0)
})

async function withTopic(topic: string, numPartitions = 1) {
  const started = await start(KAFKA)
  const kafka = kafkaJsOf(started.mesh)
  await (await connected(kafka.admin())).createTopics({ topics: [{ topic, numPartitions }] })
  const producer = await connected(kafka.producer())
  return { ...started, send: (messages: Message[]) => producer.send({ topic, messages }) }
}

it('A search finds text that JSON has escaped', async () => {
  const { page, send } = await withTopic('events')
  const python = String.raw`{"city": "M\u00dcNCHEN", "mood": "\ud83d\ude00"}`
  await send([
    { value: python },
    { value: JSON.stringify({ envelope: python }) },
    { value: String.raw`{"url":"https:\/\/a.example\/x","file":"C:\\temp\\new"}` },
    { value: '{"city":"München"}', headers: { 'content-type': 'application/json' } },
    { value: String.raw`{"id":12345678901234567890,"land":"\u4e2d"}`, headers: { 'content-type': 'application/json' } },
    { value: String.raw`\u12 \x`, headers: { trace: String.raw`"\u4e2d"` } },
  ])
  for (const [search, found] of [
    ['münchen', 3],
    ['😀', 2],
    ['"city":"München"', 3],
    ['https://a.example/x', 1],
    [String.raw`M\u00fcnchen`, 3],
    ['C:\\temp\\', 1],
    ['中', 2],
    ['Köln', 0],
  ] as const) {
    await visit(page, `streams/events?${new URLSearchParams({ search })}`)
    await sees(page, `Found ${found} in 6 messages. The search has reached the end.`)
  }
})

it("A jump to a time uses Kafka's timestamps, in each partition", async () => {
  const { page, send } = await withTopic('backfill', 2)
  const record = (partition: number, minute: number) => ({
    partition,
    value: `${partition} at ${minute}`,
    timestamp: `${Date.UTC(2020, 0, 1, 0, minute)}`,
  })
  await send(Array.from({ length: 100 }, (_, minute) => record(0, minute)))
  await send([100, 101, 102, 5].map((minute) => record(0, minute)))
  await send([1, 2].map((minute) => record(1, minute)))
  await visit(page, 'streams/backfill?time=2020-01-01T01:41:00Z')
  await sees(page, 'Kafka: 2020-01-01 01:41:00.000')
  const time = page.getByText('Kafka: 2020-01-01 01:41:00.000')
  expect(await time.evaluate(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)).toBe(0)
  expect(await page.locator('summary code').allInnerTexts()).toContain('0 at 100')
  expect(await page.locator('tr[aria-current]:first-child summary code').innerText()).toBe('0 at 101')
  await visit(page, 'streams/backfill?partition=1&time=2020-01-01T00:02:00Z')
  await sees(page, '1 at 2')
  expect(await page.locator('summary code').allInnerTexts()).toEqual(['1 at 2', '1 at 1'])
})

it("Kafka's tombstones differ from the text null, also in the SDK and the CLI", async () => {
  const { mesh, client, page, send } = await withTopic('users')
  const headers = { 'content-type': 'application/json' }
  await send([null, 'null', ''].flatMap((value) => [{ value }, { value, headers }]))
  const marks = []
  for await (const { kafka } of client.stream('users').read({ from: 'first', follow: false }))
    marks.push(kafka?.isTombstone)
  expect(marks).toEqual([true, true, undefined, undefined, undefined, undefined])
  await visit(page, 'streams/users')
  await page.locator('summary').last().click()
  await sees(page.locator('details pre'), '(tombstone)')
  expect((await page.locator('summary code').allInnerTexts()).slice(2)).toEqual([
    'null',
    'null',
    '(tombstone)',
    '(tombstone)',
  ])
  const { stdout } = await runCli(['stream', 'read', 'users', '--from', 'first'], {
    environment: { MESHMQ_SERVERS: mesh.url('n1') },
  })
  expect(stdout).toContain('0:1 users (tombstone)\n0:2 users null\n')
})

it("The overview's totals are as current as its table", async () => {
  const { client, page } = await start()
  const jobs = client.queue('jobs')
  await jobs.declare()
  for (const ready of [1, 2, 3]) {
    await jobs.send(ready)
    await page.getByRole('row', { name: new RegExp(`^jobs ${ready}`) }).waitFor()
    expect(await page.locator('.stats dd').first().innerText()).toBe(`${ready}`)
  }
})

it('A pending id whose entry is gone says so', async () => {
  const { mesh, page } = await start(REDIS_PORT)
  const redis = redisAt(mesh)
  await redis.eval("for i = 1, 4 do redis.call('XADD', 'memory', i .. '-0', 'n', i) end", 0)
  for (const n of [1, 2, 3, 4]) await redis.xadd('disk', `${n}-0`, 'n', n)
  for (const [path, name] of [
    ['streams', 'disk'],
    ['redis', 'memory'],
  ] as const) {
    await redis.xtrim(name, 'MAXLEN', 3)
    await redis.xdel(name, '3-0')
    for (const entry of ['1-0', '3-0', '9-0']) {
      await visit(page, `${path}/${name}?entry=${entry}`)
      await sees(page, `the entry ${entry} is no longer in the stream`)
    }
  }
})

it("A group's message has the key, the timestamp and all headers of its Kafka record, also in the CLI", async () => {
  const { mesh, client, page, send } = await withTopic('clicks')
  await send([{ key: Buffer.of(0, 0, 255, 1), value: 'v', timestamp: '1500000000000', headers: { hop: ['a', 'b'] } }])
  const group = client.stream('clicks').group('g')
  await group.declare()
  const { id } = (await group.receive({ waitMs: 15_000 }))[0]!
  await visit(page, `messages/${id}`)
  await sees(page, '65281, as 4 bytes: 00 00 ff 01')
  await sees(page, '14 Jul 2017')
  expect(await page.locator('dl').last().locator('dd').allInnerTexts()).toEqual(['a', 'b'])
  const { stdout } = await runCli(['message', 'show', 'clicks.g', id, '-s', mesh.url('n1')])
  expect(stdout).toMatch(/kafkaTimestamp +2017-07-14.*key +65281, as .*hop: a\nheader +hop: b\n/s)
})

it('A Kafka key that reads like text is found by its number, and a timestamp of -1 is none', async () => {
  const { page, send } = await withTopic('clicks')
  await send([{ key: 'ABCD', value: 'v', timestamp: '-1' }])
  await visit(page, 'streams/clicks?key=1094861636')
  await sees(page, 'Found 1 in 1 message.')
  expect(await page.getByRole('row', { name: /ABCD/ }).innerText()).not.toContain('1969')
})

it('A user who may only observe is told that a job has a result', async () => {
  const password = 'a-token-that-nobody-guesses-in-time'
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [password] }, 1))
  const client = await mesh.client('n1', { token: password })
  await client.admin.setUser('ann', { password, rights: { observe: true } })
  const jobs = client.queue('jobs')
  await jobs.declare({ results: { ttlMs: 3_600_000 } })
  const { id } = await jobs.send(1)
  await (await jobs.receive())[0]!.ack({ result: 'confidential' })
  const page = await openDashboard(mesh.url('n1'), `messages/${id}`)
  await logIn(page, 'ann', password)
  await sees(page, 'Result in jobs')
  expect(await page.getByRole('main').innerText()).not.toMatch(/confidential|expired/)
})

it('The names of limits stay on one line', async () => {
  const { page } = await start()
  await go(page, 'Limits')
  await sees(page, 'redisGroups')
  const lines = await page.locator('tbody td:first-child').evaluateAll((cells) =>
    cells.map((cell) => {
      const range = document.createRange()
      range.selectNodeContents(cell)
      return range.getClientRects().length
    }),
  )
  expect(new Set(lines)).toEqual(new Set([1]))
})

it('Stalled Kafka groups are sorted by their highest possible lag, and an unknown one is a lower bound', async () => {
  const { client, page } = await start()
  const [orders, raw] = [client.stream('orders'), RawClient.of(client)]
  await orders.declare({ retention: 'forever', partitions: 2 })
  await Promise.all(Array.from({ length: 40 }, (_, n) => orders.append('new', n, { key: `${n}` })))
  const { partitions } = await orders.stats({ consistent: true })
  for (const [group, lags] of [
    ['known', [2, 0]],
    ['unknown', [1]],
  ] as const) {
    const offsets = lags.map((lag, partition) => ({
      stream: 'orders',
      partition,
      offset: partitions[partition]!.next - lag,
      metadata: '',
    }))
    await raw.command({ type: 'commitOffsets', group, member: '', generation: -1, offsets })
  }
  await visit(page, '?stalledMs=0')
  await sees(page, '2 messages behind')
  expect(await page.locator('.problems li').first().innerText()).toContain('At least 1 message behind')
})

it('A page follows an address that changes while it starts', async () => {
  const { page } = await start()
  await page.addInitScript(() => {
    const observer = new MutationObserver(() => {
      if (document.querySelector('.layout') === null) return
      observer.disconnect()
      history.replaceState(null, '', '#/limits')
      dispatchEvent(new Event('hashchange'))
    })
    observer.observe(document, { childList: true, subtree: true })
  })
  await page.reload()
  await page.getByRole('heading', { name: 'Limits' }).waitFor()
})
