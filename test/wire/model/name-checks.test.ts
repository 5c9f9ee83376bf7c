import { describe, expect, it } from 'vitest'
import { checkOldPattern, checkPattern, checkQueueName, checkTopic } from '../../../wire/model/name-checks.ts'
import { patternProblem, queueNameProblem, topicProblem } from '../../../wire/model/names.ts'
import { badNames, badPatterns, brokenNames, foreignWildcards, goodNames, patterns } from '../../support/names.ts'
import { fc } from '../../support/property.ts'

const checks = [checkTopic, checkPattern, checkQueueName]

/** The error message of the check; undefined if the name passes. */
function errorOf(check: (name: unknown) => void, name: unknown): string | undefined {
  try {
    check(name)
    return undefined
  } catch (error) {
    expect(error).toMatchObject({ code: 'Validation', outcome: 'not-applied' })
    return (error as Error).message
  }
}

describe('the SDK’s check of names', () => {
  it.each(goodNames)('accepts %s, as the cluster does', (name) => {
    for (const check of checks) expect(errorOf(check, name)).toBeUndefined()
  })

  it.each(badNames)('rejects %j and names the cause', (name, problem) => {
    for (const check of checks) expect(errorOf(check, name)).toContain(problem)
  })

  it.each(brokenNames)('rejects %j, which has half of a character', (name) => {
    for (const check of [...checks, checkOldPattern]) expect(errorOf(check, name)).toContain('half of a character')
  })

  it.each([undefined, null, 5, ['a'], { toString: () => 'a' }])('rejects %j, which is not a string', (name) => {
    for (const check of checks) expect(errorOf(check, name)).toContain('must be a string')
  })

  it('accepts wildcards in patterns only, and only as whole words', () => {
    for (const pattern of patterns) {
      expect(errorOf(checkPattern, pattern)).toBeUndefined()
      expect(errorOf(checkTopic, pattern)).toContain('only patterns have wildcards')
      expect(errorOf(checkQueueName, pattern)).toContain('only patterns have wildcards')
    }
    for (const pattern of badPatterns) expect(errorOf(checkPattern, pattern)).toContain('a whole word')
  })

  it.each(foreignWildcards)(
    'rejects the pattern %s and names the wildcard of this system; as a topic it passes',
    (name) => {
      expect(errorOf(checkPattern, name)).toContain(
        name.includes('>') ? "'#' matches any number" : "'*' matches one word",
      )
      expect(errorOf(checkTopic, name)).toBeUndefined()
      expect(errorOf(checkOldPattern, name)).toBeUndefined()
    },
  )

  it('validates every well-formed string as the cluster does', async () => {
    const units = fc.constantFrom('a', 'é', '.', ' ', '*', '#', '\u0001', '\u2028', '\u0085', '😀', '-')
    await fc.assert(
      fc.property(fc.array(units, { maxLength: 12 }), (parts) => {
        const name = parts.join('')
        expect(errorOf(checkTopic, name) === undefined).toBe(topicProblem(name) === undefined)
        expect(errorOf(checkPattern, name) === undefined).toBe(patternProblem(name) === undefined)
        expect(errorOf(checkQueueName, name) === undefined).toBe(queueNameProblem(name) === undefined)
      }),
    )
  })
})
