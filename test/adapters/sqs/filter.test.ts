/** Filter policies of SNS. */
import { describe, expect, it } from 'vitest'
import type { Attribute } from '../../../node/adapters/sqs/messages/attributes.ts'
import { Budget } from '../../../node/adapters/sqs/topics/conditions.ts'
import { Candidate, parseFilter } from '../../../node/adapters/sqs/topics/filter.ts'

function passes(policy: object, body: unknown, budget = new Budget()): boolean {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  return parseFilter(JSON.stringify(policy), true)(new Candidate(text, new Map()), budget)
}

const MISSING = undefined

it.each<[alternatives: unknown[], matching: unknown[], others: unknown[]]>([
  [
    ['a', 1, true, null],
    ['a', 1, true, null, ['x', ['a']]],
    ['A', '1', 'true', false, MISSING, [], { a: 'a' }],
  ],
  [[{ prefix: 'ab' }], ['ab', 'abc'], ['a', 'cab', 1]],
  [[{ suffix: '1' }], ['1', 'a1'], ['1a', 1]],
  [[{ 'equals-ignore-case': 'Zürich' }], ['zÜRICH'], ['zurich', 'Zürichs']],
  [[{ wildcard: 'a*b*ba' }], ['abba', 'a-b-b-ba'], ['aba', 'abbab', 'babba']],
  [[{ wildcard: 'ab*ba' }], ['abba'], ['aba']],
  [[{ wildcard: '\\*.\\\\*' }], ['*.\\', '*.\\x'], ['a.\\', '*x\\']],
  [[{ wildcard: 'a' }], ['a'], ['aa']],
  [[{ cidr: '10.0.0.0/24' }], ['10.0.0.0', '10.0.0.255'], ['10.0.1.0', '10.0.0', '::1', 10]],
  [[{ cidr: '2001:db8::/32' }], ['2001:db8::1'], ['2001:db9::', '10.0.0.1', '2001:db8::1%x']],
  [[{ numeric: ['=', 301.5] }], [3.015e2], [301, '301.5']],
  [[{ numeric: ['>', 0, '<=', 5] }], [0.1, 5, [9, 3]], [0, 5.1, [0, 9], null, true]],
  [[{ numeric: ['>=', 0, '<', 5] }], [0], [-1, 5]],
  [[{ 'anything-but': 'a' }], ['b', 1, ['a', 'b']], ['a', ['a'], MISSING]],
  [[{ 'anything-but': [1, 2] }], [3, '1'], [1, [1, 2]]],
  [[{ 'anything-but': { prefix: 'a' } }], ['ba'], ['ab', MISSING]],
  [[{ 'anything-but': { suffix: ['a', 'b'] } }], ['ac'], ['ca', 'cb']],
  [[{ 'anything-but': { 'equals-ignore-case': ['a'] } }], ['b'], ['A']],
  [[{ 'anything-but': { wildcard: '*a*' } }], ['bb'], ['bab']],
  [[{ exists: true }], ['a', 0, false, ['a']], [MISSING, null, '', [], { a: 1 }]],
  [[{ exists: false }], [MISSING, [], { a: 1 }], ['a', 0, null]],
  [[{ exists: false }, { 'anything-but': 'a' }], [MISSING, 'b'], ['a']],
])('The values %j', (alternatives, matching, others) => {
  const passing = [...matching, ...others].filter((key) => passes({ key: alternatives }, { key, other: 1 }))
  expect(passing).toEqual(matching)
})

describe('A policy', () => {
  it('needs all its keys, and one alternative of $or', () => {
    const policy = { a: [1], $or: [{ b: [1] }, { c: [1], $or: [{ d: [1] }, { e: { f: [1] } }] }] }
    const matching = [
      { a: 1, b: 1 },
      { a: 1, c: 1, d: 1 },
      { a: 1, c: 1, e: { f: 1 } },
    ]
    const others = [{ b: 1 }, { a: 1, c: 1 }, { a: 1, d: 1 }]
    expect([...matching, ...others].filter((body) => passes(policy, body))).toEqual(matching)
  })

  it('takes $or for a key if it has operators', () => {
    expect(passes({ $or: [{ prefix: 'a' }, { suffix: 'b' }] }, { $or: 'ax' })).toBe(true)
  })

  it('matches nested keys within one object of an array, and misses them in an absent one', () => {
    const policy = { items: { size: ['L'], count: [2] } }
    expect(passes(policy, { items: [{ size: 'S' }, { size: 'L', count: 2 }] })).toBe(true)
    expect(passes(policy, { items: [{ size: 'L' }, { count: 2 }] })).toBe(false)
    expect(passes({ a: { b: [{ exists: false }] } }, { c: 1 })).toBe(true)
  })

  it('takes a dot in a key of the policy or of the body for nesting', () => {
    const spellings = (c: unknown) => [{ 'a.b.c': c }, { a: { 'b.c': c } }, { 'a.b': { c } }, { a: { b: { c } } }]
    const bodies = [...spellings(1), ...spellings(2), { a: { c: 1 } }]
    for (const policy of spellings([1])) expect(bodies.filter((body) => passes(policy, body))).toEqual(spellings(1))
    for (const policy of spellings([{ exists: false }]))
      expect(bodies.filter((body) => passes(policy, body))).toEqual([{ a: { c: 1 } }])
  })

  it('combines dotted keys with nested ones, with arrays and with $or', () => {
    expect(passes({ a: { b: [1], c: [2] } }, { 'a.b': 1, a: { c: 2 } })).toBe(true)
    expect(passes({ $or: [{ 'a.b': [1] }, { c: [1] }] }, { a: [{ b: 0 }, { b: 1 }] })).toBe(true)
    expect(passes({ 'a.b': [1], 'a.c': [2] }, { a: [{ b: 1 }, { c: 2 }] })).toBe(false)
    expect(passes({ ['.'.repeat(4000)]: [1] }, { ['.'.repeat(4000)]: 1 })).toBe(true)
    const attributes = new Map([['a.b', { type: 'String', value: 'x' }]])
    expect(parseFilter('{"a.b":["x"]}', false)(new Candidate('', attributes), new Budget())).toBe(true)
  })

  it('sees no inherited key, and passes no body without keys', () => {
    expect(passes({ constructor: { name: ['Object'] } }, { a: 1 })).toBe(false)
    expect(passes({ toString: [{ exists: false }] }, { a: 1 })).toBe(true)
    expect(['{}', 'no JSON', '[{"b":1}]', 'null'].filter((body) => passes({ a: [{ exists: false }] }, body))).toEqual(
      [],
    )
  })

  it.each<[Attribute, unknown[], boolean]>([
    [{ type: 'Number', value: '1.50e1' }, [15], true],
    [{ type: 'Number', value: '15' }, ['15'], false],
    [{ type: 'String', value: '15' }, [{ numeric: ['=', 15] }], false],
    [{ type: 'String', value: '["a"]' }, ['a'], false],
    [{ type: 'String.Array', value: '["a", true]' }, [true], true],
    [{ type: 'Number.Array', value: '[1, 2]' }, [2], true],
    [{ type: 'Binary', value: Buffer.from('a') }, [{ exists: true }], false],
  ])('reads the attribute %j by its type', (attribute, key, expected) => {
    const filter = parseFilter(JSON.stringify({ key }), false)
    expect(filter(new Candidate('{}', new Map([['key', attribute]])), new Budget())).toBe(expected)
  })
})

const values = (count: number) => Array.from({ length: count }, (_, i) => i)

it.each<[object, string]>([
  [[], 'JSON object'],
  [{ a: 'x' }, 'array with values'],
  [{ a: [] }, 'array with values'],
  [{ a: {} }, 'empty object'],
  [{ a: [['x']] }, 'one operator'],
  [{ a: [{ prefix: 'a', suffix: 'b' }] }, 'one operator'],
  [{ a: [{ regex: 'a' }] }, "'regex'"],
  [{ a: [{ prefix: 1 }] }, 'takes a string'],
  [{ a: [{ exists: 'yes' }] }, 'true or false'],
  [{ a: [{ numeric: ['about', 5] }] }, 'compares with'],
  [{ a: [{ numeric: ['>', 1e9 + 1] }] }, 'numbers from'],
  [{ a: [{ numeric: ['>', 5, '<', 5] }] }, 'range'],
  [{ a: [{ numeric: ['<', 1, '>', 5] }] }, 'range'],
  [{ a: [{ numeric: ['>'] }] }, 'one or two'],
  [{ a: [{ 'anything-but': [] }] }, 'empty'],
  [{ a: [{ 'anything-but': [null] }] }, 'strings, numbers'],
  [{ a: [{ 'anything-but': { numeric: ['>', 1] } }] }, "'numeric'"],
  [{ a: [{ wildcard: 'a**' }] }, 'in a row'],
  [{ a: [{ wildcard: 'a\\' }] }, 'backslash'],
  [{ a: [{ cidr: '10.0.0.0/33' }] }, 'CIDR'],
  [{ a: [{ cidr: '10.0.0.0' }] }, 'CIDR'],
  [Object.fromEntries(values(6).map((i) => [i, [1]])), '5 keys'],
  [{ a: values(10), $or: [{ b: values(8) }, { c: { d: values(8) } }] }, '160 combinations'],
  [values(32).reduce<object>((inner) => ({ a: inner }), { a: [1] }), '32 levels'],
])('The policy %j is refused', (policy, problem) => {
  expect(() => parseFilter(JSON.stringify(policy), true)).toThrow(problem)
})

it('Only a policy on the body may nest, and it may have 150 combinations', () => {
  expect(() => parseFilter('{"a":{"b":[1]}}', false)).toThrow('MessageBody')
  expect(passes({ a: values(10), b: { c: values(15) } }, { a: 9, b: { c: 14 } })).toBe(true)
})

it('The work is bounded, however long or deep the message is', () => {
  expect(passes({ a: [{ wildcard: `${'*a'.repeat(500)}*b*` }] }, { a: 'a'.repeat(200_000) })).toBe(false)
  expect(passes({ a: [1] }, `{"a":${'['.repeat(50_000)}1${']'.repeat(50_000)}}`)).toBe(true)
  const policy = { a: values(150).map((i) => ({ prefix: `${i}` })) }
  expect(passes(policy, { a: Array(1000).fill(0) })).toBe(false)
  expect(() => passes(policy, { a: Array(100_000).fill(0) })).toThrow('comparisons')
})
