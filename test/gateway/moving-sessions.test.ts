import { afterEach, describe, expect, it } from 'vitest'
import type { PeerNote } from '../../node/peers/request-codec.ts'
import { PARKED_BYTES_MAX, ParkedReplies } from '../../node/requests/parked-replies.ts'
import { readToken, writeToken } from '../../node/requests/request-token.ts'
import { ShutdownHandover } from '../../node/requests/shutdown-handover.ts'
import { FrameKind } from '../../wire/frame.ts'
import type { RequestedItem } from '../../wire/frames/requests.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { turn } from './fake-client.ts'
import { anonymous, answer, Cluster, ids, message, stopClusters } from './request-cluster.ts'

afterEach(stopClusters)

describe('a stream whose requester has moved before its previous node hands it over', () => {
  async function moved() {
    const cluster = new Cluster()
    for (const { machine } of [cluster.world, ...cluster.nodes.values()]) machine.raise(MACHINE_VERSION)
    const [requester, responder] = [cluster.client('n1'), cluster.responder('n3')]
    cluster.on('n1').requests.ask(cluster.on('n1').session(requester), [[1, 'a', 60_000, message, 100, 0]])
    const [[token]] = (await cluster.requested(responder, 'n3')) as [RequestedItem]
    cluster.move(requester, 'n2', 'n1')
    await cluster.clock.advance(3_000)
    const credit = () =>
      cluster.on('n2').requests.ask(cluster.on('n2').session(requester), [[1, '', 0, message, 0, 0, 0, 0, 100]])
    const handOver = async () => {
      cluster.cut.clear()
      cluster.catchUp()
      await cluster.requested(responder, 'n3')
      return cluster.sockets.get(`${responder.session} n3`)!.values(FrameKind.feedback).flat()
    }
    return { cluster, requester, token, credit, handOver }
  }

  it('waits for a node that is slow', async () => {
    const { cluster, requester, token, credit, handOver } = await moved()
    credit()
    expect(await handOver()).toEqual([[token, 0, 0, 0, 0, 100]])
    expect(await cluster.replied(requester, 'n2')).toEqual([])
  })

  it('is lost if that node is gone, and ends at its responder if it comes after all', async () => {
    const { cluster, requester, token, credit, handOver } = await moved()
    cluster.cut.add('n1')
    credit()
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, null, 'Connection', 'the stream was lost']])
    expect(await handOver()).toEqual([[token, 1]])
  })
})

describe('a reply to a requester that has moved', () => {
  async function asked() {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.responder('n3')
    cluster.ask(requester, 'n1')
    const [[token]] = (await cluster.requested(responder, 'n3')) as [RequestedItem]
    return { cluster, requester, token }
  }

  it("reaches the requester's new node through the old one", async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2')
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  it('reaches the requester even if the old node is gone', async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2')
    cluster.cut.add('n1')
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  it('waits at the responder’s node until that node knows where the requester is', async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2', 'n3')
    cluster.cut.add('n1')
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([])
    cluster.catchUp()
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  it("waits at the requester's new node until this node has applied the move", async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2', 'n2')
    cluster.on('n3').requests.answer([[token, answer]])
    for (let i = 0; i < 5; i++) await turn()
    cluster.catchUp()
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  it('waits while the requester is attached nowhere, for ten seconds at most', async () => {
    const { cluster, requester, token } = await asked()
    requester.detach()
    cluster.catchUp()
    cluster.on('n3').requests.answer([[token, answer]])
    await cluster.clock.advance(9_900)
    cluster.move(requester, 'n2')
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
    expect(cluster.clock.timers).toBe(3)
  })

  it('follows a requester that has moved twice, even if its first node was restarted', async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n3')
    cluster.move(requester, 'n2')
    cluster.on('n1').restart()
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([])
    cluster.catchUp()
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  it.each(['n1', 'n3'])('waits at %s if it overtakes its request, which the node in between hands over', async (to) => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2')
    cluster.move(requester, to, 'n2')
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, to)).toEqual([])
    cluster.catchUp()
    expect(await cluster.replied(requester, to)).toEqual([[1, answer]])
  })

  it('waits at the first node while the requester has lost the socket to its second one', async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2')
    requester.detach()
    cluster.catchUp()
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([])
    cluster.move(requester, 'n3')
    expect(await cluster.replied(requester, 'n3')).toEqual([[1, answer]])
  })

  it("waits for a link to the requester's new node", async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2')
    cluster.cut.add('n2')
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([])
    cluster.cut.delete('n2')
    await cluster.clock.advance(50)
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  it('finds its request at the new node, since the old one waits for a link to it before it stops', async () => {
    const { cluster, requester, token } = await asked()
    cluster.cut.add('n2')
    cluster.move(requester, 'n2')
    void cluster
      .on('n1')
      .requests.leave(['n3'])
      .then(() => cluster.cut.add('n1'))
    await cluster.clock.advance(1_000)
    cluster.cut.delete('n2')
    await cluster.clock.advance(50)
    expect([...cluster.cut]).toEqual(['n1'])
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  it('does not keep the old node from stopping if that link never comes', async () => {
    const { cluster, requester } = await asked()
    cluster.cut.add('n2')
    cluster.move(requester, 'n2')
    void cluster
      .on('n1')
      .requests.leave(['n3'])
      .then(() => cluster.cut.add('n1'))
    await cluster.clock.advance(1_500)
    expect([...cluster.cut]).toEqual(['n2', 'n1'])
  })

  it('finds its request although that was handed to a node which the requester had left already', async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2', 'n1')
    cluster.move(requester, 'n3', 'n1')
    cluster.catchUp()
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n3')).toEqual([[1, answer]])
  })

  it('is forwarded and confirmed before the old node stops, even if it came at the last moment', async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2')
    const { requests } = cluster.on('n3')
    const onNotes = requests.onNotes.bind(requests)
    // This reply was in transit when n1 announced that it accepts no more.
    requests.onNotes = (from, notes) => {
      if (notes.some((note) => note.type === 'parting' && note.stage === 2)) {
        requests.answer([[token, answer]])
        requests.onNotes = onNotes
        onNotes(from, [{ type: 'parting', stage: 1 }])
      }
      onNotes(from, notes)
    }
    await cluster.on('n1').requests.leave(['n2', 'n3'])
    cluster.cut.add('n1')
    expect(cluster.sent.lastIndexOf('notes of n2 to n1')).toBeGreaterThan(cluster.sent.indexOf('replies of n1 to n2'))
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  it('is not held if it comes late for a requester that has been here for long', async () => {
    const { cluster, requester, token } = await asked()
    await cluster.clock.advance(62_000)
    const { timers } = cluster.clock
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n1')).toEqual([])
    expect(cluster.clock.timers).toBe(timers)
  })

  it('cannot be forged by a client that was not asked', async () => {
    const { cluster, requester, token } = await asked()
    cluster.move(requester, 'n2')
    const known = readToken(token)!
    for (const gone of [false, true]) {
      if (gone) cluster.cut.add('n1')
      for (const node of ids) {
        cluster.on('n3').requests.answer([[writeToken({ ...known, node, nonce: known.nonce + 1 }), Uint8Array.of(66)]])
      }
    }
    expect(await cluster.replied(requester, 'n2')).toEqual([])
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })
})

describe('a request to a responder that has moved', () => {
  it('is forwarded by the old node if the requester’s node does not know the move yet, and is answered once', async () => {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.responder('n2')
    cluster.move(responder, 'n3', 'n1')
    cluster.ask(requester, 'n1')
    const [[token]] = (await cluster.requested(responder, 'n3')) as [RequestedItem]
    expect(await cluster.requested(responder, 'n2')).toEqual([])
    expect(cluster.sent).toEqual(['requests of n1 to n2', 'requests of n2 to n3'])
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n1')).toEqual([[1, answer]])
  })

  it.each(['n1', 'n2'])('waits at the new node until this node has applied the move, when asked at %s', async (at) => {
    const cluster = new Cluster()
    const requester = cluster.client(at)
    const responder = cluster.responder('n2')
    cluster.move(responder, 'n3', 'n3')
    cluster.ask(requester, at)
    for (let i = 0; i < 5; i++) await turn()
    await cluster.clock.advance(400)
    cluster.catchUp()
    expect(await cluster.requested(responder, 'n3')).toHaveLength(1)
  })

  it('does not reach a client that no longer responds, even if the requester’s node does not know that yet', async () => {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const [first, second] = [cluster.responder('n2'), cluster.responder('n3')]
    const { listener } = cluster.world.machine.sessions.listeners('a').find(({ session }) => session === first.session)!
    first.control({ type: 'unlisten', listener })
    cluster.catchUp('n1')
    // This number picks the first responder.
    cluster.drawn.push(0)
    cluster.ask(requester, 'n1')
    expect(await cluster.requested(second, 'n3')).toHaveLength(1)
    expect(await cluster.requested(first, 'n2')).toEqual([])
    expect(cluster.sent).toEqual([
      'requests of n1 to n2',
      'replies of n2 to n1',
      'barrier of n1',
      'requests of n1 to n3',
    ])
  })

  it('is refused by a node that does not catch up, and goes to another responder', async () => {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.responder('n2')
    cluster.move(responder, 'n3', 'n3')
    const second = cluster.world.open({ node: 'n2' })
    second.control({ type: 'listen', pattern: 'a' })
    cluster.catchUp('n3')
    cluster.ask(requester, 'n1')
    for (let i = 0; i < 5; i++) await turn()
    await cluster.clock.advance(1_100)
    expect(await cluster.requested(second, 'n2')).toHaveLength(1)
  })

  it('goes to another responder only if the socket closed before the first one could see it', async () => {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responders = [cluster.responder('n2'), cluster.responder('n3')]
    // These numbers pick the first responder, then the other one, then the first one again in the next round.
    cluster.drawn.push(0, 0, 1)
    const first = cluster.sockets.get(`${responders[0]!.session} n2`)!
    cluster.ask(requester, 'n1', 1)
    expect(await cluster.requested(responders[0]!, 'n2')).toHaveLength(1)
    cluster.ask(requester, 'n1', 2)
    expect(await cluster.requested(responders[1]!, 'n3')).toHaveLength(1)
    cluster.ask(requester, 'n1', 3)
    // The node has taken the request, but the event-loop turn in which it would be sent has not ended.
    process.nextTick(() => (first.open = false))
    expect(await cluster.requested(responders[1]!, 'n3')).toHaveLength(2)
    // The first responder has seen this request, so no other one gets it, whatever happens.
    responders[0]!.detach()
    cluster.catchUp()
    expect(await cluster.requested(responders[1]!, 'n3')).toHaveLength(2)
    expect(await cluster.replied(requester, 'n1')).toEqual([])
  })

  async function lost(leaves: boolean) {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.responder('n2')
    cluster.ask(requester, 'n1', 1)
    cluster.ask(requester, 'n1', 2)
    const [[token]] = (await cluster.requested(responder, 'n2')) as [RequestedItem]
    if (leaves) {
      cluster.move(responder, 'n3')
      await cluster.on('n2').requests.leave(['n1', 'n3'])
    }
    cluster.cut.add('n2')
    cluster.on('n1').requests.onLost('n2')
    return { cluster, requester, token }
  }

  it('does not name the lost node to a customer', async () => {
    const cluster = new Cluster()
    cluster.responder('n2')
    const customer = cluster.world.open({ node: 'n1' })
    cluster.logins.set(customer.session, { ...anonymous, principal: 'web sub=ann' })
    cluster.catchUp()
    cluster.ask(customer, 'n1')
    cluster.on('n1').requests.onLost('n2')
    expect(await cluster.replied(customer, 'n1')).toEqual([
      [1, null, 'Connection', "the responder's node cannot be reached"],
    ])
  })

  it("fails at once when the responder's node is lost without a shutdown handover", async () => {
    const { cluster, requester } = await lost(false)
    const failed = [null, 'Connection', expect.stringContaining('n2')]
    expect(await cluster.replied(requester, 'n1')).toEqual([
      [1, ...failed],
      [2, ...failed],
    ])
  })

  it("waits for the responder's new node if the old one has completed its shutdown handover", async () => {
    const { cluster, requester, token } = await lost(true)
    expect(await cluster.replied(requester, 'n1')).toEqual([])
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n1')).toEqual([[1, answer]])
    cluster.cut.add('n3')
    cluster.on('n1').requests.onLost('n3')
    expect((await cluster.replied(requester, 'n1'))[1]).toEqual([2, null, 'Connection', expect.stringContaining('n3')])
  })
})

describe('a responder whose socket closes while it handles a request', () => {
  async function cut(responderNode: string) {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.responder(responderNode)
    cluster.ask(requester, 'n1')
    const [[token]] = (await cluster.requested(responder, responderNode)) as [RequestedItem]
    responder.detach()
    cluster.catchUp()
    return { cluster, requester, responder, token }
  }
  const lost = [1, null, 'Connection', expect.stringContaining('lost')]

  it.each(['n1', 'n2'])(
    'on %s may come back within its grace period and answer. Otherwise the requester gets Connection',
    async (at) => {
      const { cluster, requester } = await cut(at)
      await cluster.clock.advance(900)
      expect(await cluster.replied(requester, 'n1')).toEqual([])
      await cluster.clock.advance(200)
      expect(await cluster.replied(requester, 'n1')).toEqual([lost])
      const back = await cut(at)
      await back.cluster.clock.advance(900)
      back.cluster.move(back.responder, 'n3')
      await back.cluster.clock.advance(5_000)
      back.cluster.on('n3').requests.answer([[back.token, answer]])
      expect(await back.cluster.replied(back.requester, 'n1')).toEqual([[1, answer]])
    },
  )

  it('is not expected back when its session has ended', async () => {
    const { cluster, requester, responder } = await cut('n2')
    cluster.move(responder, 'n2')
    responder.control({ type: 'closeSession' })
    cluster.catchUp()
    await cluster.clock.advance(100)
    expect(await cluster.replied(requester, 'n1')).toEqual([lost])
  })

  it('holds up new requests for three seconds at most, and never longer than their own timeout', async () => {
    const { cluster, requester, responder } = await cut('n2')
    cluster.ask(requester, 'n1', 2)
    await cluster.clock.advance(500)
    cluster.move(responder, 'n3')
    await cluster.clock.advance(50)
    expect(await cluster.requested(responder, 'n3')).toHaveLength(1)
    responder.detach()
    cluster.catchUp()
    cluster.ask(requester, 'n1', 3)
    await cluster.clock.advance(2_900)
    const told = async () => (await cluster.replied(requester, 'n1')).filter(([, , code]) => code === 'NoResponders')
    expect(await told()).toEqual([])
    await cluster.clock.advance(200)
    expect(await told()).toEqual([[3, null, 'NoResponders', expect.any(String)]])
    // The responder was away for too long.
    cluster.ask(requester, 'n1', 4)
    expect(await told()).toHaveLength(2)
  })
})

describe('a requester that moves before a responder was picked', () => {
  it('gets a responder from its new node', async () => {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.client('n3')
    responder.control({ type: 'listen', pattern: 'a' })
    // n1 does not know the responder yet. Before it learns of the responder, the requester has moved.
    cluster.ask(requester, 'n1')
    cluster.move(requester, 'n2')
    const [[token]] = (await cluster.requested(responder, 'n3')) as [RequestedItem]
    expect(readToken(token)!.node).toBe('n2')
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })
})

describe('a node in its shutdown handover', () => {
  it('gets no more requests, even from a node that does not know that its responders have moved', async () => {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.responder('n2')
    cluster.move(responder, 'n3', 'n1')
    await cluster.on('n2').requests.leave(['n1', 'n3'])
    cluster.cut.add('n2')
    cluster.ask(requester, 'n1')
    expect(await cluster.requested(responder, 'n3')).toHaveLength(1)
  })

  it('has got all requests for it before the handover is acknowledged', async () => {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.responder('n2')
    cluster.ask(requester, 'n1')
    cluster.on('n1').requests.onNotes('n2', [{ type: 'parting', stage: 1 }])
    expect(cluster.sent).toEqual(['requests of n1 to n2', 'notes of n1 to n2'])
    expect(await cluster.requested(responder, 'n2')).toHaveLength(1)
  })

  it('gets no more replies, since they go to the new nodes of the requesters', async () => {
    const cluster = new Cluster()
    const requester = cluster.client('n1')
    const responder = cluster.responder('n3')
    cluster.ask(requester, 'n1')
    const [[token]] = (await cluster.requested(responder, 'n3')) as [RequestedItem]
    cluster.move(requester, 'n2')
    await cluster.on('n1').requests.leave(['n2', 'n3'])
    // The node's links are still open, but the node no longer reads from them.
    cluster.on('n1').requests.onReplies = () => {
      throw new Error('a reply to a node that has left')
    }
    cluster.on('n3').requests.answer([[token, answer]])
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, answer]])
  })

  const leaving = () => {
    const clock = new ManualClock()
    const sent: string[] = []
    const reachable = new Set(['n2', 'n3'])
    const sendNotes = (node: string, notes: readonly PeerNote[]) => {
      const steps = notes.flatMap((note) => ('stage' in note ? `${node} ${note.type} ${note.stage}` : []))
      if (reachable.has(node)) sent.push(...steps)
      return reachable.has(node)
    }
    return {
      clock,
      sent,
      reachable,
      handover: new ShutdownHandover({ clock, peerTimeoutMs: 500, mesh: { sendNotes, mayOvertake: () => false } }),
    }
  }
  const seen = (stage: 1 | 2) => ({ type: 'partingSeen', stage }) as const

  it('waits for every peer at each of two stages', async () => {
    const { clock, sent, handover } = leaving()
    let isOver = false
    void handover.leave(['n2', 'n3']).then(() => (isOver = true))
    handover.receive('n2', seen(1), () => {})
    handover.receive('n3', seen(2), () => {})
    await clock.settle()
    expect(sent).toEqual(['n2 parting 1', 'n3 parting 1'])
    handover.receive('n3', seen(1), () => {})
    await clock.settle()
    expect(sent.slice(2)).toEqual(['n2 parting 2', 'n3 parting 2'])
    handover.receive('n2', seen(2), () => {})
    await clock.settle()
    expect(isOver).toBe(false)
    handover.receive('n3', seen(2), () => {})
    await clock.settle()
    expect(isOver).toBe(true)
    expect(clock.timers).toBe(0)
  })

  it('does not wait for peers that cannot be reached, are lost, or are silent for the peer timeout', async () => {
    const { clock, sent, reachable, handover } = leaving()
    reachable.delete('n3')
    let isOver = false
    void handover.leave(['n2', 'n3']).then(() => (isOver = true))
    handover.lost('n2')
    await clock.settle()
    expect(sent).toEqual(['n2 parting 1', 'n2 parting 2'])
    await clock.advance(499)
    expect(isOver).toBe(false)
    await clock.advance(1)
    expect(isOver).toBe(true)
  })

  it('is confirmed after everything that was meant for it, and forgotten when its links are gone', () => {
    const { sent, handover } = leaving()
    handover.receive('n2', { type: 'parting', stage: 1 }, () => sent.push('flushed'))
    expect(sent).toEqual(['flushed', 'n2 partingSeen 1'])
    expect([handover.stageOf('n2'), handover.isAnyStopping]).toEqual([1, true])
    handover.lost('n2')
    expect([handover.stageOf('n2'), handover.isAnyStopping]).toEqual([0, false])
  })
})

describe('parked replies', () => {
  it('take a limited amount of memory, and none after a stop', () => {
    const clock = new ManualClock()
    const parked = new ParkedReplies(clock)
    let over = 0
    const item = { bytes: 1_000_000, expiresMs: 1_000_000, arrive: () => {}, expire: () => over++ }
    for (let i = 0; i < 100; i++) parked.hold(i, item)
    expect(parked.bytes).toBeLessThanOrEqual(PARKED_BYTES_MAX)
    expect(over).toBe(100 - Math.floor(PARKED_BYTES_MAX / 1_000_256))
    parked.stop()
    expect([parked.bytes, clock.timers]).toEqual([0, 0])
  })

  it('free their memory when they arrive or expire', async () => {
    const clock = new ManualClock()
    const parked = new ParkedReplies(clock)
    const told: string[] = []
    const item = (name: string, ms: number) => ({
      bytes: 10,
      expiresMs: clock.now() + ms,
      arrive: () => told.push(`${name} arrived`),
      expire: () => told.push(`${name} over`),
    })
    parked.hold(1, item('a', 100))
    parked.hold(1, item('b', 1_000))
    parked.hold(2, item('c', 1_000))
    await clock.advance(200)
    parked.attached({ session: 1, node: 'n1', bootId: 1, epoch: 1 })
    expect(told).toEqual(['a over', 'b arrived'])
    await clock.advance(1_000)
    expect(told.slice(2)).toEqual(['c over'])
    expect([parked.bytes, clock.timers]).toEqual([0, 0])
  })
})
