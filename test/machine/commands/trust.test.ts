/** Trust rules in the machine: their limits, their index, and the mark of sessions that logged in through one. */
import { beforeEach, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { HASHES } from '../model/users.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { type Client, codeOf, World } from '../support/world.ts'

const password = HASHES[0]!
let world: World
let operator: Client

function start(version: number) {
  world = new World()
  world.machine.raise(version)
  operator = world.open()
}
beforeEach(() => start(MACHINE_VERSION))

const all = (rules: string[], change: true | null) => Object.fromEntries(rules.map((rule) => [rule, change]))
const trust = (user: string, added: string[], dropped: string[] = [], by = operator) =>
  by.control({ type: 'setUser', user, trust: { ...all(added, true), ...all(dropped, null) } })
const numbered = (count: number, length = 0) => Array.from({ length: count }, (_, i) => `c:s=${i}-`.padEnd(length, 'x'))
const detailOf = (effects: ReturnType<typeof trust>) => effects.find((effect) => effect.type === 'audited')?.detail

it('finds every matching rule once, also after a checkpoint, until it is dropped or its user is removed', () => {
  trust('bob', ['corp:groups=ops', 'corp:groups=ops&sub=bob', 'k8s:groups=ops'])
  trust('ann', ['corp:sub=ann', 'corp:groups=ops'])
  const identity = { issuer: 'corp', claims: { sub: 'ann', groups: ['ops', 'ops'] } }
  const matches = [
    { user: 'ann', rule: 'corp:groups=ops' },
    { user: 'ann', rule: 'corp:sub=ann' },
    { user: 'bob', rule: 'corp:groups=ops' },
  ]
  expect(world.machine.users.trusting(identity)).toEqual(matches)
  expect(restoredFrom(bytesOf(world.machine.checkpoint())).users.trusting(identity)).toEqual(matches)
  trust('ann', [], ['corp:groups=ops'])
  operator.control({ type: 'removeUser', user: 'bob' })
  expect(world.machine.users.trusting(identity)).toEqual([matches[1]])
})

it('reads the claims a few times only, although 1,000 rules share their first condition', () => {
  trust(
    'ann',
    numbered(1000).map((rule) => rule.replace(':', ':namespace=shop&')),
  )
  let reads = 0
  const claims = new Proxy({ namespace: 'shop', s: '7-' }, { get: (...args) => ++reads && Reflect.get(...args) })
  expect(world.machine.users.trusting({ issuer: 'c', claims })).toEqual([
    { user: 'ann', rule: 'c:namespace=shop&s=7-' },
  ])
  expect(reads).toBeLessThan(20)
})

it('lets a session set its own password only while its latest login was not through a rule', () => {
  trust('ann', ['corp:sub=ann'])
  const ann = world.open({ user: 'ann', trusted: true })
  const setPassword = () => codeOf(ann.control({ type: 'setUser', user: 'ann', password }))
  expect(setPassword()).toBe('Forbidden')
  ann.attach([], { user: 'ann' })
  expect(setPassword()).toBe('ok')
  expect(codeOf(ann.control({ type: 'setUser', user: 'ann', password, trust: { 'a:b=c': true } }))).toBe('Forbidden')
  ann.attach([], { user: 'ann', trusted: true })
  expect(setPassword()).toBe('Forbidden')
  operator.control({ type: 'setUser', user: 'ann', rights: { admin: true } })
  expect(setPassword()).toBe('ok')
})

it('lets the last admin replace its password with a rule, but not drop its last rule', () => {
  operator.control({ type: 'setUser', user: 'ann', password, rights: { admin: true } })
  const ann = world.open({ user: 'ann' })
  expect(codeOf(ann.control({ type: 'setUser', user: 'ann', password: null, trust: { 'a:b=c': true } }))).toBe('ok')
  expect(codeOf(trust('ann', ['a:b=d'], ['a:b=c'], ann))).toBe('ok')
  expect(codeOf(trust('ann', [], ['a:b=d'], ann))).toBe('Precondition')
  expect(codeOf(ann.control({ type: 'removeUser', user: 'ann' }))).toBe('Precondition')
})

it("limits a user's rules, and allows an exchange of rules at the limit", () => {
  const rules = numbered(limits.trustRulesPerUserMax)
  expect(codeOf(trust('ann', rules))).toBe('ok')
  expect(codeOf(trust('ann', ['a:b=c'], ['not:its=rule']))).toBe('LimitExceeded')
  expect(codeOf(trust('ann', ['a:b=c', rules[1]!], [rules[0]!]))).toBe('ok')
})

it.each([
  ['number', numbered(1000), limits.trustRulesMax / 1000],
  ['length', numbered(250, 2000), limits.trustCharsMax / 500_000],
])('limits the %s of all rules, and frees those of a removed user', (_, rules, users) => {
  for (let i = 0; i < users; i++) expect(codeOf(trust(`u${i}`, rules))).toBe('ok')
  expect(codeOf(trust('ann', ['a:b=c']))).toBe('LimitExceeded')
  expect(world.machine.users.stored('ann')).toBeUndefined()
  operator.control({ type: 'removeUser', user: 'u0' })
  expect(codeOf(trust('ann', rules))).toBe('ok')
})

it('names the changed rules in the audit log, but no invalid ones', () => {
  expect(detailOf(trust('ann', ['a:b=c'], ['a:b=d']))).toBe("add trust rule 'a:b=c', drop trust rule 'a:b=d'")
  expect(detailOf(trust('ann', ['a secret']))).toBeUndefined()
  expect(detailOf(trust('ann', numbered(130)))).toMatch(/'c:s=99-', and 30 more rules$/)
})

it('ignores rules and marks in machine version 8', () => {
  start(8)
  expect(detailOf(trust('ann', ['a:b=c']))).toBeUndefined()
  expect(world.machine.users.stored('ann')!.trust.size).toBe(0)
  const ann = world.open({ user: 'ann', trusted: true })
  expect(codeOf(ann.control({ type: 'setUser', user: 'ann', password }))).toBe('ok')
})
