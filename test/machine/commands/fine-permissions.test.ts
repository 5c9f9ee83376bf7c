/** The rules about `read`, `write` and `configure` that no single call shows. A twin is restored from a checkpoint after each entry. */
import { expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { permissionsText, type UserRights } from '../../../wire/model/permissions/types.ts'
import type { Operation } from '../../../wire/redis/operations.ts'
import { HASHES, VERIFIERS } from '../model/users.ts'
import { pipelineFrame, pipelineResultOf } from '../redis/client.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { type Client, codeOf } from '../support/world.ts'

const COMMON = 'meshmq.dead-letters'

function scene(rights: UserRights, version = 6) {
  const world = new MirroredWorld()
  world.raise(version)
  const root = world.open()
  const change = (fields: Omit<Extract<ControlCommand, { type: 'setUser' }>, 'type' | 'user'>) =>
    codeOf(root.control({ type: 'setUser', user: 'ann', ...fields }))
  change({ rights })
  const ann = world.open({ user: 'ann' })
  /** Runs a Redis transaction, and returns the code of its rejection. */
  const redis = (client: Client, ...operations: Operation[]) => {
    const frame = pipelineFrame(client, [{ operations }])
    client.sequence += frame.topics.length
    const { stop } = pipelineResultOf(world.apply(frame))!
    return stop !== undefined && 'code' in stop ? stop.code : 'ok'
  }
  return { world, root, ann, redis, change, code: (command: ControlCommand) => codeOf(ann.control(command)) }
}

it('machine version 5 rejects the new lists and prefixes, and keeps its error texts', () => {
  const { world, ann, change } = scene({ queues: ['a'] }, 5)
  const changes = [{ rights: { read: ['a'] } }, { rights: { queues: ['a*'] } }, { denied: { write: ['a'] } }]
  const texts = () =>
    JSON.stringify(['countQueue', 'deleteQueue'].map((type) => ann.control({ type, queue: 'b' } as never)))
  expect(changes.map(change)).toEqual(['Validation', 'Validation', 'Validation'])
  expect(texts()).toMatch(/right 'queues' for 'b'.*right 'manage'/)
  world.raise(6)
  expect(texts()).toMatch(/'write' or 'configure' for 'b'.*right 'configure' for 'b'/)
  expect(changes.map(change)).toEqual(['ok', 'ok', 'ok'])
})

it.each([
  [5, ['none', 'ok']],
  [6, ['none', 'Forbidden']],
])('in version %i, a default exchange without publish and a producer id without write get %j', (version, expected) => {
  const { root, ann, change, code } = scene({ queues: ['s'] }, version)
  root.control({ type: 'declareStream', stream: 's', retention: {} })
  const appended = codeOf(ann.publish(exchangeDestination({ exchange: '', keys: ['s'] })))
  change({ rights: { queues: [] } })
  expect([appended, code({ type: 'initProducer', name: 'theirs', timeoutMs: 1000 })]).toEqual(expected)
})

it('write includes publish only for the name of a stream', () => {
  const { root, ann } = scene({ write: ['#'] })
  root.control({ type: 'declareStream', stream: 's', retention: {} })
  root.queue('q', 'q')
  expect(['s', 'q'].map((topic) => codeOf(ann.publish(topic)))).toEqual(['none', 'Forbidden'])
})

it("a declaration by a reader does not replace another protocol's defaults", () => {
  const { world, root, change, code } = scene({ read: ['q'] })
  root.control({
    type: 'configureQueue',
    queue: 'q',
    settings: { ttlMs: 9000 },
    defaults: { protocol: 'sqs', names: ['ttlMs'] },
  })
  const declare = () => [code({ type: 'declareQueue', queue: 'q' }), world.machine.queues.info('q')!.ttlMs]
  expect(declare()).toEqual(['ok', 9000])
  change({ rights: { configure: ['q'] } })
  expect(declare()).toEqual(['ok', undefined])
})

it('dead letters go back to their queue only for a user who may read and write it', () => {
  const { world, root, change, code } = scene({ read: ['q'] })
  root.queue('q', 'q')
  root.control({ type: 'overrideSettings', queues: 'q', settings: { ttlMs: 1 } })
  root.publish('q')
  world.advance(10)
  root.control({ type: 'overrideSettings', queues: 'q', settings: null })
  const redrive = () => {
    code({ type: 'redrive', queue: COMMON })
    world.finish()
    return world.machine.queues.stats('q')!.ready
  }
  expect([code({ type: 'redrive', queue: COMMON, origin: 'q' }), redrive()]).toEqual(['Forbidden', 0])
  change({ rights: { write: ['q'] } })
  expect(redrive()).toBe(1)
})

it('a consumer ends when its user keeps write but loses read', () => {
  const { world, root, change, code } = scene({ queues: ['q'] })
  root.queue('q', 'q')
  code({ type: 'consume', queue: 'q', prefetch: 1, visibilityTimeoutMs: 1000 })
  const consumersAfter = (denied: UserRights) => change({ denied }) && world.machine.queues.stats('q')!.consumers
  expect([consumersAfter({ configure: ['q'] }), consumersAfter({ read: ['q'] })]).toEqual([1, 0])
})

it('SCRAM verifiers come with their password, and go with it', () => {
  const { world, change } = scene({})
  const changes = [
    { scram: VERIFIERS },
    { password: HASHES[0]!, scram: VERIFIERS },
    { rights: { observe: true } },
    { password: HASHES[1]! },
  ]
  expect(changes.map((each) => [change(each), world.machine.users.stored('ann')!.scram])).toEqual([
    ['Validation', ''],
    ['ok', VERIFIERS],
    ['ok', VERIFIERS],
    ['ok', ''],
  ])
})

it('a conditional change of permissions fails after another change', () => {
  const { change } = scene({ read: ['a'] })
  const ifPermissions = permissionsText({ rights: { read: ['a'] } })
  expect(['b', 'c'].map((name) => change({ rights: { read: [name] }, ifPermissions }))).toEqual(['ok', 'Conflict'])
})

it('a reader destroys only the Redis groups that it has created since machine version 6', () => {
  const { world, ann, change, redis } = scene({ queues: ['s'] }, 5)
  const create = (group: string) => redis(ann, { type: 'createGroup', name: 's', group, creates: true })
  create('old')
  world.raise(6)
  change({ rights: { queues: [], read: ['s'] } })
  create('new')
  expect(['old', 'new'].map((group) => redis(ann, { type: 'deleteGroup', name: 's', group }))).toEqual([
    'Forbidden',
    'ok',
  ])
})

it('a writer cannot delete a list that its own transaction fills, nor learn of a key by a condition', () => {
  const { world, ann, redis } = scene({ write: ['k'] })
  const [push, del] = [
    { type: 'push', name: 'k', end: 'left', count: 1 },
    { type: 'delete', name: 'k' },
  ] as const
  expect([redis(ann, del), redis(ann, push, del)]).toEqual(['ok', 'Forbidden'])
  const probe = pipelineFrame(ann, [{ operations: [del], conditions: [{ name: 'secret', kinds: ['value'] }] }])
  expect(pipelineResultOf(world.apply(probe))!.stop).toMatchObject({ code: 'Forbidden' })
})

it("a writer's XADD keeps the default retention of a Kafka topic", () => {
  const { world, root, ann, change, redis } = scene({ write: ['s'] })
  root.control({
    type: 'declareStream',
    stream: 's',
    retention: { ageMs: 9000 },
    defaults: { protocol: 'kafka', names: ['ageMs'] },
  })
  const add = () => [
    redis(ann, { type: 'append', name: 's', count: 1, creates: true }),
    world.machine.streams.metadata('s')!.retention.ageMs,
  ]
  expect(add()).toEqual(['ok', 9000])
  change({ rights: { configure: ['s'] } })
  expect(add()).toEqual(['ok', undefined])
})

it('a denial of new streams also stops XADD from creating one', () => {
  const { root, ann, redis, change } = scene({ queues: ['#'], publish: ['#'] })
  root.control({ type: 'declareStream', stream: 'old', retention: {} })
  change({ denied: { configure: ['#new-stream:#'] } })
  const codes = ['old', 'new'].map((name) => redis(ann, { type: 'append', name, count: 1, creates: true }))
  expect(codes).toEqual(['ok', 'Forbidden'])
})
