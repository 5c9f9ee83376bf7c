/** Times to live of years, which delay queues such as Celery's have. Machine version 4 keeps its limit of one year. */
import { describe, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf } from '../support/world.ts'

function scene(version: number) {
  const world = new MirroredWorld()
  world.raise(version)
  const client = world.open({ leaseMs: limits.delayMsMax })
  const declare = (settings: object) => codeOf(client.control({ type: 'configureQueue', queue: 'q', settings }))
  const override = (settings: object) => codeOf(client.control({ type: 'overrideSettings', queues: 'q', settings }))
  const send = (ttlMs?: number) => world.apply({ ...client.publishFrame('#q'), attributes: { ttlMs } })
  return { world, declare, override, send, ready: () => world.machine.queues.stats('q')?.ready }
}

describe.each([
  [4, limits.ageMsMax],
  [5, limits.ttlMsMax],
])('machine version %i has the limit %i', (version, max) => {
  it.each(['ttlMs', 'expiresMs'])('for %s of a queue', (name) => {
    const { declare, override } = scene(version)
    expect([declare({ [name]: max }), declare({ [name]: max + 1 })]).toEqual(['ok', 'Validation'])
    expect([override({ [name]: max }), override({ [name]: max + 1 })]).toEqual(['ok', 'Validation'])
  })

  it('for ttlMs of a message', () => {
    const { declare, send, ready } = scene(version)
    declare({})
    send(max)
    send(max + 1)
    expect(ready()).toBe(1)
  })
})

it('messages expire after years, at their time', () => {
  const { world, declare, send, ready } = scene(5)
  const ttlMs = 2 ** 27 * 1000
  declare({ ttlMs })
  send()
  send(ttlMs / 2)
  world.advance(ttlMs / 2 - 1000)
  expect(ready()).toBe(2)
  world.advance(1000)
  expect(ready()).toBe(1)
  world.advance(ttlMs / 2)
  expect(ready()).toBe(0)
})
