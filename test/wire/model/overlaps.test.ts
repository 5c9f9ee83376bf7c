import { expect, it } from 'vitest'
import { covers, overlaps } from '../../../wire/model/permissions/patterns.ts'

/** All sequences of 1 to `length` of the words. */
function sequences(words: readonly string[], length: number): string[] {
  if (length === 1) return [...words]
  return [...words, ...sequences(words, length - 1).flatMap((start) => words.map((word) => `${start}.${word}`))]
}

it('Two patterns overlap exactly if some name matches both', () => {
  const names = sequences(['a', 'b'], 5)
  const patterns = sequences(['a', 'b', '*', '#'], 3).map((text) => ({
    text,
    matches: names.map((name) => covers(text, name)),
  }))
  const wrong = patterns.flatMap((a) =>
    patterns
      .filter((b) => overlaps(a.text, b.text) !== a.matches.some((is, i) => is && b.matches[i]))
      .map((b) => [a.text, b.text]),
  )
  expect(wrong).toEqual([])
})
