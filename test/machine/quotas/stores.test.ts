/** What stores reserve, and what they count without a reservation. The machine is restored after every entry. */
import { expect, it } from 'vitest'
import { streamCommandOf } from '../../../client/admin/definitions/definitions.ts'
import { retentionOf } from '../../../client/stream/stats.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { QuotaChanges } from '../../../wire/model/quotas.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import { DELETION } from '../kafka/producers/client.ts'
import { scene } from '../support/scene.ts'
import { codeOf, World } from '../support/world.ts'
import { quotaScene, SIZE } from './scene.ts'

function storeScene(quotas: QuotaChanges = {}, world?: World) {
  const made = quotaScene(quotas, world)
  return {
    ...made,
    store: (stream: string, limits: { maxKeys?: number; maxBytes?: number } = {}) =>
      codeOf(
        made.ann.control({ type: 'declareStream', stream, retention: {}, latest: true, bind: [stream], ...limits }),
      ),
    put: (stream: string, key: string, more: MessageAttributes = {}) =>
      made.publish(storeDestination(stream), 1, { stream, key, ...more }, made.bob),
    inCluster: () => made.world.machine.limits().flatMap(({ name, used }) => (name.startsWith('store') ? used : [])),
  }
}

it('a hundred stores without limits reserve nothing, and keep their default limits', () => {
  const { store, inCluster, world } = storeScene({ keys: 0, storeBytes: 0 }, new World())
  for (let i = 0; i < 100; i++) expect(store(`k${i}`)).toBe('ok')
  expect(inCluster()).toEqual([0, 0])
  expect(world.machine.streams.info('k0')).toMatchObject({ maxKeys: 100_000, maxBytes: 2 ** 26 })
})

it.each([
  ['the quota keys', { keys: 2 }, undefined],
  ['the quota storeBytes', { storeBytes: 2 * (SIZE + 1) }, undefined],
  ['the limit storeKeys', {}, { limit: 'storeKeys', value: 2 }],
  ['the limit storeBytes', {}, { limit: 'storeBytes', value: 2 * (SIZE + 1) }],
] as const)('what they hold, delayed messages included, counts toward %s', (_, quotas, limit) => {
  const { store, put, publish, inCluster, client, bob, ann } = storeScene(quotas)
  if (limit !== undefined) client.control({ type: 'setLimit', ...limit })
  for (const name of ['k', 'l']) store(name)
  expect([put('k', 'a'), publish('l', 1, { delayMs: 500 }, bob), put('k', 'b'), put('k', 'a')]).toEqual([0, 0, 1, 0])
  expect(inCluster()).toEqual([2, 2 * (SIZE + 1)])
  expect([put('k', 'a', { keyWrite: DELETION }), put('l', 'b')]).toEqual([0, 0])
  ann.control({ type: 'deleteStream', stream: 'l' })
  expect(inCluster()).toEqual([0, 0])
})

it('a limit is reserved when a declaration names it for a new store, or raises it', () => {
  const { store, inCluster } = storeScene()
  store('k', { maxKeys: 5 })
  store('k', { maxBytes: 2 ** 26 })
  expect(inCluster()).toEqual([5, 0])
  store('k', { maxBytes: 2 ** 27 })
  store('k')
  expect(inCluster()).toEqual([5, 2 ** 27])
})

it('an export names only the reserved limits, so that its import reserves the same', () => {
  const [from, to] = [storeScene(), storeScene()]
  for (const [i, limits] of [{}, { maxKeys: 5 }, { maxBytes: 7 }].entries()) from.store(`k${i}`, limits)
  const { streams } = from.world.machine.definitions('', 10)
  for (const each of streams!) to.client.control(streamCommandOf({ ...each, retention: retentionOf(each) }))
  expect(to.inCluster()).toEqual([5, 7])
  expect(to.world.machine.streams.info('k0')).toMatchObject({ maxBytes: 2 ** 26 })
})

it("Redis's store counts only toward Redis's limits", () => {
  const { redis, ann, client, inCluster, world } = storeScene()
  client.control({ type: 'setLimit', limit: 'redisKeys', value: 4_000_000 })
  expect(redis(ann, { type: 'put', name: 'a', count: 1 })).toEqual([{}])
  client.control({ type: 'setLimit', limit: 'redisBytes', value: 2 ** 33 })
  expect(inCluster()).toEqual([0, 0])
  expect(world.machine.streams.info('meshmq.keys')).toMatchObject({ maxKeys: 4_000_000, maxBytes: 2 ** 33 })
})

it('a store from machine version 5 keeps its reservation', () => {
  const { world, client } = scene(new World(), 5)
  const declare = () => client.control({ type: 'declareStream', stream: 'k', retention: {}, latest: true })
  declare()
  world.machine.raise(6)
  declare()
  expect(world.machine.limits().find(({ name }) => name === 'storeKeys')!.used).toBe(100_000)
})
