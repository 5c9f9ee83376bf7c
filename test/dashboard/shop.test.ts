/** Runs examples/shop in Chromium with two customers, against its three node processes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import process from 'node:process'
import { expect, it, onTestFinished } from 'vitest'
import { connect, encodeWord } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { browser } from './browser.ts'

const SITE = 'http://127.0.0.1:7320'
const ADMIN_TOKEN = 'only-for-this-test'

/** Returns a function that gives the pid of a node. */
async function startShop() {
  const shop = spawn(process.execPath, [path.resolve(import.meta.dirname, '../../examples/shop/start.js')], {
    env: { ...process.env, MESHMQ_TOKEN: ADMIN_TOKEN, TOKEN_SECONDS: '3', LEASE_SECONDS: '8' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(shop, 'exit')
  onTestFinished(async () => {
    shop.kill()
    expect(await exited).toEqual([0, null])
  })
  let output = ''
  shop.stdout.on('data', (text) => {
    output += text
  })
  await eventually(() => output.includes('open '))
  return (node: string) => Number(output.match(new RegExp(`node ${node} has the pid (\\d+)`))![1])
}

async function openAs(customer: string) {
  const page = await closeAfterTest(await (await browser()).newContext()).newPage()
  // A node names the token's remaining time when it accepts a login or a renewal.
  let [expiries, server] = [0, '']
  page.on('websocket', (socket) =>
    socket.on('framereceived', ({ payload }) => {
      if (!payload.includes('expiresInMs')) return
      expiries++
      server = socket.url()
    }),
  )
  // The log of notices is in the tab's storage, so it has those that a page has shown just before it was left.
  await page.addInitScript(() =>
    new MutationObserver((changes) => {
      const added = changes
        .filter(({ target }) => (target as Element).id === 'notices')
        .flatMap((each) => [...each.addedNodes])
      for (const { textContent } of added) sessionStorage.shown = `${sessionStorage.shown ?? ''}${textContent}\n`
    }).observe(document, { childList: true, subtree: true }),
  )
  const notices = () => page.evaluate(() => (sessionStorage.getItem('shown') ?? '').split('\n').slice(0, -1))
  await page.goto(`${SITE}/?customer=${customer}`)
  await page.getByText(`Hello, ${customer}`).waitFor()
  const lines = (list: string) => page.locator(`#${list} li`).allTextContents()
  const shows = (list: string, text: string) =>
    eventually(async () => (await lines(list)).includes(text), { what: `${customer} sees '${text}'`, pollMs: 100 })
  const text = async (id: string) => (await page.locator(`#${id}`).textContent())!
  const reads = (id: string, pattern: RegExp) =>
    eventually(async () => pattern.test(await text(id)), { what: `${customer}'s ${id} is ${pattern}`, pollMs: 100 })
  const click = (name: string) => page.getByRole('button', { name }).click()
  const kept = (name: string) =>
    page.evaluate((item) => sessionStorage.getItem(item)!, `${name}.${encodeWord(customer)}`)
  return {
    customer,
    page,
    lines,
    shows,
    text,
    reads,
    click,
    kept,
    notices,
    expiries: () => expiries,
    server: () => server,
  }
}

it('two customers miss nothing through reloads, a time offline, a renewed token and a killed node', {
  timeout: 300_000,
}, async () => {
  const pidOf = await startShop()
  const servers = [7321, 7322, 7323].map((port) => `ws://127.0.0.1:${port}`)
  const admin = closeAfterTest(await connect(servers, { token: ADMIN_TOKEN, logger: false }))
  const connections = async () =>
    (await admin.admin.connections()).connections.filter(({ user }) => user === 'customer')
  const [ann, bob] = [await openAs('ann'), await openAs('bob@shop.example')]

  const sent = new Map([ann, bob].map((each) => [each, [] as string[]]))
  async function notify(count: number) {
    for (let i = 0; i < count; i++) {
      for (const [{ customer }, texts] of sent) {
        texts.push(`Notice ${texts.length} for ${customer}`)
        await admin.stream('notices').append('notice.test', texts.at(-1), { key: encodeWord(customer) })
      }
    }
  }
  /** A repeat would come before the further notice. */
  async function expectEachNoticeOnce() {
    await notify(1)
    for (const [{ notices }, texts] of sent) {
      await eventually(async () => (await notices()).includes(texts.at(-1)!))
      expect((await notices()).filter((text) => text.startsWith('Notice'))).toEqual(texts)
    }
  }

  // Notices are sent during a reload, and while the tab shows another page.
  await expectEachNoticeOnce()
  await Promise.all([notify(20), ann.page.reload()])
  await ann.page.goto(`${SITE}/servers`)
  await notify(3)
  await ann.page.goto(`${SITE}/?customer=ann`)
  await expectEachNoticeOnce()

  // An answer goes on through a reload.
  await ann.click('Ask')
  await ann.reads('answer', /^You/)
  await ann.page.reload()
  await ann.reads('answer', /Enjoy! $/)
  const answer = await ann.text('answer')
  expect(answer).toMatch(/^You asked: How do I brew tea\? Warm the pot/)
  expect(answer.trim().split(' ')).toHaveLength(53)

  // Ann is offline until the cluster has ended her session. Meanwhile Bob buys a teapot.
  await ann.reads('sold', /^0$/)
  await ann.page.context().setOffline(true)
  await bob.click('Order a teapot')
  await eventually(async () => (await connections()).length === 1, { pollMs: 200 })
  await notify(3)
  await bob.shows('order', 'completed: shipped')
  await bob.reads('sold', /^1$/)
  expect(await ann.text('sold')).toBe('0')
  await ann.page.context().setOffline(false)
  await ann.reads('sold', /^1$/)
  await expectEachNoticeOnce()

  // Ann's node is killed during an order, a streamed reply and an answer.
  await admin.queue('orders').pause()
  await ann.click('Order a teapot')
  await ann.shows('order', 'waiting')
  const expiries = [ann.expiries(), bob.expiries()]
  await eventually(() => ann.expiries() > expiries[0]! && bob.expiries() > expiries[1]!)
  expect(await connections()).toHaveLength(2)
  const node = `n${servers.findIndex((server) => ann.server().startsWith(server)) + 1}`
  await Promise.all([bob.click('Ask'), ann.click('Compare carriers')])
  await Promise.all([bob.reads('answer', /^You/), ann.shows('quotes', 'Post: 4 €')])
  process.kill(pidOf(node), 'SIGKILL')
  await notify(10)
  await eventually(async () => (await connections()).filter((each) => each.node && each.node !== node).length === 2, {
    pollMs: 200,
  })
  await admin.queue('orders').resume()
  await ann.shows('order', 'completed: shipped')
  const order = await ann.lines('order')
  expect(order.slice(0, 2)).toEqual(['teapot for ann', 'waiting'])
  expect(order).toContainEqual(expect.stringMatching(/^running: \w+ing$/))
  await ann.shows('quotes', 'Bicycle: 6 €')
  expect(await ann.lines('quotes')).toEqual(['Post: 4 €', 'Courier: 9 €', 'Bicycle: 6 €'])
  await bob.reads('answer', /Enjoy! $/)
  expect(await bob.text('answer')).toBe(answer)
  await expectEachNoticeOnce()
  for (const { customer, notices, text } of [ann, bob]) {
    expect((await notices()).filter((each) => !each.startsWith('Notice'))).toEqual([
      `A teapot is on its way to ${customer}`,
    ])
    expect(await text('problem')).toBe('')
  }

  // The page shows only the latest attempt of an answer. The test writes the parts while the workers are paused.
  await admin.queue('questions').pause()
  await bob.click('Ask')
  await bob.reads('answer', /^…$/)
  const { key } = JSON.parse(await bob.kept('question'))
  for (const part of [
    { attempt: 1, text: 'first ' },
    { attempt: 2, text: 'second ' },
    { attempt: 1, text: 'late', isLast: true },
    { attempt: 2, text: 'attempt', isLast: true },
  ]) {
    await admin.stream('answers').append('answer.part', part, { key })
  }
  await bob.reads('answer', /^second attempt$/)

  await ann.click('Ask')
  await ann.reads('answer', /^…$/)
  await ann.click('Stop')
  const stopped = JSON.parse(await ann.kept('question')).key
  await eventually(async () => (await admin.store('stops').get(stopped)) !== undefined)
  await admin.queue('questions').resume()
  await ann.reads('answer', /^You \(stopped\)$/)

  // A position from another stream is dropped, and the page shows the whole history.
  await admin.stream('other').declare({ retention: 'forever' })
  const position = await admin.stream('other').read().position()
  await ann.page.goto(`${SITE}/servers`)
  await ann.page.evaluate((value) => sessionStorage.setItem('position.ann', value), position)
  await ann.page.goto(`${SITE}/?customer=ann`)
  await ann.shows('notices', 'Notice 0 for ann')

  // A page follows its order again after a reload, and cannot follow that of another customer.
  await ann.shows('order', 'completed: shipped')
  const item = [`order.${encodeWord(bob.customer)}`, await ann.kept('order')] as const
  await bob.page.evaluate(([name, value]) => sessionStorage.setItem(name, value), item)
  await bob.page.reload()
  await bob.reads('problem', /only the jobs that it has sent/)
  expect(await bob.lines('order')).toEqual([])
})
