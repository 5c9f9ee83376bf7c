// @needs processes
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { PeerListener } from '../../node/listeners/peer-listener.ts'
import { Dialer } from '../../node/peers/dialer.ts'
import { Acceptance } from '../../node/peers/handshake.ts'
import { Listener } from '../../node/peers/listener.ts'
import type { MeshOptions } from '../../node/peers/mesh-options.ts'
import { dialPeer } from '../../node/peers/peer-sockets.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { openListeners } from '../support/listeners.ts'
import { machine } from '../support/machine-versions.ts'

function optionsOf(node: string): MeshOptions {
  return {
    cluster: 'mesh',
    secret: 's3cret',
    self: { node, incarnation: node, bootId: 1, clusterId: undefined, joined: false, machine },
    group: { id: 0, incarnation: 1 },
    clock: systemClock,
    random: Math.random,
    dial: dialPeer,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    bufferBytesMax: 1024,
    handshakeTimeoutMs: 5_000,
    pingIntervalMs: 5_000,
  }
}

function fakeSocket() {
  const socket = {
    open: true,
    bufferedBytes: 0,
    terminated: 0,
    sent: [] as Uint8Array[],
    receive: (_frame: Uint8Array) => {},
    fail: (_error: unknown) => {},
    send: (frame: Uint8Array) => void socket.sent.push(frame),
    onClose() {},
    onDrain() {},
    pause() {},
    resume() {},
    close() {},
    terminate: () => void socket.terminated++,
    watch() {},
    answers() {},
  }
  return socket
}

/** Dials a peer that accepts a connection after `peer.waitMs`. Records the connections on both sides. */
function dialBusyPeer(waitMs: number) {
  const clock = new ManualClock()
  const peer = { waitMs, dials: 0, accepted: 0, connections: 0 }
  const dial: MeshOptions['dial'] = (_url, timeoutMs, { onOpen, onClose }) => {
    peer.dials++
    if (peer.waitMs > timeoutMs) return void clock.setTimer(timeoutMs, () => onClose('timed out'))
    clock.setTimer(peer.waitMs, () => {
      const [socket, acceptance] = [fakeSocket(), new Acceptance(optionsOf('n2'))]
      onOpen(socket)
      socket.receive(acceptance.challenge())
      if (socket.terminated > 0) return onClose()
      peer.accepted++
      socket.receive(acceptance.accept(socket.sent[0]!).reply)
    })
  }
  const handlers = { onConnection: () => void peer.connections++, onRefused() {} }
  new Dialer({ ...optionsOf('n1'), clock, dial }, 'n2', 'ws://n2', handlers).start()
  return { clock, peer }
}

describe('a dialer whose peer has a long accept queue', () => {
  it('connects once although the queue takes longer than the timeout, and then stops dialing', async () => {
    const { clock, peer } = dialBusyPeer(20_000)
    await clock.advance(26_000)
    expect(peer).toMatchObject({ accepted: 1, connections: 1 })
    const before = { ...peer }
    await clock.advance(120_000)
    expect(peer).toEqual(before)
  })

  it('connects as soon as the queue is short, and keeps that connection when an earlier dial is accepted', async () => {
    const { clock, peer } = dialBusyPeer(20_000)
    await clock.advance(7_000)
    peer.waitMs = 1
    await clock.advance(4_000)
    expect(peer.connections).toBe(1)
    await clock.advance(120_000)
    expect(peer).toMatchObject({ accepted: 1, connections: 1 })
  })

  it('leaves no long dial open when it stops', async () => {
    const server = createServer((socket) => socket.resume())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
    const why = await new Promise((onClose) => {
      const dial: MeshOptions['dial'] = (to, timeoutMs, handlers) => {
        if (handlers.signal === undefined) return dialPeer(to, timeoutMs, handlers)
        dialPeer(to, timeoutMs, { ...handlers, onClose })
        dialer.stop()
      }
      const options = { ...optionsOf('n1'), handshakeTimeoutMs: 50, dial }
      const dialer = new Dialer(options, 'n2', url, { onConnection: () => expect.unreachable(), onRefused() {} })
      dialer.start()
    })
    expect(why).toMatch(/closed before the connection was established/)
  })
})

describe('a dialer', () => {
  it('backs off exponentially from a peer that closes each link right after the handshake', async () => {
    const listener = new Listener(optionsOf('n2'), {
      urlOf: () => undefined,
      onConnection: (connection) => setImmediate(() => connection.close()),
      onCall: async () => ({}),
    })
    const peer = await openListeners(0, new PeerListener(listener))
    const connections: number[] = []
    await new Promise<void>((enough) => {
      const dialer: Dialer = new Dialer(optionsOf('n1'), 'n2', peer.url, {
        onConnection: (connection) => {
          connections.push(performance.now())
          if (connections.length === 6) {
            dialer.stop()
            enough()
          } else connection.onClose(() => dialer.redial())
        },
        onRefused: () => {},
      })
      dialer.start()
    })
    listener.stop()
    await peer.close()
    // Five backoffs from 20 ms on, each twice the one before, each at least half of itself by its jitter.
    expect(connections[5]! - connections[0]!).toBeGreaterThanOrEqual((20 + 40 + 80 + 160 + 320) / 2)
  })

  it.each([
    ['ends after the stop', true, []],
    ['has failed', false, ['peer handshake failed']],
  ])('ignores frames of a link whose handshake %s', (_, stops, expected) => {
    const warnings: string[] = []
    const logger = { debug() {}, info() {}, warn: (message: string) => void warnings.push(message), error() {} }
    const socket = fakeSocket()
    const options: MeshOptions = { ...optionsOf('n1'), logger, dial: (_url, _ms, { onOpen }) => onOpen(socket) }
    const dialer = new Dialer(options, 'n2', 'ws://n2', { onConnection: () => expect.unreachable(), onRefused() {} })
    dialer.start()
    const acceptance = new Acceptance(optionsOf('n2'))
    socket.receive(acceptance.challenge())
    const { reply } = acceptance.accept(socket.sent[0]!)
    if (stops) dialer.stop()
    // The other end considers the connection open and sends at once.
    for (const frame of [stops ? reply : reply.subarray(1), Uint8Array.of(1, 2, 3)]) {
      try {
        socket.receive(frame)
      } catch (error) {
        socket.fail(error)
      }
    }
    expect([socket.terminated, warnings]).toEqual([1, expected])
  })
})
