/** Quotas on a real node: messages over HTTP, and what an import reserves. */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { LoopbackMesh } from './mesh.ts'

let mesh: LoopbackMesh
let root: Client

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ tokens: ['master'] }, 1)
})

beforeEach(async () => {
  root = await mesh.client('n1', { token: 'master' })
})

afterAll(() => mesh.close())

async function post(token: string): Promise<string> {
  const request = { method: 'POST', headers: { authorization: `Bearer ${token}` }, body: 'x'.repeat(1000) }
  const response = await fetch(`http://127.0.0.1:${mesh.node('n1').port}/publish/t`, request)
  const text = await response.text()
  return response.ok ? 'ok' : text
}

it("counts a message over HTTP toward its user's quota, also with a new token", async () => {
  const [first, second, other] = ['first', 'second', 'other'].map((name) => `${name}-0123456789abcdef`) as [
    string,
    string,
    string,
  ]
  const rights = { publish: ['t'] }
  await root.admin.setUser('ann', { tokens: { main: first }, rights, quotas: { diskBytes: 1500 } })
  await root.admin.setUser('bob', { tokens: { main: other }, rights, quotas: { connections: 0 } })
  await root.queue('q').declare()
  await root.queue('q').bind('t')
  const refused = expect.stringContaining('quota of 1500 for bytes on disk')
  expect([await post(first), await post(first), await post(other)]).toEqual(['ok', refused, 'ok'])
  await root.admin.setUser('ann', { tokens: { main: second } })
  await root.queue('q').purge()
  expect([await post(second), await post(second)]).toEqual(['ok', refused])
})

it('imports a stream with keys without reserving them', async () => {
  const stream = root.stream('carts')
  await stream.declare({ retention: 'forever', keys: true })
  const { streams = [] } = await root.admin.exportDefinitions()
  await stream.delete()
  await root.admin.importDefinitions({ streams })
  await stream.append('carts', 1, { key: 'k' })
  expect((await root.admin.limits()).find(({ name }) => name === 'storeKeys')?.used).toBe(1)
})
