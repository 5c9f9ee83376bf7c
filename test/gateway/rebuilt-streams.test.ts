import { afterEach, describe, expect, it } from 'vitest'
import { CUSTOMER_REBUILT_MAX } from '../../node/requests/rebuilt-streams.ts'
import { FrameKind } from '../../wire/frame.ts'
import { type Feedback, type RequestedItem, STREAM_SILENCE_MS, UNKNOWN_STREAM } from '../../wire/frames/requests.ts'
import { encodeRows } from '../../wire/frames/rows.ts'
import type { Client } from '../machine/support/world.ts'
import { anonymous, Cluster, message, stopClusters } from './request-cluster.ts'

afterEach(stopClusters)

const customer = { ...anonymous, principal: 'web sub=ann' }
const credit = [0, 0, 1, 0, 100] as const
const partOf = (end: unknown) => new Uint8Array(encodeRows([[0, 0, end, message]]))
const part = partOf(false)

/** A stream from a responder at n3 to a requester at n1. */
async function asked(user = anonymous) {
  const cluster = new Cluster()
  const responder = cluster.responder('n3')
  const requester = cluster.world.open({ node: 'n1' })
  cluster.logins.set(requester.session, user)
  cluster.catchUp()
  cluster.on('n1').requests.ask(cluster.on('n1').session(requester), [[1, 'a', 60_000, message, 100, 0]])
  const [[token]] = (await cluster.requested(responder, 'n3')) as [RequestedItem]
  return {
    cluster,
    requester,
    responder,
    token,
    sendPart: (node = 'n3', bytes = part) =>
      cluster.on(node).requests.answer([[token, bytes, true]], responder.session),
    feed(node: string, ticket: string, feedback: Feedback = credit, from: Client = requester, request = 1) {
      const at = cluster.on(node)
      at.requests.ask(at.session(from), [[request, '', 0, new TextEncoder().encode(ticket), ...feedback]])
    },
    async relayed(node = 'n3') {
      await cluster.requested(responder, node)
      return cluster.sockets.get(`${responder.session} ${node}`)!.values(FrameKind.feedback).flat() as unknown[][]
    },
    kill(node: string) {
      cluster.cut.add(node)
      for (const [id, { requests }] of cluster.nodes) if (id !== node) requests.onLost(node)
    },
  }
}

async function begun(user = anonymous) {
  const stream = await asked(user)
  stream.sendPart()
  const [first] = await stream.cluster.replied(stream.requester, 'n1')
  return { ...stream, ticket: first![3] as string }
}

/** The requester's node has died, and the requester is at n2. */
async function orphaned(user = anonymous) {
  const stream = await begun(user)
  stream.kill('n1')
  stream.cluster.move(stream.requester, 'n2', 'n1')
  return stream
}

describe('a responder that does not know a stream', () => {
  async function unknown() {
    const stream = await asked()
    const { cluster, responder, token } = stream
    const deny = (text = UNKNOWN_STREAM) =>
      cluster.on('n3').requests.answer([[token, null, text, { lost: true }]], responder.session)
    return { ...stream, deny }
  }

  it('does not end it while the request may be under way, since credit can overtake that', async () => {
    const { cluster, requester, deny, sendPart } = await unknown()
    deny()
    sendPart()
    expect(await cluster.replied(requester, 'n1')).toEqual([[1, part, true, expect.any(String)]])
  })

  it('ends it later', async () => {
    const { cluster, requester, deny } = await unknown()
    await cluster.clock.advance(3_000)
    deny()
    expect(await cluster.replied(requester, 'n1')).toEqual([[1, null, 'Connection', UNKNOWN_STREAM]])
  })

  it('differs from one that ends the stream itself, which is heard at once', async () => {
    const { cluster, requester, deny } = await unknown()
    deny('the responder was closed')
    expect(await cluster.replied(requester, 'n1')).toEqual([[1, null, 'Connection', 'the responder was closed']])
  })
})

describe("a stream's ticket", () => {
  it('comes with each part until the requester has shown it', async () => {
    const { cluster, requester, ticket, sendPart, feed } = await begun()
    feed('n1', '')
    sendPart()
    await cluster.replied(requester, 'n1')
    feed('n1', ticket)
    sendPart()
    const withTicket = [1, part, true, expect.any(String)]
    expect(await cluster.replied(requester, 'n1')).toEqual([withTicket, withTicket, [1, part, true]])
  })

  it('answers credit before the first chunk, so the stream outlasts its node while the handler thinks', async () => {
    const { cluster, requester, sendPart, feed, kill } = await asked()
    feed('n1', '')
    const [first] = await cluster.replied(requester, 'n1')
    expect(first![1]).toEqual(new Uint8Array(encodeRows([[0, 0, false]])))
    kill('n1')
    cluster.move(requester, 'n2', 'n1')
    feed('n2', first![3] as string)
    sendPart()
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, part, true]])
  })

  it('does not let its requester have the request run again', async () => {
    const { cluster, requester, responder, token } = await begun()
    for (const node of ['n1', 'n2'])
      cluster.on(node).requests.answer([[token, null, '', { unseen: true }]], requester.session)
    await cluster.replied(requester, 'n1')
    await cluster.clock.advance(500)
    expect(await cluster.requested(responder, 'n3')).toHaveLength(1)
    expect(cluster.on('n1').requests.stats.inFlight).toBe(1)
  })

  it('reaches no stream of another session', async () => {
    const { cluster, token, ticket, sendPart, feed, relayed } = await orphaned()
    const other = cluster.client('n2')
    feed('n2', ticket, credit, other)
    sendPart()
    expect(await cluster.replied(other, 'n2')).toEqual([])
    feed('n2', ticket, [1], other)
    expect((await relayed()).map(([to]) => to === token)).toEqual([false, false])
  })

  it.each<[string, (columns: string[]) => string[]]>([
    ['an unknown listener', (columns) => columns.with(0, '99')],
    ['a nonce that is no safe integer', (columns) => columns.with(1, '9999999999999999')],
    ['an origin that is no node id', (columns) => columns.with(2, 'n'.repeat(300))],
    ['a topic that the responder does not have', (columns) => columns.with(3, 'b')],
    ['a pattern', (columns) => columns.with(3, '#')],
    ['too few columns', (columns) => columns.slice(1)],
  ])('with %s is refused', async (_, forge) => {
    const { cluster, requester, ticket, feed, relayed } = await orphaned()
    await cluster.clock.advance(2_000)
    feed('n2', forge(ticket.split(':')).join(':'))
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, null, 'Connection', 'the stream was lost']])
    expect(await relayed()).toEqual([])
  })

  it('is refused if the requester may no longer publish to the topic', async () => {
    const { cluster, requester, ticket, feed, relayed } = await begun()
    cluster.cut.add('n1')
    cluster.logins.set(requester.session, { name: 'nobody', kind: 'user' })
    cluster.move(requester, 'n2', 'n1')
    await cluster.clock.advance(2_000)
    feed('n2', ticket)
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, null, 'Connection', 'the stream was lost']])
    expect(await relayed()).toEqual([])
  })

  it('is refused long after its requester has arrived', async () => {
    const { cluster, requester, ticket, feed } = await orphaned()
    await cluster.clock.advance(12_000)
    feed('n2', ticket)
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, null, 'Connection', 'the stream was lost']])
  })

  it('lets a customer rebuild only so many streams', async () => {
    const { requester, ticket, feed, relayed } = await orphaned(customer)
    for (let request = 1; request <= CUSTOMER_REBUILT_MAX + 5; request++) feed('n2', ticket, credit, requester, request)
    expect(await relayed()).toHaveLength(CUSTOMER_REBUILT_MAX)
  })
})

describe("a stream whose requester's node has died", () => {
  it('goes on at the next node, with the parts that have waited, and starts no second handler', async () => {
    const { cluster, requester, responder, token, ticket, sendPart, feed, relayed } = await orphaned()
    sendPart()
    expect(await cluster.replied(requester, 'n2')).toEqual([])
    feed('n2', ticket)
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, part, true]])
    expect(await relayed()).toEqual([[token, ...credit]])
    expect(await cluster.requested(responder, 'n3')).toHaveLength(1)
  })

  it('counts as load only once its responder has sent a part, and until it ends', async () => {
    const { cluster, requester, token, ticket, sendPart, feed } = await orphaned()
    const { requests } = cluster.on('n2')
    feed('n2', ticket)
    requests.answer([[token, part, true]], requester.session)
    expect(requests.stats.inFlight).toBe(0)
    sendPart()
    await cluster.replied(requester, 'n2')
    expect(requests.stats.inFlight).toBe(1)
    feed('n2', ticket, [3])
    expect([requests.stats.inFlight, requests.waitingBytes]).toEqual([0, 0])
  })

  it('ends at its responder if the requester has left it meanwhile', async () => {
    const { token, ticket, feed, relayed } = await orphaned()
    feed('n2', ticket, [1])
    expect(await relayed()).toEqual([[token, 1]])
  })

  it("hides the handler's error from a customer", async () => {
    const { cluster, requester, ticket, sendPart, feed } = await orphaned(customer)
    feed('n2', ticket)
    sendPart('n3', partOf(['the password of the database is wrong', { name: 'Error' }]))
    expect(await cluster.replied(requester, 'n2')).toEqual([[1, partOf(['failed', {}]), true]])
  })

  it('is rebuilt after a peer timeout if that node is back already', async () => {
    const { cluster, requester, token, ticket, feed, relayed } = await begun()
    cluster.on('n1').restart()
    cluster.move(requester, 'n2')
    feed('n2', ticket)
    expect(await relayed()).toEqual([])
    await cluster.clock.advance(1_000)
    feed('n2', ticket)
    expect((await relayed()).at(-1)).toEqual([token, ...credit])
  })

  it('is not ended by that node if it was only stalled', async () => {
    const { cluster, requester, ticket, feed, relayed } = await orphaned()
    feed('n2', ticket)
    cluster.cut.clear()
    for (let ms = 0; ms < STREAM_SILENCE_MS + 2_000; ms += 1_000) {
      await cluster.clock.advance(1_000)
      feed('n2', ticket)
    }
    expect(cluster.on('n1').requests.waitingBytes).toBe(0)
    cluster.catchUp()
    expect((await relayed()).filter(([, ending]) => ending !== 0)).toEqual([])
    expect(await cluster.replied(requester, 'n2')).toEqual([])
  })
})

describe("a stream whose responder's node has died", () => {
  it('goes on when the responder is at another node', async () => {
    const { cluster, requester, responder, token, ticket, sendPart, feed, relayed, kill } = await begun()
    kill('n3')
    await cluster.clock.advance(3_000)
    cluster.move(responder, 'n2', 'n3')
    feed('n1', ticket)
    sendPart('n2')
    expect(await relayed('n2')).toEqual([[token, ...credit]])
    expect((await cluster.replied(requester, 'n1')).slice(1)).toEqual([[1, part, true]])
  })

  it.each([
    [anonymous, "the responder's node n3 cannot be reached"],
    [customer, "the responder's node cannot be reached"],
  ])('fails after 15 seconds if the responder stays there', async (user, problem) => {
    const { cluster, requester, ticket, feed, kill } = await begun(user)
    kill('n3')
    for (let ms = 0; ms < STREAM_SILENCE_MS; ms += 1_000) {
      expect(await cluster.replied(requester, 'n1')).toHaveLength(1)
      await cluster.clock.advance(1_000)
      feed('n1', ticket)
    }
    expect((await cluster.replied(requester, 'n1')).slice(1)).toEqual([[1, null, 'Connection', problem]])
  })
})
