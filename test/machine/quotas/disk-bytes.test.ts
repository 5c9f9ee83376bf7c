/** The quota `diskBytes`. Unless a test says otherwise, the machine is restored from a checkpoint after every entry. */
import { describe, expect, it } from 'vitest'
import { UserTally } from '../../../node/machine/base/tally.ts'
import { PartitionUsage } from '../../../node/machine/stream/usage.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import { DELETION } from '../kafka/producers/client.ts'
import { scene } from '../support/scene.ts'
import { codeOf } from '../support/world.ts'
import { quotaScene, refusalsIn, SIZE, USAGE } from './scene.ts'

/** Ann may have three messages. */
function diskScene() {
  const made = quotaScene({ diskBytes: 3 * USAGE })
  made.configure('q', { deadLetter: false })
  return made
}

type Scene = ReturnType<typeof diskScene>

describe('messages in queues', () => {
  it.each<[string, MessageAttributes]>([
    ['plain', {}],
    ['delayed', { delayMs: 500 }],
    ['scheduled', { deliverAtMs: 1_700_000_900_000 }],
    ['with a priority', { priority: 7 }],
    ['with a key', { key: 'k' }],
    ['with a TTL', { ttlMs: 60_000 }],
  ])('count when they are %s, are refused at the quota, and are released by a purge', (_, attributes) => {
    const { publish, used, bob, world, ann } = diskScene()
    expect([publish('#q', 5, attributes), used()]).toEqual([2, 3 * USAGE])
    expect(publish('#q', 5, attributes, bob)).toBe(0)
    world.advance(600)
    expect([used(), used('diskBytes', 'bob')]).toEqual([3 * USAGE, 0])
    ann.control({ type: 'purgeQueue', queue: 'q' })
    expect([used(), publish('#q', 3, attributes)]).toEqual([0, 0])
  })

  it.each<[string, (made: Scene) => unknown]>([
    ['acknowledged', ({ ann }) => ann.settle(ann.consume('q').consumer, 1, 3)],
    ['rejected without a dead-letter queue', ({ ann }) => ann.settle(ann.consume('q').consumer, 1, 3, 'rejected')],
    ['deleted with their queue', ({ ann }) => [ann.consume('q', 1), ann.control({ type: 'deleteQueue', queue: 'q' })]],
    ['expired', ({ configure, world }) => [configure('q', { ttlMs: 5 }), world.advance(10)]],
    ['dropped by an overflow', ({ configure }) => configure('q', { maxLength: 0, overflow: 'drop-oldest' })],
    ['popped by Redis', ({ redis, ann }) => redis(ann, { type: 'pop', name: 'q', end: 'left', max: 3 })],
  ])('stop counting when they are %s', (_, remove) => {
    const made = diskScene()
    made.publish('#q', 3)
    remove(made)
    made.world.finish()
    expect(made.used()).toBe(0)
  })

  it('count while in flight, as dead letters and after a move, none of which the quota refuses', () => {
    const { publish, used, ann, configure, limit, world, ready } = diskScene()
    configure('dead')
    configure('work', { deadLetter: 'dead' })
    publish('#work', 3)
    limit({ diskBytes: 0 })
    const { consumer } = ann.consume('work')
    ann.control({ type: 'purgeQueue', queue: 'work' })
    expect(used()).toBe(3 * USAGE)
    ann.settle(consumer, 1, 3, 'rejected')
    expect([ready('dead'), used()]).toEqual([[3], 3 * USAGE])
    ann.control({ type: 'move', queue: 'dead', to: 'q' })
    world.finish()
    expect([ready('q'), used()]).toEqual([[3], 3 * USAGE])
  })

  it('count once for each queue and stream, and not at all if they reach none', () => {
    const { publish, used, client } = diskScene()
    client.queue('other', 's')
    expect([publish('s', 2), used(), publish('nowhere', 9)]).toEqual([1, 2 * USAGE, 0])
  })

  it('count with their own sizes, also within one frame', () => {
    const { used, ann, world } = diskScene()
    world.apply({ ...ann.publishFrame('#q', '#q'), sizes: [2, 136] })
    ann.settle(ann.consume('q', 1).consumer, 1, 1)
    expect(used()).toBe(200)
  })

  it('do not count if they came before the quota', () => {
    const { publish, used, limit } = diskScene()
    limit({ diskBytes: null })
    publish('#q', 5)
    limit({ diskBytes: USAGE })
    expect([used(), publish('#q', 2)]).toEqual([0, 1])
  })

  it('of a transaction are refused together', () => {
    const { used, ann, world } = diskScene()
    const frame = { ...ann.publishFrame('#q', '#q', '#q', '#q'), sizes: Array<number>(4).fill(SIZE), acks: [] }
    expect(refusalsIn(world.apply(frame))).toEqual([
      "message 4 of the transaction: the user 'ann' would exceed its quota of 300 for bytes on disk; 'meshmq usage' or client.usage() shows where they are",
    ])
    expect(used()).toBe(0)
  })
})

describe('messages in streams', () => {
  it.each<[string, (made: Scene) => unknown]>([
    ['a trim', ({ ann }) => ann.control({ type: 'trimStream', stream: 's', partition: 0 })],
    ['XTRIM', ({ ann, redis }) => redis(ann, { type: 'trim', name: 's', length: 0 })],
    ['the deletion of the stream', ({ ann }) => ann.control({ type: 'deleteStream', stream: 's' })],
    [
      'age',
      ({ ann, world }) => [
        ann.control({ type: 'setRetention', stream: 's', retention: { ageMs: 5 } }),
        world.advance(2000),
      ],
    ],
    [
      'later messages',
      ({ ann, bob, publish }) => [
        ann.control({ type: 'setRetention', stream: 's', retention: { count: 1 } }),
        publish('s', 1, {}, bob),
      ],
    ],
  ])('count for all protocols, until they are removed by %s', (_, remove) => {
    const made = diskScene()
    const { publish, send, redis, ann, used } = made
    const writeEach = () => [
      publish('s'),
      send(1, { from: ann, size: SIZE }),
      redis(ann, { type: 'append', name: 's', count: 1, creates: true }),
    ]
    writeEach()
    expect(writeEach()).toEqual([1, 'LimitExceeded', expect.stringContaining('bytes on disk')])
    expect(used()).toBe(3 * USAGE)
    remove(made)
    expect(used()).toBe(0)
  })

  it('count while they are delayed', () => {
    const { publish, used, world, ann } = diskScene()
    expect([publish('s', 1, { delayMs: 5 }), publish('s', 3, { delayMs: 500 })]).toEqual([0, 1])
    world.advance(10)
    expect(used()).toBe(3 * USAGE)
    ann.control({ type: 'deleteStream', stream: 's' })
    expect(used()).toBe(0)
  })

  it('count as a stored batch with the size of the batch', () => {
    const { send, used, ann } = diskScene()
    expect([send(50, { from: ann, size: SIZE, decodedBytes: 9000 }), used()]).toEqual([0, USAGE])
  })

  it.each([true, false])('count while a transaction holds them back from a queue (commit: %s)', (commit) => {
    const { transactional, used, ann, client, world } = diskScene()
    client.queue('other', 's')
    const producer = transactional('a', 60_000, ann)
    producer.send(1, { size: SIZE })
    ann.control({ type: 'trimStream', stream: 's', partition: 0 })
    expect(used()).toBe(USAGE)
    producer.end(commit)
    world.finish()
    expect(used()).toBe(commit ? USAGE : 0)
  })

  it("count toward a group's creator while the group has them, who cannot go on copying them by moves", () => {
    const { publish, used, ann, bob, world, ready } = diskScene()
    publish('s', 5, {}, bob)
    ann.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    const move = () => codeOf(ann.control({ type: 'move', queue: 's.g', to: 'q', unread: true }))
    expect(move()).toBe('ok')
    world.finish()
    expect([ready('q'), used(), move()]).toEqual([[5], 5 * USAGE, 'LimitExceeded'])
    publish('s', 1, {}, bob)
    ann.consume('s.g')
    expect(used()).toBe(6 * USAGE)
  })

  it('are summed in few spans, which exceed the kept messages by at most 1/64 of the peak', () => {
    const total = new UserTally()
    const usage = new PartitionUsage(total)
    for (let end = 1; end <= 200_000; end++) usage.add(end % 2 === 0 ? 'ann' : 'bob', end, USAGE)
    for (const { ends } of usage.quotaOwners) expect(ends.length).toBeLessThan(700)
    for (let first = 0; first < 200_000; first += 7002) {
      usage.releaseBelow(first)
      const excess = total.of('ann') - ((200_000 - first) / 2) * USAGE
      expect(excess >= 0 && excess <= (100_000 * USAGE) / 64).toBe(true)
    }
    usage.releaseBelow(200_000)
    expect([total.size, [...usage.quotaOwners]]).toEqual([0, []])
  })
})

it('values count for their last writer, who can overwrite and delete them at the quota', () => {
  const { publish, used, declare, bob, ann, world } = diskScene()
  declare('k', { latest: true, bind: [] })
  const put = (key: string, more: MessageAttributes = {}, from = ann) =>
    publish(storeDestination('k'), 1, { stream: 'k', key, ...more }, from, SIZE - 1)
  expect([put('a'), put('b'), put('c', { ttlMs: 50 }), put('d'), put('a'), used()]).toEqual([0, 0, 0, 1, 0, 3 * USAGE])
  expect([put('a', { keyWrite: DELETION }), put('b', {}, bob), used()]).toEqual([0, 0, USAGE])
  world.advance(60)
  expect(used()).toBe(0)
})

it('machine version 5 rejects the later quotas in the words of its release', () => {
  const effects = scene(undefined, 5).client.control({ type: 'setUser', user: 'ann', quotas: { diskBytes: 1 } })
  expect(effects.find((each) => each.type === 'outcome')!.outcome.message).toBe(
    'there is no such quota; there are queues, dedupIds, connections, schedules, keys, storeBytes, partitions',
  )
})
