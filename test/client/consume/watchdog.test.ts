import { expect, it } from 'vitest'
import type { Status } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { type ConsumerScene, consuming } from '../support/consuming.ts'

/** Lets half a minute pass, and responds to the client's queries about its queue. */
async function check({ node, clock }: ConsumerScene, ready: number): Promise<void> {
  const queried = node.queries.length
  await clock.advance(30_000)
  for (const { id, name } of node.queries.slice(queried)) {
    expect(name).toBe('q')
    node.socket.say(FrameKind.answer, { id, value: { ready } })
  }
  await clock.settle()
}

async function statusesOf({ client }: ConsumerScene): Promise<Status['type'][]> {
  const events: Status['type'][] = []
  void (async () => {
    for await (const { type } of client.status()) events.push(type)
  })()
  return events
}

it('a consumer that is stalled in two consecutive checks causes a reconnect and a status event', async () => {
  const scene = await consuming()
  const events = await statusesOf(scene)
  await check(scene, 5)
  await check(scene, 5)
  expect(events).toEqual([])
  await check(scene, 5)
  expect(events.slice(0, 2)).toEqual(['stalled', 'disconnected'])
  expect(scene.node.sockets[0]!.ended).toBe('terminated')
  scene.node.auto.welcome = false
  await scene.clock.advance(100)
  expect(scene.node.hellos[1]).toMatchObject({ version: 1, session: 4096, connection: 2 })
})

it('a consumer is not stalled while its queue is empty, while it gets messages, or while it has open deliveries', async () => {
  const scene = await consuming()
  const { node, held, consumer, clock } = scene
  for (const ready of [0, 0, 5, 0, 5, 0]) await check(scene, ready)
  for (let i = 1; i <= 4; i++) {
    node.socket.deliver(consumer, i, ['x'])
    await clock.settle()
    held.finish(i - 1)
    await check(scene, 5)
  }
  node.socket.deliver(consumer, 5, ['x'])
  const queried = node.queries.length
  for (let i = 0; i < 4; i++) await check(scene, 5)
  expect(node.queries).toHaveLength(queried)
  expect(node.socket.ended).toBeUndefined()
})

it('a delivery that arrives before the response resets the check', async () => {
  const scene = await consuming()
  const { node, clock, held, consumer } = scene
  await check(scene, 5)
  await check(scene, 5)
  await clock.advance(30_000)
  node.socket.deliver(consumer, 1, ['x'])
  await clock.settle()
  held.finish(0)
  await clock.settle()
  node.socket.say(FrameKind.answer, { id: node.queries.at(-1)!.id, value: { ready: 5 } })
  await clock.settle()
  expect(node.socket.ended).toBeUndefined()
})

it('no query is sent without consumers, and a failed query causes no reconnect', async () => {
  const scene = await consuming()
  const { node, clock, subscription } = scene
  await clock.advance(200_000)
  expect(node.queries.length).toBeGreaterThan(3)
  expect(node.sockets).toHaveLength(1)
  const closing = subscription.close()
  await clock.settle()
  await closing
  const queried = node.queries.length
  await clock.advance(200_000)
  expect(node.queries).toHaveLength(queried)
})

/** Returns a scene whose consumers of `q`, `r` and `s` are being checked, and the queues that were queried so far. */
async function checkingSeveralQueues() {
  const scene = await consuming()
  const { client, node, clock } = scene
  const subscribing = ['q', 'r', 'q', 'r', 's'].map((name) => client.queue(name).consume(() => {}))
  await clock.settle()
  await Promise.all(subscribing)
  const before = node.queries.length
  await clock.advance(60_000)
  const answer = async (ready: number) => {
    node.socket.say(FrameKind.answer, { id: node.queries.at(-1)!.id, value: { ready } })
    await clock.settle()
  }
  return { ...scene, answer, queried: () => node.queries.slice(before).map(({ name }) => name) }
}

it('idle consumers cause one query for each queue, one at a time', async () => {
  const { answer, queried } = await checkingSeveralQueues()
  for (const expected of [['q'], ['q', 'r'], ['q', 'r', 's']]) {
    expect(queried()).toEqual(expected)
    await answer(0)
  }
  expect(queried()).toHaveLength(3)
})

it('a reconnect ends the running check', async () => {
  const { node, clock, answer, queried } = await checkingSeveralQueues()
  for (const ready of [0, 5, 0]) await answer(ready)
  await clock.advance(30_000)
  for (const ready of [0, 5]) await answer(ready)
  await clock.advance(45_000)
  expect([node.sockets.length, queried()]).toEqual([2, ['q', 'r', 's', 'q', 'r']])
})
