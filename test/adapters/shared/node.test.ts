/** The features that a node gives an adapter for its entry in the list, shown with the line adapter. */
import { rmSync } from 'node:fs'
import type { Socket } from 'node:net'
import { describe, expect, it } from 'vitest'
import { adapters as builtIn } from '../../../node/adapters/list.ts'
import type { AdapterHost, OptionsOfAdapters } from '../../../node/adapters/shared/adapter.ts'
import { adapterServicesOf } from '../../../node/adapters/shared/host.ts'
import type { NodeOptions } from '../../../node/index.ts'
import { Node } from '../../../node/server.ts'
import { metricOf, statusOf } from '../../support/admin.ts'
import { TestAuthority } from '../../support/certificates.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts, realDiskFolder } from '../../support/place.ts'
import { lineAdapter } from './line-adapter.ts'
import { LineClient } from './line-client.ts'

const adapters = { ...builtIn, line: lineAdapter(4242) }
const listen = '127.0.0.1:0'

type Options = Partial<NodeOptions> & OptionsOfAdapters<typeof adapters>

async function start(options: Options, list = adapters): Promise<Node> {
  const dataDir = realDiskFolder()
  let node: Node | undefined
  closeAfterTest({
    async close() {
      await node?.stop()
      rmSync(dataDir, { recursive: true, force: true })
    },
  })
  const required = { id: 'n1', listen, dataDir, cluster: { n1: `ws://${listen}` } }
  node = await Node.start({ ...required, logger: false, ...options }, { adapters: list })
  await node.ready()
  return node
}

const clientOf = (node: Node, ca?: string) => new LineClient(node.adapterPorts.line!, ca)

describe("an adapter's option", () => {
  it("opens its port, passes the adapter's own fields, and gives its clients access to the cluster", async () => {
    const node = await start({ line: { listen, banner: 'welcome' } })
    const queue = closeAfterTest(await node.connect()).queue('orders')
    await queue.declare()
    await queue.bind('orders.*')
    const replies = await clientOf(node).send('login', 'pub orders.new a', 'pub orders..new b').read(4)
    expect(replies).toEqual(['welcome', 'ok', 'ok', 'error Validation'])
    expect(await queue.receive()).toMatchObject([{ topic: 'orders.new', body: 'a' }])
  })

  it('is required for the adapter to be loaded', async () => {
    const line = { ...adapters.line, load: () => Promise.reject(new Error('loaded')) }
    const node = await start({ amqp: { listen }, line: undefined }, { ...adapters, line })
    expect(Object.keys(node.adapterPorts)).toEqual(['amqp'])
    await expect(metricOf(node.url, 'meshmq_line_connections')).rejects.toThrow('no metric')
    await expect(start({ line: { listen } }, { ...adapters, line })).rejects.toThrow('loaded')
  })

  it.each<[string, Options]>([
    // @ts-expect-error: the types reject it too
    ["lime: there is no such option; did you mean 'line'?", { lime: { listen } }],
    // @ts-expect-error: the types reject it too
    ["line.baner: there is no such option; did you mean 'banner'?", { line: { listen, baner: '' } }],
    // @ts-expect-error: the types reject it too
    ['amqp.banner: there is no such option', { amqp: { listen, banner: '' } }],
    // @ts-expect-error: the types reject it too
    ['line.banner: must be one line', { line: { listen, banner: 1 } }],
    ['line.listen: must be host:port', { line: { listen: '4242' } }],
  ])('is validated: %s', async (message, options) => {
    await expect(start(options)).rejects.toMatchObject({
      code: 'Validation',
      message: expect.stringContaining(message),
    })
  })

  it('with a port in use fails the start, and leaves no other port open', async () => {
    const used = `127.0.0.1:${(await start({ line: { listen } })).adapterPorts.line}`
    const [free] = await freePorts(1)
    const amqp = { listen: `127.0.0.1:${free}` }
    await expect(start({ amqp, line: { listen: used } })).rejects.toThrow(`line.listen: ${used} is in use`)
    expect((await start({ amqp })).adapterPorts).toEqual({ amqp: free })
  })
})

describe('a login', () => {
  it('on a cluster without users and tokens must be anonymous', async () => {
    const node = await start({ line: { listen } })
    expect(await clientOf(node).send('login ann secret').read(2)).toEqual(['hello', 'error Unauthorized'])
  })

  it("takes a password or a token, and has the user's permissions", async () => {
    const node = await start({ line: { listen }, tokens: ['node-token'] })
    const { admin } = closeAfterTest(await node.connect())
    await admin.setUser('root', { tokens: { main: 'the-token-of-root-0123456789' }, rights: { admin: true } })
    await admin.setUser('ann', { password: 'ann-password', rights: { publish: ['ann.#'] } })
    const replies = async (login: string) => {
      return (await clientOf(node).send(login, 'pub ann.news a', 'pub payroll b').read(4)).slice(1)
    }
    expect(await replies('login ann ann-password')).toEqual(['ok', 'ok', 'error Forbidden'])
    expect(await replies('login any node-token')).toEqual(['ok', 'ok', 'ok'])
    for (const login of ['login ann wrong', 'login']) {
      expect(await replies(login)).toEqual(Array(3).fill('error Unauthorized'))
    }
  })
})

describe('the host of an adapter', () => {
  /** Starts a node whose line adapter only records its host and its sockets. */
  async function hostOf() {
    const seen: { host?: AdapterHost; sockets: Socket[] } = { sockets: [] }
    const createHandler = (host: AdapterHost) => {
      seen.host = host
      return { serve: (socket: Socket) => void seen.sockets.push(socket), encodeRejection: () => '', async drain() {} }
    }
    const line = { ...adapters.line, load: async () => ({ createHandler }) }
    clientOf(await start({ line: { listen } }, { ...adapters, line }))
    await eventually(() => seen.sockets.length > 0)
    return { host: seen.host!, socket: seen.sockets[0]!.on('error', () => {}) }
  }

  it('leaves no listeners on a socket after the client of a login has closed', async () => {
    const { host, socket } = await hostOf()
    const client = await host.logIn(socket, { user: '', password: '', isAnonymous: true }, 'line')
    expect(socket.listenerCount('drain')).toBe(1)
    await client.close()
    await eventually(() => socket.listenerCount('drain') === 0)
  })

  it('rejects a waiting login with an error that clients retry, if the node fails', async () => {
    const { host, socket } = await hostOf()
    const failing = adapterServicesOf({ ...host, ready: () => Promise.reject(new Error('ENOSPC')) } as never)
    const login = failing.logIn(socket, { user: '', password: '', isAnonymous: true }, 'line')
    await expect(login).rejects.toMatchObject({ code: 'NoQuorum' })
    await expect(failing.connectAs(undefined, 'line')).rejects.toMatchObject({ code: 'NoQuorum' })
  })

  it('checks the origins of web pages', async () => {
    const { origins } = (await hostOf()).host
    expect([origins.accepts('http://localhost:3000'), origins.accepts('https://other.test')]).toEqual([true, false])
  })
})

describe("an adapter's port", () => {
  it("uses the node's certificate, and rejects plaintext in the adapter's protocol", async () => {
    const authority = new TestAuthority()
    const node = await start({ line: { listen }, tls: await authority.sign('line') })
    expect(await clientOf(node, authority.ca).send('login').read(2)).toEqual(['hello', 'ok'])
    expect(await clientOf(node).send('login').read(1)).toEqual([
      'error tls-required: this port takes only connections with TLS: write lines://',
    ])
  })

  it('has its own connection gauge and entry in /status', async () => {
    const node = await start({ amqp: { listen }, line: { listen } })
    const client = clientOf(node)
    await client.read(1)
    const gauge = (name: string) => metricOf(node.url, `meshmq_${name}_connections`)
    expect([await gauge('line'), await gauge('amqp')]).toEqual([1, 0])
    expect((await statusOf(node.url)).adapters).toEqual({
      amqp: { address: `127.0.0.1:${node.adapterPorts.amqp}`, connections: 0 },
      line: { address: `127.0.0.1:${node.adapterPorts.line}`, connections: 1 },
    })
    await client.close()
    await eventually(async () => (await gauge('line')) === 0)
  })

  it('rejects connections above connectionsMax', async () => {
    const node = await start({ line: { listen }, connectionsMax: 1 })
    expect(await clientOf(node).read(1)).toEqual(['hello'])
    expect(await clientOf(node).read(1)).toEqual([expect.stringMatching(/^error connection-limit: /)])
  })

  it('is drained when the node stops', async () => {
    const node = await start({ line: { listen } })
    const client = clientOf(node).send('login')
    await client.read(2)
    await node.stop()
    expect(await client.read()).toEqual(['bye'])
  })
})
