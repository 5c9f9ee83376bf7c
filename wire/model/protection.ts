/** Protected names: the patterns of the queues, streams, stores and groups that nobody may delete or purge. */
import { covers, hasKind } from './permissions/patterns.ts'
import { permissionProblem } from './permissions/validation.ts'

/** Returns why this is not a pattern of names, or undefined if it is one. The patterns are those of permissions. */
export function protectedPatternProblem(pattern: unknown): string | undefined {
  if (typeof pattern !== 'string') return 'the pattern is not a string'
  if (hasKind(pattern)) return "in a protected pattern, '#' must be a whole word"
  return permissionProblem('queues', [pattern], true, false)
}

/** Returns the first of the patterns that covers the name. */
export function protectingPattern(patterns: readonly string[], name: string): string | undefined {
  return patterns.find((pattern) => covers(pattern, name))
}

export function protectionText(name: string, pattern: string): string {
  return `'${name}' is protected by the pattern '${pattern}'; an admin can remove it with 'meshmq protect rm'`
}
