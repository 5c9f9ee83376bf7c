/**
 * Trust rules, by which a user accepts identities that others vouch for: an identity provider with a token, or a
 * certificate authority. A rule is `ISSUER:CLAIM=VALUE`, with further `&CLAIM=VALUE` that must all match.
 *
 * The state machine checks rules with this parser, so its results and error texts belong to the machine version.
 */

import { isObject } from '../guards.ts'
import { limits } from '../limits.ts'

/** Who a client has proved to be: the name of the issuer in the node's options, and the verified claims. */
export interface Identity {
  readonly issuer: string
  readonly claims: Readonly<Record<string, unknown>>
}

export interface TrustCondition {
  readonly claim: string
  readonly value: string
}

export interface TrustRule {
  readonly issuer: string
  /** At least one. */
  readonly conditions: readonly TrustCondition[]
}

/** Changes of a user's trust rules: true adds the rule, and null drops it. */
export type TrustChanges = Readonly<Record<string, true | null>>

/** The issuer of the identities in client certificates. */
export const CERTIFICATE_ISSUER = 'certificate'
/** The claims of a certificate before machine version 10. */
const FIRST_CERTIFICATE_CLAIMS = ['cn', 'dns', 'uri', 'email']
const CERTIFICATE_CLAIMS = [...FIRST_CERTIFICATE_CLAIMS, 'o', 'ou', 'ca']
/** The claims that list OAuth scopes, separated by spaces. Entra ID uses `scp`. */
const SCOPE_CLAIMS = ['scope', 'scp']

export function issuerNameProblem(name: string): string | undefined {
  if (/^[A-Za-z0-9][\w.-]{0,62}$/.test(name)) return undefined
  return "the name of an issuer has 1 to 63 letters, digits, '.', '_' or '-', and begins with a letter or digit"
}

/**
 * An `&` begins a condition only if a claim and `=` follow, so a value may contain others, as in `ou=R&D`. A CA's subject
 * has further `=`, but the claims of a certificate are single words.
 */
const CONDITION_START = /&(?=[^&]*=|&|$)/
const CERTIFICATE_CONDITION_START = /&(?=\s*\w*\s*=|&|$)/

/** Returns the rule, or a text that says what is wrong with it. With `isBefore10`, as machine version 9 does. */
export function parseRule(text: string, isBefore10 = false): TrustRule | string {
  const certificateClaims = isBefore10 ? FIRST_CERTIFICATE_CLAIMS : CERTIFICATE_CLAIMS
  if (text.length > limits.trustRuleCharsMax) return `a trust rule has at most ${limits.trustRuleCharsMax} characters`
  if (/[\p{Control}\p{Surrogate}]/u.test(text)) return 'a trust rule has a control character or invalid Unicode in it'
  const colon = text.indexOf(':')
  // The error does not quote this text, since it may be a token that was given by mistake.
  if (colon < 0) return 'a trust rule has the form ISSUER:CLAIM=VALUE, such as corp:groups=platform'
  const invalid = (why: string) => `the trust rule '${text}' is not valid: ${why}`
  if (text.startsWith('//', colon + 1)) return invalid("it must begin with the issuer's name, and not with its URL")
  const issuer = text.slice(0, colon)
  const problem = issuerNameProblem(issuer)
  if (problem !== undefined) return invalid(problem)
  const conditions: TrustCondition[] = []
  const isCertificate = issuer === CERTIFICATE_ISSUER
  const separator = isBefore10 ? '&' : isCertificate ? CERTIFICATE_CONDITION_START : CONDITION_START
  for (const part of text.slice(colon + 1).split(separator)) {
    const equals = part.indexOf('=')
    if (equals < 1 || equals === part.length - 1) return invalid(`'${part}' does not have the form CLAIM=VALUE`)
    const [claim, value] = [part.slice(0, equals), part.slice(equals + 1)]
    if (claim !== claim.trim() || value !== value.trim())
      return invalid(`'${part}' has a space around a claim or value`)
    if (isCertificate && !certificateClaims.includes(claim)) {
      return invalid(`a certificate has only the claims ${certificateClaims.join(', ')}`)
    }
    conditions.push({ claim, value: isCertificate && claim === 'dns' ? foldedHost(value) : value })
  }
  return { issuer, conditions }
}

/** Checks one entry of `TrustChanges`. */
export function trustProblem(rule: string, change: unknown, isBefore10 = false): string | undefined {
  const parsed = parseRule(rule, isBefore10)
  if (typeof parsed === 'string') return parsed
  return change === true || change === null ? undefined : `the trust rule '${rule}' must be true or null`
}

/** The name of the issuer in a valid rule. */
export function issuerOfRule(rule: string): string {
  return rule.slice(0, rule.indexOf(':'))
}

/** Whether the identity meets every condition of the rule. An invalid rule matches nothing. */
export function matchesRule(rule: string, identity: Identity): boolean {
  const parsed = parseRule(rule)
  if (typeof parsed === 'string' || parsed.issuer !== identity.issuer) return false
  const nested = parsed.conditions.filter(({ claim }) => claim.includes('.'))
  return (
    parsed.conditions.every(({ claim, value }) => claimValues(identity, claim).includes(value)) &&
    holdTogether(identity.claims, nested)
  )
}

/** The values with which a condition on this claim matches the identity. */
export function claimValues({ issuer, claims }: Identity, claim: string): string[] {
  // Many providers let people enter any address. Some, such as Amazon Cognito, send the flag as a string.
  const needsFlag = claim === 'email' && issuer !== CERTIFICATE_ISSUER
  if (needsFlag && textOf(claims.email_verified) !== 'true') return []
  const whole = claims[claim]
  if (SCOPE_CLAIMS.includes(claim) && typeof whole === 'string') return whole.split(' ')
  const texts = textsOf(lookUp(claims, claim)?.values ?? [])
  return issuer === CERTIFICATE_ISSUER && claim === 'dns' ? texts.map(foldedHost) : texts
}

/** The value of a claim that is one string or one integer. A certificate has a list for each of its fields. */
export function singleClaim(identity: Identity, claim: string): string | undefined {
  const found = lookUp(identity.claims, claim)?.values ?? []
  const [value] = identity.issuer === CERTIFICATE_ISSUER ? found.flat() : found
  const texts = typeof value === 'string' || Number.isInteger(value) ? claimValues(identity, claim) : []
  return texts.length === 1 ? texts[0] : undefined
}

/** DNS ignores the case of ASCII letters, and of no others. */
function foldedHost(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
}

/** The values at a dotted path, and the name in the outermost object that leads to them. */
interface Found {
  readonly name: string
  readonly values: readonly unknown[]
}

/**
 * Follows a dotted path into objects and lists of objects. Names may contain dots themselves, so the longest name is
 * tried first.
 */
function lookUp(object: unknown, path: string): Found | undefined {
  if (!isObject(object)) return undefined
  if (Object.hasOwn(object, path)) return { name: path, values: [object[path]] }
  for (let dot = path.lastIndexOf('.'); dot > 0; dot = path.lastIndexOf('.', dot - 1)) {
    const name = path.slice(0, dot)
    const elements = Object.hasOwn(object, name) ? [object[name]].flat() : []
    const values = elements.flatMap((each) => lookUp(each, path.slice(dot + 1))?.values ?? [])
    if (values.length > 0) return { name, values }
  }
  return undefined
}

/**
 * Whether the conditions hold, and those that lead into the same list all hold in one of its objects. Otherwise a scope
 * that is granted for one resource would count for another.
 */
function holdTogether(object: unknown, conditions: readonly TrustCondition[]): boolean {
  const inner = new Map<string, TrustCondition[]>()
  for (const { claim, value } of conditions) {
    const found = lookUp(object, claim)
    if (found === undefined || !textsOf(found.values).includes(value)) return false
    const { name } = found
    if (name !== claim) inner.set(name, [...(inner.get(name) ?? []), { claim: claim.slice(name.length + 1), value }])
  }
  return [...inner].every(([name, rest]) =>
    [(object as Identity['claims'])[name]].flat().some((each) => holdTogether(each, rest)),
  )
}

function textsOf(values: readonly unknown[]): string[] {
  return values.flat().flatMap((each) => textOf(each) ?? [])
}

function textOf(value: unknown): string | undefined {
  // Parsing JSON rounds larger numbers, so two different ids could have the same text.
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER ? String(value) : undefined
  return typeof value === 'string' || typeof value === 'boolean' ? String(value) : undefined
}

/**
 * Warnings about rules that may match nobody. They are no errors, since the node may learn an issuer later, and a claim
 * may contain `*`, as a certificate's host name does.
 */
export function trustWarnings(
  rules: readonly string[],
  { node, issuers = [] }: { readonly node: string; readonly issuers?: readonly string[] },
): string[] {
  const unknown = [...new Set(rules.map(issuerOfRule))].filter((issuer) => !issuers.includes(issuer))
  const ofIssuers = unknown.map((issuer) => {
    const fix = issuer === CERTIFICATE_ISSUER ? "set its option 'tls.clientCa'" : "add it to its option 'issuers'"
    return `the node ${node} does not know the issuer '${issuer}', and accepts no such login until you ${fix}`
  })
  const ofWildcards = rules
    .filter((rule) => rule.includes('*'))
    .map((rule) => `trust rules have no wildcards, so '${rule}' matches only a literal '*'`)
  return [...ofIssuers, ...ofWildcards]
}
