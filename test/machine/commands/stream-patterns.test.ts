/** Patterns that are only for streams, as Kafka's ACLs create them, neither grant nor deny anything else. */
import { describe, expect, it } from 'vitest'
import type { Operation } from '../../../wire/redis/operations.ts'
import { quotaScene } from '../quotas/scene.ts'
import { pipelineFrame, pipelineResultOf } from '../redis/client.ts'
import { codeOf, resultOf } from '../support/world.ts'

describe('a pattern that is denied for streams', () => {
  function deniedScene() {
    const made = quotaScene({})
    const { client, ann, world } = made
    client.control({ type: 'setUser', user: 'ann', denied: { read: ['#stream:#'], write: ['#stream:#'] } })
    const redis = (...operations: Operation[]) => {
      const frame = pipelineFrame(ann, [{ operations }])
      ann.sequence += frame.topics.length
      const effects = world.apply(frame)
      const { stop } = pipelineResultOf(effects)!
      return stop !== undefined && 'code' in stop ? stop.code : 'ok'
    }
    return { ...made, redis }
  }

  it('leaves queues open, but not the groups of a stream', () => {
    const { client, ann } = deniedScene()
    client.queue('q', 'q')
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    const consume = (queue: string) =>
      codeOf(ann.control({ type: 'consume', queue, prefetch: 1, visibilityTimeoutMs: 100 }))
    expect(['q', 's.g'].map(consume)).toEqual(['ok', 'Forbidden'])
  })

  it('leaves Redis values open, but no stream that exists or that replaces a value', () => {
    const { redis } = deniedScene()
    const create = (name: string) => ({ type: 'createGroup', name, group: 'g', creates: true }) as const
    expect(redis({ type: 'put', name: 'v', count: 1 })).toBe('ok')
    expect([redis(create('s')), redis(create('new')), redis({ type: 'delete', name: 'v' }, create('v'))]).toEqual(
      Array(3).fill('Forbidden'),
    )
  })

  it('forbids dead letters to a name that a stream could get later', () => {
    const { ann } = deniedScene()
    ann.queue('q', 'q')
    const settings = { deadLetter: { exchange: '', key: 'later' } }
    expect(codeOf(ann.control({ type: 'configureQueue', queue: 'q', settings }))).toBe('Forbidden')
  })
})

it.each([
  ['its own stream', 'own', 'Forbidden', 0],
  ['its own stream that is bound to its name', 'bound', 'Forbidden', 0],
  ["another user's unbound stream", 'unbound', 'Forbidden', 0],
  ["another user's stream that is bound to its name", 's', 'none', 4],
])('a writer of all streams appends to %s', (_, stream, ofPublish, inQueue) => {
  const { client, world, send, transactional } = quotaScene({})
  client.control({ type: 'setUser', user: 'kay', rights: { write: ['#stream:#'], configure: ['#new-stream:#'] } })
  const kay = world.open({ user: 'kay', isLocal: true })
  for (const [from, name] of [
    [kay, 'own'],
    [kay, 'bound'],
    [client, 'unbound'],
  ] as const)
    from.control({ type: 'declareStream', stream: name, retention: {} })
  client.control({ type: 'bindStream', stream: 'bound', pattern: 'bound' })
  client.queue('q', stream)
  expect(codeOf(world.apply({ ...kay.publishFrame(stream), attributes: { stream } }))).toBe('ok')
  const producer = transactional('a', 60_000, kay)
  expect([send(1, { stream, from: kay }), producer.send(1, { stream }), producer.end(true)]).toEqual([1, 2, 'ok'])
  expect(codeOf(world.apply(kay.publishFrame(stream)))).toBe(ofPublish)
  expect(resultOf(client.control({ type: 'countQueue', queue: 'q' })).ready).toBe(inQueue)
})
