/** The acknowledgements of a private queue share frames, as long as nothing waits for them (ADR 100). */
import { expect, it } from 'vitest'
import type { SubscribeOptions } from '../../../client/index.ts'
import { joinParts } from '../../../wire/collections/byte-parts.ts'
import { encodeDeliverFrame, type OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { featureVersions } from '../../../wire/machine-version.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { settlesOf } from '../support/consuming.ts'
import { connected } from '../support/scene.ts'

interface Case {
  readonly options?: SubscribeOptions
  readonly machineVersion?: number
  readonly row?: Partial<OutgoingDelivery>
  readonly hasQuota?: boolean
}

async function subscribed({ options, machineVersion = featureVersions.waitingAcks, row, hasQuota }: Case = {}) {
  const scene = await connected({}, (node) => {
    node.heartbeatMs = 5_000
    node.welcomeFields = { machineVersion }
  })
  const { client, clock, node } = scene
  const subscribing = client.subscribe('a', () => {}, options)
  await clock.settle()
  const consumer = node.lastId
  let last = 0
  const deliver = async (count: number) => {
    for (let i = 0; i < count; i++) {
      const delivery = {
        session: 1,
        sequence: ++last,
        wallMs: 0,
        topic: 'a',
        attempt: 1,
        message: encodeMessage(1, undefined),
        ...row,
      }
      node.socket.give(joinParts(encodeDeliverFrame(0, consumer, last, [delivery], undefined, false, 0, hasQuota)))
      await clock.settle()
    }
  }
  const acks = () =>
    settlesOf(node).flatMap(([outcome, ...range]) => (outcome === SettleOutcome.accepted ? [range] : []))
  return { ...scene, subscription: await subscribing, deliver, acks }
}

it('Acknowledgements wait for a second, or until they take half of the prefetch', async () => {
  const { clock, deliver, acks } = await subscribed()
  await deliver(3)
  await clock.advance(999)
  expect(acks()).toEqual([])
  await clock.advance(1)
  expect(acks()).toEqual([[1, 3]])
  await deliver(120)
  expect(acks().length).toBe(3)
  expect(Math.max(...acks().map(([, count]) => count!))).toBeLessThanOrEqual(50)
})

it.each(['subscription', 'client'] as const)('They are sent when the %s closes', async (what) => {
  const scene = await subscribed()
  await scene.deliver(3)
  void scene[what].close()
  await scene.clock.settle()
  expect(scene.acks()).toEqual([[1, 3]])
})

it.each<[string, Case]>([
  ['a named queue', { options: { queue: 'q' } }],
  ['a prefetch of 1', { options: { prefetch: 1 } }],
  ['a short lease', { options: { visibilityTimeoutMs: 10_000 } }],
  ['a key', { row: { key: 'k' } }],
  ['a redelivery', { row: { attempt: 2 } }],
  ['a large message', { row: { message: encodeMessage('x'.repeat(20_000), undefined) } }],
  ["a publisher's quota", { hasQuota: true }],
  ['nodes of the previous release', { machineVersion: featureVersions.waitingAcks - 1 }],
])('None waits with %s', async (_, given) => {
  const { deliver, acks } = await subscribed(given)
  await deliver(1)
  expect(acks()).toEqual([[1, 1]])
})
