import { expect, it } from 'vitest'
import {
  covers,
  isAllowed,
  loginNameProblem,
  missingPermission,
  permissionProblem,
} from '../../../wire/model/permissions.ts'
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

it('a pattern covers another one only if it matches all of its topics, and always if that one has no #', () => {
  const topics = allTopics()
  const pattern = fc.array(fc.constantFrom('a', 'b', '*', '#'), { minLength: 1, maxLength: 4 })
  fc.assert(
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
  ['admin', 'yes'],
  ['fly', true],
  ['toString', true],
])('the right %s cannot be %j', (right, value) => {
  expect(permissionProblem(right, value)).toBeDefined()
})

it.each(['', 'a b', 'a:b', 'a\n', 'a'.repeat(64)])('no user can have the name %j', (name) => {
  expect(loginNameProblem('user', name)).toBeDefined()
})
