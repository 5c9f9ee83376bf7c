/** The fan-out of broadcasts over event-loop turns, on a clock whose turns the test counts. */
import { expect, it } from 'vitest'
import type { BroadcastListener, ListenerBatch, ListeningClient } from '../../node/base/broadcast-listener.ts'
import { SendBudget } from '../../node/base/send-budget.ts'
import { Broadcasts } from '../../node/requests/broadcast/broadcasts.ts'
import { ClientBroadcasts } from '../../node/requests/broadcast/client-broadcasts.ts'
import { INBOX_BYTES_MAX } from '../../node/requests/broadcast/inbox.ts'
import { FrameKind } from '../../wire/frame.ts'
import { encode } from '../../wire/values/msgpack.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { FakeSocket, sessionOn, turn } from '../gateway/fake-client.ts'
import { fc, runs } from '../support/property.ts'

const MIB = 1024 * 1024
const upTo = (count: number) => Array.from({ length: count }, (_, n) => n)

/** Nodes on one clock. Their fan-outs continue only in `nextTurn`. */
function cluster(size = 1) {
  const clock = new ManualClock()
  const deferred: (() => void)[] = []
  const turns = {
    now: () => clock.now(),
    setTimer: () => () => {},
    defer: (callback: () => void) => void deferred.push(callback),
  }
  const budgets = upTo(size).map(() => new SendBudget(turns))
  const link = { isUp: true }
  const nodes: Broadcasts[] = budgets.map((sendBudget, own) => {
    const sendBroadcasts = (to: string, bytes: Uint8Array) => {
      if (link.isUp) queueMicrotask(() => nodes[Number(to)]!.onBroadcasts(`${own}`, bytes))
      return true
    }
    const peerIds = upTo(size).flatMap((id) => (id === own ? [] : `${id}`))
    const mesh = { peerIds, sendBroadcasts }
    return new Broadcasts({ clock, sendBudget, peerTimeoutMs: 1_000, boot: { bootId: 1 }, mesh })
  })
  const nextTurn = async () => {
    for (const callback of deferred.splice(0)) callback()
    await turn()
  }
  const finish = async () => {
    do await nextTurn()
    while (deferred.length > 0)
  }
  return { clock, nodes, node: nodes[0]!, budgets, link, nextTurn, finish }
}

class Client implements ListeningClient {
  readonly got: unknown[] = []
  readonly batches: ListenerBatch[] = []
  forbidden: readonly string[] = []
  isSlow = false

  mayRead(channel: string): boolean {
    return !this.forbidden.includes(channel)
  }

  deliver(batch: ListenerBatch, listeners: readonly BroadcastListener[]): boolean {
    if (this.isSlow) return false
    this.batches.push(batch)
    for (const [i, [, , message]] of batch.rows) this.got.push(`${listeners[i]!.name} ${message[0]}`)
    return true
  }

  /** A name that ends with `*` is a pattern. */
  listen(node: Broadcasts, name: string): () => void {
    const matches = name.endsWith('*') ? (channel: string) => channel.startsWith(name.slice(0, -1)) : undefined
    const missed = (count: number) => this.got.push(`${name} missed ${count}`)
    return node.listen({ kind: matches ? 'pattern' : 'channel', name, user: '', matches, client: this, missed })
  }
}

function listening(node: Broadcasts, count: number, ...names: string[]): Client[] {
  return upTo(count).map(() => {
    const client = new Client()
    for (const name of names) client.listen(node, name)
    return client
  })
}

it('A burst reaches many clients over several turns, in one shared batch, though its channels alternate', async () => {
  const { node, budgets, nextTurn } = cluster()
  const clients = listening(node, 3_000, 'a', 'b')
  const counts = Promise.all(upTo(20).map((n) => node.send(n % 2 ? 'b' : 'a', false, Uint8Array.of(n))))
  for (let served = 0; served < clients.length;) {
    await nextTurn()
    const now = clients.filter(({ got }) => got.length > 0).length
    expect(now - served).toBeLessThanOrEqual(512)
    expect(budgets[0]!.bytes > 0).toBe(now < clients.length)
    served = now
  }
  expect(await counts).toEqual(upTo(20).map(() => 3_000))
  expect(new Set(clients.flatMap(({ batches }) => batches)).size).toBe(1)
  expect(clients.at(-1)!.got).toEqual(upTo(20).map((n) => `${n % 2 ? 'b' : 'a'} ${n}`))
})

it('Each client gets what it may read, in order, whatever the other clients share', async () => {
  const channel = fc.constantFrom('a', 'ab', 'b')
  const clients = fc.array(
    fc.record({
      names: fc.shuffledSubarray(['a', 'ab', 'b', 'a*']),
      forbidden: fc.array(channel, { maxLength: 1 }),
    }),
    { maxLength: 30, size: 'max' },
  )
  const messages = fc.array(fc.tuple(channel, fc.constantFrom(1, 1, 100_000)), { maxLength: 20 })
  const property = fc.asyncProperty(clients, messages, async (drawn, sent) => {
    const { node, finish } = cluster()
    const all = drawn.map(({ names, forbidden }) => Object.assign(listening(node, 1, ...names)[0]!, { forbidden }))
    const counts = Promise.all(sent.map(([name, bytes], n) => node.send(name, false, new Uint8Array(bytes).fill(n))))
    await finish()
    const namesFor = ({ names, forbidden }: (typeof drawn)[number], name: (typeof sent)[number][0]) =>
      forbidden.includes(name) ? [] : [name, ...(name === 'b' ? [] : ['a*'])].filter((each) => names.includes(each))
    expect(all.map(({ got }) => got)).toEqual(
      drawn.map((client) => sent.flatMap(([name], n) => namesFor(client, name).map((each) => `${each} ${n}`))),
    )
    expect(await counts).toEqual(sent.map(([name]) => drawn.flatMap((client) => namesFor(client, name)).length))
  })
  await fc.assert(property, { numRuns: runs(500) })
})

it('A listener that ends during a fan-out gets nothing more, and a slow client is told what it has missed', async () => {
  const { node, nextTurn, finish } = cluster()
  const [leaving, slow] = [new Client(), Object.assign(new Client(), { isSlow: true })]
  const ends = upTo(100).map(() => leaving.listen(node, 'a'))
  slow.listen(node, 'a')
  const count = node.send('a', false, new Uint8Array(MIB))
  await nextTurn()
  const before = leaving.got.length
  for (const end of ends) end()
  await finish()
  expect(before).toBeGreaterThan(0)
  expect(before).toBeLessThan(100)
  expect([leaving.got.length, slow.got, await count]).toEqual([before, ['a missed 1'], 101])
})

it('A sender waits for a node whose fan-out outlasts the deadline, but not once that node is silent', async () => {
  const { clock, nodes, link, finish } = cluster(2)
  listening(nodes[1]!, 3_000, 'a')
  const slow = nodes[0]!.send('a', false, Uint8Array.of(1))
  await clock.advance(5_000)
  await finish()
  expect(await slow).toBe(3_000)
  const lost = nodes[0]!.send('a', false, Uint8Array.of(2))
  await clock.advance(500)
  link.isUp = false
  await clock.advance(2_000)
  expect(await lost).toBe(0)
})

it('A node drops what a sender without a window sends beyond its limit, and tells the listeners in order', async () => {
  const { nodes, budgets, link, finish } = cluster(2)
  link.isUp = false
  const client = listening(nodes[1]!, 10, 'a').at(-1)!
  for (const first of upTo(100)) {
    const messages = [['a', false, new Uint8Array(MIB).fill(first)]]
    nodes[1]!.onBroadcasts('0', encode({ call: first + 1, question: { boot: 1, first, ageMs: 0, messages } }))
  }
  expect(budgets[1]!.bytes).toBeGreaterThan(INBOX_BYTES_MAX)
  expect(budgets[1]!.bytes).toBeLessThan(INBOX_BYTES_MAX + 2 * MIB)
  await finish()
  expect([client.got, budgets[1]!.bytes]).toEqual([[...upTo(64).map((n) => `a ${n}`), 'a missed 36'], 0])
})

it("A sender's socket is not read while too many broadcasts wait", async () => {
  const { node, finish } = cluster()
  const [client] = listening(node, 10, 'a')
  const events: string[] = []
  const socket = Object.assign(new FakeSocket(), {
    pause: () => events.push('paused'),
    resume: () => events.push('resumed'),
  })
  const sender = new ClientBroadcasts(sessionOn(socket), node)
  for (const n of upTo(50)) sender.handle(['send', n, 'a', new Uint8Array(MIB)])
  await turn()
  expect(events).toEqual(['paused'])
  await finish()
  expect([events, client!.got.length]).toEqual([['paused', 'resumed'], 50])
})

it('Clients of the SDK share a frame if their listeners have the same number, unless they are in this process', async () => {
  const { node, finish } = cluster()
  const sockets = [
    new FakeSocket(),
    new FakeSocket(),
    new FakeSocket(),
    Object.assign(new FakeSocket(), { isLocal: true }),
  ]
  const numbers = [1, 1, 2, 1]
  for (const [i, socket] of sockets.entries())
    new ClientBroadcasts(sessionOn(socket), node).handle(['listen', numbers[i]!, 'a'])
  void node.send('a', false, Uint8Array.of(7))
  await finish()
  expect(sockets.map((socket) => socket.values(FrameKind.heard))).toMatchObject(
    numbers.map((number) => [[['done', number, 0]], [['message', number, 'a', { 0: 7 }]]]),
  )
  const frames = sockets.map(({ sent }) => sent[1]!)
  expect(frames.map((frame) => frames.indexOf(frame))).toEqual([0, 0, 2, 3])
})

it("A burst to many listeners does not hold up another sender's broadcast, nor stop its socket", async () => {
  const { node, budgets, nextTurn, finish } = cluster()
  const [client] = listening(node, 100, 'a', 'b')
  const [bursting, paused] = [{}, [] as string[]]
  const counts = Promise.all(upTo(200).map((n) => node.send('a', false, new Uint8Array(MIB / 4).fill(n), bursting)))
  while (client!.got.length < 40) await nextTurn()
  const before = client!.got.length
  const socket = Object.assign(new FakeSocket(), { pause: () => paused.push('paused') })
  new ClientBroadcasts(sessionOn(socket), node).handle(['send', 1, 'b', Uint8Array.of(0)])
  await finish()
  expect(client!.got.indexOf('b 0') - before).toBeLessThan(16)
  expect(client!.got.filter((each) => each !== 'b 0')).toEqual(upTo(200).map((n) => `a ${n}`))
  expect([paused, await counts, budgets[0]!.bytes]).toEqual([[], upTo(200).map(() => 100), 0])
})

it('The burst of a connection that has closed stays ahead of what its client sends on the next one', async () => {
  const { node, finish } = cluster()
  const [client] = listening(node, 10, 'a')
  const onClose: (() => void)[] = []
  const socket = Object.assign(new FakeSocket(), { onClose: (callback: () => void) => void onClose.push(callback) })
  const sender = new ClientBroadcasts(sessionOn(socket), node)
  for (const n of upTo(5)) sender.handle(['send', n, 'a', new Uint8Array(MIB).fill(n)])
  for (const callback of onClose) callback()
  new ClientBroadcasts(sessionOn(new FakeSocket()), node).handle(['send', 5, 'a', Uint8Array.of(5)])
  await finish()
  expect(client!.got).toEqual(upTo(6).map((n) => `a ${n}`))
})

it.each([20 * MIB, 0])('A client with %i unread bytes costs no work for the messages that it misses', async (bytes) => {
  const { node, nextTurn } = cluster()
  const socket = new FakeSocket()
  const stalled = new ClientBroadcasts(sessionOn(socket), node)
  for (const n of upTo(1_000)) stalled.handle(['listen', n, '#'])
  await turn()
  socket.bufferedBytes = bytes
  const counts = Promise.all(upTo(1_000).map(() => node.send('a', false, Uint8Array.of(1))))
  for (const _ of upTo(20)) await nextTurn()
  expect(node.metrics.missed + node.metrics.delivered).toBe(1_000_000)
  expect(node.metrics.delivered > 0).toBe(bytes === 0)
  expect(await counts).toEqual(upTo(1_000).map(() => 1_000))
})
