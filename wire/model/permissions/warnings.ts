/** Warns of permissions that are valid, but probably do not match what their author has meant. */

import { splitKind } from './patterns.ts'
import { claimsIn, type PatternLists, patternsOf } from './placeholders.ts'

/** Only a whole word, since the hash tags of Redis's keys are usually a part of one. */
const SINGLE_BRACES = /(?:^|\.)\$?\{([^{}.]+)\}(?:\.|$)/

/** Returns a warning for each pattern with a word such as `{sub}`, or with a comma. */
export function patternWarnings(lists: PatternLists): string[] {
  return [...new Set(patternsOf(lists))].flatMap((pattern) => {
    const name = SINGLE_BRACES.exec(splitKind(pattern)[1])?.[1]
    if (name !== undefined)
      return `the pattern '${pattern}' matches its braces literally: a placeholder has the form {{${name}}}`
    return pattern.includes(',') ? `'${pattern}' is one pattern, which matches its comma literally` : []
  })
}

/** Returns a warning if the user's permissions need a claim, which only a login by a trust rule has. */
export function claimWarnings(user: string, { rights = {} }: PatternLists, hasTrustRule: boolean): string[] {
  const [claim] = claimsIn({ rights })
  if (claim === undefined || hasTrustRule) return []
  const why = `'${user}' has no trust rule, and a password, a token or an access key has no claims`
  return [`patterns with {{${claim}}} grant nothing, since ${why}: {{user}} stands for the user's name`]
}
