import { it } from 'vitest'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { fill, testFolder } from '../bucket/real-nodes.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { go } from './actions.ts'
import { openDashboard } from './browser.ts'

it('The page of nodes shows what is in the bucket, and why a member cannot use it', async () => {
  const store = closeAfterTest(await MemoryObjectStore.start())
  const mesh = closeAfterTest(await LoopbackMesh.start({ bucket: store.nodeOption(testFolder()) }, 1))
  const client = await mesh.client('n1')
  await client.admin.setBucket('s3://meshmq')
  await client.stream('s').declare({ retention: 'forever', segmentBytes: 16_384, offload: true })
  await fill(client, 7, 3_000)
  const page = await openDashboard(mesh.url('n1'), '')
  await go(page, 'Nodes')
  await page.getByText(/KiB, stored as .* in 1 object/).waitFor()
  store.fault = '403'
  await fill(client, 4, 3_000)
  await page.getByRole('row', { name: /^n1 .*403 AccessDenied/ }).waitFor()
})
