/** Decides and explains `meshmq user can`, by the same rules as the cluster. */

import type { UserInfo } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { checkStreamName, checkText, rejectProblem } from '../../../wire/model/name-checks.ts'
import { patternProblem } from '../../../wire/model/names.ts'
import {
  closedSource,
  type DecidingPattern,
  decidingPattern,
  hasPlainPermission,
  isAllowed,
  type Need,
  type StreamNames,
} from '../../../wire/model/permissions/decisions.ts'
import { decidingKeyPattern, hasKeyPatterns, keyRefusalText, mayReadKey } from '../../../wire/model/permissions/keys.ts'
import { isKeyPattern } from '../../../wire/model/permissions/patterns.ts'
import { claimsIn, resolvePermissions } from '../../../wire/model/permissions/placeholders.ts'
import { placeholdersOf } from '../../../wire/model/permissions/principal.ts'
import { missingPermission, refusalText } from '../../../wire/model/permissions/refusals.ts'
import {
  isPlainPermission,
  type Permission,
  patternPermissions,
  plainPermissions,
} from '../../../wire/model/permissions/types.ts'
import { issuerOfRule } from '../../../wire/model/trust.ts'
import { principalFor } from '../../auth/principal.ts'

/**
 * An action that `meshmq user can` checks. Besides the permissions there is `delete`: the permission `configure` allows
 * deleting, but the permission `queues` does not.
 */
type Action = Permission | 'delete'

export const canActions = [
  ...Object.keys(patternPermissions),
  'delete',
  ...Object.keys(plainPermissions),
] as readonly Action[]
export const canKinds = ['stream', 'group'] as const

export interface Decision extends Partial<DecidingPattern> {
  readonly isAllowed: boolean
  readonly reason: string
}

/**
 * Fills the user's placeholders with claims that are given as `NAME=VALUE`. `notes` name the claims that are missing
 * or escaped. Throws MeshError Validation.
 */
export function withClaims(user: UserInfo, given: readonly string[] = []): { user: UserInfo; notes: string[] } {
  const pairs = given.map((claim) => {
    const [, name, value] = /^([^=]+)=(.*)$/s.exec(claim) ?? []
    if (name === undefined) throw new MeshError('Validation', `--claim '${claim}' does not have the form NAME=VALUE`)
    return [name, value]
  })
  const claims = claimsIn(user)
  const identity = {
    issuer: issuerOfRule(user.trust?.[0] ?? ':'),
    claims: { email_verified: true, ...Object.fromEntries(pairs) },
  }
  const principal = principalFor(user.user, claims, identity)
  const words = new Map(Object.entries(placeholdersOf(principal)))
  const missing = claims.filter((claim) => !words.has(claim))
  const notes = [...words].flatMap(([name, word]) => (word.includes('~') ? `{{${name}}} stands for '${word}'` : []))
  if (missing.length > 0)
    notes.push(`the answer is for a login without ${missing.join(' and ')}: add --claim ${missing[0]}=VALUE`)
  return { user: { ...user, ...resolvePermissions(user, principal) }, notes }
}

/**
 * Decides whether the user may perform the action, and gives the reason. `subject` is the name or pattern that the
 * action applies to. Throws MeshError Validation if `subject` is invalid, missing or superfluous.
 */
export function explain(
  user: UserInfo,
  action: Action,
  subject: string | undefined,
  kind?: (typeof canKinds)[number],
  streams?: StreamNames,
): Decision {
  const has = (permission: string) => ({ isAllowed: true, reason: `'${user.user}' has the permission '${permission}'` })
  if (isPlainPermission(action)) {
    if (subject !== undefined)
      throw new MeshError('Validation', `'${action}' applies to the whole cluster, and takes no name`)
    if (!hasPlainPermission(user.rights, action))
      return { isAllowed: false, reason: missingPermission(user.user, action) }
    return has(([action, 'manage', 'admin'] as const).find((each) => user.rights[each])!)
  }
  if (subject === undefined) throw new MeshError('Validation', `name the topic or queue for which to check '${action}'`)
  if (isKeyPattern(subject)) throw new MeshError('Validation', 'to ask about a key, name its stream and add --key KEY')
  rejectProblem(patternProblem(subject))
  if (action === 'delete' && user.rights.manage) return has('manage')
  // The permission `write` on a stream also allows publishing to the topic with the same name.
  const isOwnTopic = action === 'publish' && kind === 'stream'
  const need: Need = isOwnTopic ? 'publishTo stream' : kind === undefined ? action : `${action} ${kind}`
  const found = decidingPattern(user, need, subject, streams)
  if (found === undefined) {
    const hint = action === 'read' && hasKeyPatterns(user, subject) ? '; to ask about one of its keys, add --key' : ''
    return { isAllowed: false, reason: missingPermission(user.user, action, subject) + hint }
  }
  const named = { ...user, name: user.user }
  const closed = found.isDenied ? undefined : closedSource(named, need, subject, streams)
  if (closed !== undefined)
    return { isAllowed: false, reason: refusalText(user.user, named, need, subject, streams!), ...closed.denial }
  const reason = `the ${found.isDenied ? 'denied ' : ''}pattern '${found.pattern}' of '${found.permission}' matches '${subject}'`
  const isConditional = isOwnTopic && !found.isDenied && !isAllowed(user, 'publishTo', subject)
  const condition = isConditional
    ? ", but only for appends unless the stream is another user's and is bound to its name"
    : ''
  return { isAllowed: !found.isDenied, reason: reason + condition, ...found }
}

/** Like `explain`, for one key of a stream or store. */
export function explainKey(
  user: UserInfo,
  action: Action,
  stream: string | undefined,
  key: string,
  streams: StreamNames,
): Decision {
  if (action !== 'read' || stream === undefined)
    throw new MeshError('Validation', "--key needs the permission 'read', and the name of a stream or store")
  checkStreamName(stream)
  const found = decidingKeyPattern(user, stream, checkText('key', key))
  const isAllowed = mayReadKey(user, stream, key, streams)
  if (!isAllowed && !found?.isDenied)
    return { isAllowed, reason: keyRefusalText(user.user, user, stream, key, streams) }
  const pattern = `the ${isAllowed ? '' : 'denied '}pattern '${found!.pattern}' of '${found!.permission}'`
  return { isAllowed, reason: `${pattern} matches the key '${key}' of '${stream}'`, ...found }
}
