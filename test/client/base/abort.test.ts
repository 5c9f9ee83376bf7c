import { getEventListeners } from 'node:events'
import { expect, it } from 'vitest'
import { connected, watched } from '../support/scene.ts'

it('a signal for many calls has one listener while they wait, and none after', async () => {
  const { client, node, clock } = await connected()
  const { signal } = new AbortController()
  const calls = Array.from({ length: 50 }, (_, i) => watched(client.publish('a', i, { signal })))
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)
  await clock.settle()
  node.socket.confirm(50)
  await clock.settle()
  expect(calls.every(({ value }) => value !== undefined)).toBe(true)
  expect(getEventListeners(signal, 'abort')).toHaveLength(0)
})

it('a signal that is aborted ends each call that it was given to, publishes and requests', async () => {
  const { client, clock } = await connected()
  const abort = new AbortController()
  const { signal } = abort
  const calls = [watched(client.publish('a', 1, { signal })), watched(client.request('a', 1, { signal }))]
  await clock.settle()
  abort.abort()
  await clock.settle()
  for (const { error } of calls) expect(error).toMatchObject({ code: 'Aborted', outcome: 'unknown' })
})
