/**
 * The permissions of a user. The replicated machine authorizes log frames by these rules, and the nodes authorize
 * everything else by the same ones. So the rules never throw and do not depend on a locale, and their error texts are
 * part of the replicated state.
 */
import { limits } from '../limits.ts'
import { patternProblem } from './names.ts'

/** The permissions that take patterns, each with the kind of name that its patterns match. */
export const patternPermissions = {
  /** Publish and send requests on matching topics. */
  publish: 'topic',
  /** Bind queues to matching topics. */
  subscribe: 'topic',
  /** Respond to requests on matching topics. */
  respond: 'topic',
  /** Declare, send to, consume and inspect queues with matching names. */
  queues: 'queue',
} as const

/** Boolean permissions, each with the phrase that describes it in errors. */
export const plainPermissions = {
  /** Read the status, the metrics and the stats of all queues and connections. */
  observe: 'to see the status and the figures of the cluster',
  /** Purge, delete and pause queues, and override their settings. Includes `observe`. */
  manage: 'to purge, delete, pause or override queues',
  /** Change members and users. Includes `observe`. */
  admin: 'to change members and users',
} as const

/** A permission that applies to the topics or queues that match its patterns. */
export type PatternRight = keyof typeof patternPermissions
/** A permission that applies to the whole cluster. */
export type PlainRight = keyof typeof plainPermissions
export type Permission = PatternRight | PlainRight

/**
 * The permissions that are granted to a user. Patterns are as in bindings: `*` stands for one word, `#` for any number.
 * An absent permission is not granted.
 */
export type UserRights = {
  readonly [R in PatternRight]?: readonly string[] | undefined
} & {
  readonly [R in PlainRight]?: boolean | undefined
}

/**
 * Exceptions from the permissions with patterns. A name that matches a denied pattern is denied, even if the permission
 * allows it.
 */
export type DeniedPatterns = { readonly [R in PatternRight]?: readonly string[] | undefined }

/** The permissions of a user with their exceptions. */
export interface Permissions {
  /** What the user may do. */
  readonly rights: UserRights
  /** The exceptions from `rights`. */
  readonly denied?: DeniedPatterns
}

/** The stored form of a password, as `hashPassword` returns it. */
export const PASSWORD_HASH = /^\$scrypt\$ln=14,r=8,p=5\$[A-Za-z0-9+/]{22}\$[A-Za-z0-9+/]{43}$/
/**
 * The stored form of a password of which only a salted SHA-2 digest was known, as `wrapDigest` returns it. Since
 * machine version 5.
 */
export const WRAPPED_PASSWORD_HASH = /^\$scrypt-sha(?:256|512)\$ln=14,r=8,p=5\$[A-Za-z0-9+/]{22}\$[A-Za-z0-9+/]{43}$/
/** The stored form of a token, as `digestToken` returns it. */
export const TOKEN_DIGEST = /^[0-9a-f]{64}$/

/** The credentials with which clients of Amazon SQS and SNS sign their requests. */
export interface AccessKey {
  /** The access key id: 20 upper-case letters and digits. It is not secret. */
  readonly id: string
  /** The secret access key: 40 characters. The cluster does not store it. */
  readonly secret: string
}

/** Changes of a user's access keys, by id: true adds the key, and null removes it. */
export type AccessKeyChanges = Readonly<Record<string, true | null>>

/** Returns why the id of an access key or its change (true or null) is invalid, or undefined if both are valid. */
export function accessKeyProblem(id: string, change: unknown): string | undefined {
  // The error does not quote the id, since it may be a secret that was given by mistake.
  if (!/^[A-Z0-9]{20}$/.test(id)) return 'the id of an access key must be 20 upper-case letters and digits'
  return change === true || change === null ? undefined : `the access key ${id} must be true or null`
}

/** The maximum number of characters of the name of a user or a token. */
const NAME_CHARS_MAX = 63
/** A name must not contain a colon, because HTTP Basic authentication puts one between the user and the password. */
const loginName = /^[^\s\p{Control}\p{Surrogate}:]+$/u

/** Returns why this is not a valid name of a user or token, or undefined if it is one. */
export function loginNameProblem(noun: 'user' | 'token', name: string): string | undefined {
  if (name === '') return `the name of the ${noun} is empty`
  if (name.length > NAME_CHARS_MAX) return `the name of the ${noun} is longer than ${NAME_CHARS_MAX} characters`
  if (loginName.test(name)) return undefined
  return `the name of the ${noun} has a colon, white space or a control character in it`
}

export function isPatternPermission(permission: string): permission is PatternRight {
  return Object.hasOwn(patternPermissions, permission)
}

export function isPlainPermission(permission: string): permission is PlainRight {
  return Object.hasOwn(plainPermissions, permission)
}

/**
 * Whether the granted permissions include `permission` for the subject. The subject is a topic, a queue name or a
 * pattern. For a pattern, every name that it matches must be allowed. Without a subject, the permission must be granted
 * for at least one name.
 */
export function includesPermission(rights: UserRights, permission: Permission, subject?: string): boolean {
  if (permission === 'observe') return rights.observe === true || rights.manage === true || rights.admin === true
  if (isPlainPermission(permission)) return rights[permission] === true
  const patterns = rights[permission] ?? []
  return subject === undefined ? patterns.length > 0 : patterns.some((pattern) => covers(pattern, subject))
}

/**
 * Whether the user has the permission for the subject (see `includesPermission`), and no denied pattern matches any
 * name that the subject stands for.
 */
export function isAllowed(user: Permissions | undefined, permission: Permission, subject?: string): boolean {
  if (user === undefined || !includesPermission(user.rights, permission, subject)) return false
  if (subject === undefined || !isPatternPermission(permission)) return true
  return !user.denied?.[permission]?.some((pattern) => overlaps(pattern, subject))
}

/** The error text for a missing permission. */
export function missingPermission(user: string, permission: Permission, subject?: string): string {
  if (isPlainPermission(permission))
    return `the user '${user}' lacks the right '${permission}', ${plainPermissions[permission]}`
  const what = subject === undefined ? `any ${patternPermissions[permission]}` : `'${subject}'`
  return `the user '${user}' lacks the right '${permission}' for ${what}`
}

/** The error text for a user who tries to read the messages of another session's exclusive queue. */
export function exclusiveMessagesText(queue: string): string {
  return `only the owner of the exclusive queue '${queue}' and admins may read its messages`
}

/** Returns why this value is invalid for the permission, or undefined if it is valid. */
export function permissionProblem(permission: string, value: unknown): string | undefined {
  if (isPlainPermission(permission))
    return typeof value === 'boolean' ? undefined : `the right '${permission}' is not true or false`
  if (!isPatternPermission(permission)) {
    return `there is no such right; there are ${[...Object.keys(patternPermissions), ...Object.keys(plainPermissions)].join(', ')}`
  }
  if (!Array.isArray(value)) return `the right '${permission}' is not a list of patterns`
  if (value.length > limits.permissionPatternsMax) {
    return `the right '${permission}' has more than ${limits.permissionPatternsMax} patterns`
  }
  for (const pattern of value as readonly unknown[]) {
    if (typeof pattern !== 'string') return `a pattern of the right '${permission}' is not a string`
    const problem = patternProblem(pattern)
    if (problem !== undefined) return problem
  }
  return undefined
}

/** Returns why `value` is not a valid list of denied patterns for this permission, or undefined if it is one. */
export function deniedProblem(permission: string, value: unknown): string | undefined {
  if (isPatternPermission(permission)) return permissionProblem(permission, value)
  return `only these rights have patterns to deny: ${Object.keys(patternPermissions).join(', ')}`
}

/** Whether there is a name that both patterns match. */
export function overlaps(first: string, second: string): boolean {
  const [a, b] = [first.split('.'), second.split('.')]
  const width = b.length + 1
  // A search over pairs of word indexes, one in each pattern, that some common sequence of words can reach. Each pair
  // is encoded as one number. The loop also visits the pairs that it adds.
  const reached = new Set([0])
  for (const at of reached) {
    const [x, y] = [a[Math.floor(at / width)], b[at % width]]
    if (x === '#' || y === '#') {
      // A `#` either matches no further word, or matches the next word of the other pattern.
      if (x !== undefined) reached.add(at + width)
      if (y !== undefined) reached.add(at + 1)
    } else if (x !== undefined && y !== undefined && (x === y || x === '*' || y === '*')) reached.add(at + width + 1)
  }
  return reached.has(a.length * width + b.length)
}

/**
 * Whether the pattern matches everything that `subject` stands for. A subject without wildcards stands for itself, so
 * this is a plain match. Some subjects with `#` are covered in a way that is not detected, such as `#.*` by `*.#`. They
 * count as not covered.
 */
export function covers(pattern: string, subject: string): boolean {
  if (pattern === subject || pattern === '#') return true
  const words = pattern.split('.')
  // The word indexes in the pattern at which matching can continue after the subject's words so far. A `#` may match no
  // word, so it can be skipped.
  let reached = skipping(words, new Set([0]))
  for (const word of subject.split('.')) {
    const next = new Set<number>()
    for (const at of reached) {
      if (words[at] === '#') next.add(at)
      else if (words[at] === word || (words[at] === '*' && word !== '#')) next.add(at + 1)
    }
    reached = skipping(words, next)
  }
  return reached.has(words.length)
}

/**
 * Extends the reached positions in a pattern by the position after each reached `#`, which may match no word.
 * Consecutive `#` work too, since the iterator of a Set also visits the items that are added.
 */
function skipping(words: readonly string[], reached: Set<number>): Set<number> {
  for (const at of reached) if (words[at] === '#') reached.add(at + 1)
  return reached
}
