/**
 * The permissions of a user, and what they allow. The state machine, the gateway and the adapters all decide by these
 * rules, and only look up the user and the objects. So the rules never throw and do not depend on a locale, and their error texts are
 * part of the replicated state.
 */
import { limits } from '../limits.ts'
import { DEAD_LETTERS, patternProblem, VALUE_STORE } from './names.ts'

/** The machine version that introduced `read`, `write` and `configure`, prefix patterns, and SCRAM verifiers. */
export const FINE_PERMISSIONS_VERSION = 6

/** From this machine version on, denying a stream, queue or key also denies other objects that hold its messages. */
export const SOURCES_VERSION = 7

/** The names of the cluster's own queues and streams begin with this. */
const CLUSTER_PREFIX = 'meshmq.'

/** The permissions that take patterns, each with the kind of name that its patterns match. */
export const patternPermissions = {
  /** Publish and send requests on matching topics. */
  publish: 'topic',
  /** Bind queues to matching topics. */
  subscribe: 'topic',
  /** Respond to requests on matching topics. */
  respond: 'topic',
  /** `read`, `write` and `configure` together, except that it does not allow deleting or pausing. */
  queues: 'queue',
  /** Consume, read and inspect the queues, streams, stores, groups, keys and exchanges with matching names. */
  read: 'queue',
  /** Send, append and publish to the objects with matching names. */
  write: 'queue',
  /** Create, change, bind, purge and delete the objects with matching names. */
  configure: 'queue',
} as const

/** The permissions into which `queues` is divided. */
export const finePermissions = ['read', 'write', 'configure'] as const
export type FinePermission = (typeof finePermissions)[number]

/**
 * A pattern of `read`, `write` or `configure` may be restricted to one kind of object, as in `#stream:shop-*`. Kafka's
 * ACLs need that (ADR 47). `group` is a Kafka group, and `new-stream` allows only the creation of a stream.
 */
const objectKinds = ['stream', 'group', 'new-stream'] as const
export type ObjectKind = (typeof objectKinds)[number]

/** Boolean permissions, each with the phrase that describes it in errors. */
export const plainPermissions = {
  /** Read the status, the metrics and the stats of all queues and connections. */
  observe: 'to see the status and the figures of the cluster',
  /** Purge, delete and pause queues, and override their settings. Includes `observe`. */
  manage: 'to purge, delete, pause or override queues',
  /** Change members and users. Includes `observe`. */
  admin: 'to change members and users',
  /** Set and remove policies in virtual hosts where the user may configure every name. Since machine version 6. */
  policymaker: 'to set the policies of virtual hosts that the user may configure',
} as const

/** A permission that applies to the topics or queues that match its patterns. */
export type PatternRight = keyof typeof patternPermissions
/** A permission that applies to the whole cluster. */
export type PlainRight = keyof typeof plainPermissions
export type Permission = PatternRight | PlainRight

/**
 * The permissions that are granted to a user. Patterns are as in bindings: `*` stands for one word, `#` for any number.
 * A pattern that ends in `*` within a word, such as `shop-*`, matches every name with that prefix. An absent permission
 * is not granted.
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
/** The stored form of a password's SCRAM verifiers, as `deriveVerifiers` returns it. */
export const SCRAM_VERIFIERS =
  /^\$scram\$i=4096\$[A-Za-z0-9+/]{22}(?:\$[A-Za-z0-9+/]{43}){2}(?:\$[A-Za-z0-9+/]{86}){2}$/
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

export function isFinePermission(permission: string): permission is FinePermission {
  return (finePermissions as readonly string[]).includes(permission)
}

/**
 * One rule that allows an action: a granted pattern of a permission in `grantedBy` must match the name, and no denied
 * pattern of a permission in `deniedBy` may.
 */
interface Grant {
  readonly grantedBy: readonly PatternRight[]
  readonly deniedBy: readonly PatternRight[]
}

function fineGrant(permission: FinePermission): Grant {
  return { grantedBy: ['queues', permission], deniedBy: ['queues', permission] }
}

function ownGrant(permission: PatternRight): Grant {
  return { grantedBy: [permission], deniedBy: [permission] }
}

/** The actions that a user can take on a named object, each with its rules. Any one of the rules allows the action. */
const actions = {
  publish: [ownGrant('publish')],
  subscribe: [ownGrant('subscribe')],
  respond: [ownGrant('respond')],
  queues: [{ grantedBy: ['queues'], deniedBy: ['queues', ...finePermissions] }],
  read: [fineGrant('read')],
  write: [fineGrant('write')],
  configure: [fineGrant('configure')],
  /** Learn that the object exists, and its settings. */
  see: finePermissions.map(fineGrant),
  /** Delete or pause the object. The permission `queues` does not allow this action. */
  delete: [{ grantedBy: ['configure'], deniedBy: ['queues', 'configure'] }],
  /** Publish to an exchange, or on a topic with a stream's name. The permission `queues` does not allow this action. */
  publishTo: [ownGrant('publish'), { grantedBy: ['write'], deniedBy: ['publish', 'queues', 'write'] }],
} as const satisfies Record<string, readonly Grant[]>

type Action = keyof typeof actions

/** What a check asks for: a permission or another action, possibly with the kind of object, as in `read stream`. */
export type Need = PlainRight | Action | `${Action} ${ObjectKind}`

interface Check {
  readonly action: Action
  readonly kind: ObjectKind | undefined
  readonly grants: readonly Grant[]
  /** True if the checked name is known not to be a stream, so that denied patterns for streams do not apply. */
  readonly isNoStream?: boolean
}

/** The lookups of streams, groups and bindings that a permission check needs. */
export interface StreamNames {
  /** Whether a stream has this name, or a group through which the messages of a stream can be read. */
  isStreamOrGroup(name: string): boolean
  /**
   * Returns the source of the messages that the object `name` holds, such as the stream of a group. Undefined if the
   * object holds only its own messages, and before machine version 7.
   */
  sourceOf?(name: string): Source | undefined
  /** Describes the bindings, if any, by which a stream denied to the user feeds the queue, group or stream `name`. */
  deniedFeed?(user: Permissions, name: string): ClosedSource | undefined
  streamNamed?(name: string): { readonly creator: string; readonly bindings: ReadonlyMap<string, unknown> } | undefined
  /** Whether denials also apply to indirect access, as through a group or a binding. True since machine version 7. */
  readonly checksEveryPath?: boolean
}

/**
 * The other objects whose messages a queue or store holds: the stream of a group, the queues whose dead letters are in
 * the default dead-letter queue, or the keys whose values are in the store of Redis. `reader` is the user who created
 * the group.
 */
export type Source = { readonly stream: string; readonly reader?: string | undefined } | 'queues' | 'keys'

/** Whose data a built-in object holds: any queue's (default dead-letter queue) or any key's (Redis value store). */
export function sharedSourceOf(name: string): Source | undefined {
  return name === DEAD_LETTERS ? 'queues' : name === VALUE_STORE ? 'keys' : undefined
}

interface NamedPermissions extends Permissions {
  /** The user's name. It is needed only to recognize the user's own groups and streams. */
  readonly name?: string
  /** A cache of `isAllowed(user, 'publish', topic)`. */
  mayPublish?(topic: string): boolean
}

/** `isAllowed`, bound to one user. */
export type May = (need: Need, subject?: string) => boolean

const checks = new Map<Need, Check>(
  (Object.keys(actions) as Action[]).flatMap((action) =>
    [undefined, ...objectKinds].map((kind): [Need, Check] => [
      kind === undefined ? action : `${action} ${kind}`,
      { action, kind, grants: actions[action] },
    ]),
  ),
)

export function hasPlainPermission(rights: UserRights, permission: PlainRight): boolean {
  if (permission === 'observe') return rights.observe === true || rights.manage === true || rights.admin === true
  return rights[permission] === true
}

/**
 * Whether the user's permissions allow what is needed for the subject. The subject is a name or a pattern. For a
 * pattern, every name that it matches must be allowed. Without a subject, a grant for at least one name is enough.
 * Without `streams`, any name may be that of a stream.
 */
export function isAllowed(
  user: NamedPermissions | undefined,
  need: Need,
  subject?: string,
  streams?: StreamNames,
): boolean {
  if (user === undefined) return false
  const check = checks.get(need)
  if (check === undefined) return hasPlainPermission(user.rights, need as PlainRight)
  const { rights, denied } = user
  for (const { grantedBy, deniedBy } of check.grants) {
    if (!hasMatch(rights, grantedBy, grants, check, subject)) continue
    const isDenied =
      denied !== undefined &&
      hasMatch(denied, deniedBy, denies, check, subject) &&
      hasMatch(denied, deniedBy, denies, narrowed(check, subject!, streams), subject)
    if (!isDenied) return closedSource(user, need, subject, streams) === undefined
  }
  return need === 'publish' && subject !== undefined && writesStream(user, subject, streams)
}

/**
 * Whether the user may publish on a topic because of the permission `write` for the stream of the same name. A pattern
 * that is restricted to streams counts only if another user created the stream, and the stream is bound to the topic.
 * Otherwise a user who may create streams could reach the subscribers of any topic.
 */
function writesStream(user: NamedPermissions, topic: string, streams: StreamNames | undefined): boolean {
  const stream = streams?.streamNamed?.(topic)
  if (stream === undefined) return false
  const standsForTopic = stream.creator !== user.name && stream.bindings.has(topic)
  return isAllowed(user, standsForTopic ? 'publishTo stream' : 'publishTo', topic)
}

function hasPublish(user: NamedPermissions, topic: string): boolean {
  return user.mayPublish?.(topic) ?? isAllowed(user, 'publish', topic)
}

/**
 * Whether the user may publish on the topic that has a stream's name, as Redis's XADD does. The name counts as a
 * stream's, even if the stream is new.
 */
export function mayPublishOnStreamTopic(user: NamedPermissions | undefined, stream: string): boolean {
  return user !== undefined && (hasPublish(user, stream) || isAllowed(user, 'publishTo', stream))
}

/** Returns the permission that the user lacks for a stored publish on this topic, or undefined if none is missing. */
export function missingToPublish(
  user: NamedPermissions | undefined,
  topic: string,
  streams: StreamNames,
): Need | undefined {
  if (user === undefined || !(hasPublish(user, topic) || writesStream(user, topic, streams))) return 'publish'
  return isDeniedTopic(user, topic, streams) ? 'write stream' : undefined
}

/**
 * Whether the topic has the name of a stream for which the user is denied `write`. That also forbids publishing on the
 * topic, since Kafka and Redis append to the stream under it.
 */
export function isDeniedTopic(user: Permissions | undefined, topic: string, streams: StreamNames): boolean {
  if (user === undefined || !hasWriteDenials(user) || !streams.checksEveryPath) return false
  return streams.streamNamed?.(topic) !== undefined && streamDenial(user, 'write', topic) !== undefined
}

export function hasReadDenials({ denied }: Permissions): boolean {
  return denied?.read !== undefined || denied?.queues !== undefined
}

function hasWriteDenials({ denied }: Permissions): boolean {
  return denied?.write !== undefined || denied?.queues !== undefined
}

/**
 * Returns the permission that the user lacks for publishing to an exchange, or undefined. `write` or `publish` for the
 * exchange's name is enough, but a denial of `write` overrides both.
 */
export function missingToPublishTo(
  user: NamedPermissions | undefined,
  exchange: string,
  streams: StreamNames,
): Need | undefined {
  if (!user || !hasPublish(user, exchange))
    return isAllowed(user, 'publishTo', exchange, streams) ? undefined : 'publishTo'
  if (!hasWriteDenials(user) || !streams.checksEveryPath) return undefined
  return findDenial(user.denied, ['queues', 'write'], (each) => !hasKind(each) && overlaps(each, exchange))
    ? 'write'
    : undefined
}

/** Returns the permissions that a caller lacks for appending to a stream on the topic of its name, as Kafka does. */
export function missingToAppend(may: May, stream: string): Need[] {
  const missing: Need[] = may('write stream', stream) ? [] : ['write stream']
  return may('publishTo stream', stream) ? missing : [...missing, 'publish']
}

/** Whether the caller may delete, purge, pause or resize the subject: `manage` allows that for every name. */
export function mayManage(may: May, need: Need, subject?: string): boolean {
  return may('manage') || may(need, subject)
}

/** For each action on an object such as a group, the permissions to check on the source of its messages. */
const sourcePermissions: Partial<Record<Need, readonly FinePermission[]>> = {
  queues: finePermissions,
  read: ['read'],
  write: ['write'],
  configure: ['configure'],
  delete: ['configure'],
  'read stream': ['read'],
  'write stream': ['write'],
  'configure stream': ['configure'],
  'delete stream': ['configure'],
}

/** Why a user may not use an object that holds the messages of other objects, such as a group of a stream. */
export interface ClosedSource {
  /** The stream that the user may not access, if the object is a group of that stream. */
  readonly stream?: string
  /** The part of the error message that explains how bindings route a denied stream's records to the object. */
  readonly feed?: string
  /** The pattern that denies access. Undefined if `feed` is set, or if a group's creator may not read its stream. */
  readonly denial?: DecidingPattern | undefined
}

/** Returns why the user may not access the messages that the subject holds for other objects, or undefined. */
export function closedSource(
  user: NamedPermissions,
  need: Need,
  subject: string | undefined,
  streams: StreamNames | undefined,
): ClosedSource | undefined {
  if (subject === undefined) return undefined
  const source = streams?.sourceOf?.(subject)
  const reads = hasReadDenials(user) && sourcePermissions[need]?.includes('read')
  const fed = reads ? streams?.deniedFeed?.(user, subject) : undefined
  if (fed !== undefined) return fed
  if (source === undefined) return undefined
  for (const permission of sourcePermissions[need] ?? []) {
    const closed =
      typeof source === 'object'
        ? closedStream(user, permission, source)
        : closedShared(user, permission, source, subject)
    if (closed !== undefined) return closed
  }
  return undefined
}

/**
 * Returns why the user's permissions for a stream forbid the use of one of its groups, or undefined. A denial of `read`
 * or `configure` for the stream also applies to the group, but the group's creator may still configure it. Only the
 * creator needs `read` for the stream. For other users, a permission for the group's name is enough.
 */
function closedStream(
  user: NamedPermissions,
  permission: FinePermission,
  { stream, reader }: Exclude<Source, string>,
): ClosedSource | undefined {
  const isCreator = reader !== undefined && reader === user.name
  if (permission === 'write' || (permission === 'configure' && isCreator)) return undefined
  const denial = streamDenial(user, permission, stream)
  const isClosed = denial !== undefined || (isCreator && !isAllowed(user, 'read stream', stream))
  return isClosed ? { stream, denial } : undefined
}

/**
 * Checks access to the default dead-letter queue or the store of Redis values. Both may hold data of any queue or key.
 * So a user with a denied pattern needs an explicit grant for them, by a pattern that begins with `meshmq.`.
 */
function closedShared(
  { rights, denied }: Permissions,
  permission: FinePermission,
  source: 'queues' | 'keys',
  name: string,
): ClosedSource | undefined {
  if (source === 'queues' && permission === 'write') return undefined
  const lists = ['queues', permission] as const
  const isOwn = (pattern: string) => pattern.startsWith(CLUSTER_PREFIX)
  const denial = findDenial(denied, lists, (pattern) =>
    hasKind(pattern) ? source === 'queues' && splitKind(pattern)[0] === 'stream' : !isOwn(pattern),
  )
  if (denial === undefined) return undefined
  return lists.some((list) => rights[list]?.some((each) => isOwn(each) && covers(each, name))) ? undefined : { denial }
}

/** Returns the pattern that denies the permission for this stream, or for some stream whose name matches a pattern. */
export function streamDenial(
  { denied }: Permissions,
  permission: FinePermission,
  subject: string,
): DecidingPattern | undefined {
  if (denied?.queues === undefined && denied?.[permission] === undefined) return undefined
  const check = checks.get(`${permission} stream`)!
  return findDenial(denied, ['queues', permission], (pattern) => denies(pattern, check, subject))
}

function findDenial(
  denied: DeniedPatterns | undefined,
  lists: readonly PatternRight[],
  test: (pattern: string) => boolean,
): DecidingPattern | undefined {
  for (const permission of lists) {
    const pattern = denied?.[permission]?.find(test)
    if (pattern !== undefined) return { permission, pattern, isDenied: true }
  }
  return undefined
}

/** Exempts the check from denials that apply only to streams, if the name cannot refer to a stream or its group. */
function narrowed(check: Check, subject: string, streams: StreamNames | undefined): Check {
  return streams?.isStreamOrGroup(subject) === false && !/[*#]/.test(subject) ? { ...check, isNoStream: true } : check
}

/** Whether a pattern in one of the lists passes the test. It allocates nothing, since it runs for publishes. */
function hasMatch(
  of: DeniedPatterns,
  lists: readonly PatternRight[],
  test: typeof grants,
  check: Check,
  subject?: string,
): boolean {
  for (const list of lists) {
    const patterns = of[list]
    if (patterns !== undefined) for (const pattern of patterns) if (test(pattern, check, subject)) return true
  }
  return false
}

/** A pattern of a user that decides a check, and the permission that lists it. */
export interface DecidingPattern {
  readonly permission: PatternRight
  readonly pattern: string
  readonly isDenied: boolean
}

/**
 * Returns the pattern that allows the subject's own name, or else the denied pattern that forbids it, if there is one.
 * Denials for the objects whose messages the subject holds are checked by `closedSource`.
 */
export function decidingPattern(
  user: Permissions,
  need: Need,
  subject: string,
  streams?: StreamNames,
): DecidingPattern | undefined {
  const check = narrowed(checks.get(need)!, subject, streams)
  const find = (lists: readonly PatternRight[], isDenied: boolean) =>
    lists
      .flatMap((permission) =>
        ((isDenied ? user.denied : user.rights)?.[permission] ?? []).map((pattern) => ({
          permission,
          pattern,
          isDenied,
        })),
      )
      .find(({ pattern }) => (isDenied ? denies : grants)(pattern, check, subject))
  const found = check.grants.flatMap(({ grantedBy, deniedBy }) => {
    const granting = find(grantedBy, false)
    return granting === undefined ? [] : (find(deniedBy, true) ?? granting)
  })
  return found.find(({ isDenied }) => !isDenied) ?? found[0]
}

/** Whether the permission allows some name that matches `pattern`: a grant overlaps it, and no denial covers it. */
export function isAllowedForSome({ rights, denied }: Permissions, permission: PatternRight, pattern: string): boolean {
  const { grantedBy, deniedBy } = actions[permission][0]
  const any = (lists: readonly PatternRight[], of: DeniedPatterns | undefined, test: typeof includesPattern) =>
    lists.some((list) => of?.[list]?.some((each) => test(each, pattern)))
  return any(grantedBy, rights, sharesNames) && !any(deniedBy, denied, includesPattern)
}

function grants(pattern: string, check: Check, subject: string | undefined): boolean {
  if (subject === undefined || pattern === '#') return true
  if (!hasKind(pattern)) return covers(pattern, subject)
  const [kind, names] = splitKind(pattern)
  // A pattern that is restricted to an object kind, as by the prefix `#stream:`, never grants the cluster's internal
  // streams. They hold the data of other protocols, such as Redis values.
  if (subject.startsWith(CLUSTER_PREFIX)) return false
  return (
    (isOfKind(check, kind) || (kind === 'new-stream' && check.action === 'see' && check.kind === 'stream')) &&
    covers(names, subject)
  )
}

function denies(pattern: string, check: Check, subject: string | undefined): boolean {
  if (subject === undefined) return false
  if (!hasKind(pattern)) return overlaps(pattern, subject)
  const [kind, names] = splitKind(pattern)
  // Denied patterns for streams also apply if the object's kind is unknown, since a Redis key may be a stream.
  return (
    (isOfKind(check, kind) || (kind === 'stream' && check.kind === undefined && !check.isNoStream)) &&
    overlaps(names, subject)
  )
}

function isOfKind(check: Check, kind: ObjectKind | undefined): boolean {
  return check.kind === kind || (check.kind === 'new-stream' && kind === 'stream')
}

export function missingPermission(user: string, need: Need, subject?: string): string {
  const action = checks.get(need)?.action
  if (action === undefined)
    return `the user '${user}' lacks the right '${need}', ${plainPermissions[need as PlainRight]}`
  const names = { see: "'read', 'write' or 'configure'", delete: "'configure'", publishTo: "'write' or 'publish'" }
  const [missing, noun] = isPatternPermission(action)
    ? [`'${action}'`, patternPermissions[action]]
    : [names[action], 'queue']
  return `the user '${user}' lacks the right ${missing} for ${subject === undefined ? `any ${noun}` : `'${subject}'`}`
}

/** The error text of `missingPermission`, extended by the denied stream or binding if that is the real cause. */
export function refusalText(
  name: string,
  user: NamedPermissions | undefined,
  need: Need,
  subject: string | undefined,
  streams: StreamNames,
): string {
  const text = missingPermission(name, need, subject)
  // A user without the permission for the name must not learn that the object exists.
  const closed = user && closedSource(user, need, subject, streams)
  if (closed === undefined || decidingPattern(user!, need, subject!, streams)?.isDenied !== false) return text
  if (closed.feed !== undefined) return `${text}, ${closed.feed}`
  return closed.stream === undefined
    ? `${text}, which holds the messages of denied names, and so must be granted by its own name`
    : `${missingPermission(name, need, closed.stream)}, the stream of the group '${subject}'`
}

/** Returns the permission that an action required before machine version 6, for the error texts of those versions. */
export function coarsePermissionFor(need: Need): Permission {
  const action = checks.get(need)?.action
  if (action === undefined) return need as PlainRight
  if (action === 'delete') return 'manage'
  if (action === 'publishTo') return 'publish'
  return action === 'see' || isFinePermission(action) ? 'queues' : action
}

/** Serializes permissions in a canonical form, for compare-and-set changes of a user (`ifPermissions`). */
export function permissionsText({ rights, denied = {} }: Permissions): string {
  const lists = Object.keys(patternPermissions) as PatternRight[]
  return JSON.stringify(lists.map((list) => [rights[list] ?? [], denied[list] ?? []]))
}

/** The error text for a user who tries to read the messages of another session's exclusive queue. */
export function exclusiveMessagesText(queue: string): string {
  return `only the owner of the exclusive queue '${queue}' and admins may read its messages`
}

/**
 * Returns why this value is invalid for the permission, or undefined if it is valid. `isFine` is false for the rules
 * before machine version 6.
 */
export function permissionProblem(permission: string, value: unknown, isFine = true): string | undefined {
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
    const problem = isFine ? finePatternProblem(permission, pattern) : patternProblem(pattern)
    if (problem !== undefined) return problem
  }
  return undefined
}

/** Returns why `value` is not a valid list of denied patterns for this permission, or undefined if it is one. */
export function deniedProblem(permission: string, value: unknown, isFine = true): string | undefined {
  if (listNames(isFine).includes(permission)) return permissionProblem(permission, value, isFine)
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

/** Whether the permissions need machine version 6. */
export function hasFinePatterns({
  rights = {},
  denied = {},
}: { readonly [Part in keyof Permissions]?: UserRights | undefined }): boolean {
  return [...Object.entries(rights), ...Object.entries(denied)].some(
    ([permission, value]) => Array.isArray(value) && (isFinePermission(permission) || value.some(isPrefix)),
  )
}

/** Whether a valid pattern is restricted to a kind of object. In any other pattern, `#` is a whole word. */
export function hasKind(pattern: string): boolean {
  return pattern[0] === '#' && pattern.length > 1 && pattern[1] !== '.'
}

/** Splits a pattern into the kind of object to which it is restricted, if any, and the pattern of the names. */
export function splitKind(pattern: string): readonly [kind: ObjectKind | undefined, names: string] {
  const kind = objectKinds.find((each) => pattern.startsWith(`#${each}:`))
  return [kind, kind === undefined ? pattern : pattern.slice(kind.length + 2)]
}

export function withKind(kind: ObjectKind, names: string): string {
  return `#${kind}:${names}`
}

/** Whether the pattern or word ends in `*` within a word. */
function isPrefix(pattern: string): boolean {
  return pattern.length > 1 && pattern.endsWith('*') && !'.*#'.includes(pattern.at(-2)!)
}

/** Appends `.#` to a prefix pattern such as `shop-*`, since it also matches names that have further words. */
function withTail(pattern: string): string {
  return isPrefix(pattern) ? `${pattern}.#` : pattern
}

/** Whether the pattern `wide` matches all that `narrow` does. Both may be prefixes, or restricted to an object kind. */
export function includesPattern(wide: string, narrow: string): boolean {
  const [[wideKind, wideNames], [kind, names]] = [splitKind(wide), splitKind(narrow)]
  return (wideKind === undefined || wideKind === kind) && covers(wideNames, withTail(names))
}

/** Whether some object matches both patterns. Both may be prefixes, or restricted to an object kind. */
export function sharesNames(first: string, second: string): boolean {
  const [[firstKind, a], [secondKind, b]] = [splitKind(first), splitKind(second)]
  if (firstKind !== undefined && secondKind !== undefined && firstKind !== secondKind) return false
  return overlaps(a, withTail(b)) || overlaps(b, withTail(a))
}

/** Whether `word` is a prefix pattern such as `shop-*`, and `other` begins with that prefix. */
function beginsWord(word: string | undefined, other: string): boolean {
  return word !== undefined && isPrefix(word) && other.startsWith(word.slice(0, -1))
}

/**
 * Whether there is a name that both patterns match. Only `first` may be a prefix: `second` can be a routing key, in which
 * a `*` within a word is an ordinary character.
 */
export function overlaps(first: string, second: string): boolean {
  const [a, b] = [withTail(first).split('.'), second.split('.')]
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
    } else if (x !== undefined && y !== undefined && (x === y || x === '*' || y === '*' || beginsWord(x, y)))
      reached.add(at + width + 1)
  }
  return reached.has(a.length * width + b.length)
}

/**
 * Whether the pattern matches everything that `subject` stands for. A subject without wildcards stands for itself, so
 * this is a plain match. Some subjects with `#` are covered in a way that is not detected, such as `#.*` by `*.#`. They
 * count as not covered. Only `pattern` may be a prefix.
 */
export function covers(pattern: string, subject: string): boolean {
  if (pattern === subject || pattern === '#') return true
  // Most patterns begin with literal text, which decides the usual cases without splitting anything.
  if (pattern[0] !== '*' && pattern[0] !== '#' && pattern[0] !== subject[0]) return false
  if ((pattern.endsWith('.#') || isPrefix(pattern)) && subject.startsWith(pattern.slice(0, -1))) return true
  const [words, hasPrefix] = [withTail(pattern).split('.'), isPrefix(pattern)]
  // The word indexes in the pattern at which matching can continue after the subject's words so far. A `#` may match no
  // word, so it can be skipped.
  let reached = skipping(words, new Set([0]))
  for (const word of subject.split('.')) {
    const next = new Set<number>()
    for (const at of reached) {
      if (words[at] === '#') next.add(at)
      else if (words[at] === word || (words[at] === '*' && word !== '#') || (hasPrefix && beginsWord(words[at], word)))
        next.add(at + 1)
    }
    reached = skipping(words, next)
  }
  return reached.has(words.length)
}

/**
 * Lets each `#` in the pattern match zero words: if matching has reached a `#`, it has also reached the next word.
 * Consecutive `#` work too, since the iterator of a Set also visits the items that are added.
 */
function skipping(words: readonly string[], reached: Set<number>): Set<number> {
  for (const at of reached) if (words[at] === '#') reached.add(at + 1)
  return reached
}
