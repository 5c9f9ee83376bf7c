import { describe, expect, it } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { PeerListener } from '../../node/listeners/peer-listener.ts'
import { Dialer } from '../../node/peers/dialer.ts'
import { Acceptance } from '../../node/peers/handshake.ts'
import { Listener } from '../../node/peers/listener.ts'
import type { MeshOptions } from '../../node/peers/mesh-options.ts'
import { dialPeer } from '../../node/peers/peer-sockets.ts'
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
    let terminated = 0
    const socket = {
      open: true,
      bufferedBytes: 0,
      sent: [] as Uint8Array[],
      receive: (_frame: Uint8Array) => {},
      fail: (_error: unknown) => {},
      send: (frame: Uint8Array) => void socket.sent.push(frame),
      onClose() {},
      onDrain() {},
      pause() {},
      resume() {},
      close() {},
      terminate: () => void terminated++,
      watch() {},
      answers() {},
    }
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
    expect([terminated, warnings]).toEqual([1, expected])
  })
})
