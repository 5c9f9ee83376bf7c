/** The shares of customers, and their upgrade. The machine is restored after every entry. */
import { describe, expect, it } from 'vitest'
import { ReportKind } from '../../../../wire/frames/job-reports.ts'
import { SettleOutcome } from '../../../../wire/frames/settle.ts'
import type { MessageAttributes } from '../../../../wire/message/attributes.ts'
import type { Quota, QuotaChanges } from '../../../../wire/model/quotas.ts'
import { storeDestination } from '../../../../wire/model/stream.ts'
import { flowFrame } from '../../flows/frames.ts'
import { producerScene } from '../../kafka/producers/scene.ts'
import { pipelineFrame } from '../../redis/client.ts'
import { multi } from '../../redis/resident/commands.ts'
import { MirroredWorld } from '../../support/checkpoints.ts'
import { DEAD_LETTERS } from '../../support/scene.ts'
import { type Client, deliveriesOf } from '../../support/world.ts'
import { refusalsIn, SIZE, USAGE } from '../scene.ts'

function shop(quotas: QuotaChanges, version?: number) {
  const world = new MirroredWorld()
  const made = producerScene({}, world, version)
  const { client: root, configure } = made
  const rights = { write: ['orders'], publish: ['s'], queues: ['own.{{sub}}.#'] }
  const limit = (changes: QuotaChanges) => root.control({ type: 'setUser', user: 'customer', rights, quotas: changes })
  limit(quotas)
  configure('orders')
  const [ann, bob] = ['ann', 'bob'].map((sub) => world.open({ user: `customer sub=${sub}`, isLocal: true })) as [
    Client,
    Client,
  ]
  return {
    ...made,
    world,
    root,
    ann,
    bob,
    limit,
    usedByAnn: (quota: Quota = 'diskBytes') =>
      world.machine.usage.ofCustomer('customer sub=ann').find((each) => each.quota === quota)?.used ?? 0,
    /** Returns the texts of the refusals. */
    send(from: Client, topic: string, attributes: MessageAttributes[] = [{}], size = SIZE) {
      from.seen = from.sequence - 1
      const frame = from.publishFrame(...attributes.map(() => topic))
      return refusalsIn(world.apply({ ...frame, attributes, sizes: attributes.map(() => size) }))
    },
    rejectAll: (queue: string, count: number) => root.settle(root.receive(queue, count).consumer, 1, count, 'rejected'),
  }
}

describe("a customer's dead letter", () => {
  it('stays in its diskBytes, is named by a refusal, and counts as queued again after a redrive', () => {
    const { ann, root, world, send, rejectAll, usedByAnn } = shop({ diskBytes: 4 * USAGE, queuedMessages: 4 })
    send(ann, '#orders', [{}, {}])
    rejectAll('orders', 2)
    expect([usedByAnn(), usedByAnn('queuedMessages')]).toEqual([2 * USAGE, 0])
    expect(send(ann, '#orders')).toEqual([expect.stringMatching(/its share.*it has 2 dead letters/)])
    root.control({ type: 'redrive', queue: DEAD_LETTERS, perSecond: 1000 })
    world.advance(1000)
    expect([usedByAnn(), usedByAnn('queuedMessages')]).toEqual([2 * USAGE, 2])
  })

  it('stays in its queuedMessages too if it may read the queue, also if a service has sent the message', () => {
    const { ann, root, configure, send, rejectAll, usedByAnn } = shop({ queuedMessages: 4 })
    configure('own.ann.given')
    ann.control({ type: 'declareQueue', queue: 'own.ann.made' })
    send(ann, '#own.ann.given')
    send(root, '#own.ann.made')
    for (const queue of ['own.ann.given', 'own.ann.made']) rejectAll(queue, 1)
    expect(usedByAnn('queuedMessages')).toBe(2)
  })

  it("stays with it if the queue's creator has a quota, from the upgrade on", () => {
    const { ann, root, world, send, rejectAll, usedByAnn } = shop({ diskBytes: 10 * USAGE }, 10)
    root.control({ type: 'setUser', user: 'service', rights: { queues: ['#'] }, quotas: { queuedMessages: 9 } })
    root.control({ type: 'deleteQueue', queue: 'orders' })
    world.open({ user: 'service', isLocal: true }).control({ type: 'declareQueue', queue: 'orders' })
    send(ann, '#orders', [{}, {}, {}])
    rejectAll('orders', 1)
    world.raise(11)
    rejectAll('orders', 2)
    expect([usedByAnn(), world.machine.users.usage('service').queuedMessages]).toEqual([2 * USAGE, 1])
  })

  it('counts only toward its share if a service has sent the message, and so stops no other customer', () => {
    const { ann, bob, root, world, send, rejectAll, usedByAnn } = shop({ diskBytes: 99 * USAGE, queuedMessages: 8 })
    const queue = 'own.ann.inbox'
    ann.control({ type: 'declareQueue', queue })
    const ofUser = () => world.machine.users.usage('customer').queuedMessages
    send(root, `#${queue}`, Array(3).fill({}))
    rejectAll(queue, 3)
    expect(send(ann, '#orders', [{}, {}])).toEqual([expect.stringMatching(/its share.*it has 3 dead letters/)])
    send(root, `#${queue}`, Array(9).fill({}))
    rejectAll(queue, 9)
    expect([usedByAnn('queuedMessages'), ofUser(), send(bob, '#orders', [{}, {}, {}])]).toEqual([13, 1, []])

    root.control({ type: 'redrive', queue: DEAD_LETTERS, perSecond: 1000 })
    world.advance(1000)
    rejectAll(queue, 12)
    expect([usedByAnn('queuedMessages'), ofUser()]).toEqual([13, 4])
    root.control({ type: 'purgeQueue', queue: DEAD_LETTERS })
    expect(usedByAnn()).toBe(USAGE)
  })

  it("stays in the user's quota if another customer has sent the message, or two could fill the disks", () => {
    const { ann, bob, root, world, send, rejectAll, usedByAnn } = shop({ queuedMessages: 8 })
    root.control({ type: 'setUser', user: 'customer', rights: { write: ['own.#'] } })
    ann.control({ type: 'declareQueue', queue: 'own.ann.inbox' })
    send(bob, '#own.ann.inbox', [{}, {}])
    rejectAll('own.ann.inbox', 2)
    expect([usedByAnn('queuedMessages'), world.machine.users.usage('customer').queuedMessages]).toEqual([2, 2])
  })

  it('from before the upgrade still counts for nobody', () => {
    const { ann, world, send, rejectAll, usedByAnn, ready } = shop({ diskBytes: 4 * USAGE }, 10)
    send(ann, '#orders', [{}, {}])
    rejectAll('orders', 1)
    world.raise(11)
    expect(usedByAnn()).toBe(USAGE)
    rejectAll('orders', 1)
    expect([usedByAnn(), ready(DEAD_LETTERS)]).toEqual([USAGE, [2]])
  })
})

describe('the upgrade', () => {
  it('lets a customer overwrite the values that fill the quota', () => {
    const { ann, root, world, send, limit, usedByAnn } = shop({ diskBytes: 10 * USAGE, redisKeys: 1 }, 10)
    const stream = 'own.ann.cart'
    root.control({ type: 'declareStream', stream, retention: {}, latest: true })
    const set = (key: string, size?: number) => send(ann, storeDestination(stream), [{ stream, key }], size)
    const setInRedis = () =>
      refusalsIn(
        world.apply(
          pipelineFrame({ ...ann, sequence: ann.sequence++ }, [multi(`SET own.ann.v ${world.machine.version}`)]),
        ),
      )
    const writeAll = () => [...setInRedis(), ...set('a'), ...set('b')]
    expect(writeAll()).toEqual([])
    limit({ diskBytes: world.machine.users.usage('customer').diskBytes })
    world.raise(11)
    expect([usedByAnn(), writeAll()]).toEqual([0, []])
    expect([usedByAnn(), usedByAnn('redisKeys')]).toEqual([world.machine.users.usage('customer').diskBytes, 1])
    expect(set('a', 2 * SIZE)).toHaveLength(1)
  })

  it('does not stop a customer that is above its new share, until the quota is lowered', () => {
    const { ann, world, send, limit } = shop({ dedupIds: 10 }, 10)
    const ids = Array.from({ length: 7 }, (_, i) => ({ dedupId: `id${i}`, dedupMs: 1000 }))
    const refusedLater = () => {
      world.advance(3000)
      return send(ann, '#orders', ids).length
    }
    expect(refusedLater()).toBe(0)
    world.raise(11)
    expect(refusedLater()).toBe(0)
    limit({ dedupIds: 11 })
    expect(refusedLater()).toBe(0)
    limit({ dedupIds: 8 })
    expect(refusedLater()).toBe(3)
  })
})

describe('the share covers', () => {
  it('the characters of dedup ids', () => {
    const { bob, world, send } = shop({ dedupIds: 4 })
    // Each id is stored with its principal.
    const long = world.open({ user: `customer org=${'o'.repeat(1500)} sub=ann`, isLocal: true })
    const ids = ['a', 'b'].map((dedupId) => ({ dedupId, dedupMs: 1000 }))
    expect(send(long, '#orders', ids)).toEqual([expect.stringContaining('its share of the 4096 characters')])
    expect(send(bob, '#orders', ids.slice(1))).toEqual([])
  })

  it('what a Kafka transaction reserves and commits for queues, but not what it appends', () => {
    const { ann, root, world, transactional, usedByAnn } = shop({ diskBytes: 100 * USAGE, queuedMessages: 4 })
    root.control({ type: 'bind', queue: 'orders', pattern: 's' })
    root.control({ type: 'setUser', user: 'customer', rights: { write: ['s'] } })
    const producer = transactional('own.ann.producer', 60_000, ann)
    expect([producer.send(2, { size: SIZE }), producer.send(1, { size: SIZE })]).toEqual([0, 'LimitExceeded'])
    producer.end(true)
    world.finish()
    expect([usedByAnn(), world.machine.users.usage('customer').diskBytes]).toEqual([2 * USAGE, 4 * USAGE])
  })

  it('the results that its flows keep, with a margin', () => {
    const { ann, bob, root, world, send, configure, usedByAnn } = shop({ diskBytes: 4000 })
    configure('own.ann.jobs')
    world.apply(flowFrame(ann, 'orders', Array(3).fill('own.ann.jobs')))
    const { consumer } = root.consume('own.ann.jobs')
    const report = { kind: ReportKind.value, session: 1, sequence: 1, value: new Uint8Array(2000) }
    for (const firstDelivery of [1, 2])
      root.settleItems({ consumer, firstDelivery, count: 1, outcome: SettleOutcome.accepted, ms: 0, report })
    expect(Math.floor(usedByAnn() / 2000)).toBe(1)
    expect(send(bob, '#orders')).toEqual([])
  })
})

describe("a customer's keys", () => {
  /** Ann has three keys with three messages each. Returns who gets the deliveries after she has had all three slots. */
  function served(version?: number): string {
    const { ann, bob, root, world, send } = shop({}, version)
    send(
      ann,
      '#orders',
      [1, 2, 3, 1, 2, 3, 1, 2, 3].map((number) => ({ key: `ann.${number}` })),
    )
    const { consumer } = root.consume('orders', 3)
    send(bob, '#orders', [{}, {}, {}, {}])
    const ofBob = world.entries.length
    const indexes = [1, 2, 3, 4, 5, 6].flatMap((delivery) =>
      deliveriesOf(root.settle(consumer, delivery, 1)).flatMap(({ indexes }) => [...indexes]),
    )
    return indexes.map((index) => (index === ofBob ? 'b' : 'a')).join('')
  }

  it('share one turn, also without a quota, and while they are in flight', () => {
    expect([served(10), served()]).toEqual(['aaabaa', 'ababab'])
  })

  it.each<[string, QuotaChanges, QuotaChanges | undefined]>([
    ['the customer may read the queue', { queuedMessages: 100 }, undefined],
    ["the queue's creator has a quota", {}, { queuedMessages: 100 }],
    ['both have quotas', { queuedMessages: 100 }, { queuedMessages: 100 }],
  ])('share it after a redrive too, if %s', (_, quotas, ofCreator) => {
    const { ann, root, world, send, configure } = shop(quotas)
    const queue = 'own.ann.jobs'
    if (ofCreator === undefined) configure(queue)
    else {
      root.control({ type: 'setUser', user: 'service', rights: { queues: ['#'] }, quotas: ofCreator })
      world.open({ user: 'service', isLocal: true }).control({ type: 'declareQueue', queue })
    }
    send(
      ann,
      `#${queue}`,
      [1, 2, 3].map((number) => ({ key: `ann.${number}` })),
    )
    root.settle(root.receive(queue, 3).consumer, 1, 3, 'rejected')
    root.control({ type: 'redrive', queue: DEAD_LETTERS, perSecond: 1000 })
    world.advance(1000)
    send(root, `#${queue}`, [{}, {}, {}])
    const ofService = world.entries.length
    const { consumer } = root.consume(queue, 1)
    const indexes = [1, 2, 3, 4, 5].flatMap((delivery) =>
      deliveriesOf(root.settle(consumer, delivery, 1)).flatMap(({ indexes }) => [...indexes]),
    )
    expect(indexes.map((index) => (index === ofService ? 's' : 'a')).join('')).toBe('sasas')
  })
})
