/** The binding of a subscription outlives its queue. The machine is restored from a checkpoint after every entry. */

import { expect, it } from 'vitest'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { pipelineFrame } from '../redis/client.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { scene } from '../support/scene.ts'
import { codeOf } from '../support/world.ts'

const key = '0123456789abcdef'
const binding = { exchange: 'topic', queue: 's.q', key }

/** The queue has a subscription and an ordinary binding, both from machine version 5, and is deleted under `version`. */
function afterDeletion(version = 6) {
  const world = new MirroredWorld()
  const it = scene(world, 5)
  const { client } = it
  client.control({ type: 'declareExchange', exchange: 'topic', kind: 'direct', protocol: { name: 'sns', values: {} } })
  it.configure('s.q')
  for (const each of [key, 'ordinary']) client.control({ type: 'bindExchange', ...binding, key: each })
  world.raise(version)
  client.control({ type: 'deleteQueue', queue: 's.q' })
  const publish = () => client.publish(exchangeDestination({ exchange: 'topic', keys: [key] }))
  const states = () =>
    world.machine.routing.bindingsFrom('topic')?.map(({ to }) => ('isAbsent' in to ? 'suspended' : 'active'))
  return { ...it, publish, states }
}

it.each([
  [5, [], 0],
  [6, ['active'], 1],
])('A subscription resumes with a new queue only since machine version 6: %i', (version, expected, count) => {
  const { configure, publish, ready, states } = afterDeletion(version)
  publish()
  configure('s.q')
  publish()
  expect([states(), ready('s.q')]).toEqual([expected, [count]])
})

it('A subscription resumes for a pop that blocks on its name', () => {
  const { world, publish, ready } = afterDeletion()
  world.apply(
    pipelineFrame(world.open(), [{ operations: [{ type: 'pop', name: 's.q', end: 'left', max: 1, waitMs: 1000 }] }]),
  )
  world.advance(5000)
  publish()
  expect(ready('s.q')).toEqual([1])
})

it('A subscription stays suspended for a creator who may not use the exchange, until it is bound again', () => {
  const { world, client, publish, ready, states } = afterDeletion()
  client.control({ type: 'setUser', user: 'ann', rights: { queues: ['s.q'] } })
  world.open({ user: 'ann' }).control({ type: 'declareQueue', queue: 's.q' })
  publish()
  expect([states(), ready('s.q')]).toEqual([['suspended'], [0]])
  client.control({ type: 'bindExchange', ...binding, ifArguments: '{}' })
  publish()
  expect([states(), ready('s.q')]).toEqual([['active'], [1]])
})

it('A subscription does not resume for the group of a stream, and can then be removed', () => {
  const { client, states } = afterDeletion()
  client.control({ type: 'declareStream', stream: 's', retention: {} })
  const outcome = client.control({ type: 'declareGroup', stream: 's', queue: 's.q', start: 'first', settings: {} })
  expect([codeOf(outcome), states()]).toEqual(['ok', ['suspended']])
  client.control({ type: 'unbindExchange', ...binding })
  expect(states()).toEqual([])
})

it('A suspended subscription is deleted with its exchange', () => {
  const { world, client, configure } = afterDeletion()
  client.control({ type: 'deleteExchange', exchange: 'topic' })
  configure('s.q')
  expect([world.machine.queues.stats('s.q')!.boundTo, world.machine.inspect(brokenInvariants)]).toEqual([undefined, []])
})
