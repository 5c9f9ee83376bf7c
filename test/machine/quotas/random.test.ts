// @needs simulation
/**
 * Random writes of Kafka and Redis by two users whose quotas change. After every entry the invariants recount all
 * usage, and a machine that was restored from a checkpoint must behave alike.
 */

import { expect, it } from 'vitest'
import { frameworksOf } from '../../../node/machine/redis/frameworks/state.ts'
import { heapOf } from '../../../node/machine/redis/resident/drafts.ts'
import { storeOf } from '../../../node/machine/redis/rules/key-names.ts'
import { LATER_QUOTAS, type Quota, quotaNouns } from '../../../wire/model/quotas.ts'
import { fc, runs } from '../../support/property.ts'
import { Consumers } from '../kafka/groups/consumers.ts'
import { ProducerClient } from '../kafka/producers/client.ts'
import { Chooser, withoutUndefined } from '../random/draws.ts'
import { pipelineFrame, pipelineResultOf, RandomRedisClient } from '../redis/client.ts'
import { DEAD_LETTERS } from '../support/scene.ts'
import { quotaScene, refusalsIn } from './scene.ts'

const NAMES = { values: ['u', 'v', 'w'], lists: ['l', 'm', 'q'], streams: ['s', 'x'] }
const STEPS = 80
/** No write may take these above their quota. The others also grow by what a transaction has kept or held back. */
const STRICT: readonly Quota[] = [
  'redisKeys',
  'redisBytes',
  'redisGroups',
  'redisConsumers',
  'redisPendingEntries',
  'producers',
  'committedOffsets',
  'groupMembers',
]

/** The random logs of the reference model reach these. */
const OF_MODEL: readonly Quota[] = [
  'exchanges',
  'bindings',
  'consumers',
  'responders',
  'delayedMessages',
  'scheduleBytes',
  'attributeBytes',
  'redrives',
]
const DRAWN = LATER_QUOTAS.filter((quota) => !OF_MODEL.includes(quota))

function drawQuotas(random: Chooser, drawn: readonly Quota[]) {
  const values = (quota: Quota) =>
    quota === 'diskBytes' ? [5000, 50_000] : quota.endsWith('Bytes') ? [0, 700] : [0, 1, 4]
  return withoutUndefined(
    Object.fromEntries(drawn.map((quota) => [quota, random.maybe(0.8, ...values(quota), null, null, null)])),
  )
}

function run(seed: number, seen: Set<string>, drawn = DRAWN): void {
  const random = new Chooser(seed)
  const { world, client, ann, bob, limit, used, declare } = quotaScene(drawQuotas(random, drawn))
  const { machine } = world
  client.queue('q', 's')
  declare('c', { compacted: true, bind: ['c', 'x'] })
  const kafka = new ProducerClient(
    random,
    machine,
    world.open({ user: 'ann', isLocal: true }).session,
    ['s', 'c', 'd'],
    true,
  )
  const redis = new RandomRedisClient(random, machine, NAMES)
  const consumers = new Consumers(new Chooser(seed), () => machine, ['s', 'c'])
  const { session } = world.open({ user: 'ann', isLocal: true })
  const overrun = () => machine.inspect((state) => frameworksOf(state).overruns.get('ann') ?? 0)
  const keys = () => machine.inspect((state) => storeOf(state)?.compacted?.values ?? 0)
  const hasPopped = () => machine.inspect(({ memory, timeMs }) => memory.hasJustPopped('ann', timeMs))
  for (let step = 0; step < STEPS; step++) {
    if (random.chance(0.1)) limit(drawQuotas(random, drawn), random.oneOf('ann', 'ann', 'bob'))
    world.timeMs += random.maybe(0.1, 40, 2000, 1_000_000) ?? 1
    const [overrunBefore, keysBefore] = [overrun(), keys()]
    const [before, { quotas }] = [machine.users.usage('ann'), machine.users.stored('ann')!]
    const [frames, transaction, sender] = [kafka.draw(), redis.withIds(redis.transaction()), random.oneOf(ann, bob)]
    const pipeline = pipelineFrame(sender, [transaction, redis.residentTransaction()], 300)
    sender.sequence += pipeline.topics.length
    const { command, onOutcome } = consumers.draw()
    const stamp = { session, epoch: session, seen: step, sequence: step + 1 }
    const effects = world.apply(pipeline, ...frames, { kind: 'control', ...stamp, command })
    for (const each of effects) if (each.type === 'outcome' && each.to.session === session) onOutcome(each.outcome.code)
    for (const frame of frames) kafka.learn(frame, effects)
    redis.learn(effects)
    redis.note(transaction, pipelineResultOf(effects)?.results[0] ?? [])
    for (const text of refusalsIn(effects)) seen.add(text.split(';')[0]!.split(' for ')[1]!)
    // The write with which Celery records a popped task may exceed these two, and is then counted (ADR 64).
    // A worker's bookkeeping may exceed them by 7.5 %, and by the memory of those records.
    for (const quota of STRICT) {
      const hasReserve = quota === 'redisKeys' || quota === 'redisBytes'
      // A record in an existing key may need no more memory, and still make its user the key's owner.
      if (hasReserve && (overrun() > overrunBefore || (hasPopped() && keys() <= keysBefore))) continue
      const recorded = quota === 'redisKeys' ? overrunBefore / heapOf('', '') : overrunBefore
      const granted = quotas[quota] ?? Infinity
      const most = hasReserve ? 1.075 * granted + recorded : granted
      expect(used(quota)).toBeLessThanOrEqual(Math.max(before[quota], most))
    }
  }
  // Open transactions time out, and producers are forgotten.
  for (let i = 0; i < 3; i++) world.advance(8 * 86_400_000)
  for (const { stream } of machine.streams.allInfo()) client.control({ type: 'deleteStream', stream })
  for (const queue of machine.queues.names())
    client.control({ type: queue === DEAD_LETTERS ? 'purgeQueue' : 'deleteQueue', queue })
  for (const user of ['ann', 'bob']) expect(LATER_QUOTAS.filter((quota) => used(quota, user) !== 0)).toEqual([])
}

// Each seed is a test of its own, so that a slow machine does not reach the timeout.
const seen = new Set<string>()
const seeds = await fc.sample(fc.noBias(fc.nat()), { numRuns: runs(30) })

it.for(seeds)('usage stays exact and within the quotas, and returns to zero (seed %i)', { timeout: 120_000 }, (seed) =>
  run(seed, seen),
)

it('the runs reach every quota of Kafka and Redis', () => {
  const missing = () => DRAWN.filter((quota) => !seen.has(quotaNouns[quota]))
  // One quota alone is reached sooner, since no other refuses the writes that lead to it.
  for (let seed = 0; seed < 40 && missing().length > 0; seed++) run(seed, seen, missing().slice(0, 1))
  expect(missing()).toEqual([])
}, 300_000)
