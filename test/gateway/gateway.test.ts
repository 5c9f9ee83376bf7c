/** Tests the gateway with a machine of its own. The test decides when the gateway's commands are applied. */

import { afterEach, describe, expect, it } from 'vitest'
import { Access } from '../../node/auth/access.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import { Gateway, HELLO_BYTES_MAX } from '../../node/gateway/gateway.ts'
import { Traffic } from '../../node/gateway/traffic.ts'
import { InProcessSocket } from '../../node/listeners/in-process-socket.ts'
import type { Effect } from '../../node/machine/index.ts'
import { BodyReader } from '../../node/replica/body-reader.ts'
import { Router } from '../../node/replica/router.ts'
import { SegmentReader } from '../../node/streams/segment-reader.ts'
import type { EntryType } from '../../raft/index.ts'
import { FrameKind } from '../../wire/frame.ts'
import { decodeDeliverFrame } from '../../wire/frames/deliver.ts'
import type { RequestedItem } from '../../wire/frames/requests.ts'
import {
  decodeSessionFrame,
  encodeSessionFrame,
  type Hello,
  partedFrame,
  type Welcome,
} from '../../wire/frames/session.ts'
import { PREVIOUS_RELEASE, RELEASE } from '../../wire/release.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { encodeFrame, entryOf } from '../machine/support/frames.ts'
import { World } from '../machine/support/world.ts'
import { silentHandler, turn } from './fake-client.ts'

const config = parseNodeOptions({
  id: 'n1',
  listen: '127.0.0.1:7101',
  dataDir: '/nowhere',
  cluster: { n1: 'ws://127.0.0.1:7101' },
  logger: false,
})
const scenes: Scene[] = []

afterEach(() => {
  for (const { gateway } of scenes.splice(0)) void gateway.stop()
})

/** A client's end of a socket. Records the frames that came, and whether the socket is closed. */
class TestClient {
  readonly frames: Uint8Array[] = []
  isClosed = false
  readonly #socket: InProcessSocket

  constructor(gateway: Gateway) {
    const [own, nodes] = InProcessSocket.pair()
    this.#socket = own
    own.receive = (frame) => void this.frames.push(frame)
    own.onClose(() => {
      this.isClosed = true
    })
    gateway.adopt(nodes)
  }

  hello(fields: Partial<Hello> = {}): void {
    this.send(encodeSessionFrame(FrameKind.hello, { version: 1, release: RELEASE, connection: 1, ...fields }))
  }

  send(frame: Uint8Array): void {
    this.#socket.send(frame)
  }

  close(): void {
    this.#socket.close()
  }

  get kinds(): string[] {
    return this.frames.map(([kind]) => Object.entries(FrameKind).find(([, each]) => each === kind)![0])
  }

  /** The value of the latest frame of this kind. */
  value<T>(kind: FrameKind): T {
    return decodeSessionFrame(this.frames.findLast((frame) => frame[0] === kind)!) as T
  }

  get session(): number {
    return this.value<Welcome>(FrameKind.welcome).session
  }

  get epoch(): number {
    return this.value<Welcome>(FrameKind.welcome).epoch
  }

  /** Delivery numbers, in the order in which they arrived. */
  get deliveries(): number[] {
    const frames = this.frames.filter(([kind]) => kind === FrameKind.deliver)
    return frames.flatMap((frame) => decodeDeliverFrame(frame).deliveries.map(({ delivery }) => delivery))
  }
}

class Scene {
  readonly world = new World()
  readonly clock = new ManualClock()
  readonly unseen: RequestedItem[] = []
  readonly router: Router
  readonly gateway: Gateway
  readonly traffic = new Traffic()
  readonly warnings: string[] = []
  isRegistered = true
  /** Frames that were sent to the leader and are not in the log yet. */
  sent: Uint8Array[] = []

  constructor(access = new Access([])) {
    scenes.push(this)
    this.router = new Router({
      own: 'n1',
      pendingBytesMax: 1_000_000,
      proposer: { gather: (frame) => void this.sent.push(frame) },
      mesh: { forward: () => expect.unreachable() },
      node: { gateway: { throttle: (isFull) => this.gateway.throttle(isFull) } },
    })
    this.router.lead('n1')
    const entry = (index: number) => ({
      index,
      term: 1,
      type: 0 as EntryType,
      data: this.world.entries[index - 1]!,
    })
    const source = { entry, appliedIndex: () => 0, readEntries: () => Promise.resolve([]), recover: () => {} }
    const isRegistered = () => this.isRegistered
    const replica = {
      id: { id: 0, incarnation: 1 },
      machine: this.world.machine,
      router: this.router,
      membership: { clusterId: 'k3x9q2ab.rest', voters: [], votersOutgoing: [], learners: [] },
      barrier: () => expect.unreachable(),
      isAlone: true,
      wallNow: () => 0,
      get registered() {
        return isRegistered()
      },
    }
    const boot = { node: 'n1', bootId: 1 }
    const logger = { ...config.logger, warn: (message: string) => void this.warnings.push(message) }
    const options = {
      access,
      config: { ...config, logger },
      clock: this.clock,
      wallNow: Date.now,
      boot,
      replica,
      traffic: this.traffic,
    }
    const bodies = new BodyReader(source, (error) => expect.fail(String(error)))
    const requests = { ...silentHandler, unseen: (items: readonly RequestedItem[]) => void this.unseen.push(...items) }
    this.gateway = new Gateway(
      { ...options, bodies },
      {
        requests,
        report: { status: () => ({}) },
        members: {} as never,
        journal: {} as never,
        services: {} as never,
        bucket: { status: () => expect.unreachable(), runTask: () => expect.unreachable() },
        segments: { reader: new SegmentReader({ read: () => expect.unreachable() }, async () => {}) },
        backups: { part: () => expect.unreachable(), definitions: () => expect.unreachable() },
      },
    )
  }

  /**
   * Puts everything that was sent into one entry, and applies it. If `missed` is set, the node does not see the
   * effects.
   */
  async commit({ missed = false } = {}): Promise<void> {
    for (let i = 0; i < 3; i++) await turn()
    if (this.sent.length > 0) {
      const entry = entryOf(this.world.timeMs, this.sent)
      this.sent = []
      const effects = this.world.applyBytes(entry)
      if (!missed) this.perform(effects)
    }
    for (let i = 0; i < 3; i++) await turn()
  }

  perform(effects: readonly Effect[]): void {
    for (const effect of effects) {
      this.router.settleEffect(effect)
      this.gateway.perform(effect)
    }
  }

  /**
   * Does what happens after an install: the machine has a new state, and the node has not seen the effects that led to
   * it.
   */
  async jump(): Promise<void> {
    const effects = [...this.world.machine.resume('n1', 1)]
    for (const effect of effects) this.router.settleEffect(effect)
    this.gateway.resync(effects)
    for (let i = 0; i < 3; i++) await turn()
  }

  async attached(): Promise<TestClient> {
    const client = new TestClient(this.gateway)
    client.hello()
    await this.commit()
    return client
  }

  drained(graceMs = 5_000): { isOver: boolean } {
    const state = { isOver: false }
    void this.gateway.drain(graceMs, true).then(() => {
      state.isOver = true
    })
    return state
  }
}

/** The log attaches the session to another node. */
function moveAway(scene: Scene, session: number, connection = 2): Effect[] {
  const boot = { node: 'n2', bootId: 1, nonce: 1 }
  return scene.world.node({ type: 'attach', ...boot, session, connection, held: [] })
}

it('a gateway knows the user of each session by the token of its hello', async () => {
  const access = new Access(['t'])
  const scene = new Scene(access)
  const client = new TestClient(scene.gateway)
  client.hello({ token: 't' })
  await scene.commit()
  expect(scene.gateway.session(client.session)?.user).toBe(access.authenticateSync({ token: 't' }))
})

it.each([
  { hello: { release: PREVIOUS_RELEASE }, isServed: true },
  { hello: { release: '0.10.0' }, isServed: true },
  { hello: { release: '1.0.0' }, isServed: true },
  { hello: { release: undefined as never }, isServed: false },
  { hello: { release: '0.6.0' }, isServed: false },
  { hello: { release: 'newest' }, isServed: false },
])('a gateway serves no client that is older than the previous release: %j', async ({ hello, isServed }) => {
  const scene = new Scene()
  const client = new TestClient(scene.gateway)
  client.hello(hello)
  await scene.commit()
  expect(client.kinds).toEqual([isServed ? 'welcome' : 'fault'])
  expect(scene.warnings).toEqual(isServed ? [] : ['refused a client of an unsupported release'])
  const refusal = { code: 'UnsupportedVersion', message: expect.stringContaining(`install meshmq ${PREVIOUS_RELEASE}`) }
  if (!isServed) expect(client.value(FrameKind.fault)).toEqual(refusal)
})

it('a gateway counts no dead letters that it had counted in the previous boot of its node', () => {
  const scene = new Scene()
  scene.isRegistered = false
  scene.perform([{ type: 'deadLettered', reason: 'failed', count: 5 }])
  expect([...scene.traffic.deadLettered]).toEqual([])
  scene.isRegistered = true
  scene.perform([{ type: 'deadLettered', reason: 'failed', count: 2 }])
  expect([...scene.traffic.deadLettered]).toEqual([['failed', 2]])
})

describe('a gateway that drains', () => {
  it('says goodbye to all clients, and serves them until the log says that they have moved', async () => {
    const scene = new Scene()
    const clients = [await scene.attached(), await scene.attached()]
    const drained = scene.drained(3_000)
    await turn()
    for (const client of clients) expect(client.value(FrameKind.goodbye)).toEqual({ graceMs: 3_000 })
    scene.perform(moveAway(scene, clients[0]!.session))
    await turn()
    await turn()
    expect(clients.map(({ isClosed }) => isClosed)).toEqual([true, false])
    expect(drained.isOver).toBe(false)
    scene.perform(moveAway(scene, clients[1]!.session))
    await turn()
    expect(drained.isOver).toBe(true)
    // Heartbeats, the history and the watch for stalls continue.
    expect(scene.clock.timers).toBe(3)
  })

  it('has finished only when the log says that every session is detached, not when sockets are closed', async () => {
    const scene = new Scene()
    const client = await scene.attached()
    const drained = scene.drained()
    client.close()
    await turn()
    await turn()
    expect([scene.gateway.sessions, drained.isOver]).toEqual([0, false])
    await scene.commit()
    expect(drained.isOver).toBe(true)
  })

  it('refuses new clients, even on sockets that were open before', async () => {
    const scene = new Scene()
    await scene.attached()
    const early = new TestClient(scene.gateway)
    await turn()
    scene.drained()
    early.hello()
    const late = new TestClient(scene.gateway)
    late.hello()
    await scene.commit()
    for (const client of [early, late]) {
      expect(client.value(FrameKind.fault)).toMatchObject({ code: 'Draining' })
      expect(client.isClosed).toBe(true)
    }
    expect(scene.world.entries).toHaveLength(1)
  })

  it('waits for clients that are just being attached, and says goodbye right after their welcome', async () => {
    const scene = new Scene()
    const client = new TestClient(scene.gateway)
    client.hello()
    await turn()
    const drained = scene.drained(3_000)
    await scene.clock.advance(1_000)
    expect(drained.isOver).toBe(false)
    await scene.commit()
    expect(client.kinds).toEqual(['welcome', 'goodbye'])
    expect(client.value(FrameKind.goodbye)).toEqual({ graceMs: 2_000 })
  })

  it('gives up at the end of its grace period', async () => {
    const scene = new Scene()
    await scene.attached()
    const drained = scene.drained(3_000)
    await scene.clock.advance(2_999)
    expect(drained.isOver).toBe(false)
    await scene.clock.advance(1)
    expect(drained.isOver).toBe(true)
  })

  it('sends a client all batched frames before its socket is closed', async () => {
    const scene = new Scene()
    const client = await scene.attached()
    const session = scene.gateway.session(client.session)!
    session.requested(['t', 'a', Uint8Array.of(1), 1_000, 1, '', 0])
    session.replied([1, Uint8Array.of(2)])
    scene.perform(moveAway(scene, client.session))
    await turn()
    await turn()
    expect(client.kinds).toEqual(['welcome', 'requested', 'replied', 'fault'])
  })

  it('confirms a leave after all earlier frames, and gives a client that will be away no more requests', async () => {
    const scene = new Scene()
    const client = await scene.attached()
    const session = scene.gateway.session(client.session)!
    client.send(encodeSessionFrame(FrameKind.leave, { ends: false }))
    await turn()
    await turn()
    expect(client.frames.at(-1)).toEqual(partedFrame)
    expect(session.acceptsRequests).toBe(true)
    client.send(encodeSessionFrame(FrameKind.leave, { ends: true }))
    await turn()
    expect(session.acceptsRequests).toBe(false)
  })
})

describe('hellos that wait for their sessions', () => {
  it('take a limited amount of memory while the log does not continue, and free it afterwards', async () => {
    const scene = new Scene()
    // The hello needs some long field. The token is quick to read.
    const token = 'x'.repeat(8 * 1024 * 1024)
    const { length } = encodeSessionFrame(FrameKind.hello, { version: 1, release: RELEASE, connection: 1, token })
    const fitting = Math.floor(HELLO_BYTES_MAX / length)
    const clients = Array.from({ length: fitting + 1 }, () => new TestClient(scene.gateway))
    for (const client of clients) client.hello({ token })
    await turn()
    await turn()
    await turn()
    expect(clients.filter(({ isClosed }) => isClosed)).toEqual([clients.at(-1)])
    expect(clients.at(-1)!.value(FrameKind.fault)).toMatchObject({ code: 'Overloaded' })
    clients[0]!.close()
    await turn()
    const next = new TestClient(scene.gateway)
    next.hello({ token })
    await turn()
    await turn()
    expect(next.isClosed).toBe(false)
  })
})

describe('a gateway whose machine was restored', () => {
  /** Makes a client with a session that consumes a queue. */
  async function consuming() {
    const scene = new Scene()
    const client = await scene.attached()
    const { session, epoch } = client
    const publisher = scene.world.open({ node: 'n2' })
    publisher.queue('q', 'a')
    const frame = (sequence: number) =>
      encodeFrame({
        kind: 'control',
        session,
        epoch,
        sequence,
        seen: 0,
        command: { type: 'consume', queue: 'q', prefetch: 10, visibilityTimeoutMs: 30_000 },
      })
    client.send(frame(1))
    await scene.commit()
    scene.perform(publisher.publish('a', 'a'))
    await turn()
    expect(client.deliveries).toEqual([1, 2])
    return { scene, client, publisher, frame }
  }

  it('closes the sockets of sessions that have moved, and keeps the others', async () => {
    const scene = new Scene()
    const clients = [await scene.attached(), await scene.attached()]
    moveAway(scene, clients[0]!.session)
    await scene.jump()
    expect(clients.map(({ isClosed }) => isClosed)).toEqual([true, false])
    expect(clients[0]!.kinds).toEqual(['welcome', 'fault'])
    expect(clients[1]!.kinds).toEqual(['welcome', 'resumed'])
    expect(scene.gateway.sessions).toBe(1)
  })

  it('sends a session its present state and then all in-flight deliveries, even those that it already got', async () => {
    const { scene, client, publisher, frame } = await consuming()
    client.send(frame(2))
    await scene.commit({ missed: true })
    publisher.publish('a')
    await scene.jump()
    expect(client.value(FrameKind.resumed)).toMatchObject({ lastSequence: 2 })
    expect(client.kinds.slice(-2)).toEqual(['resumed', 'deliver'])
    expect(client.deliveries).toEqual([1, 2, 1, 2, 3])
    expect(scene.router.pendingBytes).toBe(0)
  })

  it('sends frames again that the machine has not applied', async () => {
    const { scene, client, frame } = await consuming()
    client.send(frame(2))
    await turn()
    await turn()
    const lost = scene.sent
    scene.sent = []
    await scene.jump()
    expect(scene.sent).toEqual(lost)
    await scene.commit()
    expect(client.value(FrameKind.outcome)).toMatchObject({ sequence: 2 })
  })

  it('does not wait for a detach whose effect it missed', async () => {
    const scene = new Scene()
    const client = await scene.attached()
    client.close()
    await scene.commit({ missed: true })
    const drained = scene.drained()
    await turn()
    expect(drained.isOver).toBe(false)
    await scene.jump()
    expect(drained.isOver).toBe(true)
    scene.router.lead('n1')
    expect(scene.sent).toEqual([])
  })

  it('detaches a session without a socket whose attachment it missed', async () => {
    const scene = new Scene()
    const client = new TestClient(scene.gateway)
    client.hello()
    await turn()
    await turn()
    client.close()
    await turn()
    await scene.commit({ missed: true })
    const [{ session } = { session: 0 }] = scene.world.machine.sessions.attachedTo('n1', 1)
    expect(session).toBeGreaterThan(0)
    await scene.jump()
    await scene.commit()
    expect(scene.world.machine.sessions.get(session)?.attachment).toBeUndefined()
  })

  it('gives a session whose attachment it missed to the socket that asked for it', async () => {
    const scene = new Scene()
    const client = new TestClient(scene.gateway)
    client.hello()
    await scene.commit({ missed: true })
    await scene.jump()
    expect(client.kinds).toEqual([])
    scene.router.lead('n1')
    await scene.commit()
    expect(client.kinds).toEqual(['welcome'])
    expect(scene.world.machine.sessions.get(client.session)?.attachment).toBeDefined()
  })

  it('then also sends such a session the deliveries that it got since', async () => {
    const { scene, client, publisher } = await consuming()
    const { session } = client
    const next = new TestClient(scene.gateway)
    next.hello({ session, connection: 2 })
    await scene.commit({ missed: true })
    publisher.publish('a')
    await scene.jump()
    scene.perform(publisher.publish('a'))
    expect(next.kinds).toEqual([])
    scene.router.lead('n1')
    await scene.commit()
    expect(next.kinds).toEqual(['welcome', 'deliver'])
    // The client does not hold the first two deliveries, so their messages went back and are delivered again before all
    // others.
    expect(next.deliveries).toEqual([3, 4, 5, 6])
  })
})
