/** Tests the record browser on streams with several partitions. */
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { RawClient } from '../../client/raw/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'
import { go, sees } from './actions.ts'
import { openDashboard } from './browser.ts'

let mesh: LoopbackMesh

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
})
afterAll(() => mesh.close())

const numbers = (newest: number, oldest: number) => Array.from({ length: newest - oldest + 1 }, (_, i) => newest - i)
const click = (page: Page, name: string) => page.getByRole('button', { name }).click()
const shows = (page: Page, bodies: readonly unknown[]) =>
  expect
    .poll(() => page.locator('.messages summary code').allInnerTexts(), { timeout: 30_000 })
    .toEqual(bodies.map(String))

it.each([
  ['plain', {}, 0],
  ['large', { segmentBytes: 16_384 }, 300_000],
  ['compacted', { compacted: true }, 0],
])('The partitions of a %s stream are merged by time, in both directions', async (stream, settings, padding) => {
  const client = await mesh.client('n1')
  await RawClient.of(client).command({ type: 'declareStream', stream, retention: {}, partitions: 4, ...settings })
  // Half of the plain records are in one partition.
  const keyOf = (n: number) => (n % 2 === 0 && stream !== 'compacted' ? 'hot' : `key-${n}`)
  for (let n = 0; n < 45; n++) await client.stream(stream).append('new', `${n}`.padEnd(padding), { key: keyOf(n) })
  const page = await openDashboard(mesh.url('n1'), `streams/${stream}`)
  await shows(page, numbers(44, 25))
  expect(await page.getByText('the last message of each key').isVisible()).toBe(stream === 'compacted')
  for (const [link, newest, oldest] of [
    ['Older', 24, 5],
    ['Older', 4, 0],
    ['← Newer', 24, 5],
    ['Oldest', 19, 0],
    ['← Newer', 39, 20],
    ['← Newer', 44, 40],
  ] as const) {
    await go(page, link)
    await shows(page, numbers(newest, oldest))
  }
  expect(await page.getByRole('link', { name: 'Newer' }).count()).toBe(0)
})

it('A jump to a time uses the time zone of the browser', async () => {
  const stream = (await mesh.client('n1')).stream('timed')
  await stream.declare({ retention: 'forever', partitions: 3 })
  for (let n = 0; n < 5; n++) await stream.append('new', n, { key: `${n}` })
  const second = Math.ceil(Date.now() / 1_000 + 0.1) * 1_000
  await eventually(() => Date.now() > second + 100)
  for (let n = 5; n < 30; n++) await stream.append('new', n, { key: `${n}` })
  const page = await openDashboard(mesh.url('n1'), 'streams/timed?time=noon', { timezoneId: 'Asia/Tokyo' })
  await sees(page, "'noon' is not a time.")
  await page.getByLabel('Time').fill(new Date(second + 9 * 3_600_000).toISOString().replace(/(:00)?\.000Z/, ''))
  await click(page, 'Jump to time')
  await shows(page, numbers(5, 0))
  await go(page, '← Newer')
  await shows(page, numbers(25, 6))
})

it('The live tail follows all partitions, pauses, skips a burst, and filters', async () => {
  const stream = (await mesh.client('n1')).stream('live')
  await stream.declare({ retention: 'forever', partitions: 3 })
  const append = (newest: number, oldest: number) =>
    Promise.all(
      numbers(newest, oldest)
        .reverse()
        .map((n) => stream.append('new', n, { key: `<b>${n % 5}</b>` })),
    )
  await append(0, 0)
  const page = await openDashboard(mesh.url('n1'), 'streams/live')
  await go(page, 'Live tail')
  await sees(page, 'New messages appear')
  await append(6, 1)
  await shows(page, numbers(6, 1))
  await click(page, 'Pause')
  await append(206, 7)
  await page.getByRole('definition').getByText('207', { exact: true }).waitFor()
  await shows(page, numbers(6, 1))
  await click(page, 'Resume')
  await shows(page, numbers(206, 157))
  await sees(page, /Skipped \d+ messages/)
  await page.getByLabel('Exact key').fill('<b>0</b>')
  await click(page, 'Filter')
  await shows(page, [])
  await sees(page, 'New messages appear')
  await append(216, 207)
  await shows(page, [215, 210])
  await sees(page, '<b>0</b>')
})

it('A record is found by its key among a million, also after the search was stopped', {
  timeout: 300_000,
}, async () => {
  const client = await mesh.client('n1')
  await client.stream('million').declare({ retention: 'forever', partitions: 8, bind: 'order' })
  for (let first = 0; first < 1_000_000; first += 5_000)
    await Promise.all(
      Array.from({ length: 5_000 }, (_, i) => client.publish('order', first + i, { key: `order-${first}` })),
    )
  await client.publish('order', 'the needle', { key: 'order-5' })
  const page = await openDashboard(mesh.url('n1'), 'streams/million')
  await shows(page, ['the needle', ...numbers(999_999, 999_981)])
  await page.getByRole('link', { name: 'order-5', exact: true }).click()
  // The page clicks, since the search might end before a click from this process arrives.
  await page.waitForFunction(() => {
    document.querySelector<HTMLButtonElement>('progress + button')?.click()
    return document.querySelector('[role=status] a') !== null
  })
  await page.getByRole('link', { name: 'Continue' }).click()
  await page.getByText('The search has reached the end.').waitFor({ timeout: 200_000 })
  await shows(page, ['the needle'])
})
