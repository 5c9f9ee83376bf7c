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
import { type Client, codeOf, deliveriesOf } from '../../support/world.ts'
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

  it.each(['its own queue', "a service's queue"])('takes nothing from the customer who sent it to %s', (where) => {
    const { ann, bob, root, world, send, usedByAnn } = shop({ diskBytes: 99 * USAGE, queuedMessages: 8 })
    const queue = 'own.ann.inbox'
    root.control({ type: 'setUser', user: 'customer', rights: { write: ['own.#'], queues: ['own.{{sub}}.#'] } })
    ;(where === 'its own queue' ? ann : root).control({ type: 'declareQueue', queue })
    for (let round = 0; round < 3; round++) {
      expect(send(bob, `#${queue}`, Array(4).fill({}))).toEqual([])
      ann.settle(ann.receive(queue, 4).consumer, 1, 4, 'rejected')
    }
    expect([usedByAnn('queuedMessages'), world.machine.users.usage('customer').queuedMessages]).toEqual([12, 0])
  })

  it.each(['rejected', 'failed'] as const)('is not charged to the service that created the queue (%s)', (outcome) => {
    const { ann, root, world, send, usedByAnn } = shop({ diskBytes: 99 * USAGE })
    const queue = 'own.ann.inbox'
    root.control({ type: 'setUser', user: 'service', rights: { queues: ['#'] }, quotas: { queuedMessages: 3 } })
    const service = world.open({ user: 'service', isLocal: true })
    service.control({ type: 'declareQueue', queue })
    root.control({ type: 'configureQueue', queue, settings: { maxAttempts: 1 } })
    for (let round = 0; round < 2; round++) {
      expect(send(service, `#${queue}`, [{}, {}, {}])).toEqual([])
      ann.settle(ann.receive(queue, 3).consumer, 1, 3, outcome)
    }
    expect([usedByAnn(), world.machine.users.usage('service').queuedMessages]).toEqual([6 * USAGE, 0])
  })

  it("from its own group leaves the user's quotas", () => {
    const { ann, root, world, send, usedByAnn } = shop({ diskBytes: 99 * USAGE, queuedMessages: 4 })
    const [stream, queue] = ['own.ann.news', 'own.ann.news.group']
    root.control({ type: 'declareStream', stream, retention: {}, bind: ['news'] })
    expect(codeOf(ann.control({ type: 'declareGroup', stream, queue }))).toBe('ok')
    send(root, 'news', Array(6).fill({}))
    ann.settle(ann.receive(queue, 6).consumer, 1, 6, 'rejected')
    expect([usedByAnn('queuedMessages'), world.machine.users.usage('customer').queuedMessages]).toEqual([6, 0])
  })

  it.each([{ diskBytes: 8 * USAGE, queuedMessages: 2 }, { queuedMessages: 8 }])(
    'is deleted and reported once it has received half of what the others leave of %j',
    (quotas) => {
      const { ann, bob, root, send, ready } = shop(quotas)
      const deleted = (customer: Client, queue: string) => {
        customer.control({ type: 'declareQueue', queue })
        send(root, `#${queue}`, Array(7).fill({}))
        const effects = customer.settle(customer.receive(queue, 7).consumer, 1, 7, 'rejected')
        return effects.filter(({ type }) => type === 'deadLettersDeleted')
      }
      expect([...deleted(ann, 'own.ann.inbox'), ...deleted(bob, 'own.bob.inbox')]).toEqual([
        { type: 'deadLettersDeleted', customer: 'customer sub=ann', count: 3 },
        { type: 'deadLettersDeleted', customer: 'customer sub=bob', count: 5 },
      ])
      expect(ready(DEAD_LETTERS)).toEqual([6])
    },
  )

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

describe("a customer's private queue", () => {
  function pages(quotas: QuotaChanges = { queuedMessages: 10 }, version?: number) {
    const made = shop({}, version)
    const { root, world } = made
    root.control({ type: 'setUser', user: 'service', rights: { queues: ['#'], publish: ['#'] }, quotas })
    const service = world.open({ user: 'service', isLocal: true })
    return {
      ...made,
      service,
      subscribe(page: Client, queue: string, prefetch = 2, exclusive = true) {
        expect(codeOf(page.control({ type: 'declareQueue', queue, durable: !exclusive, exclusive }))).toBe('ok')
        return page.consume(queue, prefetch).consumer
      },
      notify: (queue: string, count: number, from = service) => made.send(from, `#${queue}`, Array(count).fill({})),
      /** Returns the customers whose sessions end in that time. */
      ended: (ms: number) =>
        world.advance(ms).flatMap((effect) => (effect.type === 'slowConsumerEnded' ? effect.customer : [])),
    }
  }

  it.each([{ queuedMessages: 10 }, { diskBytes: 10 * USAGE }])(
    'ends with its session if it is stalled and holds over half of %j, also in flight',
    (quotas) => {
      const { ann, bob, world, subscribe, notify, ended } = pages(quotas)
      subscribe(ann, 'own.ann.a', 100)
      subscribe(ann, 'own.ann.b')
      subscribe(bob, 'own.bob.a')
      expect([notify('own.ann.a', 5), ended(60_000)]).toEqual([[], []])
      expect([notify('own.ann.b', 5), notify('own.bob.a', 1).length]).toEqual([[], 1])
      expect(world.advance(1_000)).toMatchObject([
        { type: 'slowConsumerEnded', customer: 'customer sub=ann', publisher: 'service' },
        { type: 'detached', reason: 'slowConsumer' },
      ])
      expect([world.machine.users.usage('service').queuedMessages, notify('own.bob.a', 1)]).toEqual([0, []])
    },
  )

  it('has five seconds for a burst, and stays while it keeps up', () => {
    const { ann, subscribe, notify, ended } = pages()
    const consumer = subscribe(ann, 'own.ann.a', 100)
    notify('own.ann.a', 10)
    for (let round = 0; round < 5; round++) {
      expect(ended(4_000)).toEqual([])
      ann.settle(consumer, 1 + 10 * round, 10)
      expect(notify('own.ann.a', 10)).toEqual([])
    }
    expect([ended(4_000), ended(1_000)]).toEqual([[], ['customer sub=ann']])
  })

  it('is not stalled while its node is silent, and has 20 seconds afterwards', () => {
    const { ann, world, subscribe, notify, ended } = pages()
    const { node, bootId } = [...world.machine.sessions.boots()][0]!
    subscribe(ann, 'own.ann.a')
    notify('own.ann.a', 10)
    for (let round = 0; round < 10; round++) {
      expect(ended(2_000)).toEqual([])
      world.node({ type: 'nodeSilent', node, bootId })
    }
    expect(ended(19_000)).toEqual([])
    world.node({ type: 'nodeSilent', node: 'other', bootId })
    world.node({ type: 'nodeSilent', node, bootId: bootId + 1 })
    expect(ended(1_000)).toEqual(['customer sub=ann'])
  })

  it('ends if it is the largest of several stalled ones, which together hold over half', () => {
    const { ann, bob, world, subscribe, notify, ended } = pages()
    const joe = world.open({ user: 'customer sub=joe', isLocal: true })
    for (const [page, queue, count] of [
      [ann, 'own.ann.a', 2],
      [bob, 'own.bob.a', 3],
      [joe, 'own.joe.a', 2],
    ] as const) {
      subscribe(page, queue)
      notify(queue, count)
    }
    expect([ended(5_000), ended(60_000)]).toEqual([['customer sub=bob'], []])
  })

  it('ends if it fills the share of another customer, but not for its own messages', () => {
    const { ann, bob, root, limit, subscribe, notify, ended } = pages()
    limit({ queuedMessages: 100 })
    root.control({ type: 'setUser', user: 'customer', rights: { write: ['own.#'], queues: ['own.{{sub}}.#'] } })
    subscribe(ann, 'own.ann.a')
    expect([notify('own.ann.a', 50, ann), ended(60_000)]).toEqual([[], []])
    expect([notify('own.ann.a', 25, bob), ended(1_000)]).toEqual([[], ['customer sub=ann']])
  })

  it('is not stalled by messages that their sender has delayed, but by those that it retries later', () => {
    const { ann, service, send, subscribe, ended } = pages()
    const consumer = subscribe(ann, 'own.ann.a', 100)
    send(service, '#own.ann.a', Array(10).fill({ delayMs: 61_000 }))
    expect([ended(60_000), ended(1_000)]).toEqual([[], []])
    ann.settleItems({ consumer, firstDelivery: 1, count: 10, outcome: SettleOutcome.released, ms: 1_000 })
    expect([ended(1_000), ended(4_000)]).toEqual([[], ['customer sub=ann']])
  })

  it('differs from a durable queue, from that of a user without claims, and from one before the upgrade', () => {
    const { ann, root, subscribe, notify, ended } = pages()
    subscribe(ann, 'own.ann.durable', 2, false)
    subscribe(root, 'other')
    expect([notify('own.ann.durable', 5), notify('other', 5), ended(60_000)]).toEqual([[], [], []])

    const old = pages(undefined, 10)
    old.subscribe(old.ann, 'own.ann.a')
    expect([old.notify('own.ann.a', 10), old.ended(60_000)]).toEqual([[], []])
    old.world.raise(11)
    expect(old.ended(5_000)).toEqual(['customer sub=ann'])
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
