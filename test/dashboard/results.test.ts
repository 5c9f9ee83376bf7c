/** Tests the tab with the results of a queue in the dashboard. */
import { it } from 'vitest'
import { TestMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { go, sees } from './actions.ts'
import { openDashboard } from './browser.ts'

it('A queue shows the progress of a job, and then its result', async () => {
  const mesh = closeAfterTest(await TestMesh.start({}, 1))
  const queue = (await mesh.client('n1')).queue('renders')
  await queue.declare({ results: { ttlMs: 3_600_000 } })
  await queue.sendBatch([{ body: 1 }, { body: 2 }])
  const [good, bad] = await queue.receive({ max: 2 })
  await Promise.all([good!.progress!({ page: 7 }), bad!.reject({ error: '<b>no font</b>' })])
  const page = await openDashboard(mesh.url('n1'), '')
  await go(page, 'Queues')
  await page.getByRole('link', { name: 'renders' }).click()
  await page.getByRole('link', { name: /^Results/ }).click()
  await page.getByRole('row', { name: /running {"page":7}/ }).waitFor()
  await sees(page, '<b>no font</b>')
  await good!.ack({ result: 'report.pdf' })
  await page.getByRole('row', { name: /completed report.pdf/ }).waitFor()
})

it("A message's page draws its flow as a tree, and leads to a failed child", async () => {
  const mesh = closeAfterTest(await TestMesh.start({}, 1))
  const client = await mesh.client('n1')
  for (const name of ['reports', 'pages', 'charts']) await client.queue(name).declare()
  const pages = Array.from({ length: 22 }, (_, body) => ({ queue: 'pages', body }))
  const withChart = { queue: 'pages', body: 22, children: [{ queue: 'charts', body: 'a' }] }
  const { id, ids } = await client.flow({ queue: 'reports', body: 7, children: [...pages, withChart] })
  await (await client.queue('pages').receive({ max: 2 }))[0]!.ack()
  const page = await openDashboard(mesh.url('n1'), '')
  await page.goto(new URL(`#/messages/${id}`, page.url()).href)
  await sees(page, '1 of 23 completed')
  await (await client.queue('charts').receive())[0]!.reject({ error: 'no data' })
  await page
    .locator('.flow li li li')
    .getByRole('link', { name: ids.at(-1)! })
    .click()
  await sees(page, 'no data')
  await page.getByRole('button', { name: 'Show more (3 hidden)' }).click()
  await page.locator('.flow').getByText('completed', { exact: true }).waitFor()
})
