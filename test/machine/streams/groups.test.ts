/** Groups in the machine: feeds that race, refills from the tail, the work of one entry, and the limits. */
import { describe, expect, it } from 'vitest'
import * as constants from '../../../node/machine/base/constants.ts'
import type { Effect } from '../../../node/machine/index.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { limits } from '../../../wire/limits.ts'
import { type BaseQueueStats, unreadOf } from '../../../wire/model/queue-stats.ts'
import { encodeFrame, entryOf, type FeedFrame } from '../support/frames.ts'
import { small, streamScene } from '../support/stream-scene.ts'
import { codeOf, deliveriesOf, messagesOf, receivedOf, resultOf, typesOf, World } from '../support/world.ts'

const takenOf = (stats: BaseQueueStats) => stats.ready - unreadOf(stats)

type GroupFields = Partial<Extract<ControlCommand, { type: 'declareGroup' }>>

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)

/** The stream `s` has the group `s.g`. With small segments its tail is sealed at 4 KiB. */
function groupScene({ world = undefined as World | undefined, segmentBytes = limits.segmentBytesMax as number } = {}) {
  const made = streamScene(world)
  const { client } = made
  const { machine } = made.world
  const declaring = (fields: GroupFields = {}) =>
    ({ type: 'declareGroup', stream: 's', queue: 's.g', ...fields }) as const
  client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['#'], segmentBytes })
  client.control(declaring())
  const [id] = machine.streamGroups.ids()
  return {
    ...made,
    id: id!,
    declaring,
    group: (fields: GroupFields) => client.control(declaring(fields)),
    stats: (queue = 's.g') => machine.queues.stats(queue)!,
    /** What a leader would propose now, with up to `most` messages. Undefined if the group needs no feed. */
    nextFeed(most = 1_000): FeedFrame | undefined {
      const plan = machine.streamGroups.planBackfill(id!)
      if (plan === undefined) return undefined
      const { queue, revision, partition, from, offset, end, room } = plan
      const messages = upTo(Math.min(most, room, end - offset)).map(() => Uint8Array.of(0, 1))
      const fed = {
        session: client.session,
        sequence: offset,
        publishedMs: 1,
        destination: 't',
        attributes: {},
        messages,
      }
      const feed = { queue, revision, partition, from, next: offset + messages.length, missed: offset - from }
      return { kind: 'feed', feed, fed }
    },
  }
}

/** All 11 messages of the stream are sealed. */
function sealedScene() {
  const made = groupScene({ segmentBytes: 16_384 })
  made.publish([...small(10), 5_000])
  return made
}

it('A group cannot be bound, since it would get messages twice', () => {
  const { client } = groupScene()
  expect(codeOf(client.control({ type: 'bind', queue: 's.g', pattern: 't' }))).toBe('Precondition')
  expect(codeOf(client.control({ type: 'bindExchange', queue: 's.g', exchange: 'amq.fanout', key: '' }))).toBe(
    'Precondition',
  )
})

it('A group is never in another virtual host than its stream', () => {
  const { client, declare, group } = groupScene()
  const add = (adopt: boolean) => client.control({ type: 'addVirtualHost', virtualHost: 's', adopt })
  const refused = { outcome: { code: 'Precondition', message: expect.stringContaining("the stream 's'") } }
  expect([add(false)[0], add(true)[0]]).toMatchObject([refused, refused])
  client.control({ type: 'deleteQueue', queue: 's.g' })
  declare('s.own')
  const inside = () => codeOf(group({ stream: 's.own', queue: 's.own.g' }))
  expect([inside(), codeOf(add(true)), inside()]).toEqual(['ok', 'ok', 'ok'])
  expect(group({})[0]).toMatchObject(refused)
})

it('The unread messages of a group are counted, and it is not deleted as empty', () => {
  const { client, publish } = groupScene()
  publish(small(3))
  expect(resultOf(client.control({ type: 'countQueue', queue: 's.g' }))).toEqual({ ready: 3, consumers: 0 })
  expect(codeOf(client.control({ type: 'deleteQueue', queue: 's.g', ifEmpty: true }))).toBe('Precondition')
})

it('Offsets from before a restore do not fit a reader, since they are used again', () => {
  const { world, publish } = groupScene({ world: new World() })
  publish(small(2))
  const { machine } = world
  const before = machine.streams.info('s')!.identity
  const read = (identity: string) => machine.streams.planRead('s', { identity, offsets: [1], waitMs: 0 }, 100, 1)
  expect(read(before)?.ranges).toHaveLength(1)
  machine.leaveCluster(2 ** 30)
  expect([read(before), read(machine.streams.info('s')!.identity)?.ranges.length]).toEqual([undefined, 1])
})

describe('a feed', () => {
  it('that two leaders propose takes effect once', () => {
    const { world, client, nextFeed, stats } = sealedScene()
    client.consume('s.g')
    const [short, long] = [nextFeed(3)!, nextFeed(5)!]
    expect(messagesOf(world.apply(short, short, long))).toHaveLength(3)
    expect(messagesOf(world.apply(long))).toEqual([])
    expect(stats()).toMatchObject({ unsettled: 3, group: { offsets: [3], lag: 8 } })
  })

  it.each<[string, ControlCommand]>([
    ['a seek to the same offset', { type: 'seekGroup', queue: 's.g' }],
    ['a change of match', { type: 'declareGroup', stream: 's', queue: 's.g', match: ['other'] }],
    ['a purge', { type: 'purgeQueue', queue: 's.g' }],
  ])('has no effect after %s', (_, command) => {
    const { world, client, nextFeed, stats } = sealedScene()
    client.consume('s.g')
    const feed = nextFeed()!
    client.control(command)
    const before = stats()
    expect(messagesOf(world.apply(feed))).toEqual([])
    expect(stats()).toEqual(before)
  })

  it('has no effect on a later group of the same name', () => {
    const { world, client, nextFeed, group } = sealedScene()
    client.consume('s.g')
    const feed = nextFeed()!
    client.control({ type: 'deleteQueue', queue: 's.g' })
    group({})
    client.consume('s.g')
    expect(world.apply(feed)).toEqual([])
  })

  it('without messages moves the cursor, and wakes the leader for the next one', () => {
    const { world, client, id, nextFeed, stats } = sealedScene()
    expect(client.consume('s.g').effects).toContainEqual({ type: 'backfillDue', queue: id })
    expect(world.apply({ ...nextFeed(4)!, fed: undefined })).toEqual([{ type: 'backfillDue', queue: id }])
    expect(stats()).toMatchObject({ ready: 7, group: { unread: [7], offsets: [4], missed: 0 } })
  })

  it('that passes the last segment before the scan of its topics leaves no unmatched message in the backlog', () => {
    const { world, client, group, publish, nextFeed, stats } = sealedScene()
    publish(small(3))
    group({ match: ['other'] })
    client.consume('s.g', 1)
    world.apply(nextFeed()!)
    expect(unreadOf(stats())).toBe(0)
  })

  it('is not needed to count the backlog once retention has removed the last segment', () => {
    const { client, group, publish, stats } = sealedScene()
    publish(small(3))
    group({ match: ['other'] })
    client.control({ type: 'setRetention', stream: 's', retention: { count: 3 } })
    expect(unreadOf(stats())).toBe(0)
  })

  it('that is cut short has no effect', () => {
    const { world, client, nextFeed, stats } = groupScene({ world: new World(), segmentBytes: 16_384 })
    world.apply({ ...client.publishFrame('t', 't'), sizes: [2, 5_000] })
    client.consume('s.g')
    const frame = encodeFrame(nextFeed()!)
    for (let length = 48; length < frame.length; length++) {
      const cut = frame.slice(0, length)
      new DataView(cut.buffer).setUint32(4, length, true)
      world.applyBytes(entryOf(world.timeMs, [cut]))
    }
    expect(stats()).toMatchObject({ unsettled: 0, group: { offsets: [0] } })
  })

  it('keeps a receive without waiting from saying that the group is empty', () => {
    const { world, client, nextFeed } = sealedScene()
    const { consumer, effects } = client.receive('s.g', 100, 0)
    expect(receivedOf([...effects, ...world.advance(5_000)])).toEqual([])
    expect(receivedOf(world.apply({ ...nextFeed(4)!, fed: undefined }))).toEqual([])
    expect(receivedOf(world.apply(nextFeed()!))).toEqual([[consumer, 7]])
    const last = client.receive('s.g', 100, 0)
    expect(receivedOf(last.effects)).toEqual([[last.consumer, 0]])
  })

  it('keeps a receive waiting only while feeds take effect', () => {
    const { world, client, nextFeed } = sealedScene()
    const wait = (ms: number) => receivedOf(world.advance(ms))
    const { consumer } = client.receive('s.g', 100, 1_000)
    expect(wait(constants.BACKFILL_STALL_MS + 500)).toEqual([])
    world.apply({ ...nextFeed(1)!, fed: undefined })
    expect(wait(constants.BACKFILL_STALL_MS - 500)).toEqual([])
    expect(wait(500)).toEqual([[consumer, 0]])
    // The next receive gives the leader a new chance.
    const next = client.receive('s.g', 100, 0)
    expect([receivedOf(next.effects), wait(constants.BACKFILL_STALL_MS - 500)]).toEqual([[], []])
    expect(wait(500)).toEqual([[next.consumer, 0]])
  })

  it.each([
    [8, 2],
    [2, 0],
  ])('leaves out what counts as missed, when %i messages are left meanwhile', (count, delivered) => {
    const { world, client, nextFeed, stats } = sealedScene()
    client.consume('s.g')
    const feed = nextFeed(5)!
    client.control({ type: 'setRetention', stream: 's', retention: { count } })
    expect(stats().group!.missed).toBe(11 - count)
    const positions = deliveriesOf(world.apply(feed)).flatMap((each) => each.positions)
    expect(positions).toEqual(upTo(5).slice(5 - delivered))
    expect(stats().group).toMatchObject({ missed: 11 - count, lag: count - delivered })
  })

  it('is not needed any more once the group has caught up with a steady load', () => {
    const { world, client, publish, nextFeed, stats, held } = groupScene({ world: new World(), segmentBytes: 16_384 })
    const load = () => publish([200, 200])
    for (const _ of upTo(100)) load()
    client.consume('s.g', 1_000)
    const rounds = upTo(200).map(() => {
      // The stream grows while the leader reads.
      const feed = nextFeed(10)
      const isSealing = typesOf(load()).includes('seal')
      if (feed !== undefined) world.apply(feed)
      return { isSealing, isFed: feed !== undefined }
    })
    expect(rounds[0]!.isFed).toBe(true)
    expect(rounds.slice(100).filter(({ isFed }) => isFed)).toEqual([])
    expect(rounds.slice(100).filter(({ isSealing }) => isSealing).length).toBeGreaterThan(5)
    expect(stats()).toMatchObject({ unsettled: held().next, group: { lag: 0, missed: 0 } })
  })

  it('is no larger than a refill if the group has a TTL, and comes only for a consumer that waits', () => {
    const { world, client, id, publish, group, nextFeed, stats } = groupScene({
      world: new World(),
      segmentBytes: 16_384,
    })
    publish(small(8_000))
    group({ settings: { ttlMs: 100, singleActive: true } })
    const { consumer } = client.consume('s.g', 1)
    world.apply(nextFeed(8_000)!)
    expect(takenOf(stats())).toBe(constants.REFILL_MESSAGES - 1)
    world.advance(100)
    expect([takenOf(stats()), nextFeed()]).toEqual([0, undefined])
    const other = client.receive('s.g', 1, 0)
    expect(receivedOf(other.effects)).toEqual([[other.consumer, 0]])
    expect(client.settle(consumer, 1, 1)).toContainEqual({ type: 'backfillDue', queue: id })
  })

  it('runs ahead of the consumers only so far', () => {
    const { world, client, publish, nextFeed, stats } = groupScene({ world: new World(), segmentBytes: 16_384 })
    for (const _ of upTo(4)) publish(small(8_000))
    client.consume('s.g', 1)
    for (let feed = nextFeed(); feed !== undefined; feed = nextFeed()) world.apply(feed)
    expect(takenOf(stats())).toBe(constants.BACKFILL_AHEAD_MESSAGES + 999)
  })
})

it.each([
  ['the tail', limits.segmentBytesMax],
  ['segments', 16_384],
])('The messages that a group gets from %s, and those that it has missed, are all offsets', (_, segmentBytes) => {
  const { world, client, publish, nextFeed, stats, held, group } = groupScene({ world: new World(), segmentBytes })
  client.control({ type: 'setRetention', stream: 's', retention: { count: 30 } })
  group({ settings: { maxLength: 3, overflow: 'reject' } })
  const { consumer } = client.consume('s.g', 2)
  for (const round of upTo(150)) {
    // The retention overtakes some feeds on their way.
    const feed = nextFeed(2)
    if (round < 60)
      publish(
        Array(round % 7)
          .fill(300)
          .concat(300),
      )
    if (feed !== undefined) world.apply(feed)
    const { delivered, unsettled } = stats()
    client.settle(consumer, delivered - unsettled + 1, unsettled)
    const { group, delivered: read } = stats()
    expect(read + group!.lag + group!.missed).toBe(held().next)
  }
  expect(stats().group).toMatchObject({ lag: 0, missed: expect.toSatisfy((missed: number) => missed > 30) })
})

describe('the work of one entry', () => {
  const most = constants.REFILL_WORK_PER_ENTRY_MAX + constants.REFILL_WORK_MAX + limits.patternsPerGroupMax + 1
  const match = upTo(limits.patternsPerGroupMax).map((i) => `rare.${i}`)

  it('is bounded for a filter that matches almost nothing, and a receive waits until the tail is searched', () => {
    const { world, client, group } = groupScene({ world: new World() })
    group({ match })
    client.publish(...upTo(3_000).map((i) => `t.${i % 2}`), 'rare.0')
    let { consumer, effects } = client.receive('s.g', 5, 0)
    let entries = 1
    for (; receivedOf(effects).length === 0 && entries < 100; entries++) {
      expect(world.machine.lastWork!.refills).toBeLessThanOrEqual(most)
      expect(world.machine.nextTimerMs()).toBeLessThanOrEqual(world.timeMs)
      effects = world.advance(0)
    }
    expect(receivedOf(effects)).toEqual([[consumer, 1]])
    expect(entries).toBeGreaterThan(4)
  })

  it('goes to the groups in turn', () => {
    const { world, client, declaring, stats } = groupScene({ world: new World() })
    const queues = upTo(20).map((i) => `s.${i}`)
    world.apply(...queues.map((queue) => client.controlFrame(declaring({ queue, match }))))
    client.publish(...upTo(3_000).map((i) => `t.${i % 2}`))
    const consuming = { type: 'consume', prefetch: 1, visibilityTimeoutMs: 1_000 } as const
    world.apply(...[...queues, 's.g'].map((queue) => client.controlFrame({ ...consuming, queue })))
    for (const _ of upTo(2)) {
      client.publish('t.0')
      expect(world.machine.lastWork!.refills).toBeLessThanOrEqual(most)
    }
    expect(queues.filter((queue) => stats(queue).group!.offsets[0] === 0)).toEqual([])
    expect(stats().unsettled).toBe(1)
  })

  /** The stream `s` gets all partitions that there may be, and 200 groups with a consumer each. */
  function wideScene() {
    const made = groupScene({ world: new World() })
    const { world, client, declaring } = made
    made.declare('s', {}, limits.partitionsMax)
    const queues = upTo(200).map((i) => `s.${i}`)
    for (const some of [queues.slice(0, 100), queues.slice(100)]) {
      world.apply(...some.map((queue) => client.controlFrame(declaring({ queue }))))
    }
    const consuming = { type: 'consume', prefetch: 100, visibilityTimeoutMs: 60_000 } as const
    world.apply(...queues.map((queue) => client.controlFrame({ ...consuming, queue })))
    return made
  }

  it('counts the partitions that are scanned, also for groups that find nothing', () => {
    const { world, client } = wideScene()
    expect(world.machine.lastWork!.refills).toBeGreaterThanOrEqual(constants.REFILL_WORK_PER_ENTRY_MAX)
    expect(world.machine.lastWork!.refills).toBeLessThanOrEqual(most)
    const first = messagesOf(client.publish('t'))
    expect(first.length).toBeLessThan(100)
    expect(first.length + messagesOf(world.finish().effects).length).toBe(200)
  })

  it('leaves groups for later without delaying the receives of others', () => {
    const { world, client, configure } = wideScene()
    configure('q', {})
    const { consumer } = client.receive('q', 1, 10)
    world.timeMs += 10
    const effects = client.publish(...upTo(200).map((i) => `t.${i % 2}`))
    expect(receivedOf(effects)).toEqual([[consumer, 0]])
    expect(world.machine.nextTimerMs()).toBeLessThanOrEqual(world.timeMs)
  })

  it('ends only some of many receives that must scan many partitions', () => {
    const { world, client, declare } = groupScene({ world: new World() })
    declare('s', {}, limits.partitionsMax)
    const receiving = { type: 'receive', queue: 's.g', max: 1, waitMs: 0, visibilityTimeoutMs: 1_000 } as const
    const first = receivedOf(world.apply(...upTo(100).map(() => client.controlFrame(receiving))))
    expect(first.length).toBeLessThan(50)
    expect(first.length + receivedOf(world.finish().effects).length).toBe(100)
  })
})

describe('the limits', () => {
  it('A stream has a limited number of groups, and so have all streams', () => {
    const { world, client, declare, declaring, group } = groupScene({ world: new World() })
    const { groupsMax, groupsPerStreamMax } = limits
    const fill = (stream: string) => {
      declare(stream)
      const commands = upTo(groupsPerStreamMax - 1).map((i) => declaring({ stream, queue: `${stream}.${i}` }))
      world.apply(
        ...[...commands, declaring({ stream, queue: `${stream}.g` })].map((each) => client.controlFrame(each)),
      )
    }
    fill('s')
    expect(group({ queue: 's.more' })).toMatchObject([
      { outcome: { message: "the stream 's' has 1000 groups already" } },
    ])
    for (const i of upTo(groupsMax / groupsPerStreamMax - 1)) fill(`other${i}`)
    declare('last')
    const last = () => codeOf(group({ stream: 'last', queue: 'last.g' }))
    expect([last(), codeOf(group({ match: ['t'] }))]).toEqual(['LimitExceeded', 'ok'])
    client.control({ type: 'deleteQueue', queue: 's.g' })
    expect(last()).toBe('ok')
  })

  it.each([
    { match: upTo(limits.patternsPerGroupMax + 1).map((i) => `t.${i}`) },
    { match: [7] },
    { match: 't' },
    { start: 'last' },
    { start: null },
    { settings: 7 },
    { settings: { partitions: 2 } },
    { queue: 7 },
  ])('A declaration with a wrong field makes no group: %#', (fields) => {
    const { world, group } = groupScene()
    expect(codeOf(group({ queue: 's.new', ...(fields as GroupFields) }))).toBe('Validation')
    expect(world.machine.queues.stats('s.new')).toBeUndefined()
  })

  it.each([
    ['messages', 8_000, 2, 14, constants.GROUP_MESSAGES_MAX],
    ['bytes', 1, 2 ** 20, 70, constants.GROUP_BYTES_MAX / 2 ** 20],
  ])('A blocked key fills a group only up to its limit of %s', (_, count, bytes, batches, ready) => {
    const { world, client, publish, stats, nextFeed } = groupScene({ world: new World() })
    const { consumer } = client.consume('s.g')
    for (const _ of upTo(batches)) {
      expect(codeOf(publish(Array(count).fill(bytes), { key: 'k' }))).toBe('none')
      world.entries.fill(new Uint8Array(0))
    }
    expect(takenOf(stats())).toBe(ready)
    expect(stats()).toMatchObject({ unsettled: 1, group: { isBlocked: true, lag: count * batches - 1 } })
    expect(nextFeed()).toBeUndefined()
    expect(messagesOf(client.settle(consumer, 1, 1))).toHaveLength(1)
    expect(takenOf(stats())).toBe(ready)
  })

  it('A seek ends a limited number of deliveries', () => {
    const { world, client, publish } = groupScene({ world: new World() })
    for (const count of [8_192, 8_192, 1]) publish(small(count))
    const delivered: Effect[] = upTo(3).flatMap(() => [
      ...client.consume('s.g', 8_192).effects,
      ...world.finish().effects,
    ])
    const seek = () => client.control({ type: 'seekGroup', queue: 's.g', start: 'new' })
    expect(messagesOf(delivered)).toHaveLength(constants.SEEK_IN_FLIGHT_MAX + 1)
    expect(codeOf(seek())).toBe('LimitExceeded')
    client.settle(deliveriesOf(delivered)[0]!.consumer, 1, 1)
    expect(typesOf(seek()).filter((type) => type === 'removed')).toHaveLength(constants.SEEK_IN_FLIGHT_MAX)
  })
})

it('A temporary group is a group again when a restarted client takes its name over', () => {
  const { world, client, declaring, publish, stats } = groupScene()
  const command = declaring({ queue: 's.own', settings: { exclusive: true, durable: false } })
  const former = world.open()
  former.control(command)
  former.consume('s.own')
  publish(small(2))
  former.detach()
  world.advance(2_000)
  expect(codeOf(client.control({ ...command, start: 'new' }))).toBe('ok')
  expect(stats('s.own').group).toMatchObject({ stream: 's', offsets: [2] })
})
