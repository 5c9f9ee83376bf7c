/** Tests the pages of streams in the dashboard. */

import { expect, it } from 'vitest'
import { RawClient } from '../../client/raw/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { go, runAction, sees } from './actions.ts'
import { logIn, openDashboard } from './browser.ts'

const TOKEN = 'a-token-that-nobody-guesses-in-time'
const PASSWORD = 'the password of both users'

it('A stream is listed, paged through and deleted, as far as the permissions allow', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [TOKEN] }, 1))
  const client = await mesh.client('n1', { token: TOKEN })
  await client.admin.setUser('reader', { password: PASSWORD, rights: { queues: ['orders'] } })
  await client.admin.setUser('watcher', { password: PASSWORD, rights: { observe: true } })
  await client.stream('audit').declare({ retention: 'forever' })
  const orders = client.stream('orders')
  await orders.declare({ bind: 'orders.#', partitions: 2, retention: { ageMs: 7 * 86_400_000, count: 45 } })
  const append = (n: number) => orders.append('orders.new', { n }, { key: 'a', headers: { tenant: 'acme' } })
  const [{ partition } = {}] = await Promise.all(Array.from({ length: 50 }, (_, n) => append(n)))
  expect(partition).toBe(0)
  expect(await orders.append('orders.new', '<b>alone</b>', { key: 'd' })).toMatchObject({ partition: 1 })
  const open = async (route: string, user: string, password: string) => {
    const page = await openDashboard(mesh.url('n1'), route, { viewport: { width: 375, height: 700 } })
    await logIn(page, user, password)
    return page
  }

  const page = await open('', 'reader', PASSWORD)
  await go(page, 'Streams')
  await page.getByRole('row', { name: /^orders 46 / }).waitFor()
  expect(await page.getByRole('link', { name: 'audit' }).count()).toBe(0)
  await page.getByRole('link', { name: 'orders' }).click()
  await sees(page, '7 d, 45 messages in each partition')
  await sees(page, 'orders.#')
  await page.getByRole('row', { name: /^Partition 0 5 50 / }).waitFor()
  const shows = (newest: number, oldest: number) =>
    eventually(async () => {
      const offsets = Array.from({ length: newest - oldest + 1 }, (_, i) => newest - i)
      expect(await page.locator('.messages td:first-child').allInnerTexts()).toEqual(offsets.map(String))
      expect(await page.locator('.messages summary code').allInnerTexts()).toEqual(offsets.map((n) => `{"n":${n}}`))
      return true
    })
  const follow = (name: string) => page.getByRole('link', { name }).click()
  await follow('Partition 0')
  await shows(49, 30)
  await follow('Older')
  await shows(29, 10)
  await follow('Older')
  await shows(9, 5)
  expect(await page.getByRole('link', { name: 'Older' }).count()).toBe(0)
  await follow('Newer')
  await shows(29, 10)
  await append(50)
  await follow('Newest')
  await shows(50, 31)
  await page.getByText('{"n":50}').click()
  await sees(page, 'acme')
  expect(await page.locator('html').evaluate((html) => html.scrollWidth - html.clientWidth)).toBe(0)
  await follow('Partition 1')
  await sees(page, '<b>alone</b>')
  expect(await page.getByRole('button', { name: 'Delete stream' }).count()).toBe(0)

  const watching = await open('streams/orders', 'watcher', PASSWORD)
  await sees(watching, 'Reading the messages takes the permission')
  expect(await watching.getByRole('alert').count()).toBe(0)

  const operating = await open('streams/orders', '', TOKEN)
  expect(await runAction(operating, 'Delete stream')).toBe('The stream orders is deleted.')
  await operating.getByRole('link', { name: 'audit' }).waitFor()
  await expect(orders.stats({ consistent: true })).rejects.toMatchObject({ code: 'NotFound' })
  await sees(page, 'There is no such stream.')
})

it('A search finds keys, headers and bodies in all partitions, and continues after its limit', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const orders = (await mesh.client('n1')).stream('orders')
  await orders.declare({ partitions: 2, retention: 'forever' })
  await Promise.all(Array.from({ length: 60 }, () => orders.append('new', 'hay', { key: 'a' })))
  await orders.append('new', 1, { key: '<b>Needle</b>' })
  await orders.append('new', 2, { key: 'a', headers: { tool: 'needle' } })
  await orders.append('new', Buffer.from('a needle'), { key: 'd' })
  const page = await openDashboard(mesh.url('n1'), 'streams/orders')
  const enter = async (label: string, text: string) => {
    await page.getByLabel(label).fill(text)
    await page.getByRole('button', { name: label === 'Offset' ? 'Jump to offset' : 'Search' }).click()
  }
  await enter('Offset', '2')
  await eventually(async () => (await page.locator('.messages td:first-child').allInnerTexts()).join() === '2,1,0')
  await go(page, 'Search')
  await enter('Text in a key', 'needle')
  await sees(page, 'Found 3 in 63 messages. The search has reached the end.')
  await sees(page, '<b>Needle</b>')
  await enter('Text in a key', 'hay')
  await page.getByRole('link', { name: 'Continue' }).click()
  await sees(page, 'Found 10 in')
  await enter('Published since', '2999-01-01T00:00')
  await sees(page, 'Found 0 in 0 messages. The search has reached the end.')
})

it('The page of a stream lists its groups with their lag, and links to their queues', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [TOKEN] }, 1))
  const client = await mesh.client('n1', { token: TOKEN })
  const orders = client.stream('orders')
  await orders.declare({ retention: { count: 5 } })
  await orders.group('fraud').declare()
  await client.queue('orders.plain').declare()
  await Promise.all(Array.from({ length: 8 }, (_, n) => orders.append('new', n)))
  const offsets = [{ stream: 'orders', partition: 0, offset: 6, metadata: '' }]
  await RawClient.of(client).command({ type: 'commitOffsets', group: 'billing', member: '', generation: -1, offsets })
  const page = await openDashboard(mesh.url('n1'), 'streams/orders')
  await logIn(page, '', TOKEN)
  await page.getByRole('row', { name: /^fraud SDK group missed 3 messages 5 0 .* 0$/ }).waitFor()
  await page.getByRole('row', { name: /^billing Kafka group 2 .* 0$/ }).waitFor()
  expect(await page.getByRole('link', { name: 'plain' }).count()).toBe(0)
  await page.getByRole('link', { name: 'fraud' }).click()
  await page.getByRole('link', { name: 'its queue' }).click()
  await page.getByRole('heading', { name: 'orders.fraud' }).waitFor()
})

it('A store shows its present values, and looks up a key', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const store = (await mesh.client('n1')).store('settings')
  await store.declare({ maxKeys: 9 })
  for (const [key, value] of [
    ['a', 'old'],
    ['b', 'two'],
    ['a', 'new'],
    ['c', 'gone'],
  ] as const)
    await store.set(key, value)
  await store.delete('c')
  const page = await openDashboard(mesh.url('n1'), 'streams')
  await page.getByRole('link', { name: 'settings' }).click()
  await sees(page, '2 of 9')
  const shows = (text: string) =>
    eventually(async () => (await page.locator('.messages summary code').allInnerTexts()).join() === text)
  await shows('two,new')
  await page.getByRole('searchbox').fill('a')
  await shows('new')
  await page.getByRole('searchbox').fill('c')
  await sees(page, 'This key has no value.')
})
