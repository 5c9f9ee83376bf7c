/** Validates the permissions that are given to a user. The error texts are part of the replicated state. */

import { limits } from '../../limits.ts'
import { patternProblem } from '../names.ts'
import { isPrefix, splitKind } from './patterns.ts'
import { unescapeBraces } from './placeholders.ts'
import { isFinePermission, patternPermissions, plainPermissions } from './types.ts'

/**
 * Returns why this value is invalid for the permission, or undefined if it is valid. `isFine` is false for the rules
 * before machine version 6.
 */
export function permissionProblem(
  permission: string,
  value: unknown,
  isFine = true,
  hasEscapes = true,
): string | undefined {
  const plain = Object.keys(plainPermissions).filter((name) => isFine || name !== 'policymaker')
  if (plain.includes(permission))
    return typeof value === 'boolean' ? undefined : `the right '${permission}' is not true or false`
  if (!listNames(isFine).includes(permission)) {
    return `there is no such right; there are ${[...listNames(isFine), ...plain].join(', ')}`
  }
  if (!Array.isArray(value)) return `the right '${permission}' is not a list of patterns`
  if (value.length > limits.permissionPatternsMax) {
    return `the right '${permission}' has more than ${limits.permissionPatternsMax} patterns`
  }
  for (const pattern of value as readonly unknown[]) {
    if (typeof pattern !== 'string') return `a pattern of the right '${permission}' is not a string`
    const problem = isFine
      ? finePatternProblem(permission, hasEscapes ? unescapeBraces(pattern) : pattern)
      : patternProblem(pattern)
    if (problem !== undefined) return problem
  }
  return undefined
}

export function deniedProblem(
  permission: string,
  value: unknown,
  isFine = true,
  hasEscapes = true,
): string | undefined {
  if (listNames(isFine).includes(permission)) return permissionProblem(permission, value, isFine, hasEscapes)
  return `only these rights have patterns to deny: ${listNames(isFine).join(', ')}`
}

function listNames(isFine: boolean): string[] {
  return Object.keys(patternPermissions).filter((name) => isFine || !isFinePermission(name))
}

function finePatternProblem(permission: string, pattern: string): string | undefined {
  const [kind, names] = splitKind(pattern)
  if (kind !== undefined && !(kind === 'new-stream' ? permission === 'configure' : isFinePermission(permission))) {
    return `the right '${permission}' cannot have a pattern that begins with '#${kind}:'`
  }
  return isPrefix(names) && patternProblem(names.slice(0, -1)) === undefined ? undefined : patternProblem(names)
}
