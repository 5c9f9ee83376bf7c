import { describe, expect, it } from 'vitest'
import { type ConnectOptions, connectWith } from '../../../client/index.ts'
import { ManualClock } from '../support/manual-clock.ts'
import { connected, watched } from '../support/scene.ts'
import { ScriptedNode } from '../support/scripted-node.ts'

const servers = ['ws://a:1', 'ws://b:2', 'ws://c:3', 'ws://d:4', 'ws://e:5']

/** Dials hosts that do not react until the test opens their sockets. */
function dialling(options: Partial<ConnectOptions> = {}) {
  const node = new ScriptedNode()
  const clock = new ManualClock()
  node.auto.open = false
  const all: ConnectOptions = { servers, serverOrder: 'listed', logger: false, ...options }
  return { node, clock, outcome: watched(connectWith(node.openSocket, all, clock)) }
}

describe('dialling', () => {
  it('opens one socket when the first server answers promptly', async () => {
    const { node, clock, outcome } = dialling()
    await clock.advance(400)
    node.socket.open()
    await clock.advance(3_000)
    expect(outcome.isSettled).toBe(true)
    expect(node.sockets).toHaveLength(1)
  })

  it('tries the next host after a short delay, takes the first socket that opens, and closes the others', async () => {
    const { node, clock, outcome } = dialling()
    await clock.advance(1_100)
    expect(node.sockets.map(({ url }) => url)).toEqual(servers.slice(0, 3))
    node.sockets[2]!.open()
    await clock.settle()
    expect(outcome.isSettled).toBe(true)
    expect(node.sockets.map(({ ended }) => ended)).toEqual(['closed', 'closed', undefined])
    await clock.advance(20_000)
    expect(node.sockets).toHaveLength(3)
  })

  it('sends hello on only one socket, even if two open at the same moment', async () => {
    const { node, clock, outcome } = dialling()
    await clock.advance(600)
    const [first, second] = node.sockets
    second!.open()
    first!.open()
    await clock.settle()
    expect(outcome.isSettled).toBe(true)
    expect(node.hellos).toHaveLength(1)
    expect(first!.ended).toBe('closed')
  })

  it('still takes the first server when that is slow and the others are slower', async () => {
    const { node, clock, outcome } = dialling()
    await clock.advance(1_600)
    node.sockets[0]!.open()
    await clock.settle()
    expect(outcome.isSettled).toBe(true)
    expect(node.sockets.slice(1).map(({ ended }) => ended)).toEqual(['closed', 'closed', 'closed'])
  })

  it('tries the next server at once when a parallel attempt is refused', async () => {
    const { node, clock } = dialling()
    await clock.advance(500)
    node.sockets[1]!.break('ECONNREFUSED')
    await clock.settle()
    expect(node.sockets.map(({ url }) => url)).toEqual(servers.slice(0, 3))
  })

  it('gets past servers that take the socket and never welcome the client', async () => {
    const { node, clock, outcome } = dialling()
    node.auto.open = true
    node.auto.welcome = false
    node.socket.open()
    for (let waitedMs = 0; node.sockets.length < 4 && waitedMs < 9_000; waitedMs += 100) await clock.advance(100)
    node.socket.welcome()
    await clock.settle()
    expect(outcome.isSettled && outcome.error === undefined).toBe(true)
    expect(node.sockets.slice(0, 3).map(({ ended }) => ended)).toEqual(['terminated', 'terminated', 'terminated'])
  })

  it('names every server that failed if none answers', async () => {
    const { node, clock, outcome } = dialling({ servers: servers.slice(0, 2), connectTimeoutMs: 1_000 })
    for (let i = 0; i < 10; i++) {
      for (const socket of node.sockets) if (!socket.isOver) socket.break(`no route ${socket.url.slice(5, 6)}`)
      await clock.advance(100)
    }
    expect((outcome.error as Error).message).toMatch(/ws:\/\/a:1: no route a.*ws:\/\/b:2: no route b|b:2.*a:1/)
    expect(clock.timers).toBe(0)
  })

  it('finds a healthy server in the same way after a lost connection', async () => {
    const { node, clock } = await connected({ servers, serverOrder: 'listed' })
    node.auto.open = false
    node.socket.break('ECONNRESET')
    await clock.advance(1_200)
    expect(node.sockets.slice(1).map(({ url }) => url)).toEqual(servers.slice(1, 4))
    node.socket.open()
    await clock.settle()
    expect(node.hellos).toHaveLength(2)
    expect(node.hellos[1]).toMatchObject({ session: 4096, connection: 2 })
  })

  it('ends all sockets if connect is aborted meanwhile', async () => {
    const abort = new AbortController()
    const { node, clock, outcome } = dialling({ signal: abort.signal })
    await clock.advance(1_100)
    abort.abort()
    await clock.settle()
    expect(outcome.error).toMatchObject({ code: 'Aborted' })
    expect(node.sockets.map(({ ended }) => ended)).toEqual(['closed', 'closed', 'closed'])
    expect(clock.timers).toBe(0)
  })
})
