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
