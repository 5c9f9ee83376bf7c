/**
 * Starts the whole shop: a web server with a login, three nodes, and the services. Run `node examples/shop/start.js`, open
 * the two addresses that it prints, and reload a page or kill a node while an order or an answer runs. Ctrl-C ends it.
 * It needs the package `jose`.
 */
import { fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { connect } from 'meshmq'
import { startAssistant } from './assistant.js'
import { startServices } from './services.js'

const { MESHMQ_TOKEN: adminToken = randomUUID(), TOKEN_SECONDS = '60', LEASE_SECONDS = '60' } = process.env
const site = 'http://127.0.0.1:7320'
const cluster = { n1: 'ws://127.0.0.1:7321', n2: 'ws://127.0.0.1:7322', n3: 'ws://127.0.0.1:7323' }
const servers = Object.values(cluster)
const { publicKey, privateKey } = await generateKeyPair('ES256')

/** Stands in for your identity provider. It believes whatever name it is given, which a real login must not do. */
function tokenFor(customer) {
  return new SignJWT({ iss: site, aud: 'web', sub: customer })
    .setProtectedHeader({ alg: 'ES256' })
    .setExpirationTime(`${TOKEN_SECONDS} seconds`)
    .sign(privateKey)
}

const read = (file) => readFile(new URL(file, import.meta.url))
const browserBuild = new URL('dist/client/browser.js', import.meta.resolve('meshmq/package.json'))
const scripts = ['page.js', 'client.js', 'notices.js', 'answers.js']
const routes = {
  '/': ['text/html', () => read('index.html')],
  ...Object.fromEntries(scripts.map((file) => [`/${file}`, ['text/javascript', () => read(file)]])),
  '/meshmq.js': ['text/javascript', () => read(browserBuild)],
  '/servers': ['application/json', () => JSON.stringify(servers)],
  '/keys': ['application/json', async () => JSON.stringify({ keys: [await exportJWK(publicKey)] })],
  '/token': ['text/plain', (query) => tokenFor(query.get('customer') || 'guest')],
}
const web = createServer(async (request, response) => {
  const [path, query] = request.url.split('?')
  if (!Object.hasOwn(routes, path)) return response.writeHead(404).end()
  const [type, body] = routes[path]
  response.writeHead(200, { 'content-type': type }).end(await body(new URLSearchParams(query)))
})
await once(web.listen(new URL(site).port, '127.0.0.1'), 'listening')

const folder = await mkdtemp(join(tmpdir(), 'meshmq-shop-'))
const secret = randomUUID()
const issuers = { shop: { url: site, jwksUrl: `${site}/keys`, audience: 'web' } }
const nodes = Object.entries(cluster).map(([id, url]) => {
  const options = { id, listen: new URL(url).host, dataDir: join(folder, id), cluster, issuers }
  const SHOP_NODE = JSON.stringify({ ...options, secret, tokens: [adminToken], sessionLeaseMs: LEASE_SECONDS * 1000 })
  const node = fork(new URL('node.js', import.meta.url), { env: { ...process.env, SHOP_NODE } })
  console.log(`node ${id} has the pid ${node.pid}`)
  return { node, exited: once(node, 'exit') }
})

async function stop() {
  for (const { node } of nodes) node.kill()
  await Promise.all(nodes.map(({ exited }) => exited))
  await rm(folder, { recursive: true })
  process.exit()
}
process.once('SIGINT', stop).once('SIGTERM', stop)

const client = await connect(servers, { token: adminToken, name: 'shop', connectTimeoutMs: 60_000 })
await startServices(client)
await startAssistant(client)
console.log(`open ${site}/?customer=ann and ${site}/?customer=bob`)
