/** The manual's recipes for Keycloak, with real client libraries. All tests share one Keycloak, which is slow to start. */
import path from 'node:path'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { CLOCK_TOLERANCE_MS } from '../../node/auth/identity.ts'
import { browser } from '../dashboard/browser.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { freePorts } from '../support/place.ts'
import { Keycloak } from './keycloak.ts'
import { HANG_MS, jvmFlags, KAFKA_JARS, OAUTH2_PROXY, Program, PYTHON, temporaryFile } from './programs.ts'
import { ROOT_TOKEN, recipe, runRecipe } from './recipes.ts'
import { expiriesMs, type RecordedConnection, TokenRecorder } from './token-recorder.ts'

const TOKEN_SECONDS = 15
const listen = '127.0.0.1:0'

let keycloak: Keycloak
let secret: string
/** Concurrent tests cannot use `closeAfterTest`. */
const opened: { close(): unknown }[] = []
function closeAtEnd<T extends { close(): unknown }>(resource: T): T {
  opened.unshift(resource)
  return resource
}

beforeAll(async () => {
  keycloak = closeAtEnd(await Keycloak.launch())
  await keycloak.createRealm(TOKEN_SECONDS)
  secret = await keycloak.importClient(JSON.parse(recipe('oidc-audience-mapper')))
}, 2 * HANG_MS)

afterAll(async () => {
  for (const resource of opened) await resource.close()
})

const atKeycloak = () => ({ 'https://login.acme.example': keycloak.url })

async function startNode(options: object = {}) {
  const { issuers } = JSON.parse(recipe('"issuers"', atKeycloak()))
  return closeAtEnd(await LoopbackMesh.start({ tokens: [ROOT_TOKEN], issuers, ...options }, 1))
}

const python = (...parts: string[]) => new Program(PYTHON, ['-u', '-c', parts.join('\n')])

interface Library {
  readonly protocol: 'kafka' | 'amqp' | 'redis'
  /** Starts a program that prints each message of `billing.jobs`. `block` returns a recipe for this test's addresses. */
  consume(block: (text: string) => string): Program
}

const libraries: Record<string, Library> = {
  "Kafka's Java client": {
    protocol: 'kafka',
    consume(block) {
      const flags = [...jvmFlags(), block('allowed.urls').trim(), '-cp', KAFKA_JARS]
      const properties = temporaryFile('consumer.properties', block('sasl.jaas.config'))
      return new Program('java', [...flags, path.join(import.meta.dirname, 'Consume.java'), properties, 'billing.jobs'])
    },
  },
  'confluent-kafka': {
    protocol: 'kafka',
    consume: (block) =>
      python(
        block('confluent_kafka'),
        'consumer.subscribe(["billing.jobs"])',
        'while True:',
        '    if (message := consumer.poll(1)) is not None: print(message.error() or message.value().decode())',
      ),
  },
  'aio-pika': {
    protocol: 'amqp',
    consume: (block) =>
      python(
        block('def fetch_token'),
        block('import aio_pika'),
        'async def work(connection):',
        '    async for message in await (await connection.channel()).get_queue("billing.jobs"):',
        '        print(message.body.decode())',
        // The first message stays unacknowledged, and would come again if a renewal returned it to the queue.
        '        if message.body != b"0": await message.ack()',
        'asyncio.run(serve(work))',
      ),
  },
  'redis-py': {
    protocol: 'redis',
    consume: (block) =>
      python(
        block('def fetch_token'),
        block('import redis'),
        'while True:',
        '    if popped := client.blpop("billing.jobs", 1): print(popped[1].decode())',
      ),
  },
}

/** Creates `billing.jobs` as the protocol's consumers expect it. Returns a function that adds a message. */
async function senderFor(protocol: Library['protocol'], root: Client, port: number) {
  if (protocol === 'redis') {
    const redis = new Redis({ host: '127.0.0.1', port, password: ROOT_TOKEN })
    closeAtEnd({ close: () => redis.disconnect() })
    return (text: string) => redis.rpush('billing.jobs', text)
  }
  if (protocol === 'amqp') {
    await root.queue('billing.jobs').declare()
    return (text: string) => root.queue('billing.jobs').send(text)
  }
  await root.stream('billing.jobs').declare({ retention: 'forever' })
  return (text: string) => root.stream('billing.jobs').append('billing.jobs', text)
}

/** Without its renewals, the node would have closed such a connection. */
function hasOutlivedTwoTokens(connection: RecordedConnection): boolean {
  const [, second, third] = expiriesMs(connection)
  return connection.closedBy === undefined && third !== undefined && Date.now() > second! + CLOCK_TOLERANCE_MS
}

/** Kafka's Java client leaves its bootstrap connection idle, and so never renews it. The node rightly closes that one. */
function wasCutOff(connection: RecordedConnection): boolean {
  const expiries = expiriesMs(connection)
  const wasIdle = expiries.length === 1 && connection.lastSentAtMs < expiries[0]!
  return connection.closedBy === 'node' && !wasIdle
}

describe('a workload', { timeout: 2 * HANG_MS }, () => {
  it.concurrent.for(Object.keys(libraries))('consumes through two renewals with %s', async (name, { expect }) => {
    const { protocol, consume } = libraries[name]!
    const nodePort = () => mesh.node('n1').adapterPorts[protocol]!
    const recorder = closeAtEnd(new TokenRecorder(nodePort))
    const port = await recorder.listen()
    const address = `127.0.0.1:${port}`
    const mesh = await startNode({ [protocol]: { listen, ...(protocol === 'kafka' && { advertise: address }) } })
    await runRecipe('corp:azp=billing', mesh.url('n1'))
    const root = closeAtEnd(await connect({ servers: mesh.urls, token: ROOT_TOKEN }))
    const send = await senderFor(protocol, root, nodePort())
    const replacements = {
      ...atKeycloak(),
      CLIENT_SECRET: secret,
      SASL_SSL: 'SASL_PLAINTEXT',
      'mq.acme.example:9092': address,
      'amqps://': 'amqp://',
      'mq.acme.example:5672': address,
      '"mq.acme.example", 6379, ssl=True': `"127.0.0.1", ${port}`,
    }
    const consumer = closeAtEnd(consume((text) => recipe(text, replacements)))

    const sent = ['0']
    await send('0')
    await consumer.until(async () => {
      const isLast = recorder.connections.some((each) => wasCutOff(each) || hasOutlivedTwoTokens(each))
      sent.push(String(sent.length))
      await send(sent.at(-1)!)
      return isLast
    })
    expect(recorder.connections.filter(wasCutOff).map(expiriesMs), consumer.stderr.slice(-3_000)).toEqual([])
    await consumer.until(() => consumer.stdout.endsWith(`\n${sent.at(-1)}\n`))
    expect(consumer.stdout.trim().split('\n')).toEqual(sent)
    expect(recorder.connections.filter(wasCutOff)).toEqual([])
    await consumer.close()
  })

  it('is refused if its client lacks the audience mapper', async () => {
    const mesh = await startNode()
    const root = await mesh.client('n1', { token: ROOT_TOKEN })
    await root.admin.setUser('wiki', { trust: { 'corp:azp=wiki': true } })
    const client = { ...JSON.parse(recipe('oidc-audience-mapper')), clientId: 'wiki', protocolMappers: [] }
    const form = { client_id: 'wiki', client_secret: await keycloak.importClient(client) }
    const token = await keycloak.accessToken('staff', { grant_type: 'client_credentials', ...form })
    await expect(mesh.client('n1', { token })).rejects.toMatchObject({ code: 'Unauthorized' })
  })
})

describe('the dashboard behind oauth2-proxy', { timeout: 2 * HANG_MS }, () => {
  let dashboard: string
  let mesh: LoopbackMesh

  beforeAll(async () => {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`
    dashboard = `http://${address}`
    const atProxy = { 'https://dashboard.acme.example': dashboard }
    const clientSecret = await keycloak.importClient(JSON.parse(recipe('oidc-group-membership-mapper', atProxy)))
    await keycloak.admin('/staff/groups', { name: 'platform' })
    for (const [username, groups] of Object.entries({ ann: ['/platform'], bob: [] })) {
      const profile = { firstName: username, lastName: 'Test', email: `${username}@acme.example`, emailVerified: true }
      const credentials = [{ type: 'password', value: 'a-password' }]
      await keycloak.admin('/staff/users', { username, groups, enabled: true, credentials, ...profile })
    }
    mesh = await startNode()
    await runRecipe('corp:groups=', mesh.url('n1'))
    const config = recipe('oidc_issuer_url', {
      ...atKeycloak(),
      ...atProxy,
      '127.0.0.1:4180': address,
      'https://mq.acme.example:7101': mesh.url('n1').replace('ws', 'http'),
      CLIENT_SECRET: clientSecret,
      COOKIE_SECRET: 'c'.repeat(32),
      '"1m"': `"${TOKEN_SECONDS / 5}s"`,
    })
    const flags = ['--config', temporaryFile('oauth2-proxy.toml', config), '--cookie-secure=false']
    const proxy = closeAtEnd(new Program(OAUTH2_PROXY, flags))
    await proxy.until(async () => (await fetch(`${dashboard}/ping`)).ok)
  }, 2 * HANG_MS)

  /** Opens the list of queues, and logs in on Keycloak's page. */
  async function logIn(username: string) {
    const page = await closeAfterTest(await (await browser()).newContext()).newPage()
    page.setDefaultTimeout(HANG_MS)
    const origins = new Set<string>()
    page.on('request', (request) => origins.add(new URL(request.url()).origin))
    onTestFinished(() => expect([...origins]).toEqual([dashboard, keycloak.url]))
    await page.goto(`${dashboard}/#/queues`)
    await page.locator('#username').fill(username)
    await page.locator('#password').fill('a-password')
    await page.keyboard.press('Enter')
    return page
  }

  it('logs in a member of the group, and goes on without a reload when the token expires', async () => {
    const root = await mesh.client('n1', { token: ROOT_TOKEN })
    const page = await logIn('ann')
    const socket = await page.waitForEvent('websocket')
    await page
      .getByRole('banner')
      .getByText(/^operators corp:\S+ \(ann@acme.example\)$/)
      .waitFor()
    let loads = 0
    page.on('load', () => loads++)
    await page.getByRole('link', { name: 'Queues', exact: true }).click()

    await socket.waitForEvent('close', { timeout: HANG_MS })
    await root.queue('after.the.expiry').declare()
    await page.getByText('after.the.expiry').waitFor()
    expect(loads).toBe(0)
  })

  it('tells a person outside the group that no user trusts them', async () => {
    const page = await logIn('bob')
    expect(await page.locator('form.login').getByRole('alert').textContent()).toContain('no user trusts')
  })
})
