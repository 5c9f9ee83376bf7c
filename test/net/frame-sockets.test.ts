// @needs processes
/** Tests all kinds of message sockets that a node uses, real and simulated. */

import type { Socket as NetSocket } from 'node:net'
import { expect, it } from 'vitest'
import type { WebSocket } from 'ws'
import { InProcessSocket } from '../../node/listeners/in-process-socket.ts'
import { type FrameSocket, WebFrameSocket } from '../../node/net/frame-socket.ts'
import { PeerFrameSocket } from '../../node/peers/peer-sockets.ts'
import { type FrameSocketHarness, frameSocketConformance } from '../conformance/frame-socket.ts'
import { NodeClock } from '../simulation/node-clock.ts'
import { Scheduler } from '../simulation/scheduler.ts'
import { eventually } from '../support/eventually.ts'
import { Random } from '../support/random.ts'
import { webSocketPair } from '../support/web-socket-pair.ts'
import { SimulatedSocket } from '../system/socket.ts'

function overTcp(wrap: (socket: WebSocket, net: NetSocket, isAccepted: boolean) => FrameSocket): FrameSocketHarness {
  return { open: () => webSocketPair(({ socket, net, isAccepted }) => wrap(socket, net, isAccepted)) }
}

function simulated(): FrameSocketHarness {
  const scheduler = new Scheduler()
  const host = (name: string) => ({ name, clock: new NodeClock(scheduler, 0, 1), alive: true })
  const wires = {
    scheduler,
    random: new Random(1),
    counts: { frames: 0, bytes: 0, bytesLost: 0 },
    delay: () => 1,
    steadyDelay: () => 0,
    isCut: () => false,
    forget: () => {},
  }
  return {
    open: async () => SimulatedSocket.pair(wires, host('one'), host('other')),
    pass: () => scheduler.runUntil(scheduler.now() + 10, () => {}),
  }
}

frameSocketConformance('of a client, over TCP', () => overTcp((...ends) => new WebFrameSocket(...ends)))
frameSocketConformance('of a peer, over TCP', () => overTcp((...ends) => new PeerFrameSocket(...ends, {})))
frameSocketConformance('within the process', () => ({ open: async () => InProcessSocket.pair() }))
frameSocketConformance('of the simulator', simulated)

it('a socket over TCP has written its answer to a frame before any tick', async () => {
  const [asking, answering] = await webSocketPair(({ socket, net, isAccepted }) => {
    return { net, frames: new WebFrameSocket(socket, net, isAccepted) }
  })
  const written = [answering.net.bytesWritten]
  answering.frames.receive = (frame) => {
    process.nextTick(() => written.push(answering.net.bytesWritten))
    answering.frames.send(frame)
  }
  asking.frames.send(new Uint8Array(10))
  await eventually(() => written.length === 2)
  for (const { frames } of [asking, answering]) frames.terminate()
  expect(written[1]! - written[0]!).toBe(12)
})
