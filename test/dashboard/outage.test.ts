/** Tests open pages and dialogs while their node, a process in a cluster of three, is killed or frozen. */
import { fileURLToPath } from 'node:url'
import type { Page } from 'playwright-core'
import { expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { HANG_MS, startCluster } from '../proof/for-test.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runAction, sees, submit } from './actions.ts'
import { openDashboard } from './browser.ts'

const BIN = fileURLToPath(new URL('../../dist/bin/meshmq.js', import.meta.url))
const STALE = /This page is out of date since \d\d:\d\d:\d\d: its node does not answer/

/** The pages use the leader, and the client the other two nodes. */
async function start() {
  const cluster = await startCluster({}, 3, BIN)
  const node = await cluster.leader()
  const others = cluster.nodes.filter((each) => each !== node)
  const client = closeAfterTest(await connect({ servers: others.map(({ url }) => url), logger: false }))
  const jobs = client.queue('jobs')
  await jobs.declare()
  await jobs.send('first')
  return { cluster, node, others, client, jobs }
}

async function showsOutage(page: Page, others: readonly { id: string; url: string }[]) {
  const notice = page.locator('main > .stale-notice')
  await sees(page.getByRole('main'), STALE)
  await page.locator('header .dot.bad').waitFor()
  for (const { id, url } of others) {
    const href = await notice.getByRole('link', { name: id }).getAttribute('href')
    expect(href).toBe(`${url.replace('ws', 'http')}/${new URL(page.url()).hash}`)
  }
}

const isCurrent = (page: Page) => page.locator('main:not(.stale) h1').waitFor()

it('Pages say that their node is killed, and a dialog that its outcome is unknown', { timeout: HANG_MS }, async () => {
  const { cluster, node, others, jobs } = await start()
  const [page, nodes] = [await openDashboard(node.url, 'queues/jobs'), await openDashboard(node.url, 'nodes')]
  await sees(page, 'first')
  await nodes.getByRole('row', { name: new RegExp(`^${node.id} connected leader`) }).waitFor()
  // The frozen node takes the command's bytes, so the page cannot know what became of them.
  node.freeze()
  const dialog = await submit(page, 'Purge')
  await dialog.getByRole('button', { name: 'Working…' }).waitFor()
  await node.kill()
  await sees(dialog, 'This page is out of date')
  await showsOutage(nodes, others)
  await sees(dialog.getByRole('alert'), 'This may have happened')
  expect(await dialog.innerText()).not.toContain('origins')
  expect(await dialog.getByRole('button').allInnerTexts()).toEqual(['Close'])
  await dialog.getByRole('button', { name: 'Close' }).click()
  await showsOutage(page, others)
  for (const each of [page, nodes]) expect(await each.getByRole('alert').allInnerTexts()).toEqual([])

  await jobs.send('second')
  node.start()
  await cluster.ready()
  await isCurrent(page)
  await sees(page, 'second')
  await isCurrent(nodes)
  await nodes.getByRole('row', { name: new RegExp(`^${(await cluster.leader()).id} connected leader`) }).waitFor()
  expect((await jobs.stats({ consistent: true })).ready).toBe(2)
})

it('Pages say that their node is frozen, and a closed dialog returns with its outcome', {
  timeout: HANG_MS,
}, async () => {
  const { node, others, client } = await start()
  const events = client.stream('events')
  await events.declare({ retention: 'forever' })
  const [page, tail] = [
    await openDashboard(node.url, 'queues/jobs'),
    await openDashboard(node.url, 'streams/events?tab=live'),
  ]
  await sees(page, 'first')
  await sees(tail, 'New messages appear at the top.')
  node.freeze()
  const dialog = await submit(page, 'Send message', { Body: '"typed"' })
  await dialog.getByRole('button', { name: 'Close' }).click()
  await showsOutage(page, others)
  await showsOutage(tail, others)
  await events.append('events.new', 'meanwhile')
  await sees(dialog.getByRole('alert'), 'This may have happened')
  expect(await dialog.getByLabel(/^Body/).inputValue()).toBe('"typed"')
  await dialog.getByRole('button', { name: 'Close' }).click()

  node.thaw()
  await isCurrent(tail)
  await sees(tail, 'meanwhile')
  await isCurrent(page)
  expect(await runAction(page, 'Pause')).toBe('The queue is paused.')
})

it('A page says that the majority is lost, and does not blame its node', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 2))
  const page = await openDashboard(mesh.url('n1'), 'queues')
  await isCurrent(page)
  await mesh.stopNode('n2')
  await sees(page.locator('.stale-notice'), 'its node knows no leader')
  const alert = page.getByRole('alert').filter({ hasText: 'Start the missing members' })
  await alert.waitFor()
  const filter = await alert.evaluate((element) => getComputedStyle(element).filter)
  expect([filter, await page.locator('.stale-notice a').count()]).toEqual(['none', 0])
})

it('The clients of a frozen node are not listed like live ones', { timeout: HANG_MS }, async () => {
  const cluster = await startCluster({ nodeGraceMs: HANG_MS }, 3, BIN)
  const leader = await cluster.leader()
  const node = cluster.nodes.find((each) => each !== leader)!
  closeAfterTest(await connect(node.url, { name: 'mailer', logger: false }))
  const row = (await openDashboard(leader.url, 'connections')).getByRole('row', { name: /^mailer/ })
  await row.getByRole('button', { name: 'Disconnect' }).waitFor()
  node.freeze()
  await sees(row, `may be gone: ${node.id} does not report it`)
  expect(await row.getByRole('button').count()).toBe(0)
  node.thaw()
})
