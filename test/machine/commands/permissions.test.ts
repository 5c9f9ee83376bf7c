/** The rules about users that machine version 5 has changed. A twin is restored from a checkpoint after each entry. */
import { describe, expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { publishAttributed } from '../support/attributed.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf, resultOf } from '../support/world.ts'

const HASH = `$scrypt$ln=14,r=8,p=5$${'s'.repeat(22)}$${'h'.repeat(43)}`
const COMMON = 'meshmq.dead-letters'
const OWN = ['a.#']

function scene(version = MACHINE_VERSION) {
  const world = new MirroredWorld()
  world.raise(version)
  const root = world.open()
  const change = (fields: Omit<Extract<ControlCommand, { type: 'setUser' }>, 'type' | 'user'>) =>
    root.control({ type: 'setUser', user: 'a', ...fields })
  change({ rights: { queues: OWN, publish: OWN, subscribe: OWN } })
  root.queue('b.q', 'b.#')
  const a = world.open({ user: 'a' })
  a.queue('a.q', 'a.#')
  const ready = (queue: string) => world.machine.queues.stats(queue)!.ready
  return { world, root, a, change, ready, code: (command: ControlCommand) => codeOf(a.control(command)) }
}

const via = (exchange: string, ...keys: string[]) => exchangeDestination({ exchange, keys })

describe('a message that exchanges pass on to topics', () => {
  function bridged(version?: number) {
    const all = scene(version)
    all.a.control({ type: 'declareExchange', exchange: 'a.out', kind: 'direct' })
    all.a.control({ type: 'bindExchange', exchange: 'a.out', toExchange: 'amq.topic', key: 'a.copy' })
    return all
  }

  it('needs the right for each of its keys', () => {
    const { a, ready } = bridged()
    expect(codeOf(a.publish(via('a.out', 'b.orders', 'a.copy')))).toBe('Forbidden')
    expect(codeOf(a.publish(via('a.out', 'a.copy', 'b.orders')))).toBe('Forbidden')
    expect(codeOf(a.publish(via('a.out', 'a.copy', 'a.more')))).toBe('none')
    // This one reaches no topic.
    expect(codeOf(a.publish(via('a.out', 'b.orders')))).toBe('none')
    expect([ready('a.q'), ready('b.q')]).toEqual([1, 0])
  })

  it('needed none in machine version 4', () => {
    const { a, ready } = bridged(4)
    a.publish(via('a.out', 'b.orders', 'a.copy'))
    expect(ready('b.q')).toBe(1)
  })

  it('needs it behind an alternate exchange, and after the right of the binding was taken away', () => {
    const { a, change, ready } = bridged()
    a.control({ type: 'declareExchange', exchange: 'a.first', kind: 'direct', alternate: 'a.out' })
    expect(codeOf(a.publish(via('a.first', 'b.orders', 'a.copy')))).toBe('Forbidden')
    change({ rights: { publish: ['a.out'] } })
    expect(codeOf(a.publish(via('a.out', 'a.copy')))).toBe('Forbidden')
    expect([ready('a.q'), ready('b.q')]).toEqual([0, 0])
  })

  it('carries no unauthorized key as a dead letter, and is not lost', () => {
    const { world, a, ready } = bridged()
    a.control({ type: 'configureQueue', queue: 'a.wait', settings: { ttlMs: 1, deadLetter: { exchange: 'a.out' } } })
    a.control({ type: 'declareExchange', exchange: 'a.in', kind: 'fanout' })
    a.control({ type: 'bindExchange', exchange: 'a.in', queue: 'a.wait', key: '' })
    a.publish(via('a.in', 'b.orders', 'a.copy'), via('a.in', 'a.copy'))
    world.advance(10)
    expect([ready('a.q'), ready('b.q'), ready(COMMON)]).toEqual([1, 0, 1])
  })
})

describe('the right manage', () => {
  const override = (queues: string, deadLetter: unknown) =>
    ({ type: 'overrideSettings', queues, settings: { deadLetter } }) as ControlCommand

  it.each([
    ['b.q', 'a.q'],
    ['#', { topic: 'a.tap' }],
    ['*.q', { exchange: '', key: 'a.q' }],
  ])('does not lead the dead letters of %s to %j', (queues, to) => {
    for (const [version, expected] of [
      [4, 'ok'],
      [5, 'Forbidden'],
    ] as const) {
      const { change, code } = scene(version)
      change({ rights: { manage: true } })
      expect(code(override(queues, to))).toBe(expected)
    }
  })

  it('redirects those of its own queues, and drops those of others', () => {
    const { root, change, code } = scene()
    change({ rights: { manage: true } })
    expect([override('a.in.*', 'a.q'), override('b.q', { drop: true }), override('b.q', false)].map(code)).toEqual([
      'ok',
      'ok',
      'ok',
    ])
    root.control({ type: 'declareQueue', queue: 'a.private', exclusive: true })
    change({ rights: { queues: [...OWN, COMMON] } })
    expect([override('b.q', false), override('a.private', 'a.q')].map(code)).toEqual(['Forbidden', 'Forbidden'])
  })
})

describe('a user without manage', () => {
  function withDeadLetters() {
    const all = scene()
    const { world, root } = all
    root.control({ type: 'overrideSettings', queues: '*.q', settings: { ttlMs: 1 } })
    root.publish('a.x', 'a.x', 'b.x')
    world.advance(10)
    root.control({ type: 'overrideSettings', queues: '*.q', settings: null })
    return all
  }

  it.each([{}, { origin: 'a.q' }, { to: 'a.q' }])('redrives only its own dead letters with %j', (fields) => {
    const { world, code, ready } = withDeadLetters()
    expect(code({ type: 'redrive', queue: COMMON, ...fields })).toBe('ok')
    world.finish()
    expect([ready('a.q'), ready('b.q'), ready(COMMON)]).toEqual([2, 0, 1])
  })

  it('gets nothing else from the queue of dead letters', () => {
    const { root, code } = withDeadLetters()
    const redrive = resultOf(root.control({ type: 'redrive', queue: COMMON, perSecond: 1 })).redrive as number
    const commands: ControlCommand[] = [
      { type: 'redrive', queue: COMMON, origin: 'b.q', to: 'a.q' },
      { type: 'redrive', queue: COMMON, to: 'b.q' },
      { type: 'redrive', queue: 'b.q' },
      { type: 'move', queue: COMMON, to: 'a.q' },
      { type: 'purgeQueue', queue: COMMON },
      { type: 'endRedrive', queue: COMMON, redrive },
    ]
    expect(commands.map(code)).toEqual(commands.map(() => 'Forbidden'))
  })

  it('loses the rest of a redrive with its right, and can end it', () => {
    const { world, a, change, code, ready } = withDeadLetters()
    const redrive = resultOf(a.control({ type: 'redrive', queue: COMMON, perSecond: 1 })).redrive as number
    world.finish()
    change({ denied: { queues: ['a.q'] } })
    world.advance(2_000)
    expect(ready('a.q')).toBe(1)
    expect(code({ type: 'endRedrive', queue: COMMON, redrive })).toBe('ok')
  })

  it('changes its own password, and nothing else', () => {
    const { world, code } = scene()
    const own = { type: 'setUser', user: 'a', password: HASH } as const
    const more = [
      { user: 'b' },
      { password: null },
      { rights: { admin: true } },
      { tokens: { t: '1'.repeat(64) } },
      { denied: { queues: [] } },
      { quotas: { queues: null } },
    ]
    expect(more.map((fields) => code({ ...own, ...fields }))).toEqual(more.map(() => 'Forbidden'))
    expect(code(own)).toBe('ok')
    expect(world.machine.users.stored('a')!.password).toBe(HASH)
    expect(scene(4).code(own)).toBe('Forbidden')
  })
})

it('A denied pattern wins over the rights, and ends what it overlaps', () => {
  const { a, change, code } = scene()
  a.consume('a.q')
  const effects = change({ denied: { queues: ['*.q'], publish: ['a.pay.#'], subscribe: ['#.secret'] } })
  expect(effects.map(({ type }) => type)).toContain('cancelled')
  expect(['a.pay', 'a.pay.x', 'a.other'].map((topic) => codeOf(a.publish(topic)))).toEqual([
    'Forbidden',
    'Forbidden',
    'none',
  ])
  expect(code({ type: 'declareQueue', queue: 'a.r' })).toBe('ok')
  const bind = (pattern: string) => code({ type: 'bind', queue: 'a.r', pattern })
  expect(['a.#', 'a.*', 'a.*.open'].map(bind)).toEqual(['Forbidden', 'Forbidden', 'ok'])
})

describe('a quota', () => {
  it('of queues counts what the user has made, until it is deleted', () => {
    const { root, change, code } = scene()
    change({ quotas: { queues: 2 } })
    root.control({ type: 'declareQueue', queue: 'a.given' })
    expect(code({ type: 'declareQueue', queue: 'sub.1', exclusive: true })).toBe('ok')
    expect(code({ type: 'configureQueue', queue: 'a.more', settings: {} })).toBe('LimitExceeded')
    expect(code({ type: 'declareQueue', queue: 'a.q' })).toBe('ok')
    code({ type: 'deleteQueue', queue: 'sub.1' })
    expect(code({ type: 'declareQueue', queue: 'a.more' })).toBe('ok')
    change({ quotas: { queues: null } })
    expect(code({ type: 'declareQueue', queue: 'a.most' })).toBe('ok')
  })

  it('of dedup ids rejects new ids of this user alone, until old ones expire or their queue is deleted', () => {
    const { world, root, a, change } = scene()
    change({ quotas: { dedupIds: 2 } })
    const send = (to: string, dedupId: string, by = a) =>
      codeOf(publishAttributed(world, by, [to, { dedupId, dedupMs: 5_000 }]))
    expect([send('#a.q', '1'), send('a.x', '2'), send('a.x', '3'), send('a.x', '2'), send('a.x', '3', root)]).toEqual([
      'none',
      'none',
      'LimitExceeded',
      'ok',
      'none',
    ])
    root.control({ type: 'deleteQueue', queue: 'a.q' })
    expect(world.machine.users.usage('a').dedupIds).toBe(1)
    world.advance(6_000)
    expect(world.machine.users.usage('a').dedupIds).toBe(0)
  })

  it('of dedup ids also bounds the length of their destinations', () => {
    const { world, a, change } = scene()
    change({ quotas: { dedupIds: 2 } })
    const keys = Array.from({ length: 20 }, (_, i) => `a.${'k'.repeat(200)}${i}`)
    expect(codeOf(publishAttributed(world, a, [via('amq.topic', ...keys), { dedupId: '1', dedupMs: 1 }]))).toBe(
      'LimitExceeded',
    )
  })

  it('of connections counts attached sessions on all nodes, and lets one move', () => {
    const { world, a, change } = scene()
    change({ quotas: { connections: 1 } })
    expect(() => world.open({ user: 'a', node: 'n2' })).toThrow('not opened')
    expect(a.attach([], { user: 'a', node: 'n2' }).at(-1)).toMatchObject({ type: 'attached' })
    world.node({ type: 'nodeLost', node: 'n2', bootId: 1 })
    world.open({ user: 'a' })
    const message = "the user 'a' would exceed its quota of 1 for connections"
    expect(a.attach([], { user: 'a' })).toMatchObject([{ code: 'LimitExceeded', message }])
  })

  it.each([{ queues: -1 }, { queues: 1.5 }, { queues: '1' }, { bytes: 1 }, []])('cannot be %j', (quotas) => {
    expect(codeOf(scene().change({ quotas: quotas as never }))).toBe('Validation')
  })
})

it('The audit log has removals and rejections, and nothing that changes nothing', () => {
  const { root, a } = scene()
  a.control({ type: 'declareExchange', exchange: 'a.x', kind: 'direct' })
  const binding = { exchange: 'a.x', queue: 'a.q', key: 'k' }
  const commands: ControlCommand[] = [
    { type: 'bindExchange', ...binding },
    { type: 'unbindExchange', ...binding },
    { type: 'unbindExchange', ...binding },
    { type: 'unbind', queue: 'a.q', pattern: 'a.#' },
    { type: 'deleteExchange', exchange: 'a.x' },
    { type: 'configureQueue', queue: 'a.q', settings: {} },
    { type: 'configureQueue', queue: 'b.q', settings: { ttlMs: 1 } },
    { type: 'bind', queue: 'a.q', pattern: 'b.#' },
  ]
  // These names look like those of the queues of subscriptions.
  const byRoot: ControlCommand[] = [
    { type: 'setUser', user: 'sub.admin' },
    { type: 'overrideSettings', queues: 'sub.*', settings: { ttlMs: 1 } },
  ]
  const effects = [...commands.flatMap((each) => a.control(each)), ...byRoot.flatMap((each) => root.control(each))]
  const lines = effects.filter((each) => each.type === 'audited')
  expect(
    lines.map(({ action, subject, detail, code }) => [action, subject, detail, code].filter(Boolean).join(' ')),
  ).toEqual([
    "unbindExchange a.x key 'k' to queue 'a.q'",
    "unbind a.q pattern 'a.#'",
    'deleteExchange a.x',
    'configureQueue b.q Forbidden',
    "bind a.q pattern 'b.#' Forbidden",
    'setUser sub.admin',
    'overrideSettings sub.*',
  ])
})

describe('dead letters', () => {
  it('reach no topic on which the creator of their queue may not publish, though an admin has bound the exchange', () => {
    const { world, root, a, ready } = scene()
    root.control({ type: 'declareExchange', exchange: 'a.out', kind: 'fanout' })
    root.control({ type: 'bindExchange', exchange: 'a.out', toExchange: 'amq.topic', key: '' })
    for (const key of ['b.orders', 'a.orders']) {
      a.control({
        type: 'configureQueue',
        queue: 'a.wait',
        settings: { ttlMs: 1, deadLetter: { exchange: 'a.out', key } },
      })
      a.publish('#a.wait')
      world.advance(1)
    }
    expect(['b.q', 'a.q', COMMON].map(ready)).toEqual([0, 1, 1])
  })

  it.each([
    ['an operator', { manage: true }, 1],
    ['an admin', { manage: true, admin: true }, 2],
  ])('of exclusive queues follow a pattern that %s has set only if it may read them', (_, rights, count) => {
    const { world, root, a, ready } = scene()
    root.control({ type: 'setUser', user: 'op', rights: { queues: ['#'], ...rights } })
    root.control({ type: 'declareQueue', queue: 'tap' })
    world.open({ user: 'op' }).control({ type: 'overrideSettings', queues: 'a.#', settings: { deadLetter: 'tap' } })
    root.control({ type: 'overrideSettings', queues: 'a.#', settings: { ttlMs: 1 } })
    a.control({ type: 'declareQueue', queue: 'a.private', exclusive: true })
    a.publish('#a.private', '#a.q')
    world.advance(1)
    expect(ready('tap')).toBe(count)
  })

  it('of an exclusive queue stay with its user when the queue is gone', () => {
    const { world, root, a, ready } = scene()
    root.control({ type: 'setUser', user: 'other', rights: { queues: OWN } })
    a.control({ type: 'configureQueue', queue: 'a.private', settings: { exclusive: true, ttlMs: 0 } })
    a.publish('#a.private')
    a.control({ type: 'closeSession' })
    const counts = ['other', 'a'].map((user) => {
      world.open({ user }).control({ type: 'redrive', queue: COMMON, origin: 'a.private', to: 'a.q' })
      world.advance(1)
      return ready('a.q')
    })
    expect(counts).toEqual([0, 1])
  })
})
