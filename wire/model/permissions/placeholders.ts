/**
 * Placeholders in the patterns of permissions, such as `inbox.{{sub}}.#`. `{{{{` stands for two literal braces. The state
 * machine depends on the results and on the error texts.
 */

import { includesPattern, splitKind } from './patterns.ts'
import { encodeWord, placeholdersOf, USER_PLACEHOLDER } from './principal.ts'
import type { DeniedPatterns, Permissions, UserRights } from './types.ts'

const PLACEHOLDER = /\{\{\{\{|\{\{([^{}]*)\}\}/g
const CLAIM_NAME = /^[^=*#\s]{1,128}$/
/** Marks the place of a placeholder. No valid pattern has this character. */
const MARK = '\0'

function filled(pattern: string, wordFor: (name: string) => string): string {
  return pattern.replace(PLACEHOLDER, (_, name?: string) => (name === undefined ? '{{' : wordFor(name)))
}

function namesIn(pattern: string): string[] {
  return [...pattern.matchAll(PLACEHOLDER)].flatMap(([, name]) => name ?? [])
}

export interface PatternLists {
  readonly rights?: UserRights | undefined
  readonly denied?: DeniedPatterns | undefined
}

export function patternsOf({ rights, denied }: PatternLists): string[] {
  const lists = [...Object.values(rights ?? {}), ...Object.values(denied ?? {})]
  return lists.flatMap((list) => (Array.isArray(list) ? list : []))
}

/** All granted and denied patterns that have a placeholder or escaped braces. */
export function patternsWithBraces(lists: PatternLists): string[] {
  return patternsOf(lists).filter((pattern) => pattern.includes('{{'))
}

/** The claims that the placeholders name, sorted. */
export function claimsIn(permissions: Permissions): string[] {
  const names = new Set(patternsWithBraces(permissions).flatMap(namesIn))
  names.delete(USER_PLACEHOLDER)
  return [...names].sort()
}

/** Returns what is wrong with the placeholders of an otherwise valid pattern, or undefined. */
export function placeholderProblem(pattern: string): string | undefined {
  const invalid = (why: string) => `the pattern '${pattern}' is not valid: ${why}`
  const shape = splitKind(pattern)[1].replace(PLACEHOLDER, (_, name?: string) => (name === undefined ? '-' : MARK))
  if (shape.includes('{{') || !namesIn(pattern).every((name) => CLAIM_NAME.test(name)))
    return invalid('a placeholder has the form {{CLAIM}}, and {{{{ stands for two literal braces')
  if (!shape.includes(MARK)) return undefined
  const words = shape.split('.')
  if (words.some((word) => word !== MARK && word.includes(MARK)))
    return invalid('a placeholder must be a whole word between dots')
  // The subject `keys` would reach `meshmq.keys` through `*.{{sub}}`.
  if ([MARK, '*', '#'].includes(words[0]!))
    return invalid('it must begin with a fixed word, or a claim could name a virtual host or the names of the cluster')
  // With `inbox.#.{{sub}}.#`, both ann and bob would have `inbox.ann.bob`.
  return words.slice(0, words.lastIndexOf(MARK)).includes('#') ? invalid("no '#' may precede a placeholder") : undefined
}

/** Returns the pattern that matches what `literal` would match if there were no placeholders. */
export function escapeBraces(literal: string): string {
  return literal.replaceAll('{{', '{{{{')
}

/** Escapes do not count toward a pattern's length, since the upgrade adds them to patterns of any length. */
export function unescapeBraces(pattern: string): string {
  return pattern.replaceAll('{{{{', '{{')
}

/** Returns the pattern that matches the names of all values. */
export function forAnyValue(pattern: string): string {
  return filled(pattern, () => '*')
}

/** Whether `wide` matches everything that `narrow` matches, whatever the values are. */
export function includesForEachValue(wide: string, narrow: string): boolean {
  const asWords = (pattern: string) => filled(pattern, (name) => MARK + encodeWord(name))
  return includesPattern(asWords(wide), asWords(narrow))
}

/** Returns the permissions with each pattern replaced by what `change` returns for it. */
export function mapPatterns<Lists extends UserRights | DeniedPatterns>(
  lists: Lists,
  change: (pattern: string) => string | [],
): Lists {
  const changed = (list: unknown) => (Array.isArray(list) ? list.flatMap(change) : list)
  return Object.fromEntries(Object.entries(lists).map(([name, list]) => [name, changed(list)])) as Lists
}

/** Fills in the principal's values. If one is missing, its pattern grants nothing, or denies as if it had a `*` there. */
export function resolvePermissions({ rights, denied = {} }: Permissions, principal: string): Required<Permissions> {
  const words = new Map(Object.entries(placeholdersOf(principal)))
  const resolve = (pattern: string) => filled(pattern, (name) => words.get(name) ?? '*')
  return {
    rights: mapPatterns(rights, (each) => (namesIn(each).every((name) => words.has(name)) ? resolve(each) : [])),
    denied: mapPatterns(denied, resolve),
  }
}
