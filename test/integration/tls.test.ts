/** Nodes with TLS, and the clients, peers and HTTP callers that reach them, on certificates that the product made. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { connect as connectTcp } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect, type Message } from '../../client/index.ts'
import { fetchAdmin } from '../../node/cli/connect/admin-client.ts'
import { CallTracker } from '../support/call-tracker.ts'
import { type Certificate, TestAuthority } from '../support/certificates.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

const authority = new TestAuthority()
const secured = (url: string) => url.replace(/^ws:/, 'wss:')
const trusting = (ca: string) => ({ tls: { ca: readFileSync(ca, 'utf8') } })

/** Collects log lines as text. */
function recorder() {
  const lines: string[] = []
  const note = (message: string, fields?: object) => void lines.push(`${message} ${JSON.stringify(fields)}`)
  return { lines, logger: { debug() {}, info: note, warn: note, error: note } }
}

/** Publishes numbers continuously until `stop`, and records which of them have been delivered. */
class Load {
  readonly tracker = new CallTracker()
  readonly #client: Client
  readonly #received = new Set<number>()
  #published = 0
  #isOver = false

  constructor(client: Client) {
    this.#client = client
  }

  async start(): Promise<void> {
    const take = ({ body }: Message) => void this.#received.add(body as number)
    await this.#client.subscribe('load', take, { queue: 'load' })
    const tick = () => {
      if (this.#isOver) return
      this.tracker.track('publish', this.#client.publish('load', this.#published++))
      setTimeout(tick, 2)
    }
    tick()
  }

  /** Resolves when every message has arrived. */
  async stop(): Promise<void> {
    this.#isOver = true
    await this.tracker.settled()
    expect(this.tracker.failures).toEqual([])
    await eventually(() => this.#received.size === this.#published, { what: 'every message has arrived' })
    expect(this.#published).toBeGreaterThan(100)
  }
}

describe('a cluster with TLS', () => {
  let mesh: LoopbackMesh
  let url: string
  let tls: Certificate

  beforeAll(async () => {
    tls = await authority.sign('cluster')
    mesh = await LoopbackMesh.start({ tls })
    url = secured(mesh.url('n1'))
  })
  afterAll(() => mesh.close())

  it('serves clients and HTTP on one port', async () => {
    expect(mesh.node('n1').url).toBe(url)
    const client = await mesh.clientOf(mesh.urls.map(secured), trusting(tls.ca))
    const received: unknown[] = []
    await client.subscribe('a', ({ body }) => void received.push(body))
    const large = 'x'.repeat(1_000_000)
    await client.publish('a', large)
    await eventually(() => received.length === 1)
    expect(received).toEqual([large])
    expect(await fetchAdmin(url, '/readyz', trusting(tls.ca))).toEqual({
      ok: true,
      value: { status: 'ok' },
    })
  })

  it('exports the expiry of its certificate to Prometheus', async () => {
    // `fetch` has no option for a CA, so Node's own client is used.
    const options = { ca: readFileSync(tls.ca) }
    const [response] = await once(get(`${url.replace('wss', 'https')}/metrics`, options), 'response')
    const ends = Date.parse(new X509Certificate(readFileSync(tls.cert)).validTo) / 1_000
    expect(await text(response)).toContain(`\nmeshmq_certificate_expiration_timestamp_seconds ${ends}\n`)
  })

  it('names all members by their addresses with TLS', () => {
    expect(
      mesh
        .node('n1')
        .status()
        .members.map((member) => member.url),
    ).toEqual(mesh.urls.map(secured))
  })

  it.each([
    ['without TLS', 'ws', {}, 'write wss://'],
    ['that does not know the CA', 'wss', {}, 'no authority that this program trusts'],
    ['that looks for another host', 'wss', { servername: 'other.example' }, 'other.example'],
  ])('gives a client %s an error with the cause', async (_, scheme, { servername }: { servername?: string }, text) => {
    const options = servername === undefined ? {} : { tls: { ...trusting(tls.ca).tls, servername } }
    const servers = url.replace('wss', scheme)
    const connecting = connect({ servers, connectTimeoutMs: 1_000, logger: false, ...options })
    await expect(connecting).rejects.toMatchObject({ code: 'Connection', message: expect.stringContaining(text) })
  })

  it('gives an HTTP caller without TLS an error with the cause', async () => {
    const response = await fetch(url.replace('wss', 'http'), { method: 'POST', body: 'x'.repeat(100_000) })
    expect(response.status).toBe(426)
    expect(await response.text()).toContain('https://')
  })

  it('closes the connection of a caller that sends nothing, or stops in the middle of the handshake', async () => {
    const node = closeAfterTest(await LoopbackMesh.start({ tls, handshakeTimeoutMs: 100 }, 1))
    const { hostname: host, port } = new URL(node.url('n1'))
    for (const bytes of [[], [0x16], [0x16, 3, 1]]) {
      const socket = connectTcp({ host, port: Number(port) })
      socket.write(Uint8Array.from(bytes))
      await once(socket.resume(), 'close')
    }
  })
})

it('reports to a client with TLS that a node has none', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const connecting = connect({ servers: secured(mesh.url('n1')), connectTimeoutMs: 1_000, logger: false })
  await expect(connecting).rejects.toThrow('the server does not speak TLS')
})

it('reports to a client that the certificate has expired, and warns the operator', async () => {
  const tls = await authority.sign('expired', ['127.0.0.1'], 0)
  const mesh = closeAfterTest(await LoopbackMesh.start({ tls }, 1))
  const connecting = mesh.clientOf([secured(mesh.url('n1'))], {
    connectTimeoutMs: 1_000,
    logger: false,
    ...trusting(tls.ca),
  })
  await expect(connecting).rejects.toThrow('has expired')
  const caller = { tls: { ...trusting(tls.ca).tls, rejectUnauthorized: false } }
  const answer = await fetchAdmin(secured(mesh.url('n1')), '/readyz', caller)
  expect(answer).toMatchObject({ ok: true, value: { warnings: [expect.stringContaining('has expired')] } })
})

describe('a member', () => {
  async function linesOfTwo(first: Certificate, second: Certificate): Promise<readonly string[]> {
    const mesh = closeAfterTest(await LoopbackMesh.prepare({}, 2))
    const { lines, logger } = recorder()
    await mesh.startNode('n1', { tls: first, logger })
    await mesh.startNode('n2', { tls: second })
    return lines
  }

  it('with a certificate of another CA is refused, though it knows the secret', async () => {
    const member = await authority.sign('good')
    const stranger = await new TestAuthority().sign()
    // The stranger trusts the cluster, but the cluster does not trust the stranger.
    writeFileSync(stranger.ca, readFileSync(stranger.ca, 'utf8') + readFileSync(authority.ca, 'utf8'))
    const lines = await linesOfTwo(member, stranger)
    await eventually(() => lines.some((line) => line.includes('the certificate of the caller is refused')))
  })

  it('with a certificate for another host is refused', async () => {
    const lines = await linesOfTwo(await authority.sign('good'), await authority.sign('moved', ['10.1.2.3']))
    await eventually(() => lines.some((line) => line.includes('the caller has a certificate for another host')))
  })
})

it('switches to TLS node by node, and loses no message', async () => {
  const tls = await authority.sign('later')
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const load = new Load(await mesh.clientOf([...mesh.urls, ...mesh.urls.map(secured)], trusting(tls.ca)))
  await load.start()
  for (const plain of ['allow', 'refuse'] as const) {
    for (const id of mesh.ids) {
      await mesh.stopNode(id)
      await mesh.startNode(id, { tls: { ...tls, plain } })
      await mesh.ready()
    }
  }
  await load.stop()
  await expect(mesh.clientOf(mesh.urls, { connectTimeoutMs: 1_000, logger: false })).rejects.toThrow('write wss://')
})

describe('new files', () => {
  it('are used by a running cluster, which loses no message', async () => {
    const tls = await authority.sign('renewed')
    const mesh = closeAfterTest(await LoopbackMesh.start({ tls }))
    const servers = mesh.urls.map(secured)
    const load = new Load(await mesh.clientOf(servers, trusting(tls.ca)))
    await load.start()
    await authority.sign('renewed')
    const renewed = new X509Certificate(readFileSync(tls.cert)).fingerprint256
    for (const url of servers) await eventually(async () => (await shownAt(url)) === renewed)
    // Its links are made anew, with the new certificate on both sides.
    await mesh.stopNode('n2')
    await mesh.startNode('n2')
    await mesh.ready()
    await load.stop()
  })

  it('that do not match are not used, and a warning gives the reason', async () => {
    const tls = await authority.sign('broken')
    const { lines, logger } = recorder()
    const mesh = closeAfterTest(await LoopbackMesh.start({ tls, logger }, 1))
    const url = secured(mesh.url('n1'))
    const before = await shownAt(url)
    const good = readFileSync(tls.key)
    copyFileSync((await authority.sign('another')).key, tls.key)
    await eventually(() => lines.some((line) => line.includes('does not belong to')))
    const answer = await fetchAdmin(url, '/readyz', trusting(tls.ca))
    expect(answer).toMatchObject({ ok: true, value: { warnings: [expect.stringContaining('does not belong to')] } })
    expect(await shownAt(url)).toBe(before)
    writeFileSync(tls.key, good)
    await eventually(async () => {
      const { value } = (await fetchAdmin(url, '/readyz', trusting(tls.ca)))!
      return !('warnings' in (value as object))
    })
  })
})

/** The fingerprint of the certificate that a node presents. */
async function shownAt(url: string): Promise<string> {
  const { hostname: host, port } = new URL(url)
  const socket = connectTls({ host, port: Number(port), rejectUnauthorized: false })
  await once(socket, 'secureConnect')
  const { fingerprint256 } = socket.getPeerCertificate()
  socket.destroy()
  return fingerprint256
}
