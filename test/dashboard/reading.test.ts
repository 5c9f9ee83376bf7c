/** Tests that lists find what users type, and that their figures, hints and focus do not mislead. */
import type { Page } from 'playwright-core'
import { expect, it } from 'vitest'
import { REDIS_PORT, redisAt } from '../adapters/redis/cluster.ts'
import { runCli } from '../cli/run-cli.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { failAction, go, runAction, sees, submit, visit } from './actions.ts'
import { logIn, openDashboard } from './browser.ts'

const [TOKEN, PASSWORD] = ['a-token-that-nobody-guesses-in-time', 'the password of the user']
const twice = { 'New password': PASSWORD, 'Repeat the password': PASSWORD }
const patient = { timeout: 30_000 }

async function start(options: object = {}, route = '') {
  const mesh = closeAfterTest(await LoopbackMesh.start(options, 1))
  const client = await mesh.client('n1', 'tokens' in options ? { token: TOKEN } : {})
  return { mesh, client, page: await openDashboard(mesh.url('n1'), route) }
}

const lists = (page: Page, selector: string, texts: string[]) =>
  expect.poll(() => page.locator(selector).allInnerTexts(), patient).toEqual(texts)
const hasFocus = (page: Page, selector: string) => page.locator(selector).and(page.locator(':focus')).waitFor()

it('Commas separate patterns, and a claim is flagged for a user with only a password', async () => {
  const { client, page } = await start({ tokens: [TOKEN] }, 'users')
  await logIn(page, '', TOKEN)
  const fields = { Name: ' ann ', ...twice, queues: 'orders, invoices ,', subscribe: 'inbox.{{sub}}.#' }
  expect(await runAction(page, 'Add user', fields)).toMatch(
    /^ann is added. Warning: patterns with {{sub}} grant nothing/,
  )
  expect(await client.admin.users()).toMatchObject([{ user: 'ann', rights: { queues: ['orders', 'invoices'] } }])
  await client.admin.setUser('ann', { rights: { write: ['a,'] } })
  await visit(page, 'users/ann')
  await sees(page, "'a,' is one pattern")
  await sees(page, 'patterns with {{sub}} grant nothing')
  await runAction(page, 'Change permissions', { read: 'b,c' })
  expect(await client.admin.users()).toMatchObject([{ rights: { write: ['a,'], read: ['b,c'] } }])
})

it('The counts of a virtual host lead to its own queues and exchanges', async () => {
  const { client, page } = await start({}, 'virtual-hosts')
  for (const host of ['prod', 'preprod']) {
    await client.admin.addVirtualHost(host)
    await client.queue(`${host}.big%20orders`).declare()
    await client.admin.importDefinitions({
      exchanges: [{ exchange: `${host}.events`, kind: 'topic' }],
    })
  }
  expect(await failAction(page, 'Add virtual host', { Name: ' ' })).toContain('is empty')
  await expect(client.admin.addVirtualHost(' ')).rejects.toMatchObject({ code: 'Validation' })
  for (const [link, name] of ['prod.big%20orders', 'prod.events'].entries()) {
    await go(page, 'Virtual hosts')
    await page
      .getByRole('row', { name: /^prod / })
      .getByRole('link')
      .nth(link)
      .click()
    await lists(page, 'td.name > a:not(:text("amq."))', [name])
  }
  await visit(page, 'queues?search=Big orders')
  await lists(page, 'td.name > a', ['preprod.big%20orders', 'prod.big%20orders'])
})

it('Connections are sorted by their present names, and filtered by throttling', async () => {
  const { mesh, client, page } = await start({ tokens: [TOKEN], ...REDIS_PORT }, 'connections?search=redis')
  for (const name of ['c', 'a', 'b']) {
    const redis = redisAt(mesh, 'n1', { password: TOKEN })
    await redis.set('key', 1)
    await redis.client('SETNAME', name)
  }
  await client.admin.setUser('first', { password: PASSWORD, rights: { admin: true } })
  await logIn(page, 'first', PASSWORD)
  const names = async () => (await page.locator('td:first-child').allInnerTexts()).map((text) => text.split('\n')[0])
  await expect.poll(names, patient).toEqual(['redis a', 'redis b', 'redis c'])
  const { connections } = await client.admin.connections({ search: 'redis', descending: true, limit: 1 })
  expect(connections).toMatchObject([{ client: 'redis c', protocol: 'redis' }])
  await sees(page, 'Disconnecting a client takes the permission ‘manage’. You can grant it under Users.')

  await client.admin.setUser('slow', {
    password: PASSWORD,
    rights: { publish: ['#'] },
    quotas: { messagesPerSecond: 1 },
  })
  const options = { user: 'slow', password: PASSWORD, name: 'flood', publishTimeoutMs: 600_000, requireQueue: false }
  const flood = await mesh.client('n1', options)
  for (let n = 0; n < 500; n++) flood.publish('news', n).catch(() => {})
  await visit(page, 'connections')
  await page.getByLabel('Only throttled').check()
  await expect.poll(names, patient).toEqual(['flood'])
  const { stdout } = await runCli(['connections', '--throttled', '--json', '-s', mesh.url('n1'), '--token', TOKEN])
  expect(JSON.parse(stdout)).toMatchObject([{ client: 'flood' }])
  await client.admin.setUser('slow', { quotas: { messagesPerSecond: null } })
})

it('The page of a follower says how many voters may fail', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const leader = await mesh.leader()
  const [follower, other] = mesh.ids.filter((id) => id !== leader) as [string, string]
  const page = await openDashboard(mesh.url(follower), 'nodes')
  await sees(page, '3 of 3 voters run, 1 more may fail.')
  await mesh.stopNode(other)
  await sees(page, '2 of 3 voters run, 0 more may fail.')
})

it('The overview counts dead letters apart, and its dialog advises only what it offers', async () => {
  const { client, page } = await start()
  const jobs = client.queue('jobs')
  await jobs.declare()
  for (const n of [1, 2, 3]) await jobs.send(n)
  await (await jobs.receive())[0]!.reject()
  const stat = (label: string) => `.stats div:has(dt:text-is("${label}")) dd`
  await lists(page, stat('Dead letters'), ['1'])
  await lists(page, stat('Ready'), ['2'])
  await expect
    .poll(async () => (await client.admin.history()).at(-1), patient)
    .toMatchObject({ ready: 3, deadLetters: 1 })
  expect(await failAction(page, 'Publish message', { Topic: 'nobody', Body: '1' })).toBe(
    'Nothing has changed: the message reaches no queue or stream. Add a binding on the page of a queue first.',
  )
})

it('A jump marks its target in the first row, or says that there is none', async () => {
  const { client, page } = await start()
  const stream = client.stream('events')
  await stream.declare({ retention: { count: 3 } })
  for (let n = 0; n < 5; n++) await stream.append('new', n)
  for (const [query, marked, all, note] of [
    ['at=3', ['3'], ['3', '2'], []],
    ['at=0', ['2'], ['2'], ['No message has the offset 0. The next one is marked.']],
    ['at=5', [], ['4', '3', '2'], ['No message has the offset 5 or a later one. These are the newest.']],
    ['time=2000-01-01', ['2'], ['2'], []],
    ['time=2999-01-01', [], ['4', '3', '2'], ['No message is from this time or later. These are the newest.']],
  ] as const) {
    await visit(page, `streams/events?${query}`)
    await lists(page, '.messages summary code', [...all])
    await lists(page, '.messages tr[aria-current] summary code', [...marked])
    await lists(page, '.messages .notice', [...note])
  }
})

it('Something useful has the focus after a wrong password, and after each step of an action', async () => {
  const { client, page } = await start({ tokens: [TOKEN] }, 'virtual-hosts')
  await logIn(page, 'ann', 'a wrong password')
  await page.getByRole('alert').waitFor()
  await hasFocus(page, '[type=password]')
  expect(await page.getByRole('textbox', { name: 'User' }).inputValue()).toBe('ann')
  await logIn(page, '', TOKEN)
  await client.admin.addVirtualHost('shop')
  await submit(page, 'Add virtual host', { Name: 'shop' })
  await page.getByRole('alert').waitFor()
  await hasFocus(page, 'dialog [type=submit]')
  await page.keyboard.press('Escape')
  await hasFocus(page, 'main button.main')
  await submit(page, 'Remove')
  await hasFocus(page, 'dialog button:text-is("Close")')
  await sees(page, 'There is only the default virtual host')
  await page.keyboard.press('Enter')
  await hasFocus(page, 'main')
})

it('On a phone, no button is cut off, no word of a name is broken, and a connection has its user', async () => {
  const { mesh, client, page } = await start({ tokens: [TOKEN] })
  await page.setViewportSize({ width: 360, height: 700 })
  await client.admin.setUser('accounting', { password: PASSWORD, rights: { queues: ['#'] } })
  const worker = await mesh.client('n1', { user: 'accounting', password: PASSWORD, name: 'reconciliationworker' })
  await client.admin.addVirtualHost('reconciliationtests')
  const queue = worker.queue('reconciliationreports')
  await queue.declare()
  await queue.send(1)
  await (await queue.receive())[0]!.reject({ error: 'the reconciliation has failed' })
  await logIn(page, '', TOKEN)
  for (const route of ['', 'queues', 'dead-letters', 'virtual-hosts', 'connections']) {
    await visit(page, route)
    await sees(page.locator('table'), 'reconciliation')
    const faults = await page.evaluate(() => {
      const buttons = [...document.querySelectorAll('main button')]
      const found = buttons
        .filter((each) => each.getBoundingClientRect().right > innerWidth)
        .map((each) => each.textContent)
      const texts = document.createTreeWalker(document.querySelector('main')!, NodeFilter.SHOW_TEXT)
      while (texts.nextNode()) {
        for (const { 0: word, index } of texts.currentNode.textContent!.matchAll(/[a-z]+/gi)) {
          const range = new Range()
          range.setStart(texts.currentNode, index)
          range.setEnd(texts.currentNode, index + word.length)
          if (new Set(Array.from(range.getClientRects(), ({ top }) => top)).size > 1) found.push(word)
        }
      }
      return found
    })
    expect([route, faults]).toEqual([route, []])
  }
  await sees(page, 'user accounting')
})
