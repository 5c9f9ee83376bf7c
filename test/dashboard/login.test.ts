/** Tests the login, and the page of a node whose cluster has no leader. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { go, runAction, sees } from './actions.ts'
import { logIn, openDashboard } from './browser.ts'

const TOKEN = 'a-token-that-nobody-guesses-in-time'

it('A node with tokens asks for one, and the tab keeps it', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [TOKEN] }, 1))
  const page = await openDashboard(mesh.url('n1'))
  const token = page.getByLabel('Password or token')
  await logIn(page, '', 'wrong')
  await page.getByRole('alert').waitFor()
  await logIn(page, '', TOKEN)
  await page.getByRole('heading', { level: 1, name: 'Overview' }).waitFor()
  await page.reload()
  await page.getByRole('heading', { level: 1, name: 'Overview' }).waitFor()

  const otherTab = await page.context().newPage()
  await otherTab.goto(page.url())
  await otherTab.getByLabel('Password or token').waitFor()

  await page.getByRole('button', { name: 'Log out' }).click()
  await token.waitFor()
  expect(await page.evaluate(() => sessionStorage.length)).toBe(0)
})

it('Without a leader the page names the missing members', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  for (const id of ['n2', 'n3']) await mesh.stopNode(id)
  const page = await openDashboard(mesh.url('n1'))
  await page.getByText('no leader is known').waitFor()
  await page.getByText('does not reach n2, n3. The cluster works while 2 of its 3 voters are up').waitFor()
  await page
    .getByRole('row', { name: /n2/ })
    .getByText(/down|unreachable/)
    .waitFor()
  await mesh.startNode('n2')
  await page.getByRole('heading', { level: 1, name: 'Overview' }).waitFor()
  await page.getByText('This node does not reach n3.').waitFor()
  await mesh.startNode('n3')
  await page.getByText('This node does not reach').waitFor({ state: 'hidden' })
})

it('Without a leader a new tab can log in, and then sees the cause', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [TOKEN], leaderlessCloseMs: 1 }))
  for (const id of ['n2', 'n3']) await mesh.stopNode(id)
  const readyz = new URL('/readyz', mesh.url('n1').replace('ws', 'http'))
  await eventually(async () => !(await fetch(readyz)).ok, { what: 'the node knows no leader' })
  const page = await openDashboard(mesh.url('n1'))
  await logIn(page, '', 'wrong')
  await page.getByText('the token is not accepted').waitFor()
  await logIn(page, '', TOKEN)
  await page.getByText('does not reach n2, n3.').waitFor()
})

it('A user logs in with a password, and sees what the user may see', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: [TOKEN] }, 1))
  const client = await mesh.clientOf(mesh.urls, { token: TOKEN })
  await client.admin.setUser('watcher', { password: 'a long password', rights: { observe: true } })
  await client.admin.setUser('worker', { password: 'another password', rights: { queues: ['jobs'] } })
  for (const name of ['jobs', 'payroll']) {
    await client.queue(name).declare()
    await client.queue(name).send(name)
    await (await client.queue(name).receive())[0]!.reject({ error: `${name} failed` })
  }
  const openAs = async (user: string, password: string, route = 'users') => {
    const page = await openDashboard(mesh.url('n1'), route)
    await logIn(page, user, password)
    return page
  }
  const watcher = await openAs('watcher', 'a long password')
  await watcher.getByText("lacks the right 'admin'").waitFor()
  await watcher.getByRole('link', { name: 'Queues' }).click()
  await watcher.getByRole('link', { name: 'meshmq.dead-letters' }).waitFor()
  await watcher.getByRole('link', { name: 'jobs' }).click()
  await sees(watcher, "lacks the right 'read' for 'jobs'")
  expect(await watcher.getByRole('main').getByRole('button').count()).toBe(0)

  const worker = await openAs('worker', 'another password', '')
  await worker.getByRole('link', { name: 'jobs' }).waitFor()
  expect(await worker.getByRole('main').getByRole('cell').getByRole('link').allInnerTexts()).toEqual(['jobs'])
  const pages = await worker.getByRole('navigation').getByRole('link').allInnerTexts()
  expect(pages).toEqual(['Queues', 'Dead letters', 'Streams', 'Groups', 'Schedules', 'Exchanges', 'Redis'])
  await worker.getByRole('link', { name: 'jobs' }).click()
  await sees(worker.getByRole('figure', { name: 'Messages', exact: true }), /\d\d:\d\d/)
  await go(worker, 'Dead 1')
  await sees(worker, 'jobs failed')
  expect(await worker.getByRole('button', { name: 'Delete queue' }).count()).toBe(0)
  expect(await worker.getByText('payroll').count()).toBe(0)
  expect(await runAction(worker, 'Retry')).toBe('The message is back in jobs.')
  expect(await worker.getByRole('alert').count()).toBe(0)
})
