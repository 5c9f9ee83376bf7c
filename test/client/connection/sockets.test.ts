// @needs processes
// @isolated
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { runInNewContext } from 'node:vm'
import { build } from 'esbuild'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { openBrowserSocket } from '../../../client/connection/browser-socket.ts'
import { openWebSocket } from '../../../client/connection/ws-socket.ts'
import { type ClientSocket, connect, type OpenClientSocket } from '../../../client/index.ts'
import { forBrowsers } from '../../../scripts/bundle-browser.js'
import { FrameKind } from '../../../wire/frame.ts'
import { encodeSessionFrame, type Welcome } from '../../../wire/frames/session.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { eventually } from '../../support/eventually.ts'

let server: WebSocketServer
let url: string

beforeEach(async () => {
  server = new WebSocketServer({ port: 0, host: '127.0.0.1' })
  await once(server, 'listening')
  url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
})

afterEach(async () => {
  for (const client of server.clients) client.terminate()
  await new Promise((resolve) => server.close(resolve))
  Reflect.deleteProperty(globalThis, 'WebSocket')
})

/** The events of a socket, in order. */
function opened(openSocket: OpenClientSocket, address: string) {
  const events: string[] = []
  const socket: ClientSocket = openSocket(address, {
    onOpen: () => events.push('open'),
    onFrame: (frame) => events.push(`frame ${Buffer.from(frame).toString('hex')}`),
    onClose: (reason) => events.push(`close ${reason}`),
  })
  return { events, socket }
}

const adapters: [string, OpenClientSocket, () => void][] = [
  ['ws', openWebSocket, () => {}],
  [
    'the browser',
    openBrowserSocket,
    () => {
      // The WebSocket of the ws package has a browser's interface too.
      Object.assign(globalThis, { WebSocket })
    },
  ],
]

it.each([1, 2_000])(
  'the socket of ws writes a frame of %i bytes at a flush, before the event-loop turn ends',
  async (bytes) => {
    const accepted = once(server, 'connection')
    const { events, socket } = opened(openWebSocket, url)
    const [peer] = (await accepted) as [WebSocket]
    await eventually(() => events.includes('open'))
    const received: number[] = []
    peer.on('message', ({ length }: Buffer) => received.push(length))
    socket.send(new Uint8Array(bytes))
    socket.flush!()
    socket.terminate()
    await once(peer, 'close')
    expect(received).toEqual([bytes])
  },
)

it('the socket of ws calls back soon after a frame, before any tick', async () => {
  server.on('connection', (peer) => peer.once('message', (data) => peer.send(data)))
  const events: string[] = []
  const socket = openWebSocket(url, {
    onOpen: () => socket.send(Uint8Array.of(1)),
    onFrame: () => {
      process.nextTick(() => events.push('tick'))
      socket.soon!(() => events.push('soon'))
    },
    onClose: () => {},
  })
  await eventually(() => events.length === 2)
  expect(events).toEqual(['soon', 'tick'])
})

describe.each(adapters)('the socket of %s', (_, openSocket, prepare) => {
  beforeEach(prepare)

  it('opens on the clients’ path, carries frames both ways in order, and reports the close once', async () => {
    const accepted = once(server, 'connection')
    const { events, socket } = opened(openSocket, url)
    expect(events).toEqual([])
    const [peer, request] = (await accepted) as [WebSocket, { url: string }]
    expect(request.url).toBe('/client')
    const received: string[] = []
    peer.on('message', (data: Buffer, isBinary: boolean) => received.push(`${data.toString('hex')} ${isBinary}`))
    await eventually(() => events.includes('open'))
    for (let i = 0; i < 5; i++) socket.send(Uint8Array.of(i))
    for (let i = 0; i < 3; i++) peer.send(Uint8Array.of(0xa0 + i))
    await eventually(() => received.length === 5 && events.length === 4)
    expect(received).toEqual(['00 true', '01 true', '02 true', '03 true', '04 true'])
    peer.close(1008, 'moved away')
    await eventually(() => events.length === 5)
    socket.send(Uint8Array.of(9))
    expect(events).toEqual(['open', 'frame a0', 'frame a1', 'frame a2', 'close moved away'])
  })

  it.each([
    ['/mq/', '/mq/client'],
    ['/mq/?key=1', '/mq/client?key=1'],
    ['/mq/client', '/mq/client'],
    ['/client/', '/client/'],
  ])('opens the path %s as %s', async (given, path) => {
    const accepted = once(server, 'connection')
    opened(openSocket, url + given)
    expect((await accepted)[1].url).toBe(path)
  })

  it('writes all pending frames before a graceful close', async () => {
    const accepted = once(server, 'connection')
    const { events, socket } = opened(openSocket, `${url}/other`)
    const [peer, request] = (await accepted) as [WebSocket, { url: string }]
    expect(request.url).toBe('/other')
    const received: number[] = []
    peer.on('message', (data: Buffer) => received.push(data[0]!))
    const gone = once(peer, 'close')
    await eventually(() => events.includes('open'))
    socket.send(Uint8Array.of(7))
    socket.close()
    expect((await gone)[0]).toBe(1000)
    expect(received).toEqual([7])
    await eventually(() => events.length === 2)
  })

  it('reports the close if it never opened', async () => {
    const { events } = opened(openSocket, 'ws://127.0.0.1:1')
    await eventually(() => events.length > 0)
    expect(events).toHaveLength(1)
    expect(events[0]).toMatch(/^close ./)
  })

  it('ends soon after it was terminated, whatever the other end does', async () => {
    const accepted = once(server, 'connection')
    const { events, socket } = opened(openSocket, url)
    const [peer] = (await accepted) as [WebSocket]
    await eventually(() => events.includes('open'))
    peer.pause()
    socket.terminate()
    await eventually(() => events.length === 2)
    expect(events[1]).toMatch(/^close/)
  })

  it('rejects an address that is not one of a WebSocket', () => {
    for (const address of ['', 'nowhere', 'http://127.0.0.1:1']) {
      expect(() => openSocket(address, { onOpen() {}, onFrame() {}, onClose() {} })).toThrow(
        expect.objectContaining({ code: 'Validation' }),
      )
    }
  })
})

const welcome: Welcome = {
  version: 1,
  node: 'n1',
  session: 4096,
  epoch: 4097,
  lastSequence: 0,
  outcomes: [],
  consumers: [],
  heartbeatMs: 5_000,
  machineVersion: MACHINE_VERSION,
  clockMs: 0,
}

/** Sends each client a welcome, and confirms nothing. */
function welcomeAll(): void {
  server.on('connection', (peer) => {
    peer.once('message', () => peer.send(encodeSessionFrame(FrameKind.welcome, welcome)))
  })
}

it('connect rejects an invalid address at once, at any position in the list', async () => {
  welcomeAll()
  const servers = [...Array(50).fill(url), 'http://127.0.0.1:1']
  await expect(connect(servers)).rejects.toMatchObject({ code: 'Validation' })
})

describe('the bundle for browsers', () => {
  const bundle = () =>
    build({
      entryPoints: ['client/browser.ts'],
      bundle: true,
      minify: true,
      write: false,
      metafile: true,
      format: 'iife',
      globalName: 'meshmq',
      ...forBrowsers,
    })

  it('contains neither ws nor anything of Node, and does not use eval', async () => {
    const { metafile, outputFiles } = await bundle()
    const packages = Object.keys(metafile.inputs)
      .map((input) => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(input)?.[1])
      .filter((name) => name !== undefined)
    expect([...new Set(packages)].sort()).toEqual(['msgpackr', 'nanoid'])
    const text = outputFiles[0]!.text
    expect(text).not.toMatch(/\bnew Function\(|\beval\(|require\("node:/)
    expect(outputFiles[0]!.contents.length).toBeLessThan(460_000)
  })

  it('connects without Node, with the globals of a page alone', async () => {
    welcomeAll()
    const text = (await bundle()).outputFiles[0]!.text
    const page = {
      WebSocket,
      URL,
      TextEncoder,
      TextDecoder,
      performance,
      setTimeout,
      clearTimeout,
      queueMicrotask,
      crypto,
      AbortController,
      navigator: { userAgent: 'a page' },
    }
    const meshmq = runInNewContext(`${text}; meshmq`, page) as { connect: typeof connect }
    const client = await meshmq.connect(url)
    const published = client.publish('a', { n: 1 }, { timeoutMs: 50 })
    await expect(published).rejects.toMatchObject({ code: 'NoQuorum', outcome: 'unknown' })
    for (const peer of server.clients) peer.terminate()
    await client.close()
  })
})
