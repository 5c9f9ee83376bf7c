/** Settings that change while messages wait, on a machine that is restored from a checkpoint after every entry. */
import { describe, expect, it } from 'vitest'
import { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { messagesOf } from '../support/world.ts'

const kinds = [{}, { key: 'a' }, { priority: 9 }]

describe('a changed ttlMs', () => {
  it('saves the waiting messages when it is raised or removed', () => {
    const { world, configure, send, ready } = scene()
    configure('q', { ttlMs: 1000 })
    send('q', ...kinds)
    configure('q', { ttlMs: 5000 })
    world.advance(4999)
    expect(ready('q')).toEqual([3])
    configure('q', { ttlMs: null })
    world.advance(100_000)
    expect(ready('q')).toEqual([3])
  })

  it('counts from when each message was enqueued when it is lowered, and the old ones are not delivered', () => {
    const { world, client, configure, set, send, ready } = scene()
    configure('q', { ttlMs: 60_000 })
    send('q', ...kinds)
    world.advance(2000)
    send('q', {})
    const young = [world.entries.length, 0]
    const lower = client.controlFrame({ type: 'overrideSettings', queues: '*', settings: { ttlMs: 1000 } })
    const receive = client.controlFrame({ type: 'receive', queue: 'q', max: 9, waitMs: 0, visibilityTimeoutMs: 9 })
    expect(messagesOf([...world.apply(lower, receive), ...world.advance(1)])).toEqual([young])
    expect(ready(DEAD_LETTERS)).toEqual([3])
    set('*', null)
    world.advance(50_000)
    expect(ready('q')).toEqual([1])
  })

  it('counts from the change for messages that had none, and for one that is in flight', () => {
    const { world, client, configure, send, ready } = scene()
    configure('q')
    send('q', ...kinds)
    const { consumer } = client.receive('q')
    world.advance(10_000)
    configure('q', { ttlMs: 2000 })
    world.advance(500)
    configure('q', { ttlMs: 1000 })
    world.advance(499)
    expect(ready('q')).toEqual([2])
    world.advance(1)
    client.settle(consumer, 1, 1, 'released')
    expect(ready('q', DEAD_LETTERS)).toEqual([0, 3])
  })

  it('begins to count at the upgrade for messages that version 4 had left out', () => {
    const world = new MirroredWorld()
    const { configure, send, ready } = scene(world, 4)
    configure('q')
    send('q', {})
    configure('q', { ttlMs: 1000 })
    world.advance(5000)
    world.raise(5)
    world.advance(999)
    expect(ready('q')).toEqual([1])
    world.advance(1)
    expect(ready('q')).toEqual([0])
  })
})

it.each(['delivered', 'moved'])(
  'An expired message is not %s when it waits behind one with a slightly longer TTL',
  (how) => {
    const { world, client, configure, send, ready } = scene()
    configure('q')
    configure('to')
    send('q', { ttlMs: 100_300 }, { ttlMs: 100_000 }, { ttlMs: 100_300 })
    world.advance(100_100)
    const effects =
      how === 'moved' ? client.control({ type: 'move', queue: 'q', to: 'to' }) : client.consume('q').effects
    effects.push(...world.advance(1), ...world.advance(1), ...client.consume('to').effects)
    expect(messagesOf(effects).map(([, place]) => place)).toEqual([0, 2])
    expect(ready(DEAD_LETTERS)).toEqual([1])
  },
)

it.each([
  { singleActive: true },
  { rate: { count: 1, perMs: 60_000 } },
  { perKey: { rate: { count: 1, perMs: 60_000 }, concurrency: 2 } },
])('Messages that %o held back are delivered when the operator unsets it', (settings) => {
  const { client, configure, set, send } = scene()
  configure('q')
  set('q', settings)
  const { consumer } = client.consume('q', 1)
  client.consume('q', 1)
  const attributes = 'perKey' in settings ? { key: 'a' } : {}
  expect(messagesOf(send('q', attributes, attributes))).toHaveLength(1)
  if ('perKey' in settings) client.settle(consumer, 1, 1)
  expect(messagesOf(set('q', null))).toHaveLength(1)
})

describe('expiresMs', () => {
  it('applies to a new queue that an operator has set it for, and continues when other queues change', () => {
    const { world, client, set } = scene()
    set('temp.*', { expiresMs: 1000 })
    client.control({ type: 'declareQueue', queue: 'temp.a' })
    world.advance(900)
    set('other', { maxAttempts: 3 })
    world.advance(100)
    expect(world.machine.queues.stats('temp.a')).toBeUndefined()
  })

  it.each(['declare', 'delete', 'unset'])(
    'stops while others need the queue for dead letters, and runs again after %s',
    (how) => {
      const { world, client, configure, set, runTimers } = scene()
      configure('dead', { expiresMs: 10 })
      if (how === 'unset') set('q', { deadLetter: 'dead' })
      else configure('q', { deadLetter: 'dead' })
      expect(runTimers()).toBe(1)
      if (how === 'unset') set('q', null)
      else if (how === 'declare') configure('q', { deadLetter: null })
      else client.control({ type: 'deleteQueue', queue: 'q' })
      world.advance(9)
      expect(world.machine.queues.stats('dead')).toBeDefined()
      world.advance(1)
      expect(world.machine.queues.stats('dead')).toBeUndefined()
    },
  )
})
