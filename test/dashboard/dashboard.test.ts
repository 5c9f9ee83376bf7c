/** Tests the dashboard in Chromium, on real nodes, as an operator uses it. */
import type { Locator } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect, PermanentError } from '../../client/index.ts'
import { RawClient } from '../../client/raw/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'
import { go, sees } from './actions.ts'
import { openDashboard } from './browser.ts'

const LONG = 'a-word-that-does-not-end-'.repeat(8)

let mesh: LoopbackMesh
let url: string

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
  url = mesh.url('n1')
})

afterAll(() => mesh.close())

it('An operator finds a failed message among the dead letters, and redrives it', async () => {
  const client = await mesh.clientOf([url], { logger: false })
  const mail = client.queue('mail')
  await mail.declare()
  await mail.bind('orders.created')
  const handled: unknown[] = []
  let isBroken = true
  await mail.consume((message) => {
    if (isBroken) throw new PermanentError('the printer is on fire')
    handled.push(message.body)
  })
  await client.publish('orders.created', { order: 4711 })

  const page = await openDashboard(url)
  await page.getByRole('link', { name: 'Dead letters' }).click()
  await sees(page, 'the printer is on fire')
  await sees(page, '{"order":4711}')
  isBroken = false
  await page.getByRole('button', { name: 'Redrive', exact: true }).first().click()
  await sees(page, 'Moves all these dead letters of mail (1 at present) back to the queue.')
  expect(handled).toEqual([])
  await page.getByRole('dialog').getByRole('button', { name: 'Redrive' }).click()
  await sees(page, '1 message redriven.')
  await eventually(() => handled.length > 0, { what: 'the message is handled' })
  expect(handled).toEqual([{ order: 4711 }])
  await page.getByRole('dialog').getByRole('button', { name: 'Close' }).click()
  await sees(page, 'There are no dead letters.')
})

it('Dead letters in a queue of their own are on the page of dead letters too', async () => {
  const client = await mesh.clientOf([url])
  const scans = client.queue('scans')
  await client.queue('scans.dead').declare()
  await scans.declare({ deadLetter: 'scans.dead' })
  await scans.send(1)
  await (await scans.receive())[0]!.reject({ error: 'the glass is dirty' })

  const page = await openDashboard(url, 'dead-letters')
  await sees(page, 'the glass is dirty')
  await page.getByRole('link', { name: 'scans.dead' }).waitFor()
  await page.getByRole('button', { name: 'Redrive', exact: true }).first().click()
  await page.getByRole('dialog').getByRole('button', { name: 'Redrive' }).click()
  await sees(page, '1 message redriven.')
  expect(await scans.stats({ consistent: true })).toMatchObject({ ready: 1 })
})

it('Names, bodies and errors that look like HTML stay text', async () => {
  const html = '<img/src=x/onerror=alert(1)>'
  const client = await mesh.clientOf([url], { name: html, logger: false })
  const queue = client.queue(html)
  await queue.declare()
  await queue.bind(`pages.${html}`)
  await client.queue(`from.${html}`).declare({ deadLetter: html })
  const element = { type: 'img', props: {} } as unknown as string
  await client.queue(`from.${html}`).send(html, { headers: { [html]: html, element }, correlationId: element })
  const [message] = await client.queue(`from.${html}`).receive()
  await message!.reject({ error: html })
  await client.schedule(html, { cron: '@yearly' }, { queue: html, body: html })

  const page = await openDashboard(url, 'queues')
  await page.getByRole('link', { name: html, exact: true }).click()
  await page.getByRole('heading', { level: 1, name: html }).waitFor()
  const isText = async (shown: Locator) => {
    await shown.first().waitFor()
    expect(await page.locator('img').count()).toBe(0)
  }
  await isText(page.locator('.excerpt', { hasText: html }))
  await page.getByRole('link', { name: message!.id }).click()
  await isText(page.locator('pre.error', { hasText: html }))
  expect(await page.getByRole('definition').getByText('{"type":"img","props":{}}').count()).toBe(2)
  for (const name of ['Connections', 'Schedules']) {
    await go(page, name)
    await page.getByRole('heading', { level: 1, name }).waitFor()
    await isText(page.getByRole('cell', { name: html }))
  }
})

it('A message that cannot be decoded does not hide the others', async () => {
  const client = await mesh.clientOf([url])
  await client.queue('mixed').declare()
  const { id } = await RawClient.of(client).send('#mixed', Uint8Array.of(1, 255, 255, 0, 0))
  await client.queue('mixed').send(new TextEncoder().encode('bytes that are text'))
  await client.queue('mixed').send(Uint8Array.of(0, 255))

  const page = await openDashboard(url, 'queues/mixed')
  for (const text of ['cannot be decoded', 'bytes that are text', '2 bytes: 00 ff']) await sees(page, text)
  await page.getByRole('link', { name: id }).click()
  await sees(page.getByRole('alert'), 'cannot be decoded')
})

it('A queue is purged only after a confirmation, and the keyboard is enough for that', async () => {
  const client = await mesh.clientOf([url])
  const queue = client.queue('purged')
  await queue.declare()
  for (let i = 0; i < 3; i++) await queue.send(i)

  const page = await openDashboard(url, 'queues/purged')
  const purge = page.getByRole('button', { name: 'Purge' })
  await purge.focus()
  await page.keyboard.press('Enter')
  await sees(page, 'Permanently deletes 3 messages in purged.')
  await page.keyboard.press('Escape')
  await page.getByRole('dialog').waitFor({ state: 'hidden' })
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 3 })
  await page.keyboard.press('Enter')
  await page.getByRole('dialog').waitFor()
  // Enter alone cancels.
  await page.keyboard.press('Enter')
  await page.getByRole('dialog').waitFor({ state: 'hidden' })
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 3 })
  await page.keyboard.press('Enter')
  await page.getByRole('dialog').waitFor()
  await page.keyboard.press('Shift+Tab')
  await page.keyboard.press('Enter')
  await sees(page, '3 messages deleted.')
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 0 })
})

it('A dialog opens even if the previous one has not yet reported that it is closed', async () => {
  await (await mesh.clientOf([url])).queue('reopened').declare()
  const page = await openDashboard(url, 'queues/reopened')
  await page.getByRole('button', { name: 'Purge' }).click()
  await page.getByRole('dialog').waitFor()
  await page.getByRole('button', { name: 'Pause' }).evaluate(async (button) => {
    const dialog = button.ownerDocument.querySelector('dialog')!
    dialog.close()
    button.dispatchEvent(new Event('click'))
    await new Promise((resolve) => dialog.addEventListener('close', resolve))
  })
  expect(await page.getByRole('dialog', { name: 'Pause' }).isVisible()).toBe(true)
})

it('A queue is paused, resumed, and its messages are moved', async () => {
  const client = await mesh.clientOf([url])
  for (const name of ['from', 'to']) await client.queue(name).declare()
  await client.queue('from').send('moved')

  const page = await openDashboard(url, 'queues/from')
  const confirm = async (name: string) => {
    await page.getByRole('dialog').getByRole('button', { name }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Close' }).click()
  }
  await page.getByRole('button', { name: 'Pause' }).click()
  await confirm('Pause')
  expect(await client.queue('from').stats()).toMatchObject({ paused: true })
  await page.getByRole('button', { name: 'Resume' }).click()
  await confirm('Resume')
  expect(await client.queue('from').stats()).toMatchObject({ paused: false })
  await page.getByRole('button', { name: 'Move messages' }).click()
  await page.getByRole('textbox', { name: 'Queue to move to' }).fill('to')
  await confirm('Move messages')
  expect(await client.queue('to').stats()).toMatchObject({ ready: 1 })
})

it('The list of queues is searched and sorted by the node, and its URL can be shared', async () => {
  const client = await mesh.clientOf([url])
  await Promise.all(Array.from({ length: 60 }, (_, i) => client.queue(`list-${i}`).declare()))
  await client.queue('list-7').send('one')

  const page = await openDashboard(url, 'queues')
  await page.getByRole('searchbox').fill('LIST-')
  await sees(page, '1–50 of 60')
  await page.getByRole('link', { name: 'Ready' }).click()
  const first = page.getByRole('row').nth(1)
  await first.getByText('list-7', { exact: true }).waitFor()
  await page.getByRole('link', { name: 'Next' }).click()
  await sees(page, '51–60 of 60')
  const other = await openDashboard(url, new URL(page.url()).hash.slice(2))
  await sees(other, '51–60 of 60')
})

describe('The layout of the pages', () => {
  let client: Client
  let id: string

  beforeAll(async () => {
    client = await connect(url, { name: LONG })
    await client
      .queue(LONG)
      .declare({ maxAttempts: 3, ttlMs: 60_000_000, singleActive: true, maxBytes: 9_000, overflow: 'reject' })
    await client.queue(LONG).send(LONG)
    const [message] = await client.queue(LONG).receive()
    await message!.reject({ error: LONG })
    id = message!.id
    await client.queue(LONG).send(LONG)
    await client.queue(LONG).send(LONG, { delayMs: 3_600_000 })
    await client.queue(LONG).bind(LONG)
    await client.respond(LONG, () => 1)
    await client.schedule(LONG, { cron: '@yearly' }, { queue: LONG, body: LONG })
    await client.admin.addVirtualHost(LONG.slice(0, 100))
    await RawClient.of(client).command({ type: 'declareExchange', exchange: LONG, kind: 'direct' })
    await RawClient.of(client).command({ type: 'bindExchange', exchange: LONG, queue: LONG, key: LONG })
  })

  afterAll(() => client.close())

  it('has a title for each page, and fits a phone without sideways scrolling', async () => {
    const page = await openDashboard(url, '', { viewport: { width: 360, height: 700 }, hasTouch: true })
    const long = /a-word-that/
    const tab = (name: string) => page.getByRole('region', { name }).getByRole('cell').getByText(long)
    const cell = page.getByRole('cell').getByText(long)
    // Each page with its title, and with a part of it that arrives last.
    const pages: readonly (readonly [route: string, title: string, content: Locator])[] = [
      ['', 'Overview', cell],
      [`queues?search=${LONG}`, 'Queues', cell],
      [`queues/${LONG}`, `${LONG} · Queues`, tab('Ready')],
      ...['Delayed', 'Dead', 'Bindings'].map(
        (name) => [`queues/${LONG}?tab=${name.toLowerCase()}`, `${LONG} · Queues`, tab(name)] as const,
      ),
      [`queues/${LONG}?tab=settings`, `${LONG} · Queues`, page.getByRole('rowheader')],
      [`messages/${id}`, `${id} · Message`, page.locator('pre')],
      ['dead-letters', 'Dead letters', page.locator('.excerpt')],
      ['schedules', 'Schedules', cell],
      [`schedules/${LONG}`, `${LONG} · Schedules`, page.locator('pre')],
      [`services?open=${LONG}`, 'Services', page.locator('.nested')],
      ['exchanges', 'Exchanges', cell],
      [`exchanges/${LONG}`, `${LONG} · Exchanges`, cell],
      ['virtual-hosts', 'Virtual hosts', cell],
      ['connections', 'Connections', cell],
      ['nodes', 'Nodes', page.getByRole('cell')],
      ['users', 'Users', page.getByText('There are no users.')],
    ]
    for (const [route, title, content] of pages) {
      await page.evaluate((hash) => location.assign(hash), `#/${route}`)
      await expect.poll(() => page.title(), { timeout: 15_000 }).toBe(`${title} · meshmq`)
      await content.first().waitFor()
      expect(await page.evaluate(() => document.documentElement.scrollWidth), route).toBe(360)
    }
  })

  it.each([
    ['light', 'rgb(255, 255, 255)'],
    ['dark', 'rgb(21, 24, 29)'],
  ] as const)('follows the setting of the system: %s', async (colorScheme, background) => {
    const page = await openDashboard(url, '', { colorScheme })
    await page.getByRole('heading', { level: 1, name: 'Overview' }).waitFor()
    expect(await page.evaluate(() => getComputedStyle(document.body).backgroundColor)).toBe(background)
  })
})
