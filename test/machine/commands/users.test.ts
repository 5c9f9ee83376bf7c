/** The machine authorizes log frames by the rights of their users. */

import { beforeEach, describe, expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { exchangeDestination, queueDestination } from '../../../wire/model/destination.ts'
import type { UserRights } from '../../../wire/model/permissions/types.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { bytesOf, hexOf, restoredFrom } from '../support/checkpoints.ts'
import { type Client, codeOf, World } from '../support/world.ts'

const PASSWORD = `$scrypt$ln=14,r=8,p=5$${'s'.repeat(22)}$${'h'.repeat(43)}`
const digestOf = (digit: string) => digit.repeat(64)

let world: World
/** Holds a token of the configuration. */
let operator: Client

beforeEach(() => {
  world = new World()
  world.machine.raise(MACHINE_VERSION)
  operator = world.open()
  for (const queue of ['own', 'other']) operator.control({ type: 'declareQueue', queue })
  operator.control({ type: 'declareExchange', exchange: 'x', kind: 'topic' })
})

function setPermissions(user: string, rights: UserRights, by = operator) {
  return by.control({ type: 'setUser', user, rights })
}

const settings = { prefetch: 1, visibilityTimeoutMs: 1000 }

/** Each command with a right that allows it, and a right that does not suffice. */
const cases: readonly (readonly [ControlCommand, enough: UserRights, tooLittle: UserRights])[] = [
  [{ type: 'declareQueue', queue: 'new' }, { queues: ['new'] }, { queues: ['own'], manage: true }],
  [{ type: 'configureQueue', queue: 'own', settings: { maxAttempts: 2 } }, { queues: ['own'] }, { queues: ['other'] }],
  [
    { type: 'configureQueue', queue: 'own', settings: { deadLetter: 'other' } },
    { queues: ['own', 'other'] },
    { queues: ['own'] },
  ],
  [
    { type: 'configureQueue', queue: 'own', settings: { deadLetter: { exchange: 'failed' } } },
    { queues: ['own'], publish: ['failed'] },
    { queues: ['own'] },
  ],
  [
    { type: 'configureQueue', queue: 'own', settings: { deadLetter: { exchange: '', key: 'other' } } },
    { queues: ['own', 'other'] },
    { queues: ['own'], publish: ['#'] },
  ],
  [
    { type: 'configureQueue', queue: 'own', settings: { deadLetter: { topic: 'a.b' } } },
    { queues: ['own'], publish: ['a.*'] },
    { queues: ['#'] },
  ],
  [{ type: 'overrideSettings', queues: 'own', settings: { maxAttempts: 2 } }, { manage: true }, { queues: ['#'] }],
  [
    { type: 'overrideSettings', queues: 'own', settings: { deadLetter: 'other' } },
    { manage: true, queues: ['own', 'other'] },
    { manage: true, queues: ['own'] },
  ],
  [{ type: 'deleteQueue', queue: 'own' }, { manage: true }, { queues: ['#'] }],
  [{ type: 'purgeQueue', queue: 'own' }, { manage: true }, { queues: ['other'] }],
  [{ type: 'purgeQueue', queue: 'own' }, { queues: ['own'] }, { observe: true }],
  [{ type: 'pauseQueue', queue: 'own' }, { manage: true }, { queues: ['#'] }],
  [{ type: 'resumeQueue', queue: 'own' }, { manage: true }, { queues: ['#'] }],
  [{ type: 'redrive', queue: 'own', to: 'other' }, { queues: ['#'] }, { queues: ['own'], manage: true }],
  [{ type: 'redrive', queue: 'own', origin: 'other' }, { queues: ['own', 'other'] }, { queues: ['own'] }],
  [{ type: 'redrive', queue: 'own' }, { queues: ['own'] }, { queues: ['other'], manage: true }],
  [{ type: 'move', queue: 'own', to: 'other' }, { queues: ['own', 'other'] }, { queues: ['other'] }],
  [
    { type: 'bind', queue: 'own', pattern: 'a.*' },
    { queues: ['own'], subscribe: ['a.#'] },
    { queues: ['own'], subscribe: ['a.b'] },
  ],
  [{ type: 'bind', queue: 'own', pattern: 'a.*' }, { queues: ['own'], subscribe: ['#'] }, { subscribe: ['#'] }],
  [{ type: 'unbind', queue: 'own', pattern: 'a.*' }, { queues: ['own'] }, { queues: ['other'] }],
  [{ type: 'consume', queue: 'own', ...settings }, { queues: ['own'] }, { queues: ['other'], subscribe: ['#'] }],
  [{ type: 'receive', queue: 'own', max: 1, waitMs: 0, visibilityTimeoutMs: 1 }, { queues: ['*'] }, { manage: true }],
  [{ type: 'listen', pattern: 'a.#' }, { respond: ['a.#'] }, { respond: ['a.*'], subscribe: ['#'] }],
  [
    { type: 'declareExchange', exchange: 'new', kind: 'direct' },
    { queues: ['new'] },
    { queues: ['own'], manage: true },
  ],
  [
    { type: 'declareExchange', exchange: 'new', kind: 'direct', alternate: 'amq.topic' },
    { queues: ['new'], publish: ['#'] },
    { queues: ['#'], publish: ['a.#'] },
  ],
  [{ type: 'deleteExchange', exchange: 'x' }, { queues: ['x'] }, { queues: ['own'], manage: true }],
  [{ type: 'bindExchange', exchange: 'x', queue: 'own', key: '' }, { queues: ['x', 'own'] }, { queues: ['own'] }],
  [{ type: 'unbindExchange', exchange: 'x', queue: 'own', key: '' }, { queues: ['x', 'own'] }, { queues: ['x'] }],
  [
    { type: 'bindExchange', exchange: 'amq.topic', queue: 'own', key: 'a.*' },
    { queues: ['own'], subscribe: ['a.#'] },
    { queues: ['#'], subscribe: ['a.b'] },
  ],
  [
    { type: 'bindExchange', exchange: 'x', toExchange: 'amq.topic', key: 'a.b' },
    { queues: ['x'], publish: ['a.*'] },
    { queues: ['#'], publish: ['b.*'] },
  ],
  [{ type: 'setUser', user: 'bob' }, { admin: true }, { manage: true }],
  [{ type: 'removeUser', user: 'eve' }, { admin: true }, { manage: true }],
]

describe('a command', () => {
  it.each(cases)('%j needs its right, which may come and go', (command, enough, tooLittle) => {
    setPermissions('eve', {})
    setPermissions('ann', { publish: ['#'] })
    const ann = world.open({ user: 'ann' })
    expect(codeOf(ann.control(command))).toBe('Forbidden')
    setPermissions('ann', { publish: [], ...tooLittle })
    expect(codeOf(ann.control(command))).toBe('Forbidden')
    setPermissions('ann', { queues: [], subscribe: [], respond: [], manage: false, ...enough })
    expect(codeOf(ann.control(command))).toBe('ok')
    expect(world.machine.inspect(brokenInvariants)).toEqual([])
  })
})

describe('a publish', () => {
  it('is authorized topic by topic, in a frame and in a transaction', () => {
    operator.queue('all', '#')
    setPermissions('ann', { publish: ['a.*'], queues: ['own'] })
    const ann = world.open({ user: 'ann' })
    const effects = ann.publish('a.1', 'b.1', 'a.2', queueDestination('own'), queueDestination('other'))
    const refused = effects.flatMap((effect) => (effect.type === 'outcome' ? [effect.outcome] : []))
    expect(refused).toEqual([
      { sequence: 2, code: 'Forbidden', message: "the user 'ann' lacks the right 'publish' for 'b.1'" },
      { sequence: 5, code: 'Forbidden', message: "the user 'ann' lacks the right 'write' for 'other'" },
    ])
    expect(world.machine.queues.stats('all')?.ready).toBe(2)
    expect(world.machine.queues.stats('own')?.ready).toBe(1)
    setPermissions('ann', { publish: ['b.*'] })
    expect(codeOf(ann.publish('b.1'))).toBe('none')
    expect(codeOf(ann.publish('a.1'))).toBe('Forbidden')
    const transaction = { ...ann.publishFrame('b.1', 'a.1'), acks: [] }
    expect(codeOf(world.apply(transaction))).toBe('Forbidden')
    expect(world.machine.queues.stats('all')?.ready).toBe(3)
  })
})

describe('a publish to an exchange', () => {
  it('needs the right for the topic of its name, and to amq.topic for the routing key', () => {
    setPermissions('ann', { publish: ['x', 'a.*'], queues: ['own'] })
    const ann = world.open({ user: 'ann' })
    const codeFor = (exchange: string, ...keys: string[]) =>
      codeOf(ann.publish(exchangeDestination({ exchange, keys })))
    expect([codeFor('x', 'b.1'), codeFor('amq.direct', 'a.1')]).toEqual(['none', 'Forbidden'])
    expect([codeFor('amq.topic', 'a.1'), codeFor('amq.topic', 'a.1', 'b.1')]).toEqual(['none', 'Forbidden'])
    expect([codeFor('', 'own'), codeFor('', 'own', 'other')]).toEqual(['none', 'Forbidden'])
  })
})

describe('an exclusive queue', () => {
  it('loses its bindings to exchanges with the right of its user to them', () => {
    setPermissions('ann', { queues: ['x'], subscribe: ['#'] })
    const ann = world.open({ user: 'ann' })
    const queue = 'sub.x'
    ann.control({ type: 'declareQueue', queue, exclusive: true })
    expect(codeOf(ann.control({ type: 'bindExchange', exchange: 'x', queue, key: '#' }))).toBe('ok')
    ann.consume(queue)
    setPermissions('ann', { queues: ['own'] })
    expect(world.machine.queues.stats(queue)!.boundTo).toBeUndefined()
  })
})

it('An exclusive queue without consumers loses its bindings with the right to subscribe', () => {
  setPermissions('ann', { queues: ['x'], subscribe: ['a', 'b'] })
  const ann = world.open({ user: 'ann' })
  const queue = 'sub.x'
  ann.control({ type: 'declareQueue', queue, exclusive: true })
  for (const pattern of ['a', 'b']) ann.control({ type: 'bind', queue, pattern })
  ann.control({ type: 'bindExchange', exchange: 'x', queue, key: '#' })
  setPermissions('ann', { queues: [], subscribe: ['b'] })
  expect(world.machine.queues.stats(queue)).toMatchObject({ bindings: ['b'] })
  expect(world.machine.queues.stats(queue)!.boundTo).toBeUndefined()
  ann.consume(queue)
  operator.publish('a')
  expect(world.machine.queues.stats(queue)).toMatchObject({ published: 0 })
})

describe('a subscription', () => {
  it('makes an exclusive queue of its own, for which it needs only the right to subscribe', () => {
    setPermissions('ann', { subscribe: ['a.#'] })
    const ann = world.open({ user: 'ann' })
    const queue = 'sub.x'
    expect(codeOf(ann.control({ type: 'declareQueue', queue }))).toBe('Forbidden')
    expect(codeOf(ann.control({ type: 'declareQueue', queue, durable: false, exclusive: true }))).toBe('ok')
    expect(codeOf(ann.control({ type: 'bind', queue, pattern: 'b.#' }))).toBe('Forbidden')
    expect(codeOf(ann.control({ type: 'bind', queue, pattern: 'a.b' }))).toBe('ok')
    const { consumer } = ann.consume(queue)
    const effects = setPermissions('ann', { subscribe: ['a.c'] })
    expect(effects).toContainEqual(
      expect.objectContaining({
        type: 'cancelled',
        consumer,
        reason: expect.stringContaining("'subscribe' for 'a.b'"),
      }),
    )
    expect(world.machine.inspect(brokenInvariants)).toEqual([])
  })

  it('ends without a line in the audit log', () => {
    setPermissions('ann', { subscribe: ['a'] })
    const ann = world.open({ user: 'ann' })
    const queue = 'sub.x'
    ann.queue(queue, 'a', { durable: false, exclusive: true })
    const { consumer } = ann.consume(queue)
    const effects = [...ann.control({ type: 'cancel', consumer }), ...ann.control({ type: 'deleteQueue', queue })]
    expect(codeOf(effects.slice(1))).toBe('NotFound')
    expect(effects.some(({ type }) => type === 'audited')).toBe(false)
    expect(ann.control({ type: 'deleteQueue', queue: 'own' })).toContainEqual(
      expect.objectContaining({
        type: 'audited',
        user: 'ann',
        action: 'deleteQueue',
        subject: 'own',
        code: 'Forbidden',
      }),
    )
  })
})

it('A consumer and a responder end with the right, and others stay', () => {
  setPermissions('ann', { queues: ['own', 'other'], respond: ['r'] })
  const ann = world.open({ user: 'ann' })
  const [lost, kept] = ['own', 'other'].map((queue) => ann.consume(queue).consumer)
  ann.control({ type: 'listen', pattern: 'r' })
  expect(world.machine.sessions.listeners('r')).toHaveLength(1)
  const effects = setPermissions('ann', { queues: ['other'], respond: [] })
  expect(effects.flatMap((effect) => (effect.type === 'cancelled' ? [effect.consumer] : []))).toEqual([lost])
  expect(world.machine.sessions.listeners('r')).toEqual([])
  setPermissions('ann', { respond: ['#'] })
  expect(world.machine.sessions.listeners('r')).toHaveLength(1)
  expect(ann.settle(kept!, 1, 1)).toBeDefined()
  operator.control({ type: 'removeUser', user: 'ann' })
  expect(world.machine.sessions.get(ann.session)?.consumers).toBe(0)
  expect(codeOf(ann.publish('a'))).toBe('Forbidden')
})

describe('a session', () => {
  it('belongs to its user: no other user can attach to it', () => {
    setPermissions('ann', {})
    setPermissions('bob', {})
    const ann = world.open({ user: 'ann' })
    for (const user of ['bob', undefined]) {
      expect(ann.attach([], user === undefined ? {} : { user })).toMatchObject([
        { type: 'attachRefused', code: 'SessionLost' },
      ])
    }
    expect(operator.attach([], { user: 'ann' })).toMatchObject([{ type: 'attachRefused', code: 'SessionLost' }])
    expect(ann.attach([], { user: 'ann' })).toMatchObject([{ type: 'detached' }, { type: 'attached' }])
  })
})

describe('the command setUser', () => {
  const user = 'ann'
  it.each<[unknown, string]>([
    [{ password: 'secret' }, 'Validation'],
    [{ password: PASSWORD.replace('ln=14', 'ln=30') }, 'Validation'],
    [{ tokens: { a: 'secret' } }, 'Validation'],
    [{ tokens: { 'a b': digestOf('1') } }, 'Validation'],
    [{ tokens: { b: digestOf('0') } }, 'Precondition'],
    [{ tokens: { b: digestOf('1'), c: digestOf('1') } }, 'Precondition'],
    [{ tokens: [] }, 'Validation'],
    [{ rights: { fly: true } }, 'Validation'],
    [{ rights: { publish: ['a..b'] } }, 'Validation'],
    [{ user: 'a:b' }, 'Validation'],
    [{ user: 1 }, 'Validation'],
  ])('rejects %j, and changes nothing', (fields, code) => {
    operator.control({ type: 'setUser', user: 'bob', tokens: { a: digestOf('0') } })
    const before = world.machine.users.all().length
    expect(codeOf(operator.control({ type: 'setUser', user, ...(fields as object) }))).toBe(code)
    expect(world.machine.users.all()).toHaveLength(before)
  })

  it('changes what it names, and leaves the rest', () => {
    operator.control({ type: 'setUser', user, password: PASSWORD, tokens: { a: digestOf('a'), b: digestOf('b') } })
    setPermissions(user, { publish: ['a'], manage: true })
    operator.control({ type: 'setUser', user, tokens: { a: null, c: digestOf('c') }, rights: { publish: ['b'] } })
    const ann = world.machine.users.stored(user)!
    expect(ann.password).toBe(PASSWORD)
    expect([...ann.tokens]).toEqual([
      ['b', digestOf('b')],
      ['c', digestOf('c')],
    ])
    expect(ann.rights).toEqual({ publish: ['b'], manage: true })
    expect(world.machine.users.withToken(digestOf('a'))).toBeUndefined()
    operator.control({ type: 'setUser', user, password: null })
    expect(ann.password).toBe('')
  })

  it('lets no user remove the last admin', () => {
    operator.control({ type: 'setUser', user, password: PASSWORD, rights: { admin: true } })
    const ann = world.open({ user })
    expect(codeOf(setPermissions(user, { admin: false }, ann))).toBe('Precondition')
    expect(codeOf(ann.control({ type: 'setUser', user, password: null }))).toBe('Precondition')
    expect(codeOf(ann.control({ type: 'removeUser', user }))).toBe('Precondition')
    // This one cannot log in.
    setPermissions('bob', { admin: true }, ann)
    expect(codeOf(ann.control({ type: 'removeUser', user }))).toBe('Precondition')
    ann.control({ type: 'setUser', user: 'bob', tokens: { a: digestOf('a') } })
    expect(codeOf(ann.control({ type: 'removeUser', user }))).toBe('ok')
    expect(codeOf(operator.control({ type: 'removeUser', user: 'bob' }))).toBe('ok')
  })
})

it('A checkpoint has the users and who owns which session', () => {
  operator.control({ type: 'setUser', user: 'ann', password: PASSWORD, tokens: { a: digestOf('a') } })
  setPermissions('ann', { publish: ['a', 'b.#'], queues: ['own'], manage: true })
  setPermissions('bob', {})
  const ann = world.open({ user: 'ann' })
  const chunks = bytesOf(world.machine.checkpoint())
  const restored = restoredFrom(chunks)
  expect(hexOf(restored.checkpoint().chunks())).toBe(hexOf(chunks))
  expect(restored.inspect(brokenInvariants)).toEqual([])
  expect(restored.users.withToken(digestOf('a'))?.rights).toEqual(world.machine.users.stored('ann')!.rights)
  const forbidden = ann.publishFrame('c')
  const outcome = codeOf(world.apply(forbidden))
  expect(outcome).toBe('Forbidden')
  expect(codeOf(restored.apply(world.entries.length, 1, world.entries.at(-1)!))).toBe(outcome)
  expect(restored.stateHash()).toBe(world.machine.stateHash())
})

describe('access keys', () => {
  const idOf = (number: number) => `KEY${String(number).padStart(17, '0')}`
  const setKeys = (user: string, accessKeys: unknown, by = operator) =>
    codeOf(by.control({ type: 'setUser', user, accessKeys: accessKeys as never }))

  it('belong to one user each, until they or the user are removed', () => {
    expect(setKeys('ann', { [idOf(1)]: true, [idOf(2)]: true })).toBe('ok')
    expect(setKeys('ann', { [idOf(1)]: true })).toBe('ok')
    for (const change of [true, null]) expect(setKeys('bob', { [idOf(1)]: change })).toBe('Precondition')
    expect(setKeys('ann', { [idOf(1)]: null })).toBe('ok')
    expect(setKeys('bob', { [idOf(1)]: true })).toBe('ok')
    const restored = restoredFrom(bytesOf(world.machine.checkpoint()))
    expect([1, 2].map((number) => restored.users.withAccessKey(idOf(number))?.name)).toEqual(['bob', 'ann'])
    operator.control({ type: 'removeUser', user: 'ann' })
    expect(world.machine.users.withAccessKey(idOf(2))).toBeUndefined()
    expect(world.machine.inspect(brokenInvariants)).toEqual([])
  })

  it('are validated and limited', () => {
    for (const keys of [[idOf(1)], { short: true }, { [idOf(1).toLowerCase()]: true }, { [idOf(1)]: false }]) {
      expect(setKeys('ann', keys)).toBe('Validation')
    }
    const most = Array.from({ length: limits.accessKeysPerUserMax }, (_, i) => [idOf(i), true])
    expect(setKeys('ann', Object.fromEntries(most))).toBe('ok')
    expect(setKeys('ann', { [idOf(99)]: true })).toBe('LimitExceeded')
    expect(setKeys('ann', { [idOf(99)]: true, [idOf(0)]: null })).toBe('ok')
  })

  it("cannot come with a change of the user's own password", () => {
    setPermissions('ann', {})
    const own = { type: 'setUser', user: 'ann', password: PASSWORD } as const
    const ann = world.open({ user: 'ann' })
    expect(codeOf(ann.control({ ...own, accessKeys: { [idOf(1)]: true } }))).toBe('Forbidden')
    expect(codeOf(ann.control(own))).toBe('ok')
  })

  it('are ignored by machine version 4', () => {
    const old = new World()
    old.machine.raise(4)
    expect(setKeys('ann', { [idOf(1)]: true, short: true }, old.open())).toBe('ok')
    expect(old.machine.users.withAccessKey(idOf(1))).toBeUndefined()
  })
})

it('Machine version 3 knows no users', () => {
  const old = new World()
  const client = old.open({ user: 'ann' })
  expect(codeOf(client.control({ type: 'setUser', user: 'ann', rights: { admin: true } }))).toBe('Validation')
  expect(codeOf(client.publish('a'))).toBe('none')
  expect(client.attach()).toMatchObject([{ type: 'detached' }, { type: 'attached' }])
})
