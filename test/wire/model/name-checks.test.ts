import { describe, expect, it } from 'vitest'
import { checkOldPattern, checkPattern, checkQueueName, checkTopic } from '../../../wire/model/name-checks.ts'
import { patternProblem, queueNameProblem, topicProblem } from '../../../wire/model/names.ts'
import { badNames, badPatterns, brokenNames, foreignWildcards, goodNames, patterns } from '../../support/names.ts'
import { fc } from '../../support/property.ts'

const checks = [checkTopic, checkPattern, checkQueueName]

/** The refusal of the check; undefined if the name passes. */
function refusalOf(check: (name: unknown) => void, name: unknown): string | undefined {
  try {
    check(name)
    return undefined
  } catch (error) {
    expect(error).toMatchObject({ code: 'Validation', outcome: 'not-applied' })
    return (error as Error).message
  }
}

describe('the SDK’s check of names', () => {
  it.each(goodNames)('takes %s, as the cluster does', (name) => {
    for (const check of checks) expect(refusalOf(check, name)).toBeUndefined()
  })

  it.each(badNames)('refuses %j and names the cause', (name, problem) => {
    for (const check of checks) expect(refusalOf(check, name)).toContain(problem)
  })

  it.each(brokenNames)('refuses %j, which has half of a character', (name) => {
    for (const check of [...checks, checkOldPattern]) expect(refusalOf(check, name)).toContain('half of a character')
  })

  it.each([undefined, null, 5, ['a'], { toString: () => 'a' }])('refuses %j, which is not a string', (name) => {
    for (const check of checks) expect(refusalOf(check, name)).toContain('must be a string')
  })

  it('takes wildcards in patterns only, and only as whole words', () => {
    for (const pattern of patterns) {
      expect(refusalOf(checkPattern, pattern)).toBeUndefined()
      expect(refusalOf(checkTopic, pattern)).toContain('only patterns have wildcards')
      expect(refusalOf(checkQueueName, pattern)).toContain('only patterns have wildcards')
    }
    for (const pattern of badPatterns) expect(refusalOf(checkPattern, pattern)).toContain('a whole word')
  })

  it.each(foreignWildcards)(
    'refuses the pattern %s and names the wildcard of this system; as a topic it passes',
    (name) => {
      expect(refusalOf(checkPattern, name)).toContain(
        name.includes('>') ? "'#' matches any number" : "'*' matches one word",
      )
      expect(refusalOf(checkTopic, name)).toBeUndefined()
      expect(refusalOf(checkOldPattern, name)).toBeUndefined()
    },
  )

  it('judges every whole string as the cluster does', () => {
    const units = fc.constantFrom('a', 'é', '.', ' ', '*', '#', '\u0001', '\u2028', '\u0085', '😀', '-')
    fc.assert(
      fc.property(fc.array(units, { maxLength: 12 }), (parts) => {
        const name = parts.join('')
        expect(refusalOf(checkTopic, name) === undefined).toBe(topicProblem(name) === undefined)
        expect(refusalOf(checkPattern, name) === undefined).toBe(patternProblem(name) === undefined)
        expect(refusalOf(checkQueueName, name) === undefined).toBe(queueNameProblem(name) === undefined)
      }),
    )
  })
})
