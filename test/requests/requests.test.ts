import { afterEach, describe, expect, it } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import type { ClientSession } from '../../node/gateway/client-session.ts'
import {
  decodeNotes,
  decodeReplies,
  decodeRequests,
  encodeNotes,
  encodeReplies,
  encodeRequests,
} from '../../node/peers/request-codec.ts'
import { Nonces } from '../../node/requests/nonces.ts'
import { readToken, writeToken } from '../../node/requests/request-token.ts'
import { Requests } from '../../node/requests/requests.ts'
import {
  NODE_BYTES_MAX,
  REQUESTS_PER_SESSION_MAX,
  SESSION_BYTES_MAX,
  Waiting,
  WaitingRequests,
} from '../../node/requests/waiting-requests.ts'
import { FrameKind } from '../../wire/frame.ts'
import type { RepliedItem, RequestedItem } from '../../wire/frames/requests.ts'
import { limits } from '../../wire/limits.ts'
import { FakeSocket, sessionOn, turn } from '../gateway/fake-client.ts'
import { type Client, World } from '../machine/support/world.ts'

const nonces = new Nonces()

const message = Uint8Array.of(0)
const instances: Requests[] = []

afterEach(() => {
  for (const each of instances.splice(0)) each.stop()
})

/** Two nodes with one replicated state. Their envelopes are encoded and decoded as between processes. */
class TwoNodes {
  readonly world = new World()
  readonly sessions = new Map<number, { session: ClientSession; socket: FakeSocket; node: string }>()
  /** Size of each envelope between the nodes, bytes. */
  readonly envelopes: number[] = []
  barrier: () => Promise<number> = () => Promise.resolve(0)
  readonly #nodes = new Map(['n1', 'n2'].map((node) => [node, this.#start(node)]))

  on(node: string): Requests {
    return this.#nodes.get(node)!
  }

  client(node: string): Client {
    const client = this.world.open({ node })
    this.attach(client, node)
    return client
  }

  attach(client: Client, node: string): void {
    const socket = new FakeSocket()
    const where = { session: client.session, node, bufferBytesMax: 1_000_000_000 }
    this.sessions.set(client.session, { session: sessionOn(socket, {}, where), socket, node })
  }

  ask(client: Client, request: number, topic: string, bytes = message): void {
    const { session, node } = this.sessions.get(client.session)!
    this.on(node).ask(session, [[request, topic, 60_000, bytes]])
  }

  async requested(client: Client): Promise<RequestedItem[]> {
    return (await this.#rows(client, FrameKind.requested)) as RequestedItem[]
  }

  async replied(client: Client): Promise<RepliedItem[]> {
    return (await this.#rows(client, FrameKind.replied)) as RepliedItem[]
  }

  async #rows(client: Client, kind: number): Promise<unknown[]> {
    for (let i = 0; i < 3; i++) await turn()
    return (this.sessions.get(client.session)!.socket.values(kind) as unknown[][]).flat()
  }

  #start(node: string): Requests {
    const started = new Requests({
      peerTimeoutMs: 1_000,
      graceMs: 1_000,
      generateNonce: () => nonces.next(),
      node,
      clock: { ...systemClock, now: () => this.world.timeMs },
      replica: { machine: this.world.machine, ready: true, barrier: () => this.barrier() },
      gateway: {
        session: (id) => {
          const known = this.sessions.get(id)
          return known?.node === node ? known.session : undefined
        },
      },
      mesh: {
        connected: () => true,
        mayOvertake: () => false,
        sendRequests: (to, requests) => {
          const envelope = encodeRequests(requests)
          this.envelopes.push(envelope.length)
          this.on(to).onRequests(node, decodeRequests(envelope))
          return true
        },
        sendReplies: (to, replies) => {
          const envelope = encodeReplies(replies)
          this.envelopes.push(envelope.length)
          this.#nodes.get(to)?.onReplies(decodeReplies(envelope))
          return this.#nodes.has(to)
        },
        sendNotes: (to, notes) => {
          this.on(to).onNotes(node, decodeNotes(encodeNotes(notes)))
          return true
        },
      },
    })
    instances.push(started)
    return started
  }
}

function pair(requesterNode = 'n1', responderNode = 'n2') {
  const nodes = new TwoNodes()
  const requester = nodes.client(requesterNode)
  const responder = nodes.client(responderNode)
  responder.control({ type: 'listen', pattern: 'a' })
  return { nodes, requester, responder }
}

describe('a reply', () => {
  it.each([
    ['n1', 'n1'],
    ['n1', 'n2'],
  ])('finds its requester by the token of its request, from %s to %s and back', async (from, to) => {
    const { nodes, requester, responder } = pair(from, to)
    nodes.ask(requester, 1, 'a')
    const [[token]] = (await nodes.requested(responder)) as [RequestedItem]
    nodes.on(to).answer([[token, Uint8Array.of(9)]])
    expect(await nodes.replied(requester)).toEqual([[1, Uint8Array.of(9)]])
  })

  it('of a client that was not sent the request is ignored, even if requester, request and node are right', async () => {
    const { nodes, requester, responder } = pair()
    nodes.ask(requester, 1, 'a')
    const [[token]] = (await nodes.requested(responder)) as [RequestedItem]
    const known = readToken(token)!
    for (const nonce of [0, 1, known.nonce - 1, known.nonce + 1]) {
      for (const node of ['n1', 'n2']) {
        nodes.on('n2').answer([[writeToken({ ...known, node, nonce }), Uint8Array.of(66)]])
      }
    }
    expect(await nodes.replied(requester)).toEqual([])
    nodes.on('n2').answer([[token, Uint8Array.of(9)]])
    expect(await nodes.replied(requester)).toEqual([[1, Uint8Array.of(9)]])
  })

  it('cannot be forged for a request whose requester has moved', async () => {
    const { nodes, requester, responder } = pair('n1', 'n2')
    nodes.ask(requester, 1, 'a')
    const [[token]] = (await nodes.requested(responder)) as [RequestedItem]
    moveToN2(nodes, requester)
    const known = readToken(token)!
    for (const node of ['n1', 'n2']) {
      nodes.on('n2').answer([[writeToken({ ...known, node, nonce: 5 }), Uint8Array.of(66)]])
    }
    expect(await nodes.replied(requester)).toEqual([])
    nodes.on('n2').answer([[token, Uint8Array.of(9)]])
    expect(await nodes.replied(requester)).toEqual([[1, Uint8Array.of(9)]])
  })

  it('of a responder that was given up for another one is ignored', async () => {
    const { nodes, requester, responder } = pair('n1', 'n2')
    const second = nodes.client('n2')
    second.control({ type: 'listen', pattern: 'a' })
    // The log still lists the first responder, but its client is gone.
    nodes.sessions.delete(responder.session)
    nodes.ask(requester, 1, 'a')
    const [[token]] = (await nodes.requested(second)) as [RequestedItem]
    nodes.on('n2').answer([[token, Uint8Array.of(9)]])
    nodes.on('n2').answer([[token, Uint8Array.of(10)]])
    expect(await nodes.replied(requester)).toEqual([[1, Uint8Array.of(9)]])
  })

  it.each(['', 'x', '1:2:n1', '1:2:3:', `1:2:${2 ** 53}:n1`, `${2 ** 53}:2:3:n1`, '1:-2:3:n1', '1:2:3:nowhere'])(
    'to a token that no node has written is dropped, and no peer gets it: %j',
    async (token) => {
      const { nodes, requester } = pair()
      nodes.on('n2').answer([[token, message]])
      expect(await nodes.replied(requester)).toEqual([])
    },
  )

  function moveToN2(nodes: TwoNodes, requester: Client): void {
    const boot = { node: 'n2', bootId: 1, nonce: 7, connection: 2, held: [] }
    nodes.world.node({ type: 'attach', ...boot, session: requester.session })
    nodes.attach(requester, 'n2')
  }
})

describe('the requests and replies of one event-loop turn for another node', () => {
  it('travel in envelopes of limited size, whole and in order', async () => {
    const { nodes, requester, responder } = pair()
    const count = 300
    const large = new Uint8Array(64 * 1024)
    for (let request = 0; request < count; request++) nodes.ask(requester, request, 'a', large)
    const requested = await nodes.requested(responder)
    expect(requested).toHaveLength(count)
    nodes.on('n2').answer(requested.map(([token]) => [token, large]))
    expect((await nodes.replied(requester)).map(([request]) => request)).toEqual(
      Array.from({ length: count }, (_, i) => i),
    )
    expect(Math.max(...nodes.envelopes)).toBeLessThan(limits.frameBytesTarget + 10_000)
  })
})

describe('responders of a topic', () => {
  it('share the requests of each topic about equally, even if several nodes interleave requests on several topics', async () => {
    const nodes = new TwoNodes()
    const requesters = [nodes.client('n1'), nodes.client('n2')]
    const responders = ['n1', 'n2', 'n2'].map((node) => nodes.client(node))
    for (const responder of responders) responder.control({ type: 'listen', pattern: '*' })
    const topics = ['a', 'b', 'c']
    for (let i = 0; i < 90; i++) for (const requester of requesters) nodes.ask(requester, i, topics[i % topics.length]!)
    for (const responder of responders) {
      const requested = await nodes.requested(responder)
      // There are 60 requests of each topic. A responder loses its turn only while it has twice the load of another.
      for (const topic of topics) expect(requested.filter(([, each]) => each === topic).length).toBeGreaterThan(15)
    }
  })

  it('that refuse a request without having seen it are replaced by another one', async () => {
    const { nodes, requester, responder } = pair('n1', 'n1')
    const second = nodes.client('n2')
    nodes.ask(requester, 1, 'a')
    const [[token]] = (await nodes.requested(responder)) as [RequestedItem]
    second.control({ type: 'listen', pattern: 'a' })
    nodes.on('n1').answer([[token, null, 'no responder here', { unseen: true }]])
    expect(await nodes.requested(second)).toHaveLength(1)
    expect(await nodes.replied(requester)).toEqual([])
  })

  it('pass the name and the code of their error to the requester, even from another node', async () => {
    const { nodes, requester, responder } = pair('n1', 'n2')
    nodes.ask(requester, 1, 'a')
    const [[token]] = (await nodes.requested(responder)) as [RequestedItem]
    nodes.on('n2').answer([[token, null, 'no', { name: 'TypeError', code: 404 }]])
    expect(await nodes.replied(requester)).toEqual([[1, null, 'Remote', 'no', { name: 'TypeError', code: 404 }]])
  })
})

describe('requests that wait', () => {
  it('are forgotten when their requester cancels them, and their responder is told', async () => {
    const { nodes, requester, responder } = pair('n1', 'n1')
    nodes.ask(requester, 1, 'a')
    const [[token]] = (await nodes.requested(responder)) as [RequestedItem]
    const { session } = nodes.sessions.get(requester.session)!
    nodes.on('n1').ask(session, [[1, '', 0, new Uint8Array(0)]])
    nodes.on('n1').answer([[token, message]])
    expect(await nodes.replied(requester)).toEqual([])
    expect(nodes.sessions.get(responder.session)!.socket.values(FrameKind.feedback)).toEqual([[[token, 1]]])
  })

  it('fail with Overloaded above the memory limit of their session, until there is capacity again', async () => {
    const { nodes, requester, responder } = pair()
    const large = new Uint8Array(limits.smallMessageBytesMax)
    const fits = Math.floor(SESSION_BYTES_MAX / (limits.smallMessageBytesMax + 1_000))
    for (let request = 1; request <= fits + 1; request++) nodes.ask(requester, request, 'a', large)
    expect(await nodes.replied(requester)).toEqual([[fits + 1, null, 'Overloaded', expect.any(String)]])
    const [[token]] = (await nodes.requested(responder)) as [RequestedItem]
    nodes.on('n2').answer([[token, message]])
    expect(await nodes.replied(requester)).toHaveLength(2)
    nodes.ask(requester, 1_000, 'a', large)
    expect(await nodes.replied(requester)).toHaveLength(2)
    expect(await nodes.requested(responder)).toHaveLength(fits + 1)
  })

  it('fail with Overloaded while their requester does not read, and reach no responder', async () => {
    const { nodes, requester, responder } = pair()
    nodes.sessions.get(requester.session)!.socket.bufferedBytes = 2_000_000_001
    nodes.ask(requester, 1, 'a')
    expect(await nodes.replied(requester)).toEqual([[1, null, 'Overloaded', expect.any(String)]])
    expect(await nodes.requested(responder)).toEqual([])
  })

  it('reach a responder whose buffer others have filled, and fail with Overloaded at twice its size', async () => {
    const { nodes, requester, responder } = pair()
    const { socket } = nodes.sessions.get(responder.session)!
    socket.bufferedBytes = 1_000_000_001
    nodes.ask(requester, 1, 'a')
    expect(await nodes.requested(responder)).toHaveLength(1)
    socket.bufferedBytes = 2_000_000_001
    nodes.ask(requester, 2, 'a')
    expect(await nodes.replied(requester)).toEqual([[2, null, 'Overloaded', expect.any(String)]])
  })

  it('fail at once if their replies would make the node disconnect the requester', async () => {
    const { nodes, requester, responder } = pair()
    for (const request of [1, 2]) nodes.ask(requester, request, 'a')
    const requested = await nodes.requested(responder)
    nodes.sessions.get(requester.session)!.socket.bufferedBytes = 3_000_000_000
    nodes.on('n2').answer(requested.map(([token]) => [token, message]))
    expect(await nodes.replied(requester)).toEqual([
      [1, message],
      [2, null, 'Connection', expect.stringContaining('dropped')],
    ])
  })

  it('have metrics of their own pattern beside many patterns without requests', async () => {
    const { nodes, requester, responder } = pair()
    for (let i = 0; i < 300; i++) responder.control({ type: 'listen', pattern: `idle.${i}` })
    responder.control({ type: 'listen', pattern: 'busy' })
    await nodes.on('n1').metrics()
    nodes.ask(requester, 1, 'busy')
    const { patterns } = await nodes.on('n1').metrics()
    expect([patterns.length, patterns.find(({ inFlight }) => inFlight > 0)?.pattern]).toEqual([201, 'busy'])
  })

  const waiting = (bytes: number, expiresMs = 1_000) => new Waiting('a', new Uint8Array(bytes), expiresMs)

  it('take a limited amount of memory on a node, however many sessions send them', () => {
    const requests = new WaitingRequests()
    let taken = 0
    for (let requester = 0; requester < 1_000; requester++) if (requests.add(requester, 1, waiting(1_000_000))) taken++
    expect(taken).toBe(Math.floor(NODE_BYTES_MAX / 1_000_256))
    expect(requests.bytes).toBeLessThanOrEqual(NODE_BYTES_MAX)
    requests.sweep(
      () => false,
      (requester, request) => requests.delete(requester, request),
    )
    expect(requests.bytes).toBe(0)
    expect(requests.add(1, 1, waiting(0))).toBe(true)
  })

  it("are limited in number by the node's heap", () => {
    const requests = new WaitingRequests(256 * 2 ** 20)
    let taken = 0
    for (let request = 0; request < 40_000; request++) if (requests.add(request % 10, request, waiting(0))) taken++
    expect(taken).toBe(32_768)
    requests.delete(0, 0)
    expect([1, 2].map((request) => requests.add(10, request, waiting(0)))).toEqual([true, false])
  })

  it('are limited in number for each session', () => {
    const requests = new WaitingRequests()
    for (let request = 0; request < REQUESTS_PER_SESSION_MAX; request++) {
      expect(requests.add(1, request, waiting(0))).toBe(true)
    }
    expect(requests.add(1, -1, waiting(0))).toBe(false)
    expect(requests.add(2, 1, waiting(0))).toBe(true)
  })

  it('free their memory when they end, are replaced, or can no longer be sent', () => {
    const requests = new WaitingRequests()
    const first = waiting(1_000)
    requests.add(1, 1, first)
    const empty = requests.bytes - 1_000
    requests.add(1, 1, waiting(500))
    expect(requests.bytes).toBe(empty + 500)
    requests.delete(1, 1)
    requests.delete(1, 1)
    expect(requests.bytes).toBe(0)
  })

  it('do not keep their whole frames in memory', () => {
    const requests = new WaitingRequests()
    const frame = new Uint8Array(1_000_000).fill(7)
    const waits = new Waiting('a', frame.subarray(5, 15), 1_000)
    requests.add(1, 1, waits)
    requests.sweep(
      () => false,
      () => {},
    )
    expect(waits.message).toEqual(new Uint8Array(10).fill(7))
    expect(waits.message!.buffer.byteLength).toBe(10)
  })
})

it('nonces are safe integers, and none is repeated', () => {
  const nonces = new Nonces()
  const drawn = Array.from({ length: 10_000 }, () => nonces.next())
  expect(drawn.every((nonce) => Number.isSafeInteger(nonce) && nonce >= 0)).toBe(true)
  expect(new Set(drawn).size).toBe(drawn.length)
  expect(Math.max(...drawn)).toBeGreaterThan(2 ** 52)
})

it.each([
  ['answers', false, 'near'],
  ['gives only errors with a code and data', true, 'far'],
])('when the responder of a busy node %s, most requests go to the better one', async (_, isBroken, better) => {
  const { nodes, requester, responder: far } = pair()
  const near = nodes.client('n1')
  near.control({ type: 'listen', pattern: 'a' })
  const got = { near: 0, far: 0 }
  for (let round = 0; round < 40; round++) {
    for (let i = 1; i <= 10; i++) nodes.ask(requester, 10 * round + i, 'a')
    for (const [name, client, node] of [
      ['near', near, 'n1'],
      ['far', far, 'n2'],
    ] as const) {
      for (const [token] of (await nodes.requested(client)).slice(got[name])) {
        got[name]++
        nodes
          .on(node)
          .answer([isBroken && name === 'near' ? [token, null, 'no', { code: 1, data: message }] : [token, message]])
      }
    }
    await turn()
  }
  expect(got[better as keyof typeof got]).toBeGreaterThan(260)
})
