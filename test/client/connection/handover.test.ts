import { describe, expect, it } from 'vitest'
import { connectWith, type Status } from '../../../client/index.ts'
import { joinParts } from '../../../wire/collections/byte-parts.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { encodeDeliverFrame } from '../../../wire/frames/deliver.ts'
import { encodeRowFrame } from '../../../wire/frames/rows.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { consuming, reattach, settlesOf } from '../support/consuming.ts'
import { ManualClock } from '../support/manual-clock.ts'
import { connected, type Scene, watched } from '../support/scene.ts'
import { ScriptedNode, type ScriptedSocket } from '../support/scripted-node.ts'

const { accepted, extended } = SettleOutcome
const bytesOf = (body: unknown) => encodeMessage(body, undefined)

function collect(statuses: AsyncIterable<Status>): Status[] {
  const events: Status[] = []
  void (async () => {
    for await (const status of statuses) events.push(status)
  })()
  return events
}

/** Makes the node send `goodbye`, and returns its socket. The test drives all further steps. */
async function goodbye({ node, clock }: Pick<Scene, 'node' | 'clock'>, redial = false): Promise<ScriptedSocket> {
  const old = node.socket
  node.auto.open = false
  node.auto.welcome = false
  old.goodbye(5_000, redial)
  await clock.settle()
  return old
}

async function opens({ node, clock }: Pick<Scene, 'node' | 'clock'>): Promise<void> {
  node.socket.open()
  await clock.settle()
}

async function welcomes({ node, clock }: Pick<Scene, 'node' | 'clock'>, consumers: number[] = []): Promise<void> {
  node.socket.welcome({ consumers, lastSequence: 3 })
  await clock.settle()
}

describe('a client whose node sends goodbye', () => {
  it('attaches elsewhere under the next number while the old socket serves, and reports no disconnection', async () => {
    const { node, clock, client } = await connected()
    const events = collect(client.status())
    const old = node.socket
    old.goodbye()
    await clock.settle()
    expect(node.hellos[1]).toMatchObject({ version: 1, connection: 2, session: 4096 })
    expect(node.socket.url).not.toBe(old.url)
    expect(events).toMatchObject([{ type: 'connected', server: node.socket.url }])
    // Closing the old socket is left to the node, which may still have frames to send.
    expect(old.ended).toBeUndefined()
    await clock.advance(10_000)
    expect(old.ended).toBe('closed')
  })

  it.each(['old', 'new'])('reads each page of a stream once if both nodes answer, the %s one first', async (first) => {
    const { node, clock, client } = await connected()
    const offsets: number[] = []
    void (async () => {
      for await (const { offset } of client.stream('log').read()) offsets.push(offset)
    })()
    await clock.settle()
    const old = node.socket
    const info = { stream: 'log', identity: '1', retention: {}, partitions: [{ first: 0, next: 0 }] }
    old.say(FrameKind.answer, { id: node.queries[0]!.id, value: info })
    await clock.settle()
    const push = async (socket: ScriptedSocket, offset: number) => {
      const row = { session: 1, sequence: offset + 1, wallMs: 0, topic: 't', attempt: 1, message: bytesOf(offset) }
      const messages = joinParts(encodeDeliverFrame(0, 0, 0, [row]))
      const value = { offsets: [offset], ranges: [[0, offset, 1]], messages, pushesNext: true }
      socket.say(FrameKind.answer, { id: node.queries[1]!.id, value })
      await clock.settle()
    }
    old.goodbye()
    await clock.settle()
    for (const socket of first === 'old' ? [old, node.socket] : [node.socket, old]) await push(socket, 0)
    await push(node.socket, 1)
    expect(offsets).toEqual([0, 1])
  })

  it('goes on over the old socket until the new one is open', async () => {
    const scene = await connected()
    const { node, client, clock } = scene
    const old = await goodbye(scene)
    const publishing = watched(client.publish('a', 1))
    await clock.settle()
    expect(node.publishes).toHaveLength(1)
    old.confirm(1)
    await clock.settle()
    expect(publishing.isSettled).toBe(true)
  })

  it('pauses sending before its hello, and sends the pending frames on the new socket', async () => {
    const scene = await connected({}, (node) => {
      node.auto.part = false
    })
    const { node, client, clock } = scene
    const old = await goodbye(scene)
    await opens(scene)
    expect(node.leaves).toEqual([{ ends: false }])
    void client.publish('a', 1).catch(() => {})
    void client.request('r', 1).catch(() => {})
    void client
      .queue('q')
      .stats()
      .catch(() => {})
    await clock.settle()
    expect(node.order.slice(-1)).toEqual(['leave'])
    expect(node.hellos).toHaveLength(1)
    old.parted()
    await clock.settle()
    expect(node.order.slice(-1)).toEqual(['hello'])
    node.socket.welcome()
    await clock.settle()
    expect(node.order.slice(-3)).toEqual(['publish', 'query', 'request'])
    expect(node.publishes[0]).toMatchObject({ epoch: 2 })
  })

  it('waits for the answers to its broadcasts before it leaves, so that later ones do not overtake them', async () => {
    const scene = await connected()
    const { node, clock, client } = scene
    const first = client.broadcast('a', 1)
    await clock.settle()
    const old = await goodbye(scene)
    await opens(scene)
    watched(client.broadcast('a', 2))
    await clock.settle()
    expect(node.leaves).toEqual([])
    old.give(encodeRowFrame(FrameKind.heard, [['done', 1, 7]]))
    await clock.settle()
    expect([await first, node.leaves.length]).toEqual([7, 1])
  })

  it('waits for the answers to its settles before it leaves, so that none is sent twice', async () => {
    const scene = await consuming({}, (node) => {
      node.auto.settle = false
    })
    const { node, clock, held, consumer } = scene
    node.socket.deliver(consumer, 1, ['a', 'b'])
    await clock.settle()
    held.finish(0)
    await clock.settle()
    const old = await goodbye(scene)
    await opens(scene)
    held.finish(1)
    await clock.settle()
    expect(node.leaves).toEqual([])
    old.say(FrameKind.settled, { tag: 1, stale: [] })
    await clock.settle()
    expect(node.leaves).toHaveLength(1)
    expect(node.hellos[1]).toMatchObject({ held: [{ consumer, runs: [[2, 1]] }] })
    await welcomes(scene, [consumer])
    expect(settlesOf(node)).toEqual([
      [accepted, 1, 1],
      [accepted, 2, 1],
    ])
  })

  it('waits for these answers no longer than a second, and then sends the settles again', async () => {
    const scene = await consuming({}, (node) => {
      node.auto.settle = false
    })
    const { node, clock, held, consumer } = scene
    node.socket.deliver(consumer, 1, ['a'])
    await clock.settle()
    held.finish(0)
    await clock.settle()
    await goodbye(scene)
    await opens(scene)
    await clock.advance(999)
    expect(node.hellos).toHaveLength(1)
    await clock.advance(1)
    expect(node.hellos[1]).toMatchObject({ held: [{ consumer, runs: [[1, 1]] }] })
    await welcomes(scene, [consumer])
    expect(settlesOf(node)).toEqual([
      [accepted, 1, 1],
      [accepted, 1, 1],
    ])
  })

  it('still reads replies and requests on the old socket, and replies to these requests on the new one', async () => {
    const scene = await connected()
    const { node, client, clock } = scene
    void client.respond('b', ({ body }) => body)
    const requesting = watched(client.request('a', 1))
    await clock.settle()
    const old = await goodbye(scene)
    await opens(scene)
    old.requested([['t1', 'b', bytesOf(7)]])
    await clock.settle()
    expect(node.replies).toEqual([])
    node.socket.welcome({ lastSequence: 1 })
    old.requested([['t2', 'b', bytesOf(7)]])
    old.say(FrameKind.replied, [[1, bytesOf(8)]])
    await clock.settle()
    expect(requesting.value).toMatchObject({ body: 8 })
    expect(node.replies.map(([token]) => token)).toEqual(['t1', 't2'])
  })
})

describe('deliveries during a handover', () => {
  it('are dispatched until hello; later ones are not held, and are redelivered under another number', async () => {
    const scene = await consuming()
    const { node, clock, held, consumer } = scene
    const old = await goodbye(scene)
    old.deliver(consumer, 1, ['a'])
    await opens(scene)
    expect(held.bodies).toEqual(['a'])
    old.deliver(consumer, 2, ['b'])
    await clock.settle()
    expect(held.bodies).toEqual(['a'])
    expect(node.hellos[1]).toMatchObject({ held: [{ consumer, runs: [[1, 1]] }] })
    await welcomes(scene, [consumer])
    old.deliver(consumer, 3, ['c'])
    node.socket.deliver(consumer, 4, ['b', 'c'])
    await clock.settle()
    expect(held.bodies).toEqual(['a', 'b', 'c'])
    held.finish(1)
    await clock.settle()
    expect(settlesOf(node)).toContainEqual([accepted, 4, 1])
  })

  it('are dispatched without a renewal if autoExtend is off', async () => {
    const scene = await consuming({ autoExtend: false })
    const { node, clock, held, consumer } = scene
    const old = await goodbye(scene)
    await opens(scene)
    old.deliver(consumer, 1, ['gone'])
    await welcomes(scene, [consumer])
    node.socket.deliver(consumer, 2, ['again'])
    await clock.settle()
    expect(held.bodies).toEqual(['again'])
  })

  it('are not dispatched because of an answer about an earlier attachment', async () => {
    const scene = await consuming({ concurrency: 1 }, (node) => {
      node.auto.settle = false
    })
    const { node, clock, held, consumer } = scene
    node.socket.deliver(consumer, 1, ['a'])
    await clock.settle()
    await reattach(scene, [consumer])
    const old = await goodbye(scene)
    await opens(scene)
    await clock.advance(1_000)
    expect(node.hellos).toHaveLength(3)
    old.deliver(consumer, 2, ['gone'])
    old.say(FrameKind.settled, { tag: 1, stale: [] })
    held.finish(0)
    await clock.settle()
    expect(held.bodies).toEqual(['a'])
  })

  it('of a consumer that starts during the handover are not held', async () => {
    const scene = await connected({}, (node) => {
      node.auto.control = false
    })
    const { node, client, clock } = scene
    const bodies: unknown[] = []
    void client.subscribe('orders.*', ({ body }) => bodies.push(body), { queue: 'q' })
    await clock.settle()
    node.socket.outcome({ sequence: 1 })
    await clock.settle()
    const old = await goodbye(scene)
    await opens(scene)
    old.outcome({ sequence: 2, result: { consumer: 77 } })
    old.deliver(77, 1, ['gone'])
    await clock.settle()
    node.socket.welcome({ consumers: [77], lastSequence: 3, outcomes: [] })
    await clock.settle()
    node.socket.deliver(77, 2, ['again'])
    await clock.settle()
    expect(bodies).toEqual(['again'])
  })

  it('continue on the old socket if no other node accepts the client, once their leases are confirmed', async () => {
    const scene = await consuming({}, () => {}, ['ws://a:1', 'ws://b:2', 'ws://c:3'])
    const { node, clock, held, consumer } = scene
    const old = await goodbye(scene)
    await opens(scene)
    old.deliver(consumer, 1, ['a'])
    await clock.settle()
    expect(held.bodies).toEqual([])
    node.socket.fault('Draining')
    await clock.settle()
    expect(settlesOf(node)).toEqual([[extended, 1, 1]])
    expect(held.bodies).toEqual(['a'])
  })
})

describe('a handover that does not succeed at once', () => {
  const servers = ['ws://a:1', 'ws://b:2', 'ws://c:3', 'ws://d:4']

  it('tries each other server once and then its own, each for two seconds at most, while the old socket serves', async () => {
    const scene = await connected({ servers }, (_, clock) => clock.rolls.push(0, 0))
    const { node, client, clock } = scene
    const old = await goodbye(scene)
    node.socket.break()
    await clock.settle()
    await opens(scene)
    node.socket.fault('Draining')
    await clock.settle()
    const publishing = client.publish('a', 1)
    await clock.settle()
    expect(node.publishes).toHaveLength(1)
    old.confirm(1)
    await publishing
    await clock.advance(1_999)
    expect(node.socket.ended).toBeUndefined()
    await clock.advance(1)
    expect(node.sockets.map(({ url }) => url)).toEqual([...servers, servers[0]])
    await clock.advance(2_000)
    expect(node.sockets).toHaveLength(5)
    expect(node.socket.ended).toBe('closed')
    expect(node.leaves.slice(-1)).toEqual([{ ends: true }])
  })

  it('starts with one of the others at random, so that the clients of a node do not all go to the same one', async () => {
    const scene = await connected({ servers }, (_, clock) => clock.rolls.push(0, 0.99))
    await goodbye(scene)
    expect(scene.node.socket.url).toBe('ws://d:4')
  })

  it.each(['opening', 'paused', 'helloSent'])(
    'goes on with the socket that is %s when the old one ends',
    async (stage) => {
      const scene = await connected({}, (node) => {
        node.auto.part = stage !== 'paused'
      })
      const { node, client, clock } = scene
      const old = await goodbye(scene)
      if (stage !== 'opening') await opens(scene)
      old.fault('Connection', 'the session was detached: moved')
      await clock.settle()
      const publishing = watched(client.publish('a', 1))
      if (stage === 'opening') await opens(scene)
      expect(node.hellos.map(({ connection }) => connection)).toEqual([1, 2])
      node.socket.welcome()
      await clock.settle()
      expect(node.sockets).toHaveLength(2)
      node.socket.confirm(1)
      await clock.settle()
      expect(publishing.value).toBeDefined()
    },
  )

  it('ends with the client', async () => {
    const scene = await connected()
    const old = await goodbye(scene)
    const closing = scene.client.close()
    await scene.clock.advance(2_000)
    await closing
    expect([old.ended, scene.node.socket.ended]).toEqual(['closed', 'closed'])
    expect(scene.clock.timers).toBe(0)
  })
})

describe('a client behind a balancer', () => {
  const behind = () =>
    connected({ servers: ['ws://a:1'] }, (node) => {
      node.auto.part = false
    })

  it('dials its address until another node answers, and waits for the answer to its last leave', async () => {
    const scene = await behind()
    const { node, client, clock } = scene
    const events = collect(client.status())
    const old = await goodbye(scene)
    await opens(scene)
    node.socket.fault('Draining')
    await clock.settle()
    await opens(scene)
    old.parted()
    await clock.settle()
    expect(node.hellos).toHaveLength(1)
    old.parted()
    await clock.settle()
    node.socket.welcome()
    await clock.settle()
    expect(node.leaves).toEqual([{ ends: false }, { ends: false }])
    expect(events).toMatchObject([{ type: 'connected' }])
  })

  /** The balancer sends every connection to the stopping node for this long. */
  async function lags(scene: Scene, ms: number): Promise<ScriptedSocket> {
    const { node, clock } = scene
    const old = await goodbye(scene, true)
    const refused = new Set([old])
    for (const untilMs = clock.now() + ms; clock.now() < untilMs; await clock.advance(50)) {
      while (!refused.has(node.socket)) {
        refused.add(node.socket)
        node.socket.break()
        await clock.settle()
      }
    }
    return old
  }

  it('stays on the old socket until the health check has noticed the stop', async () => {
    const scene = await behind()
    const events = collect(scene.client.status())
    const old = await lags(scene, 3_000)
    expect(scene.node.leaves).toEqual([])
    await opens(scene)
    old.parted()
    await scene.clock.settle()
    scene.node.socket.welcome()
    await scene.clock.settle()
    expect(events).toMatchObject([{ type: 'connected' }])
  })

  it('keeps the last quarter of the grace period for its open requests', async () => {
    const scene = await behind()
    await lags(scene, 3_800)
    expect(scene.node.sockets).toHaveLength(1 + 6 + 15)
    expect(scene.node.leaves).toEqual([{ ends: true }])
  })

  it('dials no more once it is closed', async () => {
    const scene = await behind()
    await lags(scene, 100)
    const closing = scene.client.close()
    await scene.clock.advance(5_000)
    await closing
    expect([scene.node.sockets.length, scene.clock.timers]).toEqual([1 + 6, 0])
  })
})

describe('a client without another server', () => {
  const alone = (prepare?: (node: ScriptedNode) => void) => connected({ servers: ['ws://a:1'] }, prepare)

  /** The address leads to no other node in six attempts. */
  async function lastGoodbye(scene: Pick<Scene, 'node' | 'clock'>): Promise<ScriptedSocket> {
    const old = await goodbye(scene)
    for (let i = 0; i < 6; i++) {
      expect(scene.node.socket).not.toBe(old)
      scene.node.socket.break()
      await scene.clock.settle()
    }
    return old
  }

  it.each(['answer', 'reply'])(
    'takes no more requests, closes the socket after the last %s, and reconnects',
    async (last) => {
      const scene = await alone()
      const { node, client, clock } = scene
      let answer = (_: unknown) => {}
      void client.respond('b', () => new Promise((resolve) => (answer = resolve)))
      const requesting = watched(client.request('a', 1))
      await clock.settle()
      const old = node.socket
      old.requested([['t1', 'b', bytesOf(7)]])
      await lastGoodbye(scene)
      expect(node.leaves).toEqual([{ ends: true }])
      const later = watched(client.request('a', 2))
      await clock.settle()
      expect(node.requests).toHaveLength(1)
      const steps = [() => answer(9), () => old.say(FrameKind.replied, [[1, bytesOf(8)]])]
      if (last === 'answer') steps.reverse()
      steps[0]!()
      await clock.settle()
      expect(old.ended).toBeUndefined()
      steps[1]!()
      await clock.settle()
      expect(node.replies).toHaveLength(1)
      expect(requesting.value).toMatchObject({ body: 8 })
      expect(old.ended).toBe('closed')
      await clock.advance(50)
      await opens(scene)
      node.socket.welcome({ lastSequence: 1 })
      await clock.settle()
      expect(node.requests.map(([number]) => number)).toEqual([1, 2])
      expect(later.isSettled).toBe(false)
    },
  )

  it('goes on sending if its last handler ends only after it has reconnected', async () => {
    const scene = await alone()
    const { node, client, clock } = scene
    let answer = (_: unknown) => {}
    void client.respond('b', () => new Promise((resolve) => (answer = resolve)))
    await clock.settle()
    node.socket.requested([['t1', 'b', bytesOf(7)]])
    const old = await lastGoodbye(scene)
    old.break()
    await clock.advance(100)
    await opens(scene)
    node.socket.welcome({ lastSequence: 1 })
    await clock.settle()
    answer(9)
    await clock.settle()
    watched(client.publish('a', 1))
    await clock.settle()
    expect([node.replies.length, node.publishes.length]).toEqual([1, 1])
  })

  it('goes on publishing, and sends what waits when the server is back', async () => {
    const scene = await alone()
    const { node, client, clock } = scene
    void client.request('a', 1).catch(() => {})
    await clock.settle()
    const old = await lastGoodbye(scene)
    const [first] = [watched(client.publish('a', 1))]
    await clock.settle()
    old.confirm(1)
    await clock.settle()
    expect(first.value).toBeDefined()
    old.say(FrameKind.replied, [[1, bytesOf(8)]])
    await clock.settle()
    expect(old.ended).toBe('closed')
    const second = watched(client.publish('a', 2))
    await clock.advance(50)
    await opens(scene)
    node.socket.welcome({ lastSequence: 1 })
    await clock.settle()
    node.socket.confirm(2)
    await clock.settle()
    expect(second.value).toBeDefined()
  })

  it('keeps its socket to the end if it may not reconnect', async () => {
    const scene = await connected({ servers: ['ws://a:1'], reconnect: false })
    const old = await lastGoodbye(scene)
    await scene.clock.advance(1_000)
    expect(scene.node.leaves).toEqual([])
    expect(old.ended).toBeUndefined()
  })
})

describe('a node that stops', () => {
  it('is skipped without backoff, until all nodes have reported that they are stopping', async () => {
    const node = new ScriptedNode()
    const clock = new ManualClock()
    node.auto.welcome = false
    const connecting = connectWith(
      node.openSocket,
      { requireQueue: false, servers: ['ws://a:1', 'ws://b:2', 'ws://c:3'], logger: false },
      clock,
    )
    connecting.catch(() => {})
    for (const count of [1, 2, 3]) {
      await clock.advance(0)
      expect(node.hellos).toHaveLength(count)
      node.socket.fault('Draining')
    }
    await clock.advance(24)
    expect(node.hellos).toHaveLength(3)
    await clock.advance(1)
    expect(node.hellos).toHaveLength(4)
  })
})

describe('a replica that has jumped to a checkpoint', () => {
  it('reports outcomes, consumers and open deliveries again, and the client drops deliveries that it has seen', async () => {
    const scene = await consuming({ concurrency: 10 })
    const { node, clock, held, consumer, client } = scene
    node.socket.deliver(consumer, 1, ['a', 'b', 'c'])
    const publishes = [
      watched(client.publish('x', 1)),
      watched(client.publish('x', 2)),
      watched(client.publish('x', 3)),
    ]
    await clock.settle()
    node.socket.say(FrameKind.resumed, {
      lastSequence: 5,
      outcomes: [{ sequence: 4, code: 'NotFound', message: 'no' }],
      consumers: [consumer],
    })
    // Delivery 3 was requeued meanwhile, and 4 and 5 were delivered and requeued.
    node.socket.deliver(consumer, 1, ['a', 'b'])
    node.socket.deliver(consumer, 6, ['d'])
    await clock.settle()
    expect(publishes[0]).toMatchObject({ error: { code: 'NotFound' } })
    expect(publishes[1]!.value).toBeDefined()
    expect(publishes[2]!.isSettled).toBe(false)
    expect(held.bodies).toEqual(['a', 'b', 'c', 'd'])
    expect(node.hellos).toHaveLength(1)
  })
})
