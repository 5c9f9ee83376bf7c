/** A gateway, a router and a machine of the newest version without Raft and disk, for SDK clients on a manual clock. */

import { expect } from 'vitest'
import type { OpenSocket } from '../../client/connection/socket.ts'
import { type Client, type ConnectOptions, connectWith } from '../../client/index.ts'
import { Access } from '../../node/auth/access.ts'
import { every } from '../../node/base/clock.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import { Gateway } from '../../node/gateway/gateway.ts'
import { Traffic } from '../../node/gateway/traffic.ts'
import { InProcessSocket } from '../../node/listeners/in-process-socket.ts'
import { BodyReader } from '../../node/replica/body-reader.ts'
import { Router } from '../../node/replica/router.ts'
import { SegmentReader } from '../../node/streams/segment-reader.ts'
import type { EntryType } from '../../raft/index.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { entryOf, WALL_AHEAD_MS } from '../machine/support/frames.ts'
import { World } from '../machine/support/world.ts'
import { silentHandler, turn } from './fake-client.ts'

const URL = 'ws://127.0.0.1:7101'
const STEP_MS = 10

export class GatewayAndMachine {
  readonly world = new World()
  readonly clock = new ManualClock()
  readonly router: Router
  readonly gateway: Gateway
  /** The bytes of all frames in the log. */
  loggedBytes = 0
  /** How far the clock in the log entries is ahead of the one that the gateway tells its clients. */
  clockAheadMs = 0
  #frames: Uint8Array[] = []
  readonly #nodeTurns: (() => void)[] = []

  constructor({ pendingBytesMax = 64 * 1024 * 1024, machineVersion = MACHINE_VERSION } = {}) {
    const { clock, world } = this
    world.machine.raise(machineVersion)
    this.router = new Router({
      own: 'n1',
      pendingBytesMax,
      proposer: { gather: (frame) => void this.#frames.push(frame) },
      mesh: { forward: () => expect.unreachable() },
      node: { gateway: { throttle: (isFull) => this.gateway.throttle(isFull) } },
    })
    this.router.lead('n1')
    every(clock, 1_000, () => this.router.resendStalled())
    const entry = (index: number) => ({ index, term: 1, type: 0 as EntryType, data: world.entries[index - 1]! })
    const source = { entry, appliedIndex: () => 0, readEntries: () => Promise.resolve([]), recover: () => {} }
    const place = { id: 'n1', listen: '127.0.0.1:7101', dataDir: '/nowhere', cluster: { n1: URL } }
    this.gateway = new Gateway(
      {
        access: new Access([]),
        config: parseNodeOptions({ ...place, logger: false }),
        clock,
        wallNow: () => clock.wallMs(),
        boot: { node: 'n1', bootId: 1 },
        replica: {
          id: { id: 0, incarnation: 1 },
          machine: world.machine,
          router: this.router,
          membership: undefined,
          barrier: () => Promise.resolve(world.entries.length),
          wallNow: () => world.timeMs + WALL_AHEAD_MS,
          registered: true,
          isAlone: true,
        },
        traffic: new Traffic(),
        bodies: new BodyReader(source, (error) => expect.fail(String(error))),
      },
      {
        requests: silentHandler,
        report: { status: () => ({ machine: { version: machineVersion } }) },
        members: {} as never,
        journal: {} as never,
        services: {} as never,
        bucket: { status: () => expect.unreachable(), runTask: () => expect.unreachable() },
        segments: { reader: new SegmentReader({ read: () => expect.unreachable() }, async () => {}) },
        backups: { part: () => expect.unreachable(), definitions: () => expect.unreachable() },
      },
    )
  }

  connect(options: Partial<ConnectOptions> = {}): Promise<Client> {
    return this.until(connectWith(this.#openSocket, { servers: URL, logger: false, ...options }, this.clock))
  }

  /** Blocks the event loop of the clients. The node continues with the frames that they sent before. */
  block(ms: number): void {
    for (let left = ms; left > 0; left -= STEP_MS) {
      for (const callback of this.#nodeTurns.splice(0)) callback()
      this.clock.stall(STEP_MS)
      this.commit(STEP_MS)
    }
  }

  /** Like `localSockets`, but the node's end of the socket has an event loop of its own. */
  readonly #openSocket: OpenSocket = (_, handlers) => {
    const [own, nodes] = InProcessSocket.pair((callback) => void this.#nodeTurns.push(callback))
    own.receive = (frame) => this.clock.defer(() => handlers.onFrame(frame))
    own.onClose(() => this.clock.defer(() => handlers.onClose('the node closed the socket')))
    this.clock.defer(() => {
      handlers.onOpen()
      this.gateway.adopt(nodes)
    })
    return own
  }

  /** Lets time pass until the promise is settled. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const watched = promise.finally(() => (isSettled = true))
    watched.catch(() => {})
    for (let steps = 0; !isSettled; steps++) {
      if (steps > 10_000) throw new Error('the promise stays open')
      await this.pass(STEP_MS)
    }
    return watched
  }

  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= STEP_MS) {
      await this.clock.advance(STEP_MS)
      await turn()
      for (const callback of this.#nodeTurns.splice(0)) callback()
      this.commit(STEP_MS)
    }
  }

  /** Lets the machine's time pass, and applies the frames that have come. Clients notice nothing before `pass`. */
  commit(ms: number): void {
    const { world } = this
    world.timeMs += ms
    const frames = this.#frames.splice(0)
    if (frames.length === 0 && (world.machine.nextTimerMs() ?? Number.POSITIVE_INFINITY) > world.timeMs) return
    for (const { length } of frames) this.loggedBytes += length
    const clockMs = world.timeMs + WALL_AHEAD_MS + this.clockAheadMs
    for (const effect of world.applyBytes(entryOf(world.timeMs, frames, clockMs))) {
      this.router.settleEffect(effect)
      this.gateway.perform(effect)
    }
  }
}
