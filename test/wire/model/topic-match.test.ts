import { expect, it } from 'vitest'
import { topicMatches } from '../../../wire/model/topic-match.ts'

/** All names of up to `length` words. */
function names(words: readonly string[], length: number): string[] {
  if (length === 0) return []
  return [...words, ...names(words, length - 1).flatMap((name) => words.map((word) => `${name}.${word}`))]
}

it('agrees with a regular expression for all short patterns and topics', () => {
  const topics = names(['a', 'b'], 5)
  const sources: Record<string, string> = { '#': '.*', '*': '.' }
  const wrong = names(['a', 'b', '*', '#'], 5).flatMap((pattern) => {
    const words = pattern.split('.')
    const expected = new RegExp(`^${words.map((word) => sources[word] ?? word).join('')}$`)
    return topics
      .filter((topic) => topicMatches(pattern, topic) !== expected.test(topic.replaceAll('.', '')))
      .map((topic) => [pattern, topic])
  })
  expect(wrong).toEqual([])
})

// With backtracking into every `#`, each of these takes years.
it.each(['#.', '#.a.', '#.*.'])('does not backtrack for thirty times %s', (part) => {
  const topic = `${'a.'.repeat(120)}b`
  expect(topicMatches(`${part.repeat(30)}c`, topic)).toBe(false)
  expect(topicMatches(`${part.repeat(30)}b`, topic)).toBe(true)
})
