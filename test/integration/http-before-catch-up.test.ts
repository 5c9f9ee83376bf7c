/** HTTP callers of a node that has lost its disk, and so knows no users yet. */
import { rmSync } from 'node:fs'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { LoopbackMesh } from './mesh.ts'

const ROOT = 'root-0123456789abcdef'
const SHOP = 'shop-0123456789abcdef'

/** Leaves n3 running alone, with an empty directory. */
async function emptied(tokens: string[]) {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens }))
  const root = await mesh.clientOf(mesh.urls, { token: ROOT })
  const rights = { admin: true, publish: ['#'] }
  await root.admin.setUser('shop', { tokens: { main: SHOP }, password: 'the-password', rights })
  await root.close({ timeoutMs: 100 }).catch(() => {})
  await Promise.all(mesh.ids.map((id) => mesh.stopNode(id)))
  rmSync(mesh.dataDir('n3'), { recursive: true })
  await mesh.startNode('n3')
  const statusOf = async (path: string, authorization?: string) => {
    const init = {
      method: path === '/status' ? 'GET' : 'POST',
      headers: new Headers(authorization ? [['authorization', authorization]] : []),
    }
    return (await fetch(mesh.url('n3').replace('ws', 'http') + path, init)).status
  }
  const startOthers = async () => {
    await Promise.all(['n1', 'n2'].map((id) => mesh.startNode(id)))
    await mesh.ready()
  }
  return { startOthers, statusOf }
}

it('answers 503 to credentials that it does not know, and 401 once it has caught up', async () => {
  const { startOthers, statusOf } = await emptied([ROOT])
  const callers = [`Bearer ${SHOP}`, `Basic ${btoa('shop:the-password')}`, 'Bearer wrong', undefined]
  const statuses = (path: string) => Promise.all(callers.map((caller) => statusOf(path, caller)))
  expect(await statuses('/publish/t?requireQueue=false')).toEqual([503, 503, 503, 401])
  expect(await statuses('/status')).toEqual([503, 503, 503, 401])
  await startOthers()
  expect(await statuses('/publish/t?requireQueue=false')).toEqual([200, 200, 401, 401])
})

it('does not publish for an anonymous caller who came before the node had caught up with the users', async () => {
  const { startOthers, statusOf } = await emptied([])
  const publishing = statusOf('/publish/t?requireQueue=false')
  expect(await statusOf('/status')).toBe(200)
  await startOthers()
  // 503 if the node did not catch up within the time that a publish waits.
  expect([403, 503]).toContain(await publishing)
})
