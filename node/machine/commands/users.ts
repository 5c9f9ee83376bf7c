/**
 * Commands that create, change and remove users. Passwords and tokens arrive hashed, since the machine may neither
 * generate a random salt nor run a slow hash function.
 */

import { isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import {
  areUserMetadataChanges,
  changedUserMetadata,
  USER_METADATA_CHARS_MAX,
  type UserMetadataChanges,
  userMetadataChars,
} from '../../../wire/model/management/metadata.ts'
import {
  accessKeyProblem,
  loginNameProblem,
  PASSWORD_HASH,
  SCRAM_VERIFIERS,
  TOKEN_DIGEST,
  WRAPPED_PASSWORD_HASH,
} from '../../../wire/model/permissions/credentials.ts'
import { claimsIn, patternsWithBraces, placeholderProblem } from '../../../wire/model/permissions/placeholders.ts'
import { type DeniedPatterns, permissionsText, type UserRights } from '../../../wire/model/permissions/types.ts'
import { deniedProblem, permissionProblem } from '../../../wire/model/permissions/validation.ts'
import {
  ALL_QUOTAS,
  FIRST_QUOTAS,
  QUOTAS,
  type QuotaChanges,
  quotaProblem,
  type UserQuotas,
} from '../../../wire/model/quotas.ts'
import { issuerOfRule, trustProblem } from '../../../wire/model/trust.ts'
import { PROTOCOL_BYTES_PER_WORK, TRUST_CHARS_PER_WORK } from '../base/constants.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { releaseAuthor } from '../lifecycle/authors.ts'
import { endForbidden } from '../lifecycle/revocation.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Session, State } from '../state/state.ts'
import { countPatterns, type StoredUser, type Users } from '../state/users.ts'
import { type CommandResult, invalid, limitExceeded } from './result.ts'
import { removeSchedulesOf } from './schedules.ts'

/** What a `setUser` changes. Null removes a password, its SCRAM verifiers, a token, an access key or a rule. */
interface Changes {
  readonly password: string | null | undefined
  readonly scram: string | null | undefined
  readonly tokens: readonly (readonly [name: string, digest: string | null])[]
  readonly accessKeys: Fields
  readonly trust: Fields
  readonly rights: UserRights
  readonly denied: DeniedPatterns
  readonly quotas: QuotaChanges
  readonly metadata: UserMetadataChanges
}

/** Creates the user, or changes the named fields and leaves the others. */
export function setUser(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const { users } = state
  const { user: name } = fields
  if (typeof name !== 'string') return invalid('the name of the user is not a string')
  const problem = loginNameProblem('user', name)
  const changes = problem ?? readChanges(state, fields)
  if (typeof changes === 'string') return invalid(changes)
  const known = users.stored(name)
  const { ifPermissions } = state.rules.hasFinePermissions ? fields : {}
  if (ifPermissions !== undefined && ifPermissions !== (known && permissionsText(known))) {
    return { code: 'Conflict', message: `the permissions of the user '${name}' have changed meanwhile` }
  }
  if (known === undefined && users.size >= limits.usersMax)
    return limitExceeded(`there are ${limits.usersMax} users already`)
  const rejection =
    rejectionOf(state, known, changes) ??
    accessKeyRejectionOf(users, known, changes) ??
    trustRejectionOf(users, known, changes) ??
    (state.rules.hasPlaceholders ? placeholderRejectionOf(known, changes) : undefined)
  if (rejection !== undefined) return rejection
  if (isLastAdmin(users, session, known) && !staysAdmin(known!, changes)) return lastAdmin(name)
  const metadata = changedUserMetadata(known?.metadata, changes.metadata)
  const [charsBefore, chars] = [userMetadataChars(known?.metadata), userMetadataChars(metadata)]
  state.workUnits += Math.floor((charsBefore + chars) / PROTOCOL_BYTES_PER_WORK)
  if (users.metadataChars - charsBefore + chars > USER_METADATA_CHARS_MAX)
    return limitExceeded(`the metadata of all users would have more than ${USER_METADATA_CHARS_MAX} characters`)
  const user = known ?? users.add(name)
  users.setMetadata(user, metadata)
  if (changes.password !== undefined) user.password = changes.password ?? ''
  // The verifiers of a previous password must not stay valid.
  if (changes.password !== undefined || changes.scram === null) user.scram = changes.scram ?? ''
  for (const [token, digest] of changes.tokens) users.setToken(user, token, digest ?? undefined)
  for (const [id, change] of Object.entries(changes.accessKeys)) {
    if (change === null) users.removeAccessKey(user, id)
    else users.addAccessKey(user, id)
  }
  for (const [rule, change] of Object.entries(changes.trust)) {
    if (change === null) users.dropRule(user, rule)
    else users.addRule(user, rule)
  }
  users.setPermissions(user, { ...user.rights, ...changes.rights }, { ...user.denied, ...changes.denied })
  user.quotas = withoutNulls({ ...user.quotas, ...changes.quotas })
  changed(context, name)
  return undefined
}

export function removeUser(context: ApplyContext, session: Session, { user: name }: Fields): CommandResult {
  const { users } = context.state
  const user = typeof name === 'string' ? users.stored(name) : undefined
  if (user === undefined) return { code: 'NotFound', message: 'there is no such user' }
  if (isLastAdmin(users, session, user)) return lastAdmin(user.name)
  releaseAuthor(context.state, user.name)
  context.state.workUnits += user.trust.size
  users.delete(user)
  removeSchedulesOf(context.state, user.name)
  changed(context, user.name)
  return undefined
}

function changed(context: ApplyContext, user: string): void {
  endForbidden(context, user)
  context.effects.push({ type: 'userChanged', user })
}

function withoutNulls(quotas: QuotaChanges): UserQuotas {
  return Object.fromEntries(
    ALL_QUOTAS.map((quota) => [quota, quotas[quota]]).filter(([, most]) => typeof most === 'number'),
  )
}

function readChanges(state: State, fields: Fields): Changes | string {
  const { rules } = state
  const { password, tokens = {}, rights = {} } = fields
  const { denied = {} } = rules.hasDeniedPatterns ? fields : {}
  const { quotas = {} } = rules.hasQuotas ? fields : {}
  const { accessKeys = {} } = rules.hasAccessKeys ? fields : {}
  if (password !== undefined && password !== null && !isPasswordHash(rules, password)) {
    return 'the password is not a hash that the cluster knows'
  }
  const { scram } = rules.hasFinePermissions ? fields : {}
  if (scram !== undefined && scram !== null && !(isText(scram, SCRAM_VERIFIERS) && typeof password === 'string')) {
    return 'the SCRAM verifiers are malformed, or come without their password'
  }
  if (!isObject(tokens) || !isObject(rights)) return 'the tokens or the rights are not a map'
  const digests: [string, string | null][] = []
  for (const [name, digest] of Object.entries(tokens)) {
    const problem = loginNameProblem('token', name)
    if (problem !== undefined) return problem
    if (digest !== null && !isText(digest, TOKEN_DIGEST)) return `the token '${name}' is not a digest`
    digests.push([name, digest])
  }
  if (!isObject(denied) || !isObject(quotas)) return 'the denied patterns or the quotas are not a map'
  if (!isObject(accessKeys)) return 'the access keys are not a map'
  const { trust = {} } = rules.hasTrustRules ? fields : {}
  if (!isObject(trust)) return 'the trust rules are not a map'
  for (const rule of Object.keys(trust)) state.workUnits += 1 + Math.floor(rule.length / TRUST_CHARS_PER_WORK)
  const { metadata = {} } = rules.hasMetadata ? fields : {}
  if (!areUserMetadataChanges(metadata)) return 'the metadata is not a map of strings'
  const knownQuotas = rules.hasIdentityQuotas ? ALL_QUOTAS : rules.countsUsage ? QUOTAS : FIRST_QUOTAS
  const problem =
    firstProblem(accessKeys, accessKeyProblem) ??
    firstProblem(trust, (rule, change) => trustProblem(rule, change, !rules.hasAuthorityClaims)) ??
    firstProblem(rights, (name, value) =>
      permissionProblem(name, value, rules.hasFinePermissions, rules.hasPlaceholders, rules.hasKeyPatterns),
    ) ??
    firstProblem(denied, (name, value) =>
      deniedProblem(name, value, rules.hasFinePermissions, rules.hasPlaceholders, rules.hasKeyPatterns),
    ) ??
    firstProblem(quotas, (name, value) => quotaProblem(name, value, knownQuotas))
  return problem ?? { password, scram, tokens: digests, accessKeys, trust, rights, denied, quotas, metadata }
}

function firstProblem(fields: Fields, problemOf: (name: string, value: Value) => string | undefined) {
  for (const [name, value] of Object.entries(fields)) {
    const problem = problemOf(name, value)
    if (problem !== undefined) return problem
  }
  return undefined
}

function isText(value: Value, form: RegExp): value is string {
  return typeof value === 'string' && form.test(value)
}

function tokensAfter(known: StoredUser | undefined, { tokens }: Changes): Set<string> {
  const names = new Set(known?.tokens.keys())
  for (const [name, digest] of tokens) digest === null ? names.delete(name) : names.add(name)
  return names
}

function rejectionOf({ users }: State, known: StoredUser | undefined, changes: Changes): CommandResult {
  const { tokens, rights, denied } = changes
  const digests = new Set<string>()
  for (const [name, digest] of tokens) {
    if (digest === null) continue
    const isElsewhere = users.withToken(digest) !== undefined && known?.tokens.get(name) !== digest
    if (isElsewhere || digests.has(digest)) {
      return { code: 'Precondition', message: `the token '${name}' is in use under another name` }
    }
    digests.add(digest)
  }
  if (tokensAfter(known, changes).size > limits.tokensPerUserMax) {
    return limitExceeded(`a user has at most ${limits.tokensPerUserMax} tokens`)
  }
  const own = countPatterns({ ...known?.rights, ...rights }) + countPatterns({ ...known?.denied, ...denied })
  const patterns = users.patterns - (known?.patterns ?? 0) + own
  if (patterns <= limits.userPatternsMax) return undefined
  return limitExceeded(`the rights of all users have ${limits.userPatternsMax} patterns already`)
}

function accessKeyRejectionOf(users: Users, known: StoredUser | undefined, { accessKeys }: Changes): CommandResult {
  const after = new Set(known?.accessKeys)
  for (const [id, change] of Object.entries(accessKeys)) {
    // Also reject removing another user's access key. Ignoring it would let the caller think that it was revoked.
    const owner = users.accessKeys.get(id) ?? known
    if (owner !== known) return { code: 'Precondition', message: `the access key ${id} belongs to '${owner!.name}'` }
    change === null ? after.delete(id) : after.add(id)
  }
  if (after.size <= limits.accessKeysPerUserMax) return undefined
  return limitExceeded(`a user has at most ${limits.accessKeysPerUserMax} access keys`)
}

/** By how many rules, and by how many characters, the command makes the user's trust rules grow. */
function trustGrowth(known: StoredUser | undefined, { trust }: Changes): { rules: number; chars: number } {
  const growth = { rules: 0, chars: 0 }
  for (const [rule, change] of Object.entries(trust)) {
    const step = Number(change !== null) - Number(known?.trust.has(rule) ?? false)
    growth.rules += step
    growth.chars += step * rule.length
  }
  return growth
}

function trustRejectionOf({ trust }: Users, known: StoredUser | undefined, changes: Changes): CommandResult {
  const { trustRulesPerUserMax, trustRulesMax, trustCharsMax } = limits
  const { rules, chars } = trustGrowth(known, changes)
  if ((known?.trust.size ?? 0) + rules > trustRulesPerUserMax) {
    return limitExceeded(`a user has at most ${trustRulesPerUserMax} trust rules`)
  }
  if (trust.size + rules <= trustRulesMax && trust.chars + chars <= trustCharsMax) return undefined
  return limitExceeded(`all users together have at most ${trustRulesMax} trust rules, of ${trustCharsMax} characters`)
}

function placeholderRejectionOf(known: StoredUser | undefined, { rights, denied, trust }: Changes): CommandResult {
  const problem = patternsWithBraces({ rights, denied }).map(placeholderProblem).find(Boolean)
  if (problem !== undefined) return invalid(problem)
  const claims = claimsIn({ rights: { ...known?.rights, ...rights }, denied: { ...known?.denied, ...denied } })
  if (claims.length === 0) {
    if (!known?.claims.length || ![...known.trust.keys()].some((rule) => trust[rule] !== null)) return undefined
    const why = "those who log in by its trust rules would share each other's sessions, dedup ids and schedules"
    const message = `without a placeholder for a claim in the user '${known.name}', ${why}; keep one, or drop the rules first`
    return { code: 'Precondition', message }
  }
  if (claims.length > limits.placeholderClaimsMax)
    return limitExceeded(`the placeholders of a user name at most ${limits.placeholderClaimsMax} claims`)
  const rules = [...(known?.trust.keys() ?? []), ...Object.keys(trust)].filter((rule) => trust[rule] !== null)
  const [first, second] = new Set(rules.map(issuerOfRule))
  if (second === undefined) return undefined
  const why = `'${first}' and '${second}' could give two people the same '${claims[0]}'`
  return { code: 'Precondition', message: `a user with placeholders for claims trusts one issuer, since ${why}` }
}

/**
 * Whether `user` is the last admin, and so must not be removed or demoted. A session without a user may still do that,
 * because a token from the node's configuration can always log in.
 */
function isLastAdmin(users: Users, session: Session, user: StoredUser | undefined): boolean {
  if (session.user === '' || !user?.isAdmin) return false
  for (const other of users) if (other !== user && other.isAdmin) return false
  return true
}

function staysAdmin(user: StoredUser, changes: Changes): boolean {
  const { password = user.password, rights } = changes
  const hasRules = user.trust.size + trustGrowth(user, changes).rules > 0
  return rights.admin !== false && (Boolean(password) || hasRules || tokensAfter(user, changes).size > 0)
}

function lastAdmin(name: string): CommandResult {
  return { code: 'Precondition', message: `the user '${name}' is the last one with the right 'admin'` }
}

function isPasswordHash(rules: State['rules'], value: Value): value is string {
  return isText(value, PASSWORD_HASH) || (rules.acceptsWrappedPasswords && isText(value, WRAPPED_PASSWORD_HASH))
}
