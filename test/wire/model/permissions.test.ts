import { expect, it } from 'vitest'
import { loginNameProblem } from '../../../wire/model/permissions/credentials.ts'
import { decidingPattern, isAllowed } from '../../../wire/model/permissions/decisions.ts'
import { covers, includesPattern, overlaps, sharesNames } from '../../../wire/model/permissions/patterns.ts'
import { missingPermission } from '../../../wire/model/permissions/refusals.ts'
import { permissionProblem } from '../../../wire/model/permissions/validation.ts'
import { fc } from '../../support/property.ts'

it.each([
  ['orders.#', 'orders.created', true],
  ['orders.#', 'orders', true],
  ['orders.#', 'orders.*', true],
  ['orders.#', 'orders.*.#', true],
  ['orders.#', '#', false],
  ['orders.*', 'orders.created', true],
  ['orders.*', 'orders.#', false],
  ['orders.*', 'orders', false],
  ['orders.*', '*.created', false],
  ['*.created', 'orders.created', true],
  ['#.created', 'a.#.created', true],
  ['#.a.#', 'b.*', false],
  ['#', '#', true],
  ['shop-*', 'shop-jobs.fifo', true],
  ['shop-*', 'shop-', true],
  ['shop-*', 'shop.jobs', false],
  ['shop*', 'shop.#', true],
  ['shop*', '*', false],
  ['*.eu-*', 'shop.eu-west.a', true],
  ['*.eu-*', 'shop.a.eu-west', false],
  // A routing key may end in `*`, and is then no prefix.
  ['*', 'key*', true],
])('the pattern %s covers %s: %s', (pattern, subject, expected) => {
  expect(covers(pattern, subject)).toBe(expected)
})

/** The plain definition, word by word. */
function matches(pattern: readonly string[], topic: readonly string[]): boolean {
  const [first, ...rest] = pattern
  if (first === undefined) return topic.length === 0
  if (first === '#') return matches(rest, topic) || (topic.length > 0 && matches(pattern, topic.slice(1)))
  return topic.length > 0 && (first === '*' || first === topic[0]) && matches(rest, topic.slice(1))
}

/** All topics of up to five words. `z` stands for every word that no pattern names. */
function allTopics(): string[][] {
  const topics: string[][] = [[]]
  for (const topic of topics) if (topic.length < 5) for (const word of ['a', 'b', 'z']) topics.push([...topic, word])
  return topics
}

it('a pattern covers another one only if it matches all of its topics, and always if that one has no #', async () => {
  const topics = allTopics()
  const pattern = fc.array(fc.constantFrom('a', 'b', '*', '#'), { minLength: 1, maxLength: 4 })
  await fc.assert(
    fc.property(pattern, pattern, (wide, narrow) => {
      const isCovered = covers(wide.join('.'), narrow.join('.'))
      const isWider = topics.every((topic) => !matches(narrow, topic) || matches(wide, topic))
      if (isCovered || !narrow.includes('#')) expect(isCovered).toBe(isWider)
    }),
  )
})

it('operators and admins may observe, and no other right includes another one', () => {
  expect(isAllowed({ rights: { manage: true } }, 'observe')).toBe(true)
  expect(isAllowed({ rights: { admin: true } }, 'observe')).toBe(true)
  expect(isAllowed({ rights: { admin: true } }, 'manage')).toBe(false)
  expect(isAllowed({ rights: { manage: true } }, 'queues', 'jobs')).toBe(false)
})

it('errors name the right and the subject', () => {
  expect(missingPermission('ann', 'publish', 'a.b')).toBe("the user 'ann' lacks the right 'publish' for 'a.b'")
  expect(missingPermission('ann', 'admin')).toBe("the user 'ann' lacks the right 'admin', to change members and users")
})

it.each([
  ['publish', 'a'],
  ['publish', ['a..b']],
  ['publish', [1]],
  ['read', ['a*.b']],
  ['read', ['a*b']],
  ['read', ['a**']],
  ['read', ['*.a#*']],
  ['read', ['#queue:a']],
  ['read', ['#stream:']],
  ['read', ['#new-stream:a']],
  ['queues', ['#stream:a']],
  ['admin', 'yes'],
  ['fly', true],
  ['toString', true],
])('the right %s cannot be %j', (permission, value) => {
  expect(permissionProblem(permission, value)).toBeDefined()
})

it.each(['', 'a b', 'a:b', 'a\n', 'a'.repeat(64)])('no user can have the name %j', (name) => {
  expect(loginNameProblem('user', name)).toBeDefined()
})

it('prefixes cover, overlap and include as their names do', async () => {
  const names: string[][] = [[]]
  for (const name of names)
    if (name.length < 4) for (const word of ['a', 'ab', 'abz', 'az', 'z']) names.push([...name, word])
  const isMatch = (pattern: string, name: string[]) => {
    const words = pattern.split('.')
    if (!/\w\*$/.test(pattern)) return matches(words, name)
    return name.some(
      (word, i) => word.startsWith(words.at(-1)!.slice(0, -1)) && matches(words.slice(0, -1), name.slice(0, i)),
    )
  }
  const pattern = fc
    .tuple(
      fc.array(fc.constantFrom('a', 'ab', '*', '#'), { maxLength: 1 }),
      fc.constantFrom('a', 'ab', '*', '#', 'a*', 'ab*'),
    )
    .map(([first, last]) => [...first, last].join('.'))
  await fc.assert(
    fc.property(pattern, pattern, (wide, narrow) => {
      const common = names.slice(1).filter((name) => isMatch(narrow, name))
      expect(sharesNames(wide, narrow)).toBe(common.some((name) => isMatch(wide, name)))
      if (includesPattern(wide, narrow)) expect(common.every((name) => isMatch(wide, name))).toBe(true)
      for (const name of common.slice(0, 20)) {
        expect([covers(wide, name.join('.')), overlaps(wide, name.join('.'))]).toEqual([
          isMatch(wide, name),
          isMatch(wide, name),
        ])
      }
    }),
  )
})

const NEEDS = [
  'see',
  'read',
  'write',
  'configure',
  'delete',
  'publishTo',
  'queues',
  'read stream',
  'read group',
  'configure stream',
  'configure new-stream',
] as const

it.each([
  [
    { queues: ['a'] },
    {},
    'see, read, write, configure, queues, read stream, read group, configure stream, configure new-stream',
  ],
  [{ queues: ['a'] }, { configure: ['a*'] }, 'see, read, write, read stream, read group'],
  [{ read: ['#'], write: ['#'], configure: ['#'] }, { queues: ['a'] }, ''],
  [{ write: ['a'] }, {}, 'see, write, publishTo'],
  [{ write: ['a'] }, { publish: ['a'] }, 'see, write'],
  [{ configure: ['a'] }, {}, 'see, configure, delete, configure stream, configure new-stream'],
  [{ read: ['#group:#'] }, {}, 'read group'],
  [{ read: ['#stream:a'], configure: ['#new-stream:a'] }, {}, 'read stream, configure new-stream'],
  [{ read: ['#'] }, { read: ['#stream:a'] }, 'read group'],
  [{ read: ['#'] }, { read: ['#group:a'] }, 'see, read, read stream'],
])('the rights %j with the denials %j allow: %s', (rights, denied, expected) => {
  expect(NEEDS.filter((need) => isAllowed({ rights, denied }, need, 'a')).join(', ')).toBe(expected)
  expect(NEEDS.filter((need) => decidingPattern({ rights, denied }, need, 'a')?.isDenied === false).join(', ')).toBe(
    expected,
  )
})

it("a pattern for all streams does not open the store of Redis's values", () => {
  expect(isAllowed({ rights: { read: ['#stream:#'] } }, 'read stream', 'meshmq.keys')).toBe(false)
})
