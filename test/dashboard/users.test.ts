/** Tests the administration of users in the dashboard. */
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runAction, sees } from './actions.ts'
import { logIn, openDashboard } from './browser.ts'

const TOKEN = 'a-token-that-nobody-guesses-in-time'
const FIRST = 'the first password'
const SECOND = 'another password'
const phone = { viewport: { width: 360, height: 700 }, hasTouch: true }

/** The log of the node. */
const lines: string[] = []
const log = (message: string, fields?: object) => void lines.push(JSON.stringify({ message, ...fields }))

let mesh: LoopbackMesh
let url: string
/** Holds a token of the configuration. */
let operator: Client

beforeAll(async () => {
  const logger = { debug: log, info: log, warn: log, error: log }
  mesh = await LoopbackMesh.start({ logger, tokens: [TOKEN] }, 1)
  url = mesh.url('n1')
  operator = await connect(url, { token: TOKEN })
})

afterAll(async () => {
  await operator?.close()
  await mesh?.close()
})

/** Opens the dashboard as the operator. */
async function openAsOperator(route: string): Promise<Page> {
  const page = await openDashboard(url, route, phone)
  await logIn(page, '', TOKEN)
  return page
}

const twice = (password: string) => ({ 'New password': password, 'Repeat the password': password })

async function open(login: { user: string; password: string } | { token: string }): Promise<Client> {
  return closeAfterTest(await connect(url, { ...login, logger: false }))
}

/** Changes of the user in the audit log. */
function auditOf(user: string): string[] {
  const audit = lines.map((line) => JSON.parse(line)).filter(({ message }) => message === 'audit')
  return audit.filter(({ subject }) => subject === user).map(({ action }) => action)
}

it('An administrator adds a user on a phone', async () => {
  const page = await openAsOperator('users')
  await sees(page, 'There are no users')
  expect(await runAction(page, 'Add user', { Name: 'ann', queues: 'jobs mails.#', ...twice(FIRST) })).toBe(
    'ann can log in.',
  )
  await page.getByRole('link', { name: 'ann' }).waitFor()
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(360)
  const ann = await open({ user: 'ann', password: FIRST })
  await ann.queue('mails.new').declare()
  await expect(ann.queue('bills').declare()).rejects.toMatchObject({ code: 'Forbidden' })
  expect(auditOf('ann')).toEqual(['setUser'])
  expect(lines.join()).not.toContain(FIRST)
})

it('An administrator changes the permissions and the password of a user', async () => {
  const token = 'a-token-of-a-program'
  await operator.admin.setUser('bob', { tokens: { main: token }, rights: { queues: ['jobs'], observe: true } })
  const bob = await open({ token })
  const page = await openAsOperator('users/bob')
  await runAction(page, 'Change permissions', { queues: 'bills' })
  await sees(page, 'bills')
  await bob.queue('bills').declare()
  await expect(bob.queue('jobs').declare()).rejects.toMatchObject({ code: 'Forbidden' })
  await runAction(page, 'New password', twice(SECOND))
  await sees(page, 'Password')
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(360)
  await open({ user: 'bob', password: SECOND })
  expect((await operator.admin.users()).find(({ user }) => user === 'bob')).toEqual({
    ...{ user: 'bob', hasPassword: true, tokens: ['main'] },
    rights: { queues: ['bills'], observe: true },
  })
  expect(auditOf('bob')).toEqual(['setUser', 'setUser', 'setUser'])
  expect(lines.join()).not.toContain(SECOND)
})

it('An administrator removes a user, whose connections end', async () => {
  const token = 'a-token-of-another-program'
  await operator.admin.setUser('eve', { tokens: { main: token } })
  const status = (await open({ token })).status()
  const page = await openAsOperator('users/eve')
  await runAction(page, 'Remove user')
  await sees(page, 'There is no such user')
  expect((await status.next()).value).toMatchObject({ type: 'disconnected', error: { code: 'Unauthorized' } })
  await expect(open({ token })).rejects.toMatchObject({ code: 'Unauthorized' })
  expect(auditOf('eve')).toEqual(['setUser', 'removeUser'])
})

it('The page forgets passwords when the node has answered, and when two of them differ', async () => {
  await operator.admin.setUser('max', { rights: { observe: true } })
  const page = await openAsOperator('users')
  await page.getByRole('button', { name: 'Add user' }).click()
  const dialog = page.getByRole('dialog')
  const attempt = async (first: string, again: string, error: string) => {
    await dialog.getByLabel('New password').fill(first)
    await dialog.getByLabel('Repeat the password').fill(again)
    await page.keyboard.press('Enter')
    await dialog.getByRole('alert').getByText(error).waitFor()
    expect(await dialog.getByLabel('New password').inputValue()).toBe('')
    expect(await dialog.getByLabel('Repeat the password').inputValue()).toBe('')
  }
  await dialog.getByLabel('Name').fill('max')
  await attempt(FIRST, SECOND, 'The two passwords differ.')
  await attempt(SECOND, SECOND, 'Nothing has changed: the user max exists already')
})

it('The first user of an open cluster is made with the keyboard, gets a token, and stays an admin', async () => {
  const open = closeAfterTest(await LoopbackMesh.start({}, 1))
  const page = await openDashboard(open.url('n1'), 'users')
  const press = async (...keys: string[]) => {
    for (const key of keys) await page.keyboard.press(key)
  }
  await page.getByRole('button', { name: 'Add user' }).focus()
  await press('Enter')
  await page.keyboard.type('root')
  await press('Tab', 'ArrowDown', 'Tab', 'Enter')
  const token = await page.getByLabel('The token, which').inputValue()
  // The page was not logged in, which the cluster now requires. The dialog with the token stays open.
  await sees(page, 'the cluster has users now: log in as one')
  await press('Escape')
  await logIn(page, '', token)
  await page.getByRole('link', { name: 'root' }).click()
  await page.getByRole('button', { name: 'Revoke' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click()
  await sees(page, "the user 'root' is the last one with the right 'admin'")
})

it('An administrator sets quotas and denied patterns, and a user without permissions changes its own password', async () => {
  await operator.admin.setUser('limited', { password: FIRST, quotas: { connections: 9 } })
  const page = await openAsOperator('users/limited')
  await runAction(page, 'Change quotas', { Queues: '0', Connections$: '' })
  await runAction(page, 'Deny patterns', { queues: 'pay.# hr.*' })
  await sees(page, '0 of 0')
  await sees(page, 'Nothing counts toward a quota.')
  await sees(page, 'pay.# hr.*')
  expect((await operator.admin.users()).find(({ user }) => user === 'limited')!.quotas).toEqual({ queues: 0 })
  const own = await openDashboard(url, '', phone)
  await logIn(own, 'limited', FIRST)
  await runAction(own, 'Password', twice(SECOND))
  await open({ user: 'limited', password: SECOND })
})

it('An administrator adds a user with a trust rule, adds another rule, and revokes one', async () => {
  const [first, second] = ['corp:groups=platform', 'k8s:sub=system:serviceaccount:shop:billing&aud=meshmq']
  const rules = async () => (await operator.admin.users()).find(({ user }) => user === 'staff')?.trust
  const page = await openAsOperator('users')
  await page.getByRole('button', { name: 'Add user' }).click()
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Name', { exact: true }).fill('staff')
  await dialog.getByLabel('an identity').check()
  await dialog.getByLabel('Trust rule').fill(first)
  await dialog.locator('[name=subscribe]').fill('news inbox.{sub}.#')
  await sees(page, "Warning: the pattern 'inbox.{sub}.#' matches its braces literally")
  expect(await dialog.locator('[name=subscribe]').inputValue()).toBe('news inbox.{sub}.#')
  await dialog.getByRole('button', { name: 'Add user' }).click()
  await sees(page, 'staff is added. Warning: the node n1 does not know the issuer')
  const details = await openAsOperator('users/staff')
  await runAction(details, 'Trust an identity', { 'Trust rule': second })
  await sees(details, second)
  expect(await details.evaluate(() => document.documentElement.scrollWidth)).toBe(360)
  expect(await rules()).toEqual([first, second])
  await details.getByRole('row', { name: first }).getByRole('button', { name: 'Revoke' }).click()
  await details.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click()
  await expect.poll(rules).toEqual([second])
})
