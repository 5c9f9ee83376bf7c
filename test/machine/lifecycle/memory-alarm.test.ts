/** What the memory alarm refuses, what it lets pass, and what it slows down. */
import { describe, expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import { type Operation, VALUE_STORE } from '../../../wire/redis/operations.ts'
import { pipelineFrame, pipelineResultOf } from '../redis/client.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { Client, codeOf, World } from '../support/world.ts'

function alarmScene(world?: World, version?: number) {
  const made = scene(world, version)
  const { client, configure } = made
  configure('q')
  const stats = (queue = 'q') => made.world.machine.queues.stats(queue)!
  return {
    ...made,
    stats,
    report: (level: MemoryLevel, node = 'n1') => made.world.node({ type: 'memoryMeasured', node, bootId: 1, level }),
    fill: (count: number, queue = 'q') => client.publish(...new Array<string>(count).fill(`#${queue}`)),
    /** Whether the command is accepted. Any other rejection than the alarm's fails the test. */
    passes(command: ControlCommand): boolean {
      const outcome = client.control(command).find((effect) => effect.type === 'outcome')!.outcome
      expect([undefined, 'DiskFull']).toContain(outcome.code)
      return outcome.code === undefined
    },
  }
}

describe('The level', () => {
  it('is the highest of all nodes that are not lost', () => {
    const { world, report } = alarmScene()
    world.node({ type: 'nodeStarted', node: 'n2', bootId: 1 })
    const steps = [
      () => report('high'),
      () => report('critical', 'n2'),
      () => report('none', 'n3'),
      () => world.node({ type: 'nodeLost', node: 'n2', bootId: 1 }),
      () => world.node({ type: 'memoryMeasured', node: 'n1', bootId: 7, level: 'none' }),
      () => report('none'),
    ]
    const levels = steps.map((step) => step() && world.machine.memory.level)
    expect(levels).toEqual(['high', 'critical', 'critical', 'high', 'high', 'none'])
  })

  it('stays none before machine version 7, and in a restored cluster', () => {
    const old = alarmScene(new World(), 6)
    old.report('high')
    const { world, report } = alarmScene(new World())
    report('critical')
    world.machine.leaveCluster(2 ** 30)
    expect([old.world.machine.memory.level, world.machine.memory.level]).toEqual(['none', 'none'])
  })
})

describe('Under the alarm', () => {
  it('a publish is refused, unless its transaction acknowledges', () => {
    const { world, client, fill, report, stats } = alarmScene()
    fill(1_003)
    const { consumer } = client.consume('q')
    const transact = (delivery: number) => world.apply({ ...client.publishFrame('#q'), acks: [{ consumer, delivery }] })
    report('high')
    expect(codeOf(fill(1))).toBe('DiskFull')
    expect(codeOf(world.apply({ ...client.publishFrame('#q'), acks: [] }))).toBe('DiskFull')
    transact(1)
    expect(stats()).toMatchObject({ published: 1_004, settled: 1 })
    report('critical')
    expect(codeOf(transact(2))).toBe('DiskFull')
    world.apply({ ...client.publishFrame(''), sizes: [0], acks: [{ consumer, delivery: 2 }] })
    expect(stats()).toMatchObject({ published: 1_004, settled: 2 })
  })

  it('a worker can pass its jobs on to a queue whose consumers keep up', () => {
    const { client, configure, fill, report, stats } = alarmScene()
    for (const queue of ['next', 'unread']) configure(queue)
    configure('with-results', { results: { ttlMs: 60_000 } })
    for (const queue of ['next', 'with-results']) client.consume(queue)
    report('high')
    const codes = () => ['next', 'unread', 'with-results'].map((queue) => codeOf(fill(1, queue)))
    expect(codes()).toEqual(['none', 'DiskFull', 'DiskFull'])
    expect([codeOf(client.publish('#unread', '#next')), stats('next').published]).toEqual(['DiskFull', 2])
    report('critical')
    expect(codeOf(fill(1, 'next'))).toBe('DiskFull')
    report('high')
    expect([codeOf(fill(998, 'next')), codeOf(fill(1, 'next'))]).toEqual(['none', 'DiskFull'])
  })

  it('an operator can restrict a user and set a cap at the critical level', () => {
    const { passes, report } = alarmScene()
    const user = (name: string, denied = {}) => passes({ type: 'setUser', user: name, rights: { read: ['#'] }, denied })
    const policy = (operator: boolean) =>
      passes({ type: 'setPolicy', policy: 'cap', pattern: '.*', definition: { 'max-length': 5 }, operator })
    user('app')
    report('critical')
    expect([user('app', { read: ['pay'] }), user('new'), policy(true), policy(false)]).toEqual([
      true,
      false,
      true,
      false,
    ])
  })

  it('the publishes that the AMQP adapter has already read are accepted', () => {
    const { world, report, stats } = alarmScene()
    const options = { nonce: 99, connection: 1, name: '', leaseMs: 60_000, detachGraceMs: 0, isLocal: true }
    const [opened] = world.node({ type: 'openSession', node: 'n1', bootId: 1, protocol: 'amqp', ...options })
    const adapter = new Client(world, opened as never)
    report('high')
    world.advance(60_000)
    adapter.publish('#q')
    report('critical')
    adapter.publish('#q')
    world.advance(5_000)
    expect([codeOf(adapter.publish('#q')), stats().ready]).toEqual(['DiskFull', 2])
  })

  it.for<[string, ControlCommand, boolean, boolean]>([
    ['an existing queue', { type: 'configureQueue', queue: 'q', settings: { ttlMs: 5000 } }, true, true],
    ['a durable queue', { type: 'configureQueue', queue: 'new', settings: {} }, false, false],
    ['a temporary queue', { type: 'configureQueue', queue: 'new', settings: { durable: false } }, true, false],
    ['an existing binding', { type: 'bind', queue: 'q', pattern: 'old' }, true, true],
    ['a new binding', { type: 'bind', queue: 'q', pattern: 'new' }, false, false],
    ['a stream', { type: 'declareStream', stream: 's', retention: {} }, false, false],
    ['a responder', { type: 'listen', pattern: 'a' }, true, false],
    ['a purge', { type: 'purgeQueue', queue: 'q' }, true, true],
  ])('%s passes the two levels as it should', ([, command, ...expected]) => {
    const passed = (['high', 'critical'] as const).map((level) => {
      const { client, passes, report } = alarmScene(new World())
      client.control({ type: 'bind', queue: 'q', pattern: 'old' })
      report(level)
      return passes(command)
    })
    expect(passed).toEqual(expected)
  })

  it('the critical level admits a few further sessions and consumers', () => {
    const { world, configure, passes, report } = alarmScene(new World())
    configure('other')
    report('critical')
    const consume = () => passes({ type: 'consume', queue: 'q', prefetch: 1, visibilityTimeoutMs: 1000 })
    expect(Array.from({ length: 201 }, consume).indexOf(false)).toBe(200)
    expect(passes({ type: 'consume', queue: 'other', prefetch: 1, visibilityTimeoutMs: 1000 })).toBe(true)
    for (let i = 0; i < 200; i++) world.open()
    expect(() => world.open()).toThrow('not opened')
    report('high')
    world.open()
    expect(consume()).toBe(true)
  })

  it('a consumer gets one message for each that it settles, and a new one has a small window', () => {
    const { client, fill, report, stats } = alarmScene()
    fill(1_500)
    const { consumer } = client.consume('q', 5_000)
    client.control({ type: 'pauseQueue', queue: 'q' })
    fill(2_000)
    report('high')
    client.control({ type: 'resumeQueue', queue: 'q' })
    expect(stats()).toMatchObject({ unsettled: 1_500, ready: 2_000 })
    client.settle(consumer, 1, 7)
    expect(stats()).toMatchObject({ unsettled: 1_500, ready: 1_993 })
    client.consume('q', 5_000)
    expect(stats()).toMatchObject({ unsettled: 2_500, ready: 993 })
    report('none')
    expect(stats().ready).toBe(0)
  })

  it('at the critical level, many consumers have smaller windows than a few', () => {
    const held = [2, 400].map((consumers) => {
      const { client, configure, fill, report, stats } = alarmScene(new World())
      configure('idle')
      fill(3_000)
      for (let i = 1; i < consumers; i++) client.consume('idle')
      report('critical')
      client.consume('q', 5_000)
      return stats().unsettled
    })
    expect(held).toEqual([1_000, 50])
  })

  /** A consumer with a prefetch of 100 rejects two whole windows at the critical level. */
  function failing(settings = {}) {
    const made = alarmScene()
    const { client, configure, fill, report, stats } = made
    configure('q', settings)
    fill(1_000)
    report('critical')
    const { consumer } = client.consume('q')
    let next = 1
    const settleAll = (outcome: 'rejected' | 'accepted') => {
      const { unsettled } = stats()
      client.settle(consumer, next, unsettled, outcome)
      next += unsettled
    }
    for (let i = 0; i < 2; i++) settleAll('rejected')
    return { ...made, settleAll }
  }

  it('a queue whose deliveries fail is throttled, until they are acknowledged again', () => {
    const { world, settleAll, stats } = failing()
    expect([stats(DEAD_LETTERS).ready, stats().unsettled]).toEqual([101, 0])
    for (let i = 0; i < 11; i++) {
      world.advance(100)
      expect(stats().unsettled).toBe(1)
      settleAll('accepted')
    }
    expect(stats().unsettled).toBe(100)
  })

  it('the end of the alarm ends the throttling', () => {
    const { report, stats } = failing()
    report('none')
    expect(stats().unsettled).toBe(100)
  })

  it.for([{ results: { ttlMs: 60_000 } }, { perKey: { rate: { count: 5, perMs: 60_000 } } }])(
    'a queue with %o, whose acknowledged deliveries take memory, is throttled at the critical level',
    (settings) => {
      const { client, configure, fill, report, stats } = alarmScene()
      configure('q', settings)
      fill(50)
      report('critical')
      client.consume('q')
      expect(stats().unsettled).toBe(1)
      report('high')
      expect(stats().unsettled).toBe(50)
    },
  )

  it('rejections that drop their messages are not throttled', () => {
    expect(failing({ deadLetter: { drop: true } }).stats()).toMatchObject({ ready: 700, unsettled: 100 })
  })

  it("a move proceeds at the pace of its target's consumers", () => {
    const { world, client, configure, fill, report, stats } = alarmScene(new World())
    configure('to')
    for (let i = 0; i < 30; i++) fill(100)
    report('high')
    client.control({ type: 'move', queue: 'q', to: 'to' })
    world.advance(1_000)
    expect(stats('to').ready).toBe(1_000)
    expect(stats().redrives).toMatchObject([{ waitsForMemory: true }])
    client.consume('to', 500)
    world.advance(1_000)
    expect(stats().ready).toBe(1_500)
    report('none')
    expect(stats().redrives![0]).not.toHaveProperty('waitsForMemory')
  })

  it('an invalid or forbidden topic keeps its own error', () => {
    const { world, client, report } = alarmScene(new World())
    client.control({ type: 'setUser', user: 'ann', rights: { publish: ['a'] } })
    const ann = world.open({ user: 'ann' })
    report('high')
    expect([client.publish('a..b'), ann.publish('b'), ann.publish('a')].map(codeOf)).toEqual([
      'Validation',
      'Forbidden',
      'DiskFull',
    ])
  })

  it('a group copies few messages that its consumers cannot take', () => {
    const { world, client, report, stats } = alarmScene(new World())
    client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['s'] })
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g', settings: { perKey: { concurrency: 1 } } })
    world.apply({ ...client.publishFrame(...new Array<string>(5_000).fill('s')), attributes: { key: 'k' } })
    const copied = () => world.machine.totals.joined
    report('high')
    client.consume('s.g')
    world.finish()
    expect([stats('s.g').unsettled, copied() <= 1_001]).toEqual([1, true])
    report('none')
    world.finish()
    expect(copied()).toBe(5_000)
  })

  it('a store forgets its deleted keys, whether they were deleted before the alarm or during it', () => {
    const { world, client, report } = alarmScene()
    const names = Array.from({ length: 1_000 }, (_, i) => `key${i}`)
    const apply = (operations: Operation[]) => {
      const frame = pipelineFrame(client, [{ operations }])
      client.sequence += frame.topics.length
      world.apply(frame)
      world.finish()
    }
    const rows = () => world.machine.inspect(({ streams }) => streams.get(VALUE_STORE)!.compacted!.rows.size)
    apply(names.map((name) => ({ type: 'put', name, count: 1 })))
    apply(names.slice(0, 500).map((name) => ({ type: 'delete', name })))
    expect(rows()).toBe(1_500)
    report('high')
    world.finish()
    expect(rows()).toBe(500 + 256)
    apply(names.slice(500).map((name) => ({ type: 'delete', name })))
    expect(rows()).toBe(256)
  })

  it('a Redis client may write only what replaces a value, or what follows a pop', () => {
    const { world, client, report } = alarmScene()
    const passes = (...operations: Operation[]) => {
      const frame = pipelineFrame(client, [{ operations }])
      client.sequence += frame.topics.length
      const { stop } = pipelineResultOf(world.apply(frame))!
      if (stop !== undefined) expect(stop).toMatchObject({ code: 'DiskFull' })
      return stop === undefined
    }
    const put = (name: string): Operation => ({ type: 'put', name, count: 1 })
    const push: Operation = { type: 'push', name: 'tasks', end: 'left', count: 3 }
    const pop = (name = 'tasks'): Operation => ({ type: 'pop', name, end: 'right', max: 1 })
    passes(put('old'), push)
    passes(pop())
    report('high')
    expect(passes(put('unacked'))).toBe(true)
    world.advance(10_000)
    expect([passes(pop('empty')), passes(put('new')), passes(push), passes(put('old'))]).toEqual([
      true,
      false,
      false,
      true,
    ])
    expect(passes({ type: 'put', name: 'result', count: 1, ttlMs: 60_000 })).toBe(true)
    expect([passes(pop(), put('taken')), passes(push)]).toEqual([true, true])
    report('critical')
    expect(passes({ type: 'pop', name: 'tasks', end: 'right', max: 1, to: { name: 'mine', end: 'left' } })).toBe(true)
    // The worker still records its task, but a producer with the same user cannot add to a long list.
    const pushes = [passes({ ...push, count: 1_000 }), passes(push)]
    expect([...pushes, passes(pop()), passes(put('task'))]).toEqual([true, false, true, true])
    const results = (batch: number) => Array.from({ length: 500 }, (_, i) => `result-${batch}-${i}`)
    expect([0, 1, 2, 3, 4].map((batch) => passes(...results(batch).map(put)))).toEqual([true, true, true, true, false])
    passes(...results(0).map((name): Operation => ({ type: 'delete', name })))
    expect(passes(put('next'))).toBe(true)
    world.advance(10_000)
    expect([passes({ type: 'delete', name: 'next' }), passes(put('late'))]).toEqual([true, false])
  })
})
