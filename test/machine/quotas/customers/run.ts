/**
 * Random calls of two customers. Whatever Ann does, the stored bytes stay within the quota, Bob's order is accepted, and
 * it is served after at most one of her keys, and the backend can notify him. What she rejects of others' messages stays
 * within a second amount of that size. The checks read what the queues and stores hold, and not the counters of
 * the quotas.
 */
import assert from 'node:assert/strict'
import { CheckpointReader, type Effect, Machine } from '../../../../node/machine/index.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { ReportKind } from '../../../../wire/frames/job-reports.ts'
import { SettleOutcome } from '../../../../wire/frames/settle.ts'
import { MACHINE_VERSION } from '../../../../wire/machine-version.ts'
import type { MessageAttributes } from '../../../../wire/message/attributes.ts'
import { storeDestination } from '../../../../wire/model/stream.ts'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import { flowFrame } from '../../flows/frames.ts'
import { brokenInvariants } from '../../invariants/invariants.ts'
import { Chooser } from '../../random/draws.ts'
import { pipelineFrame } from '../../redis/client.ts'
import { multi } from '../../redis/resident/commands.ts'
import type { TestFrame } from '../../support/frames.ts'
import { type Client, codeOf, deliveriesOf, World } from '../../support/world.ts'

const STEPS = 80
const QUOTAS = { diskBytes: 20_000, queuedMessages: 40, dedupIds: 12, redisKeys: 12, schedules: 4, queues: 8 }
/** Ann's orders that fail would fill them. */
const OF_BACKEND = { diskBytes: 6_000, queuedMessages: 6 }
const OWN = ['own.{{sub}}.#']
const RIGHTS = {
  write: ['orders', 'events', 'own.*.chat', 'own.*.tasks', 'own.*.page.*'],
  publish: ['cart.{{sub}}'],
  queues: OWN,
  configure: OWN,
}
/** The size of all of Ann's messages, so that their number tells their bytes. */
const SIZE = 900
const FATES = [{}, { maxAttempts: 1 }, { deadLetter: 'failed' }, { deadLetter: 'archive' }, { ttlMs: 50 }] as const

class Shop {
  readonly world = new World()
  readonly random: Chooser
  readonly root: Client
  readonly backend: Client
  readonly ann: Client
  readonly bob: Client
  /** The messages of others that Ann has rejected, and that were kept as dead letters. */
  received = 0
  hasStalled = false
  #numbers = 0

  constructor(seed: number) {
    const { world } = this
    this.random = new Chooser(seed)
    world.machine.raise(MACHINE_VERSION)
    const open = (user?: string) => world.open({ isLocal: true, leaseMs: 300_000, ...(user && { user }) })
    this.root = open()
    this.root.control({ type: 'setUser', user: 'backend', rights: { queues: ['#'] }, quotas: OF_BACKEND })
    this.backend = open('backend')
    if (this.random.chance(0.5))
      assert.equal(codeOf(this.backend.control({ type: 'declareQueue', queue: 'orders' })), 'ok')
    const commands: ControlCommand[] = [
      { type: 'setUser', user: 'customer', rights: RIGHTS, quotas: QUOTAS },
      { type: 'declareQueue', queue: 'failed' },
      { type: 'declareQueue', queue: 'own.ann.jobs' },
      { type: 'declareStream', stream: 'archive', retention: {} },
      { type: 'declareStream', stream: 'own.ann.cart', retention: {}, latest: true, bind: ['cart.ann'] },
      { type: 'configureQueue', queue: 'orders', settings: this.random.pick(FATES) },
      { type: 'configureQueue', queue: 'events', settings: { maxLength: 2, overflow: 'reject-dead-letter' } },
    ]
    for (const command of commands) assert.equal(codeOf(this.root.control(command)), 'ok')
    this.ann = open('customer sub=ann')
    this.bob = open('customer sub=bob')
    assert.equal(codeOf(this.ann.control({ type: 'declareQueue', queue: 'own.ann.inbox' })), 'ok')
    assert.equal(codeOf(this.ann.control({ type: 'declareQueue', queue: 'own.ann.chat' })), 'ok')
    assert.equal(codeOf(this.backend.control({ type: 'declareQueue', queue: 'own.ann.tasks' })), 'ok')
    const settings = this.random.pick([{}, { deadLetter: 'archive' }])
    assert.equal(codeOf(this.root.control({ type: 'configureQueue', queue: 'own.ann.inbox', settings })), 'ok')
  }

  name(prefix: string): string {
    return `${prefix}${this.#numbers++}`
  }

  apply(from: Client, frame: TestFrame): Effect[] {
    const effects = this.world.apply(frame)
    from.seen = from.sequence - 1
    return effects
  }

  control(from: Client, command: ControlCommand): Effect[] {
    return this.apply(from, from.controlFrame(command))
  }

  send(from: Client, topic: string, attributes: MessageAttributes[], size = SIZE): Effect[] {
    const frame = from.publishFrame(...attributes.map(() => topic))
    return this.apply(from, { ...frame, attributes, sizes: attributes.map(() => size) })
  }

  redis(from: Client, transaction: RedisTransaction): Effect[] {
    const frame = pipelineFrame(from, [transaction], SIZE)
    from.sequence += frame.topics.length
    return this.apply(from, frame)
  }

  /** Takes up to `max` messages, and settles them. Returns the log indexes of their publishes. */
  work(
    worker: Client,
    queue: string,
    max: number,
    outcome: 'accepted' | 'rejected' | 'failed',
    resultBytes = 0,
  ): number[] {
    if (this.world.machine.queues.stats(queue) === undefined) return []
    worker.seen = worker.sequence - 1
    const { consumer, effects } = worker.receive(queue, max)
    const indexes = deliveriesOf(effects).flatMap((each) => [...each.indexes])
    const report = { kind: ReportKind.value, session: 1, sequence: 1, value: new Uint8Array(resultBytes) }
    const item = { consumer, count: 1, outcome: SettleOutcome[outcome], ms: 0, ...(resultBytes > 0 && { report }) }
    if (indexes.length > 0) worker.settleItems(...indexes.map((_, i) => ({ ...item, firstDelivery: i + 1 })))
    return indexes
  }

  /** Ann rejects all that `from` sends to one of her queues. */
  reject(from: Client, queue: string, count: number): void {
    const kept = () => this.world.machine.queues.stats(queue)!.deadLettered
    const before = kept()
    this.send(from, `#${queue}`, Array(count).fill({}))
    this.work(this.ann, queue, count, 'rejected')
    this.received += kept() - before
  }

  /** Ann opens a page that handles nothing of what `from` sends to it. */
  stall(from: Client, count: number): void {
    const page = this.world.open({ isLocal: true, leaseMs: 300_000, user: 'customer sub=ann' })
    const queue = this.name('own.ann.page.')
    if (codeOf(page.control({ type: 'declareQueue', queue, durable: false, exclusive: true })) !== 'ok') return
    page.consume(queue, this.random.oneOf(1, 100), 300_000)
    this.send(from, `#${queue}`, Array(count).fill({}))
    this.hasStalled = true
  }

  /** Does what the leader does with the dead letters for a stream. */
  archive(): void {
    const { streams } = this.world.machine
    const { id } = streams.metadata('archive')!
    for (const { orderIndex: from, orderNumber: next } of streams.planCopies(id, 100)?.letters ?? []) {
      const message = { session: 1, sequence: 1, publishedMs: 0, destination: 'archive', attributes: {} }
      const feed = { queue: id, revision: 0, partition: 0, from, next, missed: 0 }
      this.world.apply({ kind: 'feed', feed, fed: { ...message, messages: [new Uint8Array(SIZE)] } })
    }
  }

  get storedBytes(): number {
    return this.world.machine.inspect(({ queues, streams, streamDeadLetters, flows }) => {
      let bytes = SIZE * (streamDeadLetters.count - this.received)
      for (const { resultBytes } of flows.byId.values()) bytes += resultBytes
      // Her pages hold only the messages of others, which count for those.
      for (const { length, owner } of queues.values()) if (owner === undefined) bytes += SIZE * length
      for (const { compacted, partitions, delayed } of streams.values())
        bytes += SIZE * delayed + (compacted?.valueBytes ?? partitions[0]!.bytes)
      return bytes
    })
  }
}

/** Each gets the shop, and the numbers from 0 to a random count. */
const callsOfAnn: readonly ((shop: Shop, some: number[]) => unknown)[] = [
  (shop, some) =>
    shop.send(
      shop.ann,
      '#orders',
      some.map(() => ({})),
    ),
  (shop, some) =>
    shop.send(
      shop.ann,
      '#orders',
      some.map(() => ({ key: shop.name('ann.') })),
    ),
  (shop, some) =>
    shop.send(
      shop.ann,
      '#orders',
      some.map(() => ({ delayMs: 100 })),
    ),
  (shop, some) => {
    shop.send(
      shop.ann,
      '#orders',
      some.map(() => ({ dedupId: shop.name('id'), dedupMs: 300_000 })),
    )
    shop.work(shop.root, 'orders', some.length, 'accepted')
  },
  (shop, some) =>
    shop.send(
      shop.ann,
      '#events',
      some.map(() => ({})),
    ),
  (shop, some) => {
    const { ann, root } = shop
    const flow = flowFrame(
      ann,
      'orders',
      some.map(() => 'own.ann.jobs'),
    )
    shop.apply(ann, { ...flow, sizes: [SIZE, ...some.map(() => SIZE)] } as TestFrame)
    shop.work(root, 'own.ann.jobs', some.length, 'accepted', 4 * SIZE)
  },
  (shop, some) => {
    const store = 'own.ann.cart'
    for (const _ of some) shop.send(shop.ann, storeDestination(store), [{ stream: store, key: shop.name('k') }])
  },
  (shop, some) =>
    shop.send(
      shop.ann,
      'cart.ann',
      some.map(() => ({ key: shop.name('ann.'), delayMs: 100 })),
    ),
  (shop, some) => {
    const value = 'x'.repeat(shop.random.oneOf(1, SIZE))
    for (const _ of some) shop.redis(shop.ann, multi(['SET', shop.name('own.ann.'), value]))
  },
  (shop) => shop.redis(shop.ann, { operations: [{ type: 'put', name: shop.name('own.ann.'), count: 1 }] }),
  (shop, { length: count }) =>
    shop.redis(shop.ann, { operations: [{ type: 'push', name: 'orders', end: 'right', count }] }),
  (shop, some) => {
    const queue = shop.name('own.ann.')
    if (codeOf(shop.control(shop.ann, { type: 'declareQueue', queue })) !== 'ok') return
    shop.send(
      shop.ann,
      `#${queue}`,
      some.map(() => ({})),
    )
    shop.work(shop.ann, queue, some.length, 'rejected')
  },
  (shop, some) => shop.reject(shop.backend, 'own.ann.inbox', some.length),
  (shop, some) => shop.reject(shop.bob, 'own.ann.chat', some.length),
  (shop, some) => shop.reject(shop.random.oneOf(shop.backend, shop.bob), 'own.ann.tasks', some.length),
  (shop, some) => shop.stall(shop.random.oneOf(shop.backend, shop.backend, shop.bob), some.length),
  (shop) => shop.control(shop.ann, scheduleOf(shop.name('own.ann.'), 'ann')),
  (shop, some) =>
    shop.work(shop.root, 'orders', 2 * some.length, shop.random.oneOf('accepted', 'rejected', 'rejected', 'failed')),
]

function scheduleOf(schedule: string, customer: string): ControlCommand {
  return { type: 'setSchedule', schedule, everyMs: 60_000, topic: `cart.${customer}`, message: 'AAEC' }
}

/** Bob does one of everything, and leaves nothing behind but dedup ids that expire soon. */
function checkBob(shop: Shop): void {
  const { bob, root, world } = shop
  const passes = (what: string, effects: Effect[]) =>
    assert.doesNotMatch(JSON.stringify(effects), /"code"/, `Bob's ${what} is refused: ${JSON.stringify(effects)}`)
  // A page may hold a burst for five seconds.
  if (shop.hasStalled) for (const ms of [1_000, 5_000]) world.advance(ms)
  shop.hasStalled = false
  passes('value', shop.redis(bob, multi('SET own.bob.cart 1')))
  passes('queue', shop.control(bob, { type: 'declareQueue', queue: 'own.bob.inbox' }))
  passes('notice', shop.send(shop.backend, '#own.bob.inbox', [{}]))
  passes('schedule', shop.control(bob, scheduleOf('own.bob.reminder', 'bob')))
  passes('order', shop.send(bob, '#orders', [{ key: 'bob', dedupId: shop.name('id'), dedupMs: 1 }]))
  const order = world.entries.length
  // Before it come at most one of Ann's keys, and one message of all those without a key.
  const served: number[] = []
  while (served.length < 3 && !served.includes(order)) served.push(shop.work(root, 'orders', 1, 'accepted')[0] ?? 0)
  assert(served.includes(order), "Bob's order waits for more than one of Ann's keys")
  shop.redis(bob, multi('DEL own.bob.cart'))
  shop.control(bob, { type: 'deleteQueue', queue: 'own.bob.inbox' })
  shop.control(bob, { type: 'removeSchedule', schedule: 'own.bob.reminder' })
  world.advance(1_000)
}

function restarted(machine: Machine): Machine {
  const reader = new CheckpointReader()
  for (const chunk of machine.checkpoint().chunks()) reader.push(chunk)
  const restored = new Machine()
  restored.restore(reader.finish())
  return restored
}

/** Throws if a check fails. Returns the texts of the refusals that Ann has got, and the types of her losses. */
export function runCustomers(seed: number): string[] {
  const shop = new Shop(seed)
  const { random, world } = shop
  // With a few kinds of calls, each of them gets further.
  const part = random.oneOf(0.1, 0.3)
  const calls = [...callsOfAnn.filter(() => random.chance(part)), random.pick(callsOfAnn), callsOfAnn.at(-1)!]
  const twin = { machine: restarted(world.machine), entries: world.entries.length }
  const refusals: string[] = []
  for (let step = 0; step < STEPS; step++) {
    random.pick(calls)(
      shop,
      Array.from({ length: 1 + random.below(6) }, (_, i) => i),
    )
    world.advance(random.oneOf(1, 1, 120))
    shop.archive()
    assert(shop.storedBytes <= QUOTAS.diskBytes, `${shop.storedBytes} bytes are stored, beyond the quota`)
    assert(SIZE * (shop.received - 1) <= QUOTAS.diskBytes / 2, `${shop.received} rejected messages of others are kept`)
    if (!random.chance(0.15)) continue
    checkBob(shop)
    assert.deepEqual(world.machine.inspect(brokenInvariants), [])
    for (; twin.entries < world.entries.length; twin.entries++) {
      const effects = twin.machine.apply(twin.entries + 1, 1, world.entries[twin.entries]!)
      const text = JSON.stringify(effects)
      assert.doesNotMatch(text, /Forbidden|Validation|NotFound/, `a call of this test is wrong: ${text}`)
      refusals.push(...(text.match(/would exceed its share[^"]*|slowConsumerEnded|deadLettersDeleted/g) ?? []))
    }
    assert.equal(twin.machine.stateHash(), world.machine.stateHash(), 'a restarted machine differs')
    twin.machine = restarted(world.machine)
  }
  return refusals
}
