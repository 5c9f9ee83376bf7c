/** The backup of a stopped node whose stream is offloaded. */
import { readdirSync, truncateSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { backupNode, verifyBackup } from '../../node/index.ts'
import { PAGE_BYTES } from '../../node/machine/index.ts'
import { TestMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { fill, testFolder, untilOffloaded } from './real-nodes.ts'

it('is self-contained only if the local copies are complete', async () => {
  const store = closeAfterTest(await MemoryObjectStore.start())
  const bucket = { ...store.nodeOption(testFolder()), localBytes: 2 ** 30 }
  const mesh = closeAfterTest(await TestMesh.start({ bucket }, 1))
  const client = await mesh.client('n1')
  await client.admin.setBucket('s3://meshmq')
  await client.stream('s').declare({ retention: 'forever', segmentBytes: 16_384, offload: true })
  await fill(client, 7, 3_000)
  await untilOffloaded(client)
  await client.close()
  await mesh.stopNode('n1')
  const [folder, backUp] = [
    path.join(mesh.dataDir('n1'), 'streams'),
    () => verifyBackup(backupNode(mesh.dataDir('n1'))),
  ]
  expect((await backUp()).missingPages).toBeUndefined()
  truncateSync(path.join(folder, readdirSync(folder).sort()[0]!), PAGE_BYTES)
  await expect(backUp()).rejects.toThrow('back up with --refer')
})
