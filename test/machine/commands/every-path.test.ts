/**
 * What a revocation does to the groups, moves and bindings that a user has set up earlier. The paths of all protocols are
 * tested in test/adapters/shared/permissions/paths.test.ts.
 */
import { describe, expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { headersText } from '../../../wire/message/header-text.ts'
import type { DeniedPatterns, UserRights } from '../../../wire/model/permissions/types.ts'
import type { Model } from '../model/model.ts'
import { newSender, senderIn } from '../random/rare-states.ts'
import { applyToBoth } from '../support/beside-model.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { codeOf, resultOf, World } from '../support/world.ts'

const ALL = ['#']

function withAnn(version?: number) {
  const world = new MirroredWorld()
  const all = scene(world, version)
  const permit = (rights: UserRights, denied: DeniedPatterns = {}) =>
    all.client.control({ type: 'setUser', user: 'ann', rights, denied })
  permit({ read: ALL, write: ALL, configure: ALL, publish: ALL, subscribe: ALL })
  all.client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['s'] })
  const ann = world.open({ user: 'ann' })
  const as = (command: ControlCommand) => codeOf(ann.control(command))
  const consume = (queue: string) => as({ type: 'consume', queue, prefetch: 1, visibilityTimeoutMs: 60_000 })
  return { ...all, world, ann, permit, as, consume, stats: (queue: string) => world.machine.queues.stats(queue)! }
}

describe('a group', () => {
  it.each([false, true])(
    'stops delivering to its creator who may no longer read the stream, exclusive: %s',
    (exclusive) => {
      const { as, consume, permit, stats } = withAnn()
      as({ type: 'declareGroup', stream: 's', queue: 's.g', settings: { exclusive } })
      expect(consume('s.g')).toBe('ok')
      permit({ read: ['s.g'] })
      expect([stats('s.g').consumers, consume('s.g')]).toEqual([0, 'Forbidden'])
    },
  )

  it('can be granted alone to another user, until its stream is denied', () => {
    const { client, ann, consume, permit, stats } = withAnn()
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    permit({ read: ['s.g'] })
    expect(consume('s.g')).toBe('ok')
    permit({}, { read: ['#stream:s'] })
    expect(stats('s.g').consumers).toBe(0)
    const refusal = JSON.stringify(
      ann.control({ type: 'receive', queue: 's.g', max: 1, waitMs: 0, visibilityTimeoutMs: 100 }),
    )
    expect(refusal).toContain("'read' for 's', the stream of the group 's.g'")
  })

  it('from before the upgrade needs the stream only if its creator could read it then', () => {
    const { world, client, as, consume, permit } = withAnn(6)
    client.control({ type: 'declareStream', stream: 't', retention: {} })
    for (const stream of ['s', 't']) as({ type: 'declareGroup', stream, queue: `${stream}.g` })
    permit({ read: ['s.g', 't', 't.g'] })
    world.raise(7)
    permit({ read: ['s.g', 't.g'] })
    expect(['s.g', 't.g'].map(consume)).toEqual(['ok', 'Forbidden'])
  })

  it('of a denied stream is not reached by an override for a pattern', () => {
    const { client, configure, as, permit } = withAnn()
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    configure('mine')
    permit({ manage: true }, { read: ['s'] })
    const redirect = (queues: string) => as({ type: 'overrideSettings', queues, settings: { deadLetter: 'mine' } })
    expect(['s.*', 't.*'].map(redirect)).toEqual(['Forbidden', 'ok'])
  })

  it('keeps its dead letters closed after its deletion', () => {
    const { client, as, permit, ready, configure, runTimers, world } = withAnn()
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    client.publish('s')
    client.settle(client.consume('s.g').consumer, 1, 1, 'rejected')
    client.control({ type: 'deleteQueue', queue: 's.g' })
    configure('mine')
    permit({}, { read: ['s'] })
    as({ type: 'redrive', queue: DEAD_LETTERS, to: 'mine' })
    runTimers(world.timeMs + 1000)
    expect(ready(DEAD_LETTERS, 'mine')).toEqual([1, 0])
  })
})

describe('a denied stream that is created later', () => {
  const declareLate = { type: 'declareStream', stream: 'late', retention: {} } as const

  function subscribed(version?: number) {
    const all = withAnn(version)
    all.permit({}, { read: ['late'] })
    all.as({ type: 'declareQueue', queue: 'own', exclusive: true })
    for (const pattern of ['*', 'other']) expect(all.as({ type: 'bind', queue: 'own', pattern })).toBe('ok')
    all.consume('own')
    return all
  }

  it('ends the subscriptions that match its name', () => {
    const { client, stats } = subscribed()
    const effects = client.control(declareLate)
    expect(effects).toContainEqual(
      expect.objectContaining({ type: 'cancelled', reason: expect.stringContaining("whose topic matches '*'") }),
    )
    client.publish('late')
    expect(stats('own')).toMatchObject({ ready: 0, consumers: 0, bindings: ['other'] })
  })

  it('removes a binding from amq.topic that has arguments', () => {
    const { client, as, permit, ready } = withAnn()
    permit({}, { read: ['late'] })
    as({ type: 'declareQueue', queue: 'own', exclusive: true })
    const values = headersText({ a: 1 })
    expect(as({ type: 'bindExchange', exchange: 'amq.topic', queue: 'own', key: '*', arguments: values })).toBe('ok')
    client.publish('late')
    client.control(declareLate)
    client.publish('late')
    expect(ready('own')).toEqual([1])
  })

  it.each([
    ['is a store, whose values are not published', undefined, { latest: true }],
    ['has another name', undefined, { stream: 'open' }],
    ['is created under machine version 6', 6, {}],
  ])('ends nothing if it %s', (_, version, fields) => {
    const { client, stats } = subscribed(version)
    expect(codeOf(client.control({ ...declareLate, ...fields }))).toBe('ok')
    expect(stats('own')).toMatchObject({ consumers: 1, bindings: ['*', 'other'] })
  })

  it('stays bound to a shared queue, which only a denial of subscribe prevents in advance', () => {
    const { client, as, configure, permit, ready } = withAnn()
    for (const name of ['first', 'second']) configure(name)
    permit({}, { read: ['late'] })
    expect(as({ type: 'bind', queue: 'first', pattern: '*' })).toBe('ok')
    permit({}, { subscribe: ['late'] })
    expect(as({ type: 'bind', queue: 'second', pattern: '*' })).toBe('Forbidden')
    client.control(declareLate)
    client.publish('late')
    expect(ready('first', 'second')).toEqual([1, 0])
  })
})

it.each([{ read: ['s'] }, { read: ['#stream:s'] }, { subscribe: ['s'] }])(
  'a user who is denied %j cannot bind to the topic, and reads a shared queue that is bound to it only if the stream is open',
  (denied) => {
    const { client, as, configure, consume, permit, stats } = withAnn()
    client.queue('theirs', 's')
    configure('mine')
    as({ type: 'declareExchange', exchange: 'e', kind: 'fanout' })
    as({ type: 'declareStream', stream: 'copy', retention: {} })
    permit({}, denied)
    for (const pattern of ['s', '*', '#']) {
      const fromTopics = { type: 'bindExchange', exchange: 'amq.topic', key: pattern } as const
      const codes = [
        as({ type: 'bind', queue: 'mine', pattern }),
        as({ type: 'bindStream', stream: 'copy', pattern }),
        as({ type: 'declareStream', stream: 'new', retention: {}, bind: [pattern] }),
        as({ ...fromTopics, queue: 'mine' }),
        as({ ...fromTopics, queue: 'mine', arguments: headersText({ a: 1 }) }),
        as({ ...fromTopics, queue: 'copy' }),
        as({ ...fromTopics, toExchange: 'e' }),
      ]
      expect(codes, pattern).toEqual(codes.map(() => 'Forbidden'))
    }
    expect(consume('theirs')).toBe('read' in denied ? 'Forbidden' : 'ok')
    client.publish('s')
    expect(stats('theirs')).toMatchObject({ unsettled: 'read' in denied ? 0 : 1 })
  },
)

describe('a shared queue that a denied stream feeds', () => {
  const binds = {
    pattern: { type: 'bind', queue: 'q', pattern: '*' },
    arguments: { type: 'bindExchange', exchange: 'amq.topic', queue: 'q', key: '*', arguments: headersText({ a: 1 }) },
    exchange: { type: 'bindExchange', exchange: 'amq.topic', queue: 'q', key: '*' },
  } as const
  const cases = (['pattern', 'arguments', 'exchange'] as const).flatMap((bind) =>
    (['denial', 'binding', 'stream'] as const).map((last) => [bind, last] as const),
  )

  it.each(cases)('ends only the denied consumer and move, bound by %s, if the %s comes last', (bind, last) => {
    const { client, ann, as, configure, consume, permit, stats } = withAnn()
    for (const name of ['q', 'parking']) configure(name)
    client.control({ type: 'bind', queue: 'q', pattern: 'a.b' })
    for (let i = 0; i < 9; i++) client.publish('a.b')
    client.control({ type: 'consume', queue: 'q', prefetch: 1, visibilityTimeoutMs: 60_000 })
    consume('q')
    as({ type: 'move', queue: 'q', to: 'parking', perSecond: 1 })
    const { [last]: lastStep, ...steps } = {
      denial: () => permit({}, { read: ['late'] }),
      binding: () => client.control(binds[bind]),
      stream: () => client.control({ type: 'declareStream', stream: 'late', retention: {} }),
    }
    for (const step of Object.values<() => unknown>(steps)) step()
    expect(stats('q')).toMatchObject({ consumers: 2, redrives: [{ isDone: false }] })
    const reason = expect.stringContaining("for 'q', whose binding '*' matches a denied stream")
    expect(lastStep()).toContainEqual(expect.objectContaining({ type: 'cancelled', reason }))
    expect(stats('q')).toMatchObject({ consumers: 1, redrives: [{ stoppedBy: { reason: 'forbidden' } }] })
    expect(JSON.stringify(ann.control({ type: 'move', queue: 'q', to: 'parking' }))).toEqual(reason)
    expect(consume('q')).toBe('Forbidden')
  })

  it('keeps its messages, and opens again when the user has purged it and removed the binding', () => {
    const { client, as, consume, permit, ready } = withAnn()
    client.queue('q', 's')
    permit({}, { read: ['s'] })
    client.publish('s')
    const unbind = () => as({ type: 'unbind', queue: 'q', pattern: 's' })
    const unbindExchange = as({ type: 'unbindExchange', exchange: 'amq.topic', queue: 'q', key: 's' })
    expect([ready('q'), unbind(), unbindExchange]).toEqual([[1], 'Forbidden', 'Forbidden'])
    expect([as({ type: 'purgeQueue', queue: 'q' }), unbind(), consume('q')]).toEqual(['ok', 'ok', 'ok'])
  })

  it('is closed by the upgrade, also for the dead-letter setting of its creator', () => {
    const { world, client, as, configure, consume, permit, stats } = withAnn(6)
    configure('copies')
    as({ type: 'configureQueue', queue: 'q', settings: { deadLetter: 'copies' } })
    as({ type: 'bind', queue: 'q', pattern: 's' })
    permit({}, { read: ['s'] })
    expect(consume('q')).toBe('ok')
    world.raise(7)
    client.publish('s')
    expect(stats('q')).toMatchObject({
      consumers: 0,
      ready: 1,
      deadLetterRefusal: expect.stringContaining("binding 's'"),
    })
  })
})

describe('a denied stream whose records are passed on', () => {
  const exchange = (name: string, kind = 'fanout', more = {}) =>
    ({ type: 'declareExchange', exchange: name, kind, ...more }) as ControlCommand
  const link = (from: string, toExchange: string, key = '') =>
    ({ type: 'bindExchange', exchange: from, toExchange, key }) as const
  const bind = (from: string, queue: string, key = '') =>
    ({ type: 'bindExchange', exchange: from, queue, key }) as const
  const stream = (name: string, ...patterns: string[]) =>
    ({ type: 'declareStream', stream: name, retention: {}, bind: patterns }) as const
  const group = { type: 'declareGroup', stream: 'copy', queue: 'copy.g' } as const
  const denial: ControlCommand = { type: 'setUser', user: 'ann', rights: {}, denied: { read: ['late'] } }
  const steps: Record<string, ControlCommand> = {
    denial,
    stream: stream('late'),
    'first binding': link('amq.topic', 'a', '*'),
    'middle binding': link('a', 'b', 'late'),
    'alternate exchange': exchange('c', 'direct', { alternate: 'd' }),
    policy: { type: 'setPolicy', policy: 'p', pattern: '^d$', definition: { 'alternate-exchange': 'e' } },
  }

  /** The path is `amq.topic`, `a`, `b`, `c`, `d`, `e`. It lacks the step `missing`. */
  function chain(missing?: string) {
    const all = withAnn()
    const run = (...commands: ControlCommand[]) => {
      for (const each of commands) expect(codeOf(all.client.control(each)), JSON.stringify(each)).toBe('ok')
    }
    for (const name of ['q', 'open']) all.configure(name)
    run(exchange('a', 'direct'), exchange('b', 'headers', { alternate: 'c' }), exchange('d'), exchange('e'))
    run(link('e', 'a'), stream('copy'), group, bind('e', 'q'), bind('e', 'copy'), bind('a', 'open', 'other'))
    all.as({ type: 'declareQueue', queue: 'own', exclusive: true })
    all.as(bind('e', 'own'))
    for (const [name, step] of Object.entries(steps)) if (name !== missing) run(step)
    return { ...all, run }
  }

  it.each(Object.keys(steps))('closes what lies behind exchanges, if the %s comes last', (last) => {
    const { client, run, as, consume, stats, ready } = chain(last)
    const names = ['q', 'copy.g', 'own', 'open']
    expect(names.map(consume)).toEqual(['ok', 'ok', 'ok', 'ok'])
    run(steps[last]!)
    expect(names.map((name) => stats(name).consumers)).toEqual([0, 0, 0, 1])
    client.publish('late')
    expect(ready('q', 'own', 'open')).toEqual([1, 0, 0])
    const codes = [consume('q'), consume('copy.g'), as({ ...group, queue: 'copy.h' }), as(bind('e', 'own'))]
    expect(codes).toEqual(codes.map(() => 'Forbidden'))
    expect(as(bind('a', 'own', 'other'))).toBe('ok')
  })

  it.each([stream('copy', '*'), { type: 'bindStream', stream: 'copy', pattern: '*' } as const])(
    'closes a stream that $type binds to its topic',
    (command) => {
      const { client, run, as, consume, stats } = chain('first binding')
      expect(consume('copy.g')).toBe('ok')
      run(command)
      client.publish('late')
      const unbind = as({ type: 'unbindStream', stream: 'copy', pattern: '*' })
      expect([stats('copy.g').consumers, unbind]).toEqual([0, 'Forbidden'])
    },
  )

  it('has a path that only other users can remove', () => {
    const { client, run, as, consume } = chain()
    client.publish('late')
    const [middle, ...ends] = [link('a', 'b', 'late'), bind('e', 'q'), bind('e', 'copy')].map(
      (each) => ({ ...each, type: 'unbindExchange' }) as const,
    )
    for (const each of [middle!, ...ends, { type: 'deleteExchange', exchange: 'c' } as const])
      expect(as(each)).toBe('Forbidden')
    run(middle!)
    expect(consume('q')).toBe('ok')
  })

  it('stays denied after its deletion, until the queue is purged', () => {
    const { client, run, as, consume } = chain()
    client.publish('late')
    client.queue('empty', 'late')
    run({ type: 'deleteStream', stream: 'late' })
    expect(['q', 'copy.g', 'empty'].map(consume)).toEqual(['Forbidden', 'Forbidden', 'ok'])
    const { consumer } = client.consume('q')
    const purged = () => [as({ type: 'purgeQueue', queue: 'q' }), consume('q')]
    expect(purged()).toEqual(['ok', 'Forbidden'])
    client.settle(consumer, 1, 1, 'accepted')
    expect(purged()).toEqual(['ok', 'ok'])
  })

  it('stays denied when the queue has too many deleted streams to remember', () => {
    const { client, permit, consume } = withAnn()
    client.queue('q', 'x.*')
    client.publish('x.0')
    permit({}, { read: ['x.*'] })
    for (let i = 0; i < 18; i++) {
      client.control(stream(`x.${i}`))
      client.control({ type: 'deleteStream', stream: `x.${i}` })
    }
    permit({}, { read: ['x.0'] })
    expect(consume('q')).toBe('Forbidden')
  })

  it('is assumed to pass all bindings between exchanges if there are too many to search', () => {
    const { world, client, configure } = scene(new World())
    for (const name of ['q', 'open']) configure(name)
    for (const each of [exchange('a'), bind('a', 'q'), bind('amq.fanout', 'open')]) client.control(each)
    for (let i = 0; i < 130; i++) {
      client.control(stream(`x.${i}`))
      client.control(link('amq.topic', 'a', `y.${i}`))
    }
    const closed = (pattern: string) =>
      ['q', 'open'].filter((name) => world.machine.users.deniedFeed({ rights: {}, denied: { read: [pattern] } }, name))
    expect(['x.1', 'x.*'].map(closed)).toEqual([[], ['q']])
  })
})

describe('the upgrade to machine version 7', () => {
  it('ends the consumers and subscriptions that it forbids before they get another message', () => {
    const { world, client, as, configure, consume, permit, stats } = withAnn(6)
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    configure('open')
    permit({}, { read: ['s'] })
    as({ type: 'declareQueue', queue: 'own', exclusive: true })
    as({ type: 'bind', queue: 'own', pattern: '#' })
    const queues = ['s.g', DEAD_LETTERS, 'own', 'open']
    expect(queues.map(consume)).toEqual(['ok', 'ok', 'ok', 'ok'])
    client.consume(DEAD_LETTERS)
    world.raise(7)
    expect(client.publish('s').filter(({ type }) => type === 'deliver')).toEqual([])
    expect(queues.map((queue) => stats(queue).consumers)).toEqual([0, 1, 0, 1])
    expect(stats('own')).toMatchObject({ ready: 0, bindings: [] })
  })

  it('spreads its checks over several entries, also across a checkpoint', () => {
    const { world, client, ann, permit, runTimers, stats } = withAnn(6)
    const streams = Array.from({ length: 200 }, (_, i) => `t${i}`)
    const own = Array.from({ length: 100 }, (_, i) => `own${i}`)
    world.apply(...streams.map((stream) => client.controlFrame({ type: 'declareStream', stream, retention: {} })))
    permit({}, { read: ['s'] })
    world.apply(
      ...own.flatMap((queue) => [
        ann.controlFrame({ type: 'declareQueue', queue, exclusive: true }),
        ann.controlFrame({ type: 'bind', queue, pattern: '*' }),
      ]),
    )
    const bound = () => own.filter((queue) => stats(queue).bindings.length > 0).length
    world.raise(7)
    world.advance(0)
    expect(bound()).toBeGreaterThan(0)
    expect(bound()).toBeLessThan(own.length)
    runTimers(world.timeMs + 1)
    expect(bound()).toBe(0)
  })
})

it.each([
  ['a stream that is created later', [{ at: 1, version: 7 }]],
  ['the upgrade', [6, 7].map((version, i) => ({ at: 1 + 12 * i, version }))],
])('the reference model predicts what %s ends', (_, upgrades) => {
  const consume = (queue: string) => ({ type: 'consume', queue, prefetch: 1, visibilityTimeoutMs: 60_000 }) as const
  function* frames(model: Model) {
    const root = yield* senderIn(model)
    const rights = { queues: ALL, subscribe: ALL }
    yield root.control({ type: 'setUser', user: 'zoe', rights, denied: { read: ['late'] } })
    const zoe = yield* newSender(model, 'zoe')
    for (const durable of [true, false]) {
      const queue = `own-${durable}`
      yield zoe.control({ type: 'declareQueue', queue, durable, exclusive: true })
      yield zoe.control({ type: 'bind', queue, pattern: '*' })
      yield zoe.control({ type: 'bindExchange', exchange: 'amq.topic', queue, key: '#', arguments: '{"a":1}' })
      yield zoe.control(consume(queue))
    }
    yield zoe.control(consume(DEAD_LETTERS))
    yield root.control({ type: 'declareStream', stream: 'late', retention: {} })
  }
  const log = [{ elapsedMs: 1, frames }, ...Array.from({ length: 12 }, () => ({ elapsedMs: 1, frames: () => [] }))]
  const { effects } = applyToBoth(log, undefined, upgrades)
  const cancelled = effects.flat().filter((each) => each.type === 'cancelled' && each.reason.includes("'zoe'"))
  expect(cancelled).toHaveLength(upgrades.length === 1 ? 2 : 3)
})

it('the default dead-letter queue is open to a user with a denial only by its name', () => {
  const { consume, permit } = withAnn()
  permit({}, { read: ['payroll'] })
  expect(consume(DEAD_LETTERS)).toBe('Forbidden')
  permit({ read: ['#', DEAD_LETTERS] })
  expect(consume(DEAD_LETTERS)).toBe('ok')
})

it.each([
  ['from', { read: ['from'] }],
  ['to', { write: ['to'] }],
])('a running move stops when the queue %s is denied', (queue, denied) => {
  const { world, ann, configure, send, permit, ready, stats } = withAnn()
  for (const name of ['from', 'to']) configure(name)
  send('from', {}, {}, {})
  const { redrive } = resultOf(ann.control({ type: 'move', queue: 'from', to: 'to', perSecond: 1 }))
  world.advance(1)
  permit({}, denied)
  for (const ms of [1000, 1000]) world.advance(ms)
  expect(ready('from', 'to')).toEqual([2, 1])
  expect(stats('from').redrives).toMatchObject([{ redrive, isDone: true, stoppedBy: { queue, reason: 'forbidden' } }])
})

it('a denied user still publishes on the topics to which others have bound the denied objects', () => {
  const { world, client, ann, permit, ready } = withAnn()
  client.queue('payroll', 'hired')
  client.control({ type: 'bindStream', stream: 's', pattern: 'hired' })
  permit({}, { queues: ['payroll', 's'] })
  expect([codeOf(ann.publish('hired')), codeOf(ann.publish('s'))]).toEqual(['none', 'Forbidden'])
  expect([...ready('payroll'), world.machine.streams.info('s')!.partitions[0]!.next]).toEqual([1, 1])
})

it("a queue's stats say why its deadLetter is refused", () => {
  const { as, configure, permit, stats } = withAnn()
  configure('theirs')
  as({ type: 'configureQueue', queue: 'jobs', settings: { deadLetter: 'theirs' } })
  expect(stats('jobs').deadLetterRefusal).toBeUndefined()
  permit({ write: [] })
  expect(stats('jobs').deadLetterRefusal).toBe("the user 'ann' lacks the right 'write' for 'theirs'")
})

it('machine version 6 checks none of these paths', () => {
  const { client, ann, as, consume, permit } = withAnn(6)
  client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
  client.queue('q', 'x')
  permit({}, { read: ['s'], write: ['s'] })
  const codes = [consume('s.g'), consume(DEAD_LETTERS), as({ type: 'bind', queue: 'q', pattern: 's' })]
  expect([...codes, codeOf(ann.publish('s'))]).toEqual(['ok', 'ok', 'ok', 'none'])
})
