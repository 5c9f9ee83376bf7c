/** Tests the page of services. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { go, sees } from './actions.ts'
import { openDashboard } from './browser.ts'

it('Services are searched and sorted, show their instances, and say what is unknown or missing', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const page = await openDashboard(mesh.url('n1'))
  await go(page, 'Services')
  await sees(page, 'There are no services.')

  const good = await mesh.client('n1', { name: 'good' })
  const bad = await mesh.client('n2', { name: '<b>bad</b>', logger: false })
  await Promise.all(Array.from({ length: 499 }, (_, i) => good.respond(`idle.${i}`, () => 1)))
  await good.respond('price.*', () => 1)
  await bad.respond('price.*', () => Promise.reject(new Error('no')))
  for (let i = 0; i < 3; i++) await good.requestAll('price.quote', 0)
  await good.request('nobody', 0).catch(() => {})
  await sees(page, '1–50 of 500')
  await sees(page, '1 request found no responder')
  const row = (name: RegExp) => page.getByRole('row', { name })
  await row(/^idle\.0 1 0 0 – – 0$/).waitFor()

  await page.getByRole('link', { name: 'Errors' }).click()
  await row(/^price\.\* 2 .* 0 [\d.,]+ ms [\d.,]+ ms 3 3 failed$/).waitFor()
  await page.getByRole('button', { name: 'price.*' }).click()
  await row(/^<b>bad<\/b> from 127\.0\.0\.1:\d+ at n2 .* 3 3 failed$/).waitFor()
  await row(/^no The latest error, .* ago, for price\.quote$/).waitFor()
  await row(/^good from \S+ at n1 .* ms 0$/).waitFor()
  expect(await page.getByText('incomplete').count()).toBe(0)

  await page.getByLabel('Search patterns').fill('PRICE')
  await row(/^idle\.0 /).waitFor({ state: 'detached' })
  await Promise.all([good.close(), bad.close()])
  await row(/^price\.\* no responder 0 /).waitFor()
  await mesh.stopNode('n3')
  await sees(page, 'The figures are incomplete: requests of the clients of n3 are missing.')
  await page.getByLabel('Search patterns').fill('nothing')
  await sees(page, 'No service matches.')
})

it('A topic without a responder is a problem, and an instance without a name links to its connection', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.client('n1', { logger: false })
  await client.respond('stock', () => Promise.reject(Object.assign(new Error('none'), { code: 'NONE', data: 0 })))
  for (const topic of ['stock', 'stock', 'price']) await client.request(topic, 0).catch(() => {})
  const page = await openDashboard(mesh.url('n1'))
  await page.getByRole('region', { name: 'Problems' }).getByRole('link', { name: 'price' }).click()
  await sees(page.getByRole('region', { name: 'Topics without a responder' }), 'price: 1 request')
  await page.getByLabel('Search patterns').fill('')
  await page.getByRole('row', { name: /^stock .* 0 2 error answers$/ }).waitFor()
  await page.getByRole('button', { name: 'stock' }).click()
  const link = page.getByRole('link', { name: /^127\.0\.0\.1:\d+$/ })
  const address = await link.innerText()
  await link.click()
  await sees(page, `sdk from ${address}`)
  expect(await page.getByText('this page').count()).toBe(0)
})
