import { describe, expect, it } from 'vitest'
import { Regex } from '../../wire/model/policies/regex.ts'
import { fc, runs } from '../support/property.ts'

function matches(source: string, name: string, counter?: { steps: number }) {
  return (Regex.compile(source) as Regex).matches(Buffer.from(name), counter)
}

const { expression } = fc.letrec<{ expression: string; piece: string }>((tie) => ({
  expression: fc
    .array(fc.array(tie('piece'), { maxLength: 3 }), { minLength: 1, maxLength: 2 })
    .map((alternatives) => alternatives.map((pieces) => pieces.join('')).join('|')),
  piece: fc.oneof(
    { maxDepth: 2 },
    fc
      .tuple(
        fc.constantFrom('a', 'b', 'B', '.', '\\.', '[a-b]', '[^a]', '[.-]', '\\w', '\\D', '\\x61'),
        fc.constantFrom('', '', '*', '+', '?', '{2}', '{1,2}', '{2,}', '*?'),
      )
      .map((parts) => parts.join('')),
    fc.constantFrom('^', '$', '\\b', '\\B'),
    fc
      .tuple(tie('expression'), fc.constantFrom('', '*', '+', '?', '{0,2}'))
      .map(([inner, times]) => `(${inner})${times}`),
    fc.tuple(fc.constantFrom('?=', '?!', '?<=', '?<!', '?:'), tie('expression')).map((parts) => `(${parts.join('')})`),
  ),
}))

describe('the regular expression of a policy', () => {
  it("matches what JavaScript's engine matches", async () => {
    const names = fc.array(fc.string({ unit: fc.constantFrom(...'aabAB.-1'), maxLength: 6 }), { minLength: 8 })
    const property = fc.property(expression, fc.boolean(), names, (source, ignoresCase, names) => {
      const [ours, theirs] = [
        Regex.compile(ignoresCase ? `(?i)${source}` : source),
        new RegExp(source, ignoresCase ? 'i' : ''),
      ]
      expect(names.filter((name) => (ours as Regex).matches(Buffer.from(name)))).toEqual(
        names.filter((name) => theirs.test(name)),
      )
    })
    await fc.assert(property, { numRuns: runs(5000) })
  })

  it.each([
    ['\\Aa\\z', 'a', 'a\n'],
    ['^a$', 'a\n', 'a\n\n'],
    ['^[[:digit:]_]+$', '1_2', '1a'],
    ['^[]a]$', ']', 'b'],
    ['^(?<kind>a|b)\\-', 'b-', 'c-'],
    ['^a{x$', 'a{x', 'a'],
    ['^..$', 'é', 'e'],
  ])("reads %j as PCRE does, and matches a name's bytes", (source, matching, other) => {
    expect([matches(source, matching), matches(source, other)]).toEqual([true, false])
  })

  it.each([
    ['(a)\\1', 'backreferences'],
    ['a++', 'possessive'],
    ['(?>a)', 'only plain'],
    ['\\p{L}', '\\p is not supported'],
    ['*', 'follows nothing'],
    ['(a', 'not closed'],
    ['a)', 'closes no group'],
    ['[a', 'not closed'],
    ['[b-a]', 'range'],
    ['a\\', 'backslash'],
    ['a{2,1}', 'out of order'],
    ['((){1000}){1000}', 'more than 1024 parts'],
    [`a{${'9'.repeat(400)}}`, 'more than 1024 parts'],
    ['('.repeat(1000), 'nested'],
  ])('refuses an expression and names the cause, case %#', (source, cause) => {
    expect(Regex.compile(source)).toContain(cause)
  })

  it.each(['^(a+)+$', '(a|a|a)*b', '((?=(a*)*b)a*)*c', '(.*){200}b'])('takes linear time for %s', (source) => {
    const counter = { steps: 0 }
    expect(matches(source, `${'a'.repeat(254)}!`, counter)).toBe(false)
    expect(counter.steps).toBeLessThan(3 * 256 * (Regex.compile(source) as Regex).size)
  })
})
