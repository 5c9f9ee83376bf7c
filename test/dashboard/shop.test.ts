/** Runs examples/shop in Chromium with two customers, against its three node processes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import process from 'node:process'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { browser } from './browser.ts'

const SITE = 'http://127.0.0.1:7320'
const ADMIN_TOKEN = 'only-for-this-test'

/** Returns a function that gives the pid of a node. */
async function startShop() {
  const shop = spawn(process.execPath, [path.resolve(import.meta.dirname, '../../examples/shop/start.js')], {
    env: { ...process.env, MESHMQ_TOKEN: ADMIN_TOKEN, TOKEN_SECONDS: '3' },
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
  let expiries = 0
  page.on('websocket', (socket) =>
    socket.on('framereceived', ({ payload }) => {
      if (payload.includes('expiresInMs')) expiries++
    }),
  )
  await page.goto(`${SITE}/?customer=${customer}`)
  await page.getByText(`Hello, ${customer}`).waitFor()
  const lines = (list: string) => page.locator(`#${list} li`).allTextContents()
  const shows = (list: string, text: string) =>
    eventually(async () => (await lines(list)).includes(text), { what: `${customer} sees '${text}'`, pollMs: 100 })
  return { customer, page, lines, shows, expiries: () => expiries }
}

it('two customers follow their own orders, through a renewed token and a killed node', {
  timeout: 180_000,
}, async () => {
  const pidOf = await startShop()
  const servers = [7321, 7322, 7323].map((port) => `ws://127.0.0.1:${port}`)
  const admin = closeAfterTest(await connect(servers, { token: ADMIN_TOKEN, logger: false }))
  const connections = async () =>
    (await admin.admin.connections()).connections.filter(({ user }) => user === 'customer')
  await admin.queue('orders').pause()
  const [ann, bob] = [await openAs('ann'), await openAs('bob@shop.example')]
  for (const { page, shows } of [ann, bob]) {
    await page.getByRole('button').click()
    await shows('order', 'waiting')
  }

  const before = await connections()
  expect(before).toHaveLength(2)
  const expiries = [ann.expiries(), bob.expiries()]
  await eventually(() => ann.expiries() > expiries[0]! && bob.expiries() > expiries[1]!)
  const { node } = before[0]!
  process.kill(pidOf(node), 'SIGKILL')
  await eventually(async () => (await connections()).filter((each) => each.node && each.node !== node).length === 2, {
    pollMs: 200,
  })
  await admin.queue('orders').resume()

  for (const { customer, lines, shows } of [ann, bob]) {
    const notice = `A teapot is on its way to ${customer}`
    await shows('order', 'completed: shipped')
    await shows('notices', notice)
    const order = await lines('order')
    expect(order.slice(0, 2)).toEqual([`teapot for ${customer}`, 'waiting'])
    expect(order).toContainEqual(expect.stringMatching(/^running: \w+ing$/))
    expect(await lines('notices')).toEqual([notice])
  }

  await ann.page.reload()
  await ann.shows('order', 'completed: shipped')
  const annsOrder = await ann.page.evaluate(() => sessionStorage.getItem('order')!)
  await bob.page.evaluate((id) => sessionStorage.setItem('order', id), annsOrder)
  await bob.page.reload()
  await bob.page.locator('#order li').waitFor()
  expect(await bob.lines('order')).toEqual([expect.stringContaining('only the jobs that it has sent')])
})
