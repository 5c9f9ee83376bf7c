import { expect, it } from 'vitest'
import { principalFor } from '../../../node/auth/principal.ts'
import { encodeName } from '../../../wire/model/name-escape.ts'
import { topicProblem } from '../../../wire/model/names.ts'
import { isAllowed } from '../../../wire/model/permissions/decisions.ts'
import { sharesNames } from '../../../wire/model/permissions/patterns.ts'
import {
  escapeBraces,
  includesForEachValue,
  placeholderProblem,
  resolvePermissions,
} from '../../../wire/model/permissions/placeholders.ts'
import { placeholdersOf, userNameOf } from '../../../wire/model/permissions/principal.ts'
import { fc } from '../../support/property.ts'

const RUNS = { numRuns: 3_000 }
const principalOf = (claims: Record<string, unknown>, names = ['sub'], issuer = 'corp') =>
  principalFor('customer', names, { issuer, claims })

/** Few pieces, so that two values often differ only in what an encoding might lose. */
const pieces = ['a', 'b', '.', '*', '#', '%', '%2E', '%2e', '%25', ' ', '\n', '\0', '\u0085', '\u00a0', '\ufeff']
const more = [
  '~',
  '~2E',
  '=',
  'org=',
  '{{',
  '}}',
  '{{sub}}',
  '{{{{',
  '$&',
  '\ud800',
  '\ud801',
  '\ufffd',
  'é',
  'e\u0301',
  'meshmq',
]
const value = fc.array(fc.constantFrom(...pieces, ...more), { maxLength: 3 }).map((all) => all.join(''))
const template = fc
  .tuple(
    fc.constantFrom('inbox', '#stream:inbox'),
    fc.constantFrom('', '.*', '.x', '.{{user}}', '.{{org}}', '.#'),
    fc.constantFrom('', '.*', '.#', '.x*', '.{{org}}', '.#.x'),
  )
  .map(([first, before, after]) => `${first}${before}.{{sub}}${after}`)
  .filter((pattern) => placeholderProblem(pattern) === undefined)

it("lets no claim's value reach the names of another value", async () => {
  const claims = fc.record({ sub: value, org: value })
  await fc.assert(
    fc.property(template, claims, claims, (pattern, first, second) => {
      fc.pre(first.sub !== second.sub)
      const [a, b] = [first, second].map((each) => {
        // The log and the checkpoints hold a principal as UTF-8.
        const principal = Buffer.from(principalOf(each, ['org', 'sub'])).toString()
        expect(userNameOf(principal)).toBe('customer')
        const { sub } = placeholdersOf(principal)
        if (sub !== undefined) {
          const decoded = decodeURIComponent(sub.replaceAll('~', '%'))
          expect([topicProblem(sub), encodeName(sub), decoded]).toEqual([undefined, sub, each.sub])
        }
        return { principal, own: resolvePermissions({ rights: { read: [pattern] } }, principal).rights.read![0] }
      })
      expect(a!.principal).not.toBe(b!.principal)
      if (a!.own && b!.own) expect(sharesNames(a!.own, b!.own)).toBe(false)
    }),
    RUNS,
  )
})

it('gives an escaped pattern the meaning that it had without placeholders', async () => {
  const literal = fc.array(fc.constantFrom('{', '}', '{{', '}}', 'sub', '.'), { maxLength: 8 })
  await fc.assert(
    fc.property(literal, (parts) => {
      const [pattern, escaped] = [parts.join(''), escapeBraces(parts.join(''))]
      expect(placeholderProblem(escaped)).toBeUndefined()
      expect(resolvePermissions({ rights: { read: [escaped] } }, 'customer sub=ann').rights.read).toEqual([pattern])
    }),
    RUNS,
  )
})

it.each([[undefined], [''], ['a'.repeat(201)], ['.'.repeat(67)], [true], [1.5], [2 ** 53], [['ann']], [{}], [null]])(
  'grants nothing and denies all for the value %j',
  (org) => {
    const permissions = { rights: { read: ['a.{{org}}', 'b.#'] }, denied: { read: ['b.{{org}}'] } }
    const resolved = resolvePermissions(permissions, principalOf({ sub: 'ann', org }, ['org']))
    expect(resolved).toEqual({ rights: { read: ['b.#'] }, denied: { read: ['b.*'] } })
    expect(isAllowed(resolved, 'read', 'b.x')).toBe(false)
  },
)

it.each([
  ['id', { id: 42 }, 'corp', '42'],
  ['org.id', { org: { id: 'a' } }, 'corp', 'a'],
  ['https://shop.example/id', { 'https://shop.example/id': 'a' }, 'corp', 'a'],
  ['email', { email: 'a@b', email_verified: true }, 'corp', 'a@b'],
  ['email', { email: 'a@b' }, 'corp', undefined],
  ['constructor', {}, 'corp', undefined],
  ['dns', { dns: ['A.b'] }, 'certificate', 'a~2Eb'],
  ['ou', { ou: ['a', 'b'] }, 'certificate', undefined],
])('reads the claim %s of %j', (claim, claims, issuer, word) => {
  const { rights } = resolvePermissions({ rights: { read: [`a.{{${claim}}}`] } }, principalOf(claims, [claim], issuer))
  expect(rights.read).toEqual(word === undefined ? [] : [`a.${word}`])
})

it.each([
  ['{{sub}}.#', 'fixed word'],
  ['*.{{sub}}', 'fixed word'],
  ['#stream:{{user}}', 'fixed word'],
  ['a.#.{{sub}}', "no '#'"],
  ['a.x{{sub}}', 'whole word'],
  ['a.{{sub}}*', 'whole word'],
  ['a.{{}}', 'the form'],
  ['a.{{sub}', 'the form'],
  ['a.{{x=y}}', 'the form'],
])('refuses %s', (pattern, problem) => expect(placeholderProblem(pattern)).toContain(problem))

it('leaves single braces alone, and counts a claim with dots as one word', () => {
  expect(placeholderProblem('{sub}.a{b}')).toBeUndefined()
  expect(['a.*', 'a.*.*'].map((wide) => includesForEachValue(wide, 'a.{{org.id}}'))).toEqual([true, false])
})
