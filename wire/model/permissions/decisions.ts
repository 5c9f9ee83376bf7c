/**
 * Decides what a user's permissions allow. The state machine, the gateway and the adapters all decide by these rules,
 * and only look up the user and the objects. So the rules never throw and do not depend on a locale.
 */

import { DEAD_LETTERS, VALUE_STORE } from '../names.ts'
import {
  asStreamPattern,
  covers,
  hasKind,
  includesPattern,
  isKeyPattern,
  type ObjectKind,
  objectKinds,
  overlaps,
  sharesNames,
  splitKind,
} from './patterns.ts'
import { userNameOf } from './principal.ts'
import {
  type DeniedPatterns,
  type FinePermission,
  finePermissions,
  type PatternRight,
  type Permissions,
  type PlainRight,
  type UserRights,
} from './types.ts'

/** The names of the cluster's own queues and streams begin with this. */
export const CLUSTER_PREFIX = 'meshmq.'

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

export interface NamedPermissions extends Permissions {
  /** The principal. It is needed only to recognize its own groups and streams. */
  readonly name?: string
  /** A cache of `isAllowed(user, 'publish', topic)`. */
  mayPublish?(topic: string): boolean
}

/** A permission check for one particular user: `isAllowed` with the user already filled in. */
export type May = (need: Need, subject?: string) => boolean

export const checks = new Map<Need, Check>(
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
  const standsForTopic = userNameOf(stream.creator) !== userNameOf(user.name ?? '') && stream.bindings.has(topic)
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
    hasKind(pattern) ? source === 'queues' && splitKind(asStreamPattern(pattern))[0] === 'stream' : !isOwn(pattern),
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
    lists.some((list) => of?.[list]?.some((each) => !isKeyPattern(each) && test(each, pattern)))
  return any(grantedBy, rights, sharesNames) && !any(deniedBy, denied, includesPattern)
}

function grants(pattern: string, check: Check, subject: string | undefined): boolean {
  if (subject === undefined) return !isKeyPattern(pattern)
  if (pattern === '#') return true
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
  // Whatever reads a whole stream would also read its denied keys.
  const [kind, names] = splitKind(asStreamPattern(pattern))
  // A denial for streams also applies to an object of unknown kind, such as a Redis key, which may be a stream.
  return (
    (isOfKind(check, kind) || (kind === 'stream' && check.kind === undefined && !check.isNoStream)) &&
    overlaps(names, subject)
  )
}

function isOfKind(check: Check, kind: string | undefined): boolean {
  return check.kind === kind || (check.kind === 'new-stream' && kind === 'stream')
}
