/** Tests the parser of trust rules, and which identities a rule matches. */
import { expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { matchesRule, parseRule } from '../../../wire/model/trust.ts'
import { fc, runs } from '../../support/property.ts'

it.each([
  ['', 'has the form ISSUER:CLAIM=VALUE'],
  [':sub=a', 'the name of an issuer'],
  ['https://login.example:sub=a', 'not with its URL'],
  ['corp:', "'' does not have the form"],
  ['corp:sub', "'sub' does not have the form"],
  ['corp:sub=', "'sub=' does not have the form"],
  ['corp:=a', "'=a' does not have the form"],
  ['corp:sub=a&', "'' does not have the form"],
  ['corp:sub=a & b=c', 'has a space around'],
  ['corp:sub=a\nb', 'control character'],
  ['corp:sub=\ud800', 'invalid Unicode'],
  ['certificate:sub=a', 'only the claims cn, dns, uri, email'],
  ['corp:sub='.padEnd(limits.trustRuleCharsMax + 1, 'a'), 'at most 2048'],
])('An invalid rule gets an error that names the cause: %#', (rule, cause) => {
  expect(parseRule(rule)).toContain(cause)
})

it('The error does not quote a token that was given as a rule', () => {
  expect(parseRule('eyJhbGciOi.eyJzdWIi.c2ln')).not.toContain('eyJ')
})

it.each([
  ['sub=a:b', { sub: 'a:b' }, true],
  ['sub=a', { sub: 'A' }, false],
  ['sub=*', { sub: 'a' }, false],
  ['sub=a&ref=b', { sub: 'a', ref: 'b' }, true],
  ['sub=a&ref=b', { sub: 'a', ref: 'c' }, false],
  ['groups=Domain Admins&groups=b', { groups: ['b', 'Domain Admins'] }, true],
  ['groups=a', { groups: 'a b' }, false],
  ['groups=a', { groups: [['a']] }, false],
  ['scope=b', { scope: 'a b' }, true],
  ['scope=b', { scope: ['a', 'b'] }, true],
  ['scp=b', { scp: 'a b' }, true],
  ['scp=b', { scp: ['a', 'b'] }, true],
  ['id=7&ok=true', { id: 7, ok: true }, true],
  ['id=9007199254740992', JSON.parse('{"id":9007199254740993}'), false],
  ['a=null', { a: null }, false],
  ['a=undefined', {}, false],
  ['a=[object Object]', { a: {} }, false],
  ['email=a@b', { email: 'a@b' }, false],
  ['email=a@b', { email: 'a@b', email_verified: 'false' }, false],
  ['email=a@b', { email: 'a@b', email_verified: true }, true],
  ['email=a@b', { email: 'a@b', email_verified: 'true' }, true],
  ['https://acme.example/team=ou=a', { 'https://acme.example/team': 'ou=a' }, true],
  ['kubernetes.io.pod.name=a', { 'kubernetes.io': { pod: { name: 'a' } } }, true],
  ['a.b.c=long', { 'a.b': { c: 'long' }, a: { b: { c: 'short' } } }, true],
  ['a.b.c=short', { 'a.b': { c: 'long' }, a: { b: { c: 'short' } } }, false],
  ['a.b.c=short', { 'a.b': {}, a: { b: { c: 'short' } } }, true],
  ['groups.length=1', { groups: ['a'] }, false],
  ['sub=a', Object.create({ sub: 'a' }), false],
  ['a.b=c', Object.create({ a: { b: 'c' } }), false],
])('The rule %s for the claims %j gives %s', (conditions, claims, matches) => {
  expect(matchesRule(`corp:${conditions}`, { issuer: 'corp', claims })).toBe(matches)
})

it("A certificate's email needs no email_verified", () => {
  expect(matchesRule('certificate:email=a@b', { issuer: 'certificate', claims: { email: ['a@b'] } })).toBe(true)
})

it("A value may contain '&' from machine version 10 on, and a DNS name has no case", () => {
  const claims = { ou: ['R&D'], ca: ['OU=R&D, CN=a'], dns: ['Shop.example'] }
  const rule = 'certificate:ou=R&D&ca=OU=R&D, CN=a&dns=shop.EXAMPLE'
  expect(matchesRule(rule, { issuer: 'certificate', claims })).toBe(true)
  expect(matchesRule('corp:ou=R&D&dns=Shop.example', { issuer: 'corp', claims })).toBe(true)
  expect(matchesRule('corp:dns=shop.example', { issuer: 'corp', claims })).toBe(false)
  expect(parseRule('corp:ou=R&D', true)).toContain("'D' does not have the form")
  expect(parseRule('certificate:cn=a&org=b')).toContain('only the claims')
})

const textOf = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), minLength: 1, maxLength: 12 })

it('A rule parses into the parts that it was made of, and matches only an identity that has them all', async () => {
  const condition = fc.record({ claim: textOf(...'ab.:é'), value: textOf(...'ab.:=/*😀') })
  const conditions = fc.uniqueArray(condition, { selector: ({ claim }) => claim, minLength: 1 })
  const property = fc.property(textOf(...'ab1'), conditions, fc.nat(), (issuer, conditions, index) => {
    const rule = `${issuer}:${conditions.map(({ claim, value }) => `${claim}=${value}`).join('&')}`
    expect(parseRule(rule)).toEqual({ issuer, conditions })
    const claims = Object.fromEntries(conditions.map(({ claim, value }) => [claim, value]))
    expect(matchesRule(rule, { issuer, claims })).toBe(true)
    expect(matchesRule(rule, { issuer: `${issuer}a`, claims })).toBe(false)
    const { claim, value } = conditions[index % conditions.length]!
    expect(matchesRule(rule, { issuer, claims: { ...claims, [claim]: `${value}a` } })).toBe(false)
  })
  await fc.assert(property, { numRuns: runs(3000) })
})

it('Any text is refused or parses without loss, and no rule matches an identity without claims', async () => {
  const nearMiss = textOf('a', 'a=b', '&a=b', '__proto__', 'constructor.name=Object', ...':&=. \n')
  const texts = fc.oneof(
    fc.string({ unit: 'binary' }),
    nearMiss,
    nearMiss.map((text) => `a:${text}`),
  )
  let valid = 0
  const property = fc.property(texts, (text) => {
    expect(matchesRule(text, { issuer: 'a', claims: {} })).toBe(false)
    const rule = parseRule(text)
    if (typeof rule === 'string') return
    valid++
    expect(`${rule.issuer}:${rule.conditions.map(({ claim, value }) => `${claim}=${value}`).join('&')}`).toBe(text)
  })
  await fc.assert(property, { numRuns: runs(10_000) })
  expect(valid).toBeGreaterThan(0)
})

it.each([
  ['authorization.permissions.scopes=send', true],
  ['authorization.permissions.scopes=delete', false],
  ['authorization.permissions.rsname=bills&authorization.permissions.scopes=send&sub=ann', true],
  ['authorization.permissions.scopes=read&authorization.permissions.scopes=send', true],
  ['authorization.permissions.rsname=payroll&authorization.permissions.scopes=send', false],
])('%s in a list of objects: %s', (conditions, matches) => {
  const permissions = [null, { rsname: 'payroll', scopes: ['read'] }, { rsname: 'bills', scopes: ['read', 'send'] }]
  const claims = { sub: 'ann', authorization: { permissions } }
  expect(matchesRule(`corp:${conditions}`, { issuer: 'corp', claims })).toBe(matches)
})
