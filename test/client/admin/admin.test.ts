import { expect, it } from 'vitest'
import { topic } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { connected, watched } from '../support/scene.ts'

it('Operators set, unset and list overrides of queue settings', async () => {
  const { node, clock, client } = await connected()
  const calls = [
    client.admin.setQueues('orders.*', { visibilityTimeoutMs: 5_000 }),
    client.admin.unsetQueues('orders.*', ['visibilityTimeoutMs']),
    client.admin.unsetQueues('orders.*'),
  ]
  await clock.settle()
  await Promise.all(calls)
  expect(node.controls.map(({ command }) => command)).toEqual([
    { type: 'overrideSettings', queues: 'orders.*', settings: { visibilityTimeoutMs: 5_000 }, deadlineMs: 30_000 },
    { type: 'overrideSettings', queues: 'orders.*', settings: { visibilityTimeoutMs: null }, deadlineMs: 30_000 },
    { type: 'overrideSettings', queues: 'orders.*', settings: null, deadlineMs: 30_000 },
  ])
  const listed = watched(client.admin.queueOverrides())
  await clock.settle()
  const value = [{ queues: 'orders.*', settings: { visibilityTimeoutMs: 5_000 } }]
  node.socket.say(FrameKind.answer, { id: node.queries[0]!.id, value })
  await clock.settle()
  expect(listed.value).toEqual(value)
})

it('Settings that a queue does not have, or that cannot change, are rejected by name', async () => {
  const { node, client } = await connected()
  const { admin } = client
  await expect(admin.setQueues('a', { durable: true } as object)).rejects.toThrow("setQueues has no option 'durable'")
  await expect(admin.setQueues('a', {})).rejects.toThrow('setQueues needs a setting: visibilityTimeoutMs')
  await expect(admin.setQueues('a', { visibilityTimeoutMs: 0 })).rejects.toThrow('must be a whole number')
  await expect(admin.unsetQueues('a', ['durable' as never])).rejects.toThrow("unsetQueues knows no setting 'durable'")
  await expect(admin.setQueues('a..b', { visibilityTimeoutMs: 1 })).rejects.toMatchObject({ code: 'Validation' })
  expect(node.controls).toEqual([])
})

it('The route of a topic is a linearizable query, and a pattern is rejected', async () => {
  const { node, clock, client } = await connected()
  await expect(client.admin.route('orders.*')).rejects.toThrow('only patterns have wildcards')
  const asked = watched(client.admin.route(topic('orders.created')))
  await clock.settle()
  expect(node.queries).toMatchObject([{ what: 'route', name: 'orders.created', consistent: true }])
  const value = { queues: [{ queue: 'billing', patterns: ['orders.*'] }], responders: [] }
  node.socket.say(FrameKind.answer, { id: node.queries[0]!.id, value })
  await clock.settle()
  expect(asked.value).toEqual(value)
})

it.each([
  ["there is no query 'nodes'", 'Unsupported'],
  ['the query has no valid cursor', 'Protocol'],
])('A query that a node refuses with "%s" rejects with %s', async (message, code) => {
  const { node, clock, client } = await connected()
  const asked = watched(client.admin.nodes())
  await clock.settle()
  node.socket.say(FrameKind.answer, { id: node.queries[0]!.id, code: 'Protocol', message })
  await clock.settle()
  expect(asked.error).toMatchObject({ code, message: expect.stringContaining(message) })
})

it('A call with an aborted signal rejects, and sends nothing', async () => {
  const { node, clock, client } = await connected()
  const signal = AbortSignal.abort()
  const calls = [
    watched(client.listen('a', () => {}, { signal })),
    watched(client.queue('q').redrive({ ids: [], signal })),
  ]
  await clock.settle()
  for (const { error } of calls) expect(error).toMatchObject({ code: 'Aborted', outcome: 'not-applied' })
  expect([node.queries, node.commands]).toEqual([[], []])
})
