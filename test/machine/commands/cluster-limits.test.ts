/** The limits that operators set. The machine is restored from a checkpoint after every entry. */

import { describe, expect, it } from 'vitest'
import type { Effect } from '../../../node/machine/index.ts'
import { encodeSection } from '../../../node/redis-keyspace/section.ts'
import { clusterLimits, LIMIT_NAMES, type LimitName } from '../../../wire/model/cluster-limits.ts'
import type { Operation } from '../../../wire/redis/operations.ts'
import { flowFrame } from '../flows/frames.ts'
import { producerScene } from '../kafka/producers/scene.ts'
import { pipelineFrame } from '../redis/client.ts'
import { codeOf } from '../support/world.ts'

function limitScene(version?: number) {
  const made = producerScene({}, undefined, version)
  const { world, client } = made
  return {
    ...made,
    set: (limit: LimitName, value: number | null) => codeOf(client.control({ type: 'setLimit', limit, value })),
    usage: (limit: LimitName) => world.machine.limits().find(({ name }) => name === limit)!,
    redis(...operations: Operation[]) {
      const frame = pipelineFrame(client, [{ operations }])
      client.sequence += frame.topics.length
      return world.apply(frame)
    },
  }
}

type Scene = ReturnType<typeof limitScene>

const store = ({ client }: Scene, i: number) =>
  client.control({ type: 'declareStream', stream: `k${i}`, retention: {}, latest: true, maxKeys: 10, maxBytes: 10 })
const put = ({ redis }: Scene, i: number) => redis({ type: 'put', name: `k${i}`, count: 1 })

function commit({ client }: Scene, i: number) {
  const offsets = [{ stream: 's', partition: 0, offset: 0, metadata: '' }]
  return client.control({ type: 'commitOffsets', group: `g${i}`, member: '', generation: -1, offsets })
}

/** For each limit of an amount: a call that uses more of it. */
const uses: Record<
  Exclude<LimitName, 'transactionMs' | 'redisScriptUnits'>,
  (scene: Scene, i: number) => readonly Effect[]
> = {
  queues: ({ client }, i) => client.control({ type: 'declareQueue', queue: `q${i}` }),
  partitions: ({ declare }, i) => declare(`t${i}`),
  streamBindings: ({ client }, i) => client.control({ type: 'bindStream', stream: 's', pattern: `p${i}` }),
  storeKeys: store,
  storeBytes: store,
  redisKeys: put,
  redisBytes: put,
  redisMemory({ world, client }, i) {
    const commands = [{ database: 0, isResp3: false, args: ['SADD', `k${i}`, 'a'] }]
    const frame = { ...pipelineFrame(client, []), pipeline: encodeSection([{ commands, operations: [] }]) }
    client.sequence++
    return world.apply(frame)
  },
  redisGroups: ({ redis }, i) => redis({ type: 'createGroup', name: 's', group: `g${i}`, creates: false }),
  redisPendingEntries({ redis, send }, i) {
    if (i === 0) redis({ type: 'createGroup', name: 's', group: 'g', creates: false })
    send(1)
    return redis({ type: 'take', name: 's', group: 'g', consumer: 'ann', max: 1, holds: true })
  },
  dedupIds: ({ world, client }, i) =>
    world.apply({ ...client.publishFrame('s'), attributes: [{ dedupId: `d${i}`, dedupMs: 60_000 }] }),
  flowJobs({ world, client }) {
    client.control({ type: 'declareQueue', queue: 'q' })
    return world.apply(flowFrame(client, 'q', ['q']))
  },
  consumerGroups: commit,
  committedOffsets: commit,
  producers: ({ client }) => client.control({ type: 'initProducer' }),
}

const adviceIn = (effects: readonly Effect[]) =>
  /'meshmq limit set (\w+)'/.exec(JSON.stringify(effects, (_, value) => (typeof value === 'bigint' ? 0 : value)))?.[1]

describe.each(Object.entries(uses) as [LimitName, (typeof uses)['queues']][])('The limit %s', (name, use) => {
  it('refuses more with the command that raises it, removes nothing when it is lowered, and can be reset', () => {
    const scene = limitScene()
    const { set, usage } = scene
    const start = usage(name).used
    expect([0, 1].map((i) => adviceIn(use(scene, i)))).toEqual([undefined, undefined])
    const { used, byDefault } = usage(name)
    expect(used).toBeGreaterThan(start)
    for (const limit of [used, 1]) {
      expect(set(name, limit)).toBe('ok')
      expect(adviceIn(use(scene, 2))).toBe(name)
      expect(usage(name)).toMatchObject({ used, limit })
    }
    set(name, null)
    expect(adviceIn(use(scene, 2))).toBeUndefined()
    expect(usage(name).limit).toBe(byDefault)
    expect(usage(name).used).toBeGreaterThan(used)
  })
})

it.for(LIMIT_NAMES)('The limit %s can be set from 1 to its highest value', (name) => {
  const { set } = limitScene()
  const { highest } = clusterLimits[name]
  const codes = [1, highest, 0, 1.5, highest + 1].map((value) => set(name, value))
  expect(codes).toEqual(['ok', 'ok', 'Validation', 'Validation', 'Validation'])
})

it('The limit transactionMs bounds the timeouts of new producers, and its use is the oldest open transaction', () => {
  const { world, client, set, usage, transactional } = limitScene()
  const timeoutMs = 7_200_000
  expect(adviceIn(client.control({ type: 'initProducer', name: 'a', timeoutMs }))).toBe('transactionMs')
  set('transactionMs', timeoutMs)
  const producer = transactional('a', timeoutMs)
  producer.send(1)
  set('transactionMs', 1)
  world.advance(5_000)
  expect(usage('transactionMs').used).toBeCloseTo(5_000, -2)
  expect([producer.end(true), usage('transactionMs').used]).toEqual(['ok', 0])
})

it("A limit on Redis's keys that was set before the first key applies to it", () => {
  const scene = limitScene()
  scene.set('redisKeys', 1)
  expect([0, 1].map((i) => adviceIn(put(scene, i)))).toEqual([undefined, 'redisKeys'])
})

it('A cluster has 10,000 partitions by default, and 1,000 before machine version 6', () => {
  const [now, before] = [limitScene(), limitScene(5)]
  expect([now, before].map(({ usage }) => usage('partitions').limit)).toEqual([10_000, 1_000])
  expect(before.set('partitions', 2_000)).toBe('Validation')
})
