/** Placeholders in the machine: sessions, stored authors, quotas, senders, and the upgrade. */
import { beforeEach, expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { type Client, codeOf, World } from '../support/world.ts'

const [ANN, BOB] = ['customer sub=ann', 'customer sub=bob']
const own = ['shop.{{sub}}.#']
let world: World
let operator: Client

function start(version: number) {
  world = new World()
  world.machine.raise(version)
  operator = world.open()
}
const set = (changes: Omit<Extract<ControlCommand, { type: 'setUser' }>, 'type' | 'user'>) =>
  codeOf(operator.control({ type: 'setUser', user: 'customer', ...changes }))
const restored = () => restoredFrom(bytesOf(world.machine.checkpoint()))

beforeEach(() => {
  start(MACHINE_VERSION)
  set({ rights: { queues: own, publish: own }, trust: { 'corp:aud=web': true } })
})

it("does not attach one customer to another's session, also after a checkpoint", () => {
  const ann = world.open({ user: ANN })
  expect(ann.attach([], { user: BOB })).toMatchObject([{ type: 'attachRefused', code: 'SessionLost' }])
  expect(restored().sessions.get(ann.session)!.user).toBe(ANN)
  expect(restored().users.permissionsOf(ANN)!.rights.queues).toEqual(['shop.ann.#'])
})

it('trusts one issuer while placeholders name claims', () => {
  expect(set({ trust: { 'other:aud=web': true } })).toBe('Precondition')
  expect(set({ trust: { 'other:aud=web': true, 'corp:aud=web': null } })).toBe('ok')
  const trust = { 'other:aud=web': null, 'other:aud=app': true, 'corp:aud=web': true } as const
  expect(set({ trust, rights: { queues: ['a.{{user}}'], publish: [] } })).toBe('ok')
  expect(set({ denied: { read: own } })).toBe('Precondition')
})

it('keeps the last placeholder for a claim while the trust rules stay', () => {
  expect([set({ rights: { queues: [] } }), set({ rights: { publish: [] } })]).toEqual(['ok', 'Precondition'])
  expect(set({ rights: { publish: [] }, trust: { 'corp:aud=web': null } })).toBe('ok')
})

it('caches the permissions of customers only while about as many have sessions', () => {
  const { users } = world.machine
  const first = users.permissionsOf(ANN)
  expect(users.permissionsOf(ANN)).toBe(first)
  for (let i = 0; i < 1_000; i++) users.permissionsOf(`customer sub=${i}`)
  expect(users.permissionsOf(ANN)).not.toBe(first)
})

it('limits the claims of a user', () => {
  const read = Array.from({ length: limits.placeholderClaimsMax }, (_, i) => `a.{{c${i}}}`)
  expect([set({ rights: { read } }), set({ rights: { read: read.slice(1) } })]).toEqual(['LimitExceeded', 'ok'])
})

it("counts all customers toward their user's quotas", () => {
  set({ quotas: { queues: 1 } })
  const declare = (user: string, queue: string) => codeOf(world.open({ user }).control({ type: 'declareQueue', queue }))
  expect([declare(ANN, 'shop.ann.a'), declare(BOB, 'shop.bob.a')]).toEqual(['ok', 'LimitExceeded'])
})

it("checks schedules, moves and dead-letter routes with their author's values, after its session has ended", () => {
  const ann = world.open({ user: ANN })
  ann.control({ type: 'declareQueue', queue: 'shop.ann.dead' })
  ann.control({ type: 'configureQueue', queue: 'shop.ann.a', settings: { deadLetter: 'shop.ann.dead' } })
  ann.publish('#shop.ann.a', '#shop.ann.a', '#shop.ann.a')
  ann.control({ type: 'move', queue: 'shop.ann.a', to: 'shop.ann.dead', perSecond: 1 })
  ann.control({ type: 'setSchedule', schedule: 'shop.ann.s', everyMs: 500, queue: 'shop.ann.a', message: 'AAEC' })
  ann.control({ type: 'closeSession' })
  const run = () => codeOf(operator.control({ type: 'runSchedule', schedule: 'shop.ann.s' }))
  set({ denied: { queues: ['shop.bob.#'] } })
  expect(restored().queues.stats('shop.ann.a')).not.toHaveProperty('deadLetterRefusal')
  expect([run(), restored().queues.stats('shop.ann.a')!.redrives]).toMatchObject(['ok', [{ isDone: false }]])
  set({ denied: { queues: own } })
  expect(restored().queues.stats('shop.ann.a')).toHaveProperty('deadLetterRefusal')
  expect([run(), restored().queues.stats('shop.ann.a')!.redrives]).toMatchObject(['Forbidden', [{ isDone: true }]])
  operator.control({ type: 'removeUser', user: 'customer' })
  expect(world.machine.schedules.all()).toMatchObject([{ owner: '', formerOwner: ANN }])
})

it("remembers the senders of ended sessions in checkpoints and backups, and lets nobody displace another's", () => {
  const send = (user: string) => {
    const client = world.open({ user })
    client.publish('shop.ann.a')
    client.control({ type: 'closeSession' })
    return client.session
  }
  const ids = [ANN, ...Array(limits.sendersPerPrincipalMax + 1).fill(BOB)].map(send)
  world.machine.leaveCluster(2 ** 31)
  expect(ids.slice(0, 3).map((id) => restored().sessions.senderOf(id))).toEqual([ANN, undefined, BOB])
})

it('keeps a pattern of machine version 9 literal until it is set again', () => {
  start(9)
  expect(set({ rights: { publish: ['a.{{sub}}', '{{x}}y'] }, denied: { publish: ['b.{{sub}}'] } })).toBe('ok')
  const literal = { rights: { publish: ['a.{{sub}}', '{{x}}y'] }, denied: { publish: ['b.{{sub}}'] } }
  const permissions = (principal: string) => {
    const { rights, denied } = restored().users.permissionsOf(principal)!
    return { rights, denied }
  }
  expect(permissions('customer')).toEqual(literal)
  world.machine.raise(10)
  world.apply()
  expect(permissions('customer')).toEqual(literal)
  // As `meshmq user allow` and an exported file do.
  expect(set({ rights: world.machine.users.stored('customer')!.rights })).toBe('ok')
  expect(permissions(ANN)).toEqual(literal)
  set({ rights: { publish: ['a.{{sub}}'] } })
  expect(permissions(ANN).rights).toEqual({ publish: ['a.ann'] })
})

it('takes patterns for keys only from machine version 11 on', () => {
  start(10)
  const read = ['#key:notices/{{sub}}.#']
  const both = () => [set({ rights: { read } }), set({ denied: { read } })]
  expect(both()).toEqual(['Validation', 'Validation'])
  world.machine.raise(11)
  world.apply()
  expect(both()).toEqual(['ok', 'ok'])
})

it('takes back a pattern that the upgrade has escaped beyond the longest name', () => {
  start(9)
  const longest = '{{'.padEnd(limits.nameBytesMax, 'x')
  expect([set({ rights: { write: [`{{${longest}`] } }), set({ rights: { write: [longest] } })]).toEqual([
    'Validation',
    'ok',
  ])
  world.machine.raise(10)
  world.apply()
  const { rights } = world.machine.users.stored('customer')!
  expect([set({ rights }), set({ denied: rights }), set({ rights: { write: [`{{${longest}x`] } })]).toEqual([
    'ok',
    'ok',
    'Validation',
  ])
})
