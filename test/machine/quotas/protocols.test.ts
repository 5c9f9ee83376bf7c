/** The quotas for what Redis and Kafka keep. The machine is restored from a checkpoint after every entry. */
import { describe, expect, it } from 'vitest'
import type { Operation } from '../../../wire/redis/operations.ts'
import { plain } from '../kafka/producers/scene.ts'
import { type Client, codeOf, resultOf, World } from '../support/world.ts'
import { quotaScene, SIZE } from './scene.ts'

const put = (name: string): Operation => ({ type: 'put', name, count: 1 })

describe('Redis', () => {
  it.each([
    ['redisKeys', 2, 'Redis keys'],
    ['redisBytes', 2 * (SIZE + 1), 'bytes of Redis values'],
  ] as const)('%s stops the writer, who can still overwrite and delete', (quota, most, noun) => {
    const { redis, ann, bob, used, world } = quotaScene({ [quota]: most })
    const refusal = `the user 'ann' would exceed its quota of ${most} for ${noun}`
    expect(redis(ann, put('a'), put('b'), put('c'))).toBe(refusal)
    redis(ann, put('a'), put('b'))
    expect([redis(ann, put('a')), redis(bob, put('c')), redis(ann, put('c'))]).toEqual([[{}], [{}], refusal])
    redis(bob, { type: 'expire', name: 'a', ttlMs: 50, when: [] })
    expect(used(quota)).toBe(most)
    redis(ann, { type: 'delete', name: 'b' })
    world.advance(60)
    expect(used(quota)).toBe(0)
  })

  it('redisGroups stops the creator, and redisPendingEntries shortens the reads of its groups', () => {
    const { redis, ann, bob, client, used, publish } = quotaScene({ redisGroups: 1, redisPendingEntries: 2 })
    const create = (from: Client, group: string) =>
      redis(from, { type: 'createGroup', name: 's', group, creates: false })
    const take = (group: string) => redis(ann, { type: 'take', name: 's', group, consumer: 'c', max: 100, holds: true })
    expect([create(ann, 'g'), create(ann, 'h'), create(bob, 'h')]).toEqual([
      [{}],
      expect.stringContaining('1 for Redis groups'),
      [{}],
    ])
    publish('s', 5, {}, bob)
    expect(take('g')).toMatchObject([{ ranges: [{ count: 2 }] }])
    expect(take('g')).toContain('2 for pending entries')
    expect(take('h')).toMatchObject([{ ranges: [{ count: 5 }] }])
    redis(ann, { type: 'deleteConsumer', name: 's', group: 'g', consumer: 'c' })
    expect(take('g')).toMatchObject([{ ranges: [{ offset: 2, count: 2 }] }])
    client.control({ type: 'deleteStream', stream: 's' })
    expect([used('redisGroups'), used('redisPendingEntries')]).toEqual([0, 0])
  })
})

describe('Kafka', () => {
  it('a transaction leaves room for the copies that its commit adds', () => {
    const { client, transactional, ann, used, world } = quotaScene({ diskBytes: 2_000 })
    for (const queue of ['a', 'b', 'c', 'd']) client.queue(queue, 's')
    const producer = transactional('a', 60_000, ann)
    const offsets = Array.from({ length: 8 }, () => producer.send(1, { size: SIZE }))
    producer.end(true)
    world.finish()
    expect(offsets.slice(0, 3)).toEqual([0, 1, 2])
    expect(used()).toBeLessThanOrEqual(2_000)
  })

  it("a batch that each queue stores by its messages' sizes is refused if that is too much work", () => {
    const { client, send, ann, bob } = quotaScene({ diskBytes: 2 ** 40 }, new World())
    for (let i = 0; i < 200; i++) client.queue(`q${i}`, 's')
    expect([ann, bob].map((from) => send(8_000, { from }))).toEqual(['PayloadTooLarge', 0])
  })

  it("producers counts partitions too, and makes room by forgetting only the user's own idle producers", () => {
    const { ann, bob, send, used, world } = quotaScene({ producers: 2 })
    const init = (from: Client) => from.control({ type: 'initProducer' })
    init(bob)
    const [first] = [init(ann), init(ann)].map((effects) => resultOf(effects).producer as number)
    const write = () => send(1, { from: ann, producer: plain(first!, 0) })
    expect([codeOf(init(ann)), write()]).toEqual(['LimitExceeded', 'LimitExceeded'])
    world.advance(15 * 60_000)
    expect([write(), used('producers'), used('producers', 'bob')]).toEqual([0, 2, 1])
  })

  it("committedOffsets counts toward the group's creator, who can still commit again", () => {
    const { ann, declare, used } = quotaScene({ committedOffsets: 1 })
    declare('t')
    const commit = (stream: string) => {
      const offsets = [{ stream, partition: 0, offset: 0, metadata: '' }]
      return codeOf(ann.control({ type: 'commitOffsets', group: 'g', member: '', generation: -1, offsets }))
    }
    expect([commit('s'), commit('t'), commit('s')]).toEqual(['ok', 'LimitExceeded', 'ok'])
    ann.control({ type: 'deleteConsumerGroup', group: 'g' })
    expect(used('committedOffsets')).toBe(0)
  })
})
