/** A write to a store carries its deadline, so that the cluster refuses it after its call has failed. */
import { expect, it } from 'vitest'
import { featureVersions } from '../../../wire/machine-version.ts'
import { connected, lose, reopen, type Scene, watched } from '../support/scene.ts'

const CLOCK_MS = 1_800_000_000_000
const TIMEOUT_MS = 3_000

function begin(machineVersion: number = featureVersions.writeDeadlines): Promise<Scene> {
  return connected({ publishTimeoutMs: TIMEOUT_MS }, (node) => {
    node.welcomeFields = { machineVersion, clockMs: CLOCK_MS }
  })
}

const lastDeadlines = ({ node }: Scene) => node.publishes.at(-1)!.attributes.map((each) => each?.deadlineMs)

it('The writes to a store have a deadline, and the messages beside them have none', async () => {
  const scene = await begin()
  const { client, clock } = scene
  watched(client.publish('a', 1))
  watched(client.store('carts').set('ann', 1))
  watched(client.stream('events').append('a', 1))
  watched(client.store('carts').set('bob', 1))
  await clock.settle()
  expect(lastDeadlines(scene)).toEqual([undefined, CLOCK_MS + TIMEOUT_MS, undefined, CLOCK_MS + TIMEOUT_MS])
})

it("A transaction's write carries the deadline of the transaction", async () => {
  const scene = await begin()
  const committing = scene.client.transaction(
    (tx) => {
      tx.publish('a', 1)
      tx.set('carts', 'ann', 1)
    },
    { timeoutMs: 500 },
  )
  watched(committing)
  await scene.clock.settle()
  expect(lastDeadlines(scene)).toEqual([undefined, CLOCK_MS + 500])
})

it('A write that was aborted is resent with a deadline that has passed', async () => {
  const scene = await begin()
  const [store, ending] = [scene.client.store('carts'), new AbortController()]
  watched(store.set('ann', 1, { signal: ending.signal }))
  watched(store.set('bob', 1))
  watched(scene.client.publish('a', 1))
  await scene.clock.settle()
  await lose(scene)
  ending.abort()
  await reopen(scene)
  scene.node.socket.welcome()
  await scene.clock.settle()
  expect(lastDeadlines(scene)).toEqual([0, CLOCK_MS + TIMEOUT_MS, undefined])
})

it('Before the upgrade is finalized, a write is sent at once and without a deadline', async () => {
  const scene = await begin(featureVersions.writeDeadlines - 1)
  watched(scene.client.store('carts').set('ann', 1))
  await scene.clock.settle()
  expect(lastDeadlines(scene)).toEqual([undefined])
})
