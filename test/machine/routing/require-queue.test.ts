import { expect, it } from 'vitest'
import { newestWorld, publishAttributed } from '../support/attributed.ts'
import { codeOf, typesOf, World } from '../support/world.ts'

const requireQueue = 1

it('A message that requires a queue is rejected if no queue is bound to its topic, and the others are not', () => {
  const world = newestWorld()
  const client = world.open()
  client.queue('q', 'a.*')
  const effects = publishAttributed(
    world,
    client,
    ['a.b', { requireQueue }],
    ['b', { requireQueue }],
    ['b'],
    ['#q', { requireQueue }],
    ['#none', { requireQueue }],
  )
  expect(effects).toMatchObject([
    { type: 'outcome', outcome: { sequence: 4, code: 'Unroutable', message: "no queue is bound to 'b'" } },
    { type: 'outcome', outcome: { sequence: 7, code: 'NotFound' } },
    { type: 'confirm', upTo: 7 },
  ])
  expect(world.machine.totals).toMatchObject({ published: 3, unroutable: 1 })
  expect(world.machine.queues.stats('q')).toMatchObject({ ready: 2 })
})

it('Machine version 3 rejects a frame with attributes as one that does not decode', () => {
  const world = new World()
  const client = world.open()
  const effects = publishAttributed(world, client, ['b', { requireQueue }])
  expect(typesOf(effects)).toEqual(['outcome'])
  expect(codeOf(effects)).toBe('Protocol')
})
