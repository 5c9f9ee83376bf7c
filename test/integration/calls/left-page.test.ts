// @isolated
/** A page that is left while it is over its quota on rates. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { startSecured } from './support.ts'

it.each([
  [60, 60],
  [1_000, 0],
])('of the last %i publishes of a page with a quota of 20 a second, %i are stored', async (count, stored) => {
  const { mesh, root } = await startSecured({ sessionLeaseMs: 3_600_000 })
  const [token, quotas] = ['the-token-of-the-page', { messagesPerSecond: 20 }]
  await root.admin.setUser('page', { tokens: { main: token }, rights: { write: ['jobs'] }, quotas })
  const page = new EventTarget()
  vi.stubGlobal('document', { visibilityState: 'hidden' })
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page))
  vi.stubGlobal('removeEventListener', page.removeEventListener.bind(page))
  onTestFinished(() => void vi.unstubAllGlobals())
  const jobs = (await mesh.client('n1', { token, name: 'page' })).queue('jobs')
  for (let i = 0; i < count; i++) jobs.send(i).catch(() => {})
  page.dispatchEvent(new Event('pagehide'))
  await eventually(async () => {
    const { connections } = await root.admin.connections({ search: 'page' })
    return connections.every(({ node }) => !node)
  })
  expect((await root.queue('jobs').stats({ consistent: true })).ready).toBe(stored)
})
