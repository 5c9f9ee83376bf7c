import { describe, expect, it } from 'vitest'
import { patternProblem, queueNameProblem, topicProblem } from '../../../wire/model/names.ts'
import { badNames, badPatterns, foreignWildcards, goodNames, patterns } from '../../support/names.ts'
import { fc } from '../../support/property.ts'

describe('names', () => {
  it.each([...goodNames, ...foreignWildcards])('%s is a topic, a pattern and a queue name', (name) => {
    expect([topicProblem(name), patternProblem(name), queueNameProblem(name)]).toEqual([
      undefined,
      undefined,
      undefined,
    ])
  })

  it.each(badNames)('%j is none of them', (name) => {
    for (const problem of [topicProblem(name), patternProblem(name), queueNameProblem(name)]) {
      expect(problem).toBeTypeOf('string')
    }
  })

  it.each(patterns)('%s is a pattern, and neither a topic nor a queue name', (name) => {
    expect(patternProblem(name)).toBeUndefined()
    expect(topicProblem(name)).toBeTypeOf('string')
    expect(queueNameProblem(name)).toBeTypeOf('string')
  })

  it.each(badPatterns)('%s is not a pattern, since a wildcard must be a whole word', (name) => {
    expect(patternProblem(name)).toBeTypeOf('string')
  })

  it('are checked without an exception, whatever they are', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary', maxLength: 300 }), (name) => {
        for (const problem of [topicProblem(name), patternProblem(name), queueNameProblem(name)]) {
          expect(problem === undefined || problem.length > 0).toBe(true)
        }
      }),
    )
  })
})
