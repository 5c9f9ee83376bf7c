/** The dashboard behind a proxy that logs people in and adds their tokens, and with a pasted token of a provider. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import type { Page } from 'playwright-core'
import { expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { sees } from './actions.ts'
import { logIn, openDashboard } from './browser.ts'

/** With this lifetime a connection ends after about 4 s. */
const SHORT = { seconds: -26 }

/** A navigation without the current cookie logs in at once. Any other request without it is redirected. */
async function startProxy(nodeUrl: string, token: () => string) {
  const port = Number(new URL(nodeUrl).port)
  const sockets = new Set<Socket>()
  const proxy = { url: '', token, cookie: 'sso=1', pages: 0, refusedFetches: 0, setsCookie: true }
  const headersOf = ({ headers }: IncomingMessage) => ({ ...headers, authorization: `Bearer ${proxy.token()}` })
  const server = createServer((incoming, response) => {
    const isPage = incoming.url === '/'
    const isAsset = /\.(js|css|svg)$/.test(incoming.url!)
    if (isPage) proxy.pages++
    if (isPage && proxy.setsCookie) response.setHeader('Set-Cookie', proxy.cookie)
    if (!isPage && !isAsset && incoming.headers.cookie !== proxy.cookie) {
      proxy.refusedFetches++
      return void response.writeHead(302, { Location: '/login' }).end()
    }
    const { url: path, method } = incoming
    request({ host: '127.0.0.1', port, path, method, headers: headersOf(incoming) }, (answer) => {
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers))
    })
      .on('error', () => response.destroy())
      .end()
  })
  server.on('connection', (socket) => sockets.add(socket))
  server.on('upgrade', (incoming, socket) => {
    socket.on('error', () => {})
    if (incoming.headers.cookie !== proxy.cookie)
      return void socket.end('HTTP/1.1 302 Found\r\nLocation: /login\r\n\r\n')
    const lines = Object.entries(headersOf(incoming)).map(([name, value]) => `${name}: ${value}\r\n`)
    const node = connect(port, '127.0.0.1').on('error', () => socket.destroy())
    node.write(`GET ${incoming.url} HTTP/1.1\r\n${lines.join('')}\r\n`)
    socket
      .on('close', () => node.destroy())
      .pipe(node)
      .pipe(socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  proxy.url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
  const cut = () => {
    for (const socket of sockets) socket.destroy()
  }
  closeAfterTest({
    async close() {
      server.close()
      cut()
    },
  })
  return Object.assign(proxy, { cut })
}

async function withProxy(count = 1) {
  const provider = await IdentityProvider.start()
  const mesh = closeAfterTest(await LoopbackMesh.start({ tokens: ['root'], issuers: provider.issuers }, count))
  const { admin } = await mesh.client('n1', { token: 'root', logger: false })
  const rights = { observe: true }
  await admin.setUser('operators', { rights, trust: { 'corp:sub=ann': true, 'corp:sub=both': true } })
  await admin.setUser('auditors', { rights, trust: { 'corp:sub=both': true }, password: 'a long password' })
  const proxy = await startProxy(mesh.url('n1'), () => provider.token({ email: 'ann@acme.example' }))
  return { provider, mesh, admin, proxy }
}

const shows = (page: Page, who: string) => sees(page.getByRole('banner'), who)

it("The proxy's token logs in, and at its expiry the page goes on with the next one", async () => {
  const { provider, proxy } = await withProxy()
  const next = proxy.token
  proxy.token = () => provider.token({}, SHORT)
  const page = await openDashboard(proxy.url, 'queues')
  await shows(page, 'operators corp:ann')
  proxy.token = next
  await page.getByPlaceholder('Find a message by id').fill('typed')
  await shows(page, 'operators corp:ann (ann@acme.example)')
  expect(await page.getByPlaceholder('Find a message by id').inputValue()).toBe('typed')
  expect([
    proxy.pages,
    await page
      .getByRole('banner')
      .getByRole('button', { name: /Password|Log out/ })
      .count(),
  ]).toEqual([1, 0])
})

it("When the proxy's own session has ended, the page reloads to its login, but not in a loop", async () => {
  const { provider, proxy } = await withProxy()
  const page = await openDashboard(proxy.url, 'queues')
  await shows(page, 'operators')
  Object.assign(proxy, { cookie: 'sso=2', token: () => provider.token({ email: 'again@acme.example' }) }).cut()
  await shows(page, 'again@acme.example')
  expect([proxy.pages, page.url().endsWith('#/queues')]).toEqual([2, true])

  Object.assign(proxy, { cookie: 'sso=3', setsCookie: false }).cut()
  await page.getByText('the proxy in front of the node asks for a login').waitFor()
  const { refusedFetches } = proxy
  await eventually(() => proxy.refusedFetches > refusedFetches + 4)
  expect(proxy.pages).toBe(3)
})

it('If the proxy keeps passing an expired token, the page says so after one reload', async () => {
  const { provider, proxy } = await withProxy()
  let token: string | undefined
  proxy.token = () => (token ??= provider.token({}, { seconds: -24 }))
  const page = await openDashboard(proxy.url)
  await shows(page, 'operators')
  await sees(page.getByRole('alert'), /^the token has expired/)
  expect(proxy.pages).toBe(2)
})

it("The page asks which of several users to be, and typed credentials win over the proxy's token", async () => {
  const { provider, proxy } = await withProxy()
  proxy.token = () => provider.token({ sub: 'both' })
  const page = await openDashboard(proxy.url)
  await page.getByRole('button', { name: 'Continue as operators' }).click()
  await shows(page, 'operators corp:both')
  await page.reload()
  await page.getByRole('button', { name: 'Log out' }).click()
  await logIn(page, 'auditors', 'wrong')
  await page.getByText('the user or the password is not accepted').waitFor()
  await logIn(page, 'auditors', 'a long password')
  await page.getByRole('button', { name: 'Password' }).waitFor()
  expect(await page.getByRole('banner').innerText()).not.toContain('corp:')
})

it('Any of more than twenty users that trust a token can be chosen', async () => {
  const { admin, proxy } = await withProxy()
  for (let n = 10; n < 35; n++) await admin.setUser(`team${n}`, { trust: { 'corp:sub=ann': true } })
  const page = await openDashboard(proxy.url)
  await page.getByRole('button', { name: 'Continue as team34' }).click()
  await shows(page, 'team34 corp:ann')
})

it('The page says when no user trusts the token, or trusts it no longer', async () => {
  const { admin, proxy } = await withProxy()
  const page = await openDashboard(proxy.url)
  await shows(page, 'operators')
  await admin.setUser('operators', { trust: { 'corp:sub=ann': null } })
  await page.getByText('the user no longer trusts this token').waitFor()
  await page.reload()
  await page.getByText('no user trusts this token').waitFor()
})

it("Without a leader the page gets the node's status through the proxy", async () => {
  const { mesh, proxy } = await withProxy(3)
  for (const id of ['n2', 'n3']) await mesh.stopNode(id)
  await (await openDashboard(proxy.url)).getByText('does not reach n2, n3.').waitFor()
})

it('The choice among several users outlasts a time without a leader', async () => {
  const { provider, mesh, proxy } = await withProxy(3)
  proxy.token = () => provider.token({ sub: 'both' })
  const page = await openDashboard(proxy.url)
  await page.getByRole('button', { name: 'Continue as auditors' }).click()
  await shows(page, 'auditors corp:both')
  for (const id of ['n2', 'n3']) await mesh.stopNode(id)
  await page.reload()
  await page.getByRole('heading', { name: 'No session' }).waitFor()
  await mesh.startNode('n2')
  await shows(page, 'auditors corp:both')
})

it('A pasted token logs in until it expires', async () => {
  const { provider, mesh } = await withProxy()
  const page = await openDashboard(mesh.url('n1'))
  await page.getByLabel('Password or token').waitFor()
  expect(await page.getByRole('alert').count()).toBe(0)
  await logIn(page, '', provider.token({ sub: 'both' }, { seconds: -24 }))
  await page.getByRole('button', { name: 'Continue as auditors' }).click()
  await shows(page, 'auditors corp:both')
  await page.getByText('the token has expired').waitFor()
})

it("A page of another origin cannot use the proxy's token", async () => {
  const { proxy } = await withProxy()
  const socket = new WebSocket(`${proxy.url}/client`, {
    origin: 'https://other.example',
    headers: { cookie: proxy.cookie },
  })
  const outcome = await once(socket, 'open').then(() => 'opened', String)
  expect(outcome).toContain('403')
})
