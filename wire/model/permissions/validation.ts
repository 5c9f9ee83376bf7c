/** Validates the permissions that are given to a user. The error texts are part of the replicated state. */

import { limits } from '../../limits.ts'
import { patternProblem, streamNameProblem } from '../names.ts'
import { CLUSTER_PREFIX } from './decisions.ts'
import { isKeyPattern, isPrefix, splitKeyPattern, splitKind } from './patterns.ts'
import { unescapeBraces } from './placeholders.ts'
import { isFinePermission, patternPermissions, plainPermissions } from './types.ts'

/**
 * Returns why this value is invalid for the permission, or undefined if it is valid. `isFine` is false for the rules
 * before machine version 6, and `hasKeys` for those before version 11.
 */
export function permissionProblem(
  permission: string,
  value: unknown,
  isFine = true,
  hasEscapes = true,
  hasKeys = true,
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
      ? finePatternProblem(permission, hasEscapes ? unescapeBraces(pattern) : pattern, hasKeys)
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
  hasKeys = true,
): string | undefined {
  if (listNames(isFine).includes(permission)) return permissionProblem(permission, value, isFine, hasEscapes, hasKeys)
  return `only these rights have patterns to deny: ${listNames(isFine).join(', ')}`
}

function listNames(isFine: boolean): string[] {
  return Object.keys(patternPermissions).filter((name) => isFine || !isFinePermission(name))
}

function finePatternProblem(permission: string, pattern: string, hasKeys: boolean): string | undefined {
  if (isKeyPattern(pattern)) return hasKeys ? keyPatternProblem(permission, pattern) : patternProblem(pattern)
  const [kind, names] = splitKind(pattern)
  if (kind !== undefined && !(kind === 'new-stream' ? permission === 'configure' : isFinePermission(permission))) {
    return `the right '${permission}' cannot have a pattern that begins with '#${kind}:'`
  }
  return namesProblem(names)
}

function keyPatternProblem(permission: string, pattern: string): string | undefined {
  if (permission !== 'read') return `the right '${permission}' cannot have a pattern that begins with '#key:'`
  const [stream, keys] = splitKeyPattern(pattern)
  if (stream === '' || keys === '') return "a pattern for keys has the form '#key:STREAM/PATTERN'"
  if (stream.startsWith(CLUSTER_PREFIX)) return `a pattern for keys cannot name a stream of the cluster`
  if (/[*#]|\{\{/.test(stream)) return 'a pattern for keys names one stream, without wildcards or placeholders'
  return streamNameProblem(stream) ?? namesProblem(keys)
}

function namesProblem(names: string): string | undefined {
  return isPrefix(names) && patternProblem(names.slice(0, -1)) === undefined ? undefined : patternProblem(names)
}
