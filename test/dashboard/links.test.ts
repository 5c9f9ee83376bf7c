import { expect, it } from 'vitest'
import { append, run, startCluster } from '../links/scene.ts'
import { go } from './actions.ts'
import { openDashboard } from './browser.ts'

it('The list of streams shows each link with its lag, and why it has stopped', async () => {
  const [a, b] = await Promise.all([startCluster({ retention: { count: 1 } }), startCluster()])
  run(a, b)
  const page = await openDashboard(b.mesh.url('n1'), '')
  await go(page, 'Streams')
  await page.getByRole('row', { name: /^l s s running 0 / }).waitFor()
  await append(a, 1, 2, 3)
  await page.getByRole('row', { name: /^l s s stopped 3 / }).waitFor()
  expect(await page.getByRole('alert').allInnerTexts()).toContainEqual(expect.stringContaining('offsets 0 to 1'))
})
