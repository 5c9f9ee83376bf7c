/** Tests how an operator finds single messages in the dashboard, and acts on them. */
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'
import { failAction, go, runAction, sees } from './actions.ts'
import { openDashboard } from './browser.ts'

const JOBS = 1_000_000
const BATCH = 5_000
const HOUR = 3_600_000

let mesh: LoopbackMesh
let url: string

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  url = mesh.url('n1')
})

afterAll(() => mesh.close())

const rowWith = (page: Page, text: string) => page.getByRole('row').filter({ hasText: text })

async function find(page: Page, id: string): Promise<void> {
  await page.getByLabel('Find a message by id').fill(id)
  await page.keyboard.press('Enter')
}

it('An operator finds one failed job among a million, reads its error, retries it, and cancels a delayed one', async () => {
  const client = await mesh.clientOf([url], { logger: false })
  const jobs = client.queue('jobs')
  await jobs.declare({ maxAttempts: 1 })
  const failed = await jobs.send({ invoice: 4711 }, { headers: { tenant: { region: 'eu' } } })
  const worker = await jobs.consume(function chargeCard() {
    throw new RangeError('the card has expired')
  })
  await eventually(async () => (await jobs.stats()).deadLettered === 1, { what: 'the job has failed' })
  await worker.close()
  for (let first = 0; first < JOBS; first += BATCH) {
    await jobs.sendBatch(Array.from({ length: BATCH }, (_, i) => ({ body: { job: first + i } })))
  }
  const last = await jobs.send('the last job')
  const kept = await jobs.send('a reminder', { delayMs: HOUR })
  const cancelled = await jobs.send('a newsletter', { delayMs: 2 * HOUR })

  const page = await openDashboard(url)
  await page.getByRole('table').getByRole('link', { name: 'jobs' }).click()
  await go(page, 'Dead 1')
  await rowWith(page, 'the card has expired').getByRole('link').click()
  await sees(page, /RangeError: the card has expired\s+at .*chargeCard/)
  await sees(page, '"invoice": 4711')
  await sees(page, '{"region":"eu"}')
  expect(await runAction(page, 'Retry')).toBe('The message is back in jobs.')
  await sees(page, 'ready in jobs')
  expect((await client.find(failed.id)).copies).toMatchObject([{ queue: 'jobs', state: 'waiting' }])

  await page.getByRole('link', { name: 'jobs' }).first().click()
  await go(page, 'Delayed 2')
  expect(await runAction(rowWith(page, 'a newsletter'), 'Remove')).toBe('The message is removed.')
  await rowWith(page, 'a newsletter').waitFor({ state: 'detached' })
  expect((await jobs.list({ state: 'delayed' })).messages.map(({ id }) => id)).toEqual([kept.id])
  expect(await jobs.stats({ consistent: true })).toMatchObject({ ready: JOBS + 2, delayed: 1 })

  await find(page, ` ${last.id} `)
  await sees(page, 'the last job')
  await find(page, cancelled.id)
  await sees(page, 'No queue has this message now.')
  await sees(page.locator('.timeline'), /^removed by/)
  await find(page, 'nonsense')
  await sees(page, "dedup id or key 'nonsense'")
  await jobs.delete()
})

it('A unique job shows the dedup id that it holds', async () => {
  const jobs = (await mesh.clientOf([url], { logger: false })).queue('exports')
  await jobs.declare()
  const { id } = await jobs.send('export', { dedupId: '<b>account-7', dedupUntil: 'ended' })
  const page = await openDashboard(url)
  await find(page, id)
  await sees(page, /Holds the dedup id\s*<b>account-7/)
  await jobs.delete()
})

it('The tabs page through messages, promote a delayed one, and stop the handler of one in flight', async () => {
  const client = await mesh.clientOf([url], { name: 'the-worker', logger: false })
  const queue = client.queue('paged')
  await queue.declare()
  await queue.sendBatch(Array.from({ length: 46 }, (_, i) => ({ body: `job-${i}.` })))
  const [held] = await queue.receive({ visibilityTimeoutMs: HOUR })
  await (await queue.receive())[0]!.nack({ delayMs: HOUR, error: 'the server is busy' })

  const page = await openDashboard(url, 'queues/paged')
  const shows = async (first: number, rows: number) => {
    await sees(page, `job-${first}.`)
    const bodies = Array.from({ length: rows }, (_, i) => `job-${first + i}.`)
    expect(await page.locator('.excerpt code').allInnerTexts()).toEqual(bodies)
  }
  await shows(2, 20)
  await go(page, 'Next')
  await shows(22, 20)
  await go(page, 'Next')
  await shows(42, 4)
  await go(page, '← Previous')
  await shows(22, 20)
  await page.reload()
  await shows(22, 20)

  await go(page, 'Delayed 1')
  expect(await runAction(rowWith(page, 'the server is busy'), 'Promote')).toBe('The message is due.')
  await sees(page, 'No messages are delayed.')
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 45, delayed: 0 })

  await go(page, 'In flight 1')
  const { signal } = held!
  await runAction(rowWith(page, 'with the-worker on n1'), 'Remove')
  await eventually(() => signal.aborted, { what: 'the handler is told to stop' })
})

it('Of two dead letters with one id, only the chosen one is removed or retried', async () => {
  const client = await mesh.clientOf([url])
  const names = ['left', 'middle', 'right']
  await client.queue('sides.dead').declare()
  for (const name of names) {
    await client.queue(name).declare({ deadLetter: 'sides.dead' })
    await client.queue(name).bind('sides')
  }
  const { id } = await client.publish('sides', 1)
  for (const name of names) await (await client.queue(name).receive())[0]!.reject({ error: `${name} is broken` })

  const page = await openDashboard(url, 'queues/sides.dead')
  await runAction(rowWith(page, 'middle is broken'), 'Remove')
  await rowWith(page, 'right is broken').getByRole('link').click()
  await sees(page.locator('pre.error'), 'right is broken')
  await runAction(page, 'Retry')
  const { copies } = await client.find(id)
  const places = copies.map(({ queue, deadLetters }) => `${deadLetters[0]!.queue} in ${queue}`)
  expect(places.sort()).toEqual(['left in sides.dead', 'right in right'])
})

it('A message is sent as it was typed, and mistakes are explained', async () => {
  const client = await mesh.clientOf([url])
  const queue = client.queue('typed')
  await queue.declare()
  await queue.bind('typed.*')

  const page = await openDashboard(url, 'queues')
  expect(await failAction(page, 'Publish message', { Topic: 'unbound', Body: '1' })).toMatch(/no queue/)
  expect(await failAction(page, 'Publish message', { Topic: 'typed.a', Body: '{' })).toMatch(/body is not valid JSON/)
  await runAction(page, 'Publish message', { Topic: 'typed.a', Body: 'plain', Format: 'Text', Priority: '9' })
  expect(await queue.peek()).toMatchObject([{ topic: 'typed.a', body: 'plain', priority: 9 }])

  await page.getByRole('link', { name: 'typed', exact: true }).click()
  const Body = '{"id":9007199254740993}'
  await runAction(page, 'Send message', { Body, Headers: 'X-Id: 3:4', Delay: '2', 'Unit of Delay': 'hours' })
  const [sent] = (await queue.list({ state: 'delayed' })).messages
  expect(new TextDecoder().decode(sent!.raw)).toBe(Body)
  expect(sent!.headers).toEqual({ 'X-Id': '3:4' })
  expect(Math.round((sent!.dueAt!.getTime() - sent!.timestamp.getTime()) / HOUR)).toBe(2)
  await go(page, 'Delayed 1')
  await sees(page, Body)
})
