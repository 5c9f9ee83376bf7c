/**
 * The permissions of a user, and what they allow. The state machine, the gateway and the adapters all decide by these
 * rules, and only look up the user and the objects. So the rules never throw and do not depend on a locale, and their error texts are
 * part of the replicated state.
 */
import { limits } from '../limits.ts'
import { DEAD_LETTERS, patternProblem, VALUE_STORE } from './names.ts'

/** The names of the cluster's own queues and streams begin with this. */
const CLUSTER_PREFIX = 'meshmq.'

/** The permissions that take patterns, each with the kind of name that its patterns match. */
export const patternPermissions = {
  /** Allows publishing and sending requests on matching topics. */
  publish: 'topic',
  /** Allows binding queues to matching topics. */
  subscribe: 'topic',
  /** Allows responding to requests on matching topics. */
  respond: 'topic',
  /** Combines the permissions `read`, `write` and `configure`, but does not allow deleting or pausing. */
  queues: 'queue',
  /**
   * Allows consuming, reading and inspecting the queues, streams, stores, groups, keys and exchanges with matching
   * names.
   */
  read: 'queue',
  /** Allows sending, appending and publishing to the objects with matching names. */
  write: 'queue',
  /** Allows creating, changing, binding, purging and deleting the objects with matching names. */
  configure: 'queue',
} as const

/** The fine-grained permissions. Each covers a part of the broader permission `queues`. */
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
  /** Allows reading the status, the metrics and the stats of all queues and connections. */
  observe: 'to see the status and the figures of the cluster',
  /** Allows purging, deleting and pausing queues, and overriding their settings. Includes `observe`. */
  manage: 'to purge, delete, pause or override queues',
  /** Allows changing the cluster's members and users. Includes `observe`. */
  admin: 'to change members and users',
  /**
   * Allows setting and removing policies in a virtual host, if the user also has `configure` for all names in that
   * virtual host. Since machine version 6.
   */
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

/** A user's granted permissions, and the denied patterns that restrict them. */
export interface Permissions {
  /** What the user may do. */
  readonly rights: UserRights
  /** The patterns of names that are denied to the user even if `rights` allows them. */
  readonly denied?: DeniedPatterns
}

/** The stored form of a password, as `hashPassword` returns it. */
export const PASSWORD_HASH = /^\$scrypt\$ln=14,r=8,p=5\$[A-Za-z0-9+/]{22}\$[A-Za-z0-9+/]{43}$/
/**
 * The stored form of a password that was given only as a salted SHA-2 digest. `wrapDigest` returns this form. Since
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

export function accessKeyProblem(id: string, change: unknown): string | undefined {
  // The error does not quote the id, since it may be a secret that was given by mistake.
  if (!/^[A-Z0-9]{20}$/.test(id)) return 'the id of an access key must be 20 upper-case letters and digits'
  return change === true || change === null ? undefined : `the access key ${id} must be true or null`
}

const NAME_CHARS_MAX = 63
/** A name must not contain a colon, because HTTP Basic authentication puts one between the user and the password. */
const loginName = /^[^\s\p{Control}\p{Surrogate}:]+$/u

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
 * One way in which an action can be allowed. The user needs one of the permissions in `grantedBy` for the object's
 * name. In addition, none of the permissions in `deniedBy` may be denied for that name.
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
  /** The action of learning that an object exists, and of reading its settings. */
  see: finePermissions.map(fineGrant),
  /** The action of deleting or pausing an object. The permission `queues` does not allow it. */
  delete: [{ grantedBy: ['configure'], deniedBy: ['queues', 'configure'] }],
  /**
   * The action of publishing to an exchange, or on a topic that is named like a stream. The permission `queues` does
   * not allow it.
   */
  publishTo: [ownGrant('publish'), { grantedBy: ['write'], deniedBy: ['publish', 'queues', 'write'] }],
} as const satisfies Record<string, readonly Grant[]>

type Action = keyof typeof actions

/** The permission or action that a permission check requires. It may include a kind of object, as in `read stream`. */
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
  /** Whether `name` is a stream, or a group that reads a stream. */
  isStreamOrGroup(name: string): boolean
  /**
   * Returns where the messages in the object `name` come from. For example, a group's messages come from its stream.
   * Returns undefined if the object holds only its own messages. Always undefined before machine version 7.
   */
  sourceOf?(name: string): Source | undefined
  /**
   * Checks whether bindings route messages into the queue, group or stream `name` from a stream that is denied to the
   * user. If so, returns a description of that route for the error message.
   */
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

export function sharedSourceOf(name: string): Source | undefined {
  return name === DEAD_LETTERS ? 'queues' : name === VALUE_STORE ? 'keys' : undefined
}

interface NamedPermissions extends Permissions {
  /** The user's name. It is needed only to recognize the user's own groups and streams. */
  readonly name?: string
  /** A cache of `isAllowed(user, 'publish', topic)`. */
  mayPublish?(topic: string): boolean
}

/** A permission check for one particular user: `isAllowed` with the user already filled in. */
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
 * Whether the user has the permission `need` for `subject`, which is a name or a pattern. For a pattern, every matching
 * name must be allowed. Without a subject, a grant for any name is enough. If the lookup `streams` is not given, the
 * check assumes that any name could be a stream.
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
 * Whether the user's permission `write` for a stream also allows publishing on the topic of the same name. A grant that
 * is only for streams (`#stream:…`) is enough only if another user created the stream, and the stream is bound to the
 * topic. Without this rule, a user could reach the subscribers of any topic by creating a stream of that name.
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
 * Whether the user may publish on the topic that is named like the stream, as Redis's XADD does. The check treats the
 * stream as existing, even if it has yet to be created.
 */
export function mayPublishOnStreamTopic(user: NamedPermissions | undefined, stream: string): boolean {
  return user !== undefined && (hasPublish(user, stream) || isAllowed(user, 'publishTo', stream))
}

/** Returns the permission that the user lacks for publishing a stored message on this topic, or undefined. */
export function missingToPublish(
  user: NamedPermissions | undefined,
  topic: string,
  streams: StreamNames,
): Need | undefined {
  if (user === undefined || !(hasPublish(user, topic) || writesStream(user, topic, streams))) return 'publish'
  return isDeniedTopic(user, topic, streams) ? 'write stream' : undefined
}

/**
 * Whether the topic is named like a stream for which the user is denied `write`. The user may not publish on such a
 * topic either, since Kafka and Redis append to a stream by publishing on its name.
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

/**
 * Returns the permissions that the user lacks for appending to a stream as Kafka does, by publishing on the topic that
 * is named like the stream.
 */
export function missingToAppend(may: May, stream: string): Need[] {
  const missing: Need[] = may('write stream', stream) ? [] : ['write stream']
  return may('publishTo stream', stream) ? missing : [...missing, 'publish']
}

export function mayManage(may: May, need: Need, subject?: string): boolean {
  return may('manage') || may(need, subject)
}

/**
 * An action on an object is also checked against the source of the object's messages, such as a group's stream. This
 * table maps each action to the permissions that are checked on that source.
 */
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

/**
 * Why a user is refused access to an object because of where its messages come from. For example, the object is a group
 * of a stream that is denied to the user.
 */
export interface ClosedSource {
  /** The stream that the user may not access, if the object is a group of that stream. */
  readonly stream?: string
  /** Set if bindings route a denied stream's messages to the object. It describes that route for the error message. */
  readonly feed?: string
  /**
   * The pattern that denies access. Undefined if the cause is a binding from a denied stream (`feed`), or that the
   * group's creator may not read the group's stream.
   */
  readonly denial?: DecidingPattern | undefined
}

/**
 * Some objects hold the messages of other objects, as a group holds those of its stream. Returns why the user may not
 * access the source of the messages in `subject`, or undefined if access is allowed.
 */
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
 * Checks the use of a group against the user's permissions for the group's stream. Returns why the use is forbidden, or
 * undefined.
 *
 * - A denial of `read` or `configure` for the stream also applies to the group.
 * - The group's creator may configure the group despite such a denial.
 * - The creator needs `read` for the stream. Other users need only a permission for the group's name.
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

/**
 * Returns the user's denied pattern that forbids `permission` for the stream `subject`, if there is one. If `subject`
 * is a pattern, a denial for any matching stream counts.
 */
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

/** If the subject cannot be a stream or a stream's group, marks the check so that denials for streams are ignored. */
function narrowed(check: Check, subject: string, streams: StreamNames | undefined): Check {
  return streams?.isStreamOrGroup(subject) === false && !/[*#]/.test(subject) ? { ...check, isNoStream: true } : check
}

/** Whether any pattern of the permissions in `lists` passes `test`. It allocates nothing, since publishes call it. */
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

/** The granted or denied pattern that determined the result of a permission check, and the permission it belongs to. */
export interface DecidingPattern {
  readonly permission: PatternRight
  readonly pattern: string
  readonly isDenied: boolean
}

/**
 * Returns the granted pattern that allows access to the name `subject`, or else the denied pattern that forbids it.
 * Returns undefined if there is neither. It ignores indirect denials, such as that of a group's stream, which
 * `closedSource` checks.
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
  // A pattern such as `#stream:shop-*`, which names a kind of object, never grants access to the cluster's internal
  // streams. These streams hold the data of other protocols, such as Redis values.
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
  // A denial for streams also applies to an object of unknown kind, such as a Redis key, which may be a stream.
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

/** Returns the error text for a missing permission. If the cause is a denied stream or a binding, the text names it. */
export function refusalText(
  name: string,
  user: NamedPermissions | undefined,
  need: Need,
  subject: string | undefined,
  streams: StreamNames,
): string {
  const text = missingPermission(name, need, subject)
  // Add the cause only if the user has the permission for the name. Other users must not learn that the object exists.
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

/** Whether the permissions use a feature that machine version 6 introduced, such as `read` or a prefix pattern. */
export function hasFinePatterns({
  rights = {},
  denied = {},
}: { readonly [Part in keyof Permissions]?: UserRights | undefined }): boolean {
  return [...Object.entries(rights), ...Object.entries(denied)].some(
    ([permission, value]) => Array.isArray(value) && (isFinePermission(permission) || value.some(isPrefix)),
  )
}

/** Whether a valid pattern names a kind of object, as `#stream:shop` does. In other patterns, `#` is a whole word. */
export function hasKind(pattern: string): boolean {
  return pattern[0] === '#' && pattern.length > 1 && pattern[1] !== '.'
}

export function splitKind(pattern: string): readonly [kind: ObjectKind | undefined, names: string] {
  const kind = objectKinds.find((each) => pattern.startsWith(`#${each}:`))
  return [kind, kind === undefined ? pattern : pattern.slice(kind.length + 2)]
}

export function withKind(kind: ObjectKind, names: string): string {
  return `#${kind}:${names}`
}

/** Whether this is a prefix pattern such as `shop-*`, whose final `*` is not a word of its own. */
function isPrefix(pattern: string): boolean {
  return pattern.length > 1 && pattern.endsWith('*') && !'.*#'.includes(pattern.at(-2)!)
}

/** Appends `.#` to a prefix pattern such as `shop-*`, since it also matches names that have further words. */
function withTail(pattern: string): string {
  return isPrefix(pattern) ? `${pattern}.#` : pattern
}

/**
 * Whether `wide` matches everything that `narrow` matches. Each pattern may be a prefix (`shop-*`), or name a kind of
 * object (`#stream:shop`).
 */
export function includesPattern(wide: string, narrow: string): boolean {
  const [[wideKind, wideNames], [kind, names]] = [splitKind(wide), splitKind(narrow)]
  return (wideKind === undefined || wideKind === kind) && covers(wideNames, withTail(names))
}

/** Whether some object matches both patterns. Each may be a prefix (`shop-*`), or name a kind (`#stream:shop`). */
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
 * Whether some name matches both patterns. Only `first` may be a prefix pattern such as `shop-*`. `second` can be a
 * routing key, so a `*` within one of its words is an ordinary character.
 */
export function overlaps(first: string, second: string): boolean {
  const [a, b] = [withTail(first).split('.'), second.split('.')]
  const width = b.length + 1
  // Walk through both patterns at once. `reached` has a pair (i, j) if some words match both the first i words of `a`
  // and the first j words of `b`. A pair is stored as `i * width + j`. The loop also visits the pairs that it adds.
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
 * Whether `pattern` matches every name that `subject` matches. For a subject without wildcards, this is an ordinary
 * match. The test is conservative if the subject has a `#`: for example, it does not detect that `*.#` covers `#.*`.
 * Only `pattern` may be a prefix pattern such as `shop-*`.
 */
export function covers(pattern: string, subject: string): boolean {
  if (pattern === subject || pattern === '#') return true
  // Fast paths: most patterns begin with literal text, so most cases are decided without splitting into words.
  if (pattern[0] !== '*' && pattern[0] !== '#' && pattern[0] !== subject[0]) return false
  if ((pattern.endsWith('.#') || isPrefix(pattern)) && subject.startsWith(pattern.slice(0, -1))) return true
  const [words, hasPrefix] = [withTail(pattern).split('.'), isPrefix(pattern)]
  // `reached` has the positions in the pattern at which the subject's next word may match. There can be several,
  // because a `#` matches any number of words, including none.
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
 * Adds the positions in the pattern that are reached when a `#` matches zero words. This also skips several `#` in a
 * row, since iterating over a Set visits the items that are added meanwhile.
 */
function skipping(words: readonly string[], reached: Set<number>): Set<number> {
  for (const at of reached) if (words[at] === '#') reached.add(at + 1)
  return reached
}
