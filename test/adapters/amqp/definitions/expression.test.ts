// @needs nothing
import { expect, it } from 'vitest'
import { Expression } from '../../../../node/adapters/amqp/definitions/expression.ts'
import { covers } from '../../../../wire/model/permissions/patterns.ts'
import { fc, runs } from '../../../support/property.ts'

it.each([
  ['.*', ['#'], true],
  ['', ['#'], true],
  ['^$', [], true],
  ['^(orders|billing)\\.', ['orders.*.#', 'billing.*.#'], true],
  ['\\.retry$', ['*.#.retry'], true],
  ['^my queue(?:[.]dead)?$', ['my%20queue', 'my%20queue.dead'], true],
  ['^orders', ['orders.#'], false],
  ['^ha.', ['ha.*.#'], false],
  ['^worker-\\d+$', [], false],
  ['^(?!amq\\.).*', [], false],
])('converts %s to word patterns', (source, patterns, isExact) => {
  expect(new Expression(source)).toMatchObject({ patterns, isExact, isUsable: true })
})

it.each(['(?i)orders', '\\Aorders', '[[:alpha:]]', 'a++', '('])('matches nothing with %s', (source) => {
  const expression = new Expression(source)
  expect(expression).toMatchObject({ patterns: [], isExact: false, isUsable: false })
  expect(expression.filter(['orders', 'Aorders', 'a]', 'a'])).toEqual([])
})

it('never has patterns that match more than the expression, or an overlap that it denies', async () => {
  const atom = fc.constantFrom(
    'a',
    'b',
    '\\.',
    '\\.',
    '.',
    '.*',
    '.+',
    '.?',
    'a?',
    'b*',
    '[ab]',
    '(a|b\\.)',
    '(\\.a)?',
    '(?!a)',
    'a{2}',
    '|',
    '^',
    '$',
  )
  const source = fc.tuple(fc.constantFrom('^', '^', ''), fc.array(atom, { maxLength: 5 }), fc.constantFrom('$', ''))
  const expression = source.map((parts) => new Expression(parts.flat().join('')))
  const words = ['a', 'b', 'ab', 'aa']
  const longer = (heads: string[]) => heads.flatMap((head) => words.map((word) => `${head}.${word}`))
  const names = [...words, ...longer(words), ...longer(longer(words))]
  const property = fc.property(expression, (first) => {
    const matched = first.filter(names)
    const covered = names.filter((name) => first.patterns.some((pattern) => covers(pattern, name)))
    expect(covered).toEqual(first.isExact ? matched : covered.filter((name) => matched.includes(name)))
  })
  await fc.assert(property, { numRuns: runs(1000) })
})
