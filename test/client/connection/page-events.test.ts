// @isolated
/** The orders of events and the states of a client that Chromium does not readily show (page-life-cycle.test.ts). */
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { connected, lose, publishAll, watched } from '../support/scene.ts'

let page: EventTarget
const document = { visibilityState: 'visible' }

beforeEach(() => {
  page = new EventTarget()
  document.visibilityState = 'visible'
  vi.stubGlobal('document', document)
  vi.stubGlobal('addEventListener', page.addEventListener.bind(page))
  vi.stubGlobal('removeEventListener', page.removeEventListener.bind(page))
})
afterEach(() => void vi.unstubAllGlobals())

function fire(...events: string[]): void {
  for (const event of events) {
    const isVisibility = event === 'hidden' || event === 'visible'
    if (isVisibility) document.visibilityState = event
    page.dispatchEvent(new Event(isVisibility ? 'visibilitychange' : event))
  }
}

it.each([
  ['hidden', 'pagehide', 'pagehide'],
  ['hidden', 'pagehide', 'visibilitychange'],
  ['pagehide', 'hidden', 'pagehide'],
  ['pagehide', 'hidden', 'visibilitychange'],
])("after %s and %s, the application's publish on %s precedes the end of the session", async (first, second, type) => {
  const { client, node } = await connected()
  page.addEventListener(type, () => watched(client.publish('a.b', 1)))
  fire(first, second)
  expect([node.order, node.commands]).toEqual([['hello', 'publish', 'control'], ['closeSession']])
  expect(node.socket.ended).toBe('closed')
})

it('a page that is only hidden keeps its connection', async () => {
  const { node, clock } = await connected()
  fire('hidden', 'online', 'visible', 'pageshow')
  await clock.settle()
  expect([node.sockets.length, node.socket.ended]).toEqual([1, undefined])
})

it('a page that is left dials no more, and starts a new session when it returns', async () => {
  const { client, node, clock } = await connected()
  const events = Array.fromAsync(client.status(), ({ type }) => type)
  const [sent] = publishAll(client, 1)
  fire('hidden', 'pagehide', 'online')
  await clock.advance(1_000)
  expect([node.sockets.length, sent!.isSettled]).toEqual([1, false])
  fire('visible', 'pageshow')
  await clock.settle()
  expect(sent!.error).toMatchObject({ code: 'SessionLost', outcome: 'unknown' })
  expect(node.hellos.map(({ session }) => session)).toEqual([undefined, undefined])
  void client.close()
  await clock.settle()
  expect(await events).toEqual(['disconnected', 'sessionLost', 'connected', 'closed'])
})

it('a subscription gets messages again after its page has returned', async () => {
  const { client, node, clock } = await connected()
  const bodies: unknown[] = []
  void client.subscribe('orders.*', ({ body }) => void bodies.push(body))
  await clock.settle()
  fire('hidden', 'pagehide')
  expect(node.commands.slice(-2)).toEqual(['cancel', 'closeSession'])
  fire('visible', 'pageshow')
  await clock.settle()
  node.socket.deliver(node.lastId, 1, ['later'])
  await clock.settle()
  expect(bodies).toEqual(['later'])
})

it('the quotas on rates hold nothing back when the page is left', async () => {
  const { client, node, clock } = await connected({}, (node) => {
    node.welcomeFields = { rates: { messagesPerSecond: 1 } }
  })
  publishAll(client, 20)
  await clock.settle()
  expect(node.publishes.flatMap(({ bodies }) => bodies).length).toBeLessThan(20)
  fire('hidden', 'pagehide')
  expect([node.publishes.flatMap(({ bodies }) => bodies).length, node.commands]).toEqual([20, ['closeSession']])
})

it('a page that could not write all its publishes resumes its session, and loses none', async () => {
  const { client, node, clock } = await connected({ maxInFlight: 2 })
  const publishes = publishAll(client, 3)
  fire('hidden', 'pagehide')
  node.auto.confirm = true
  fire('pageshow')
  await clock.settle()
  expect([node.hellos[1]!.session, node.commands]).toEqual([4096, []])
  expect(publishes.map(({ value }) => value !== undefined)).toEqual([true, true, true])
})

it('the end of a session that was not sent does not end the next one', async () => {
  const { client, node, clock } = await connected({ maxInFlight: 2 })
  publishAll(client, 2)
  fire('hidden', 'pagehide', 'pageshow')
  await clock.settle()
  expect([node.hellos.length, node.commands]).toEqual([2, []])
})

it('a page that was left without a connection resumes its session', async () => {
  const { node, clock } = await connected()
  await lose({ node, clock })
  fire('hidden', 'pagehide')
  await clock.advance(10_000)
  expect(node.sockets.length).toBe(1)
  node.auto.open = true
  fire('pageshow')
  await clock.settle()
  expect(node.hellos[1]!.session).toBe(4096)
})

it.each([
  ['its backoff', 0],
  ['a socket that does not open', 200],
])('a client that comes online does not wait for %s', async (_, ms) => {
  const { node, clock } = await connected()
  await lose({ node, clock })
  await clock.advance(ms)
  expect(node.sockets.length).toBe(ms === 0 ? 1 : 2)
  node.auto.open = true
  fire('online')
  await clock.settle()
  expect([node.hellos.length, node.sockets.filter(({ isOver }) => !isOver).length]).toEqual([2, 1])
})

it('a client with reconnect: false is closed when its page returns, and a closed one ignores the page', async () => {
  const { client, node, clock } = await connected({ reconnect: false })
  const events = Array.fromAsync(client.status(), ({ type }) => type)
  fire('hidden', 'pagehide', 'visible', 'pageshow')
  expect(await events).toEqual(['disconnected', 'closed'])
  fire('hidden', 'pagehide', 'visible', 'pageshow', 'online')
  await clock.settle()
  expect(node.sockets.length).toBe(1)
})
