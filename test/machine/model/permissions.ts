/** Which permissions a user of the reference model has, by its patterns and by those that are denied. */

import type { ObjectKind } from '../../../wire/model/permissions/patterns.ts'
import type { DeniedPatterns, FinePermission, PatternRight, Permission } from '../../../wire/model/permissions/types.ts'
import { canPass, feeds, mayHoldMessages } from './feeds.ts'
import { nameOf, userOf } from './principals.ts'
import { DEAD_LETTERS, type ModelSession, type ModelState, type ModelStream, matches } from './state.ts'

/** By definition: one of the patterns must match every topic that the subject matches. */
export function isCovered(patterns: readonly string[], subject: string): boolean {
  const examples = examplesOf(subject.split('.'))
  return patterns.some((pattern) => examples.every((example) => isMatch(pattern, example)))
}

/** The prefixes of the random logs have no other wildcards. */
function isMatch(pattern: string, words: readonly string[]): boolean {
  return /\w\*$/.test(pattern) ? words.join('.').startsWith(pattern.slice(0, -1)) : matches(pattern.split('.'), words)
}

/** Whether a pattern without a kind matches a name of the virtual host. */
export function reachesHost(pattern: string, host: string): boolean {
  const [first, ...rest] = pattern.split('.')
  if (/\w\*$/.test(pattern) && rest.length === 0) return host.startsWith(pattern.slice(0, -1))
  return first === '#' || ((first === '*' || first === host) && rest.length > 0)
}

/** The denied patterns of the random logs are names, prefixes of one word, `WORD.*`, or whole virtual hosts. */
function isDenied(patterns: readonly string[], subject: string): boolean {
  return patterns.some((each) =>
    each.endsWith('.*.#')
      ? reachesHost(subject, each.slice(0, -4))
      : each.endsWith('.*')
        ? [...subject.split('.'), 'q'].some((word) => matches(subject.split('.'), [each.slice(0, -2), word]))
        : each.endsWith('*')
          ? /^[*#](\.|$)/.test(subject) || isMatch(each, [subject])
          : matches(subject.split('.'), each.split('.')),
  )
}

/** Topics that a pattern matches, with as many words as the patterns of the random logs can tell apart. */
function examplesOf([word, ...rest]: readonly string[]): string[][] {
  if (word === undefined) return [[]]
  const some = word === '#' ? [[], ['x'], ['q'], ['q', 'r']] : word === '*' ? [['x'], ['q']] : [[word]]
  return some.flatMap((words) => examplesOf(rest).map((others) => [...words, ...others]))
}

type Who = Pick<ModelSession, 'user'>

/** The patterns that apply to an object of one of these kinds, without their kinds. */
function patternsOf(
  lists: DeniedPatterns | undefined,
  names: readonly PatternRight[],
  kinds: readonly string[],
  areDenied = false,
): string[] {
  return names
    .flatMap((name) => lists?.[name] ?? [])
    .map((pattern) => (areDenied ? pattern.replace(/^#key:(\w+)\/.*/, '#stream:$1') : pattern))
    .flatMap((pattern) => {
      const [, kind, rest] = /^#([\w-]+):(.*)/.exec(pattern) ?? []
      return kind === undefined ? pattern : kinds.includes(kind) ? rest! : []
    })
}

/** A denied key closes its stream. */
function deniedOf(denied: DeniedPatterns | undefined, names: readonly PatternRight[], kinds: readonly string[]) {
  return patternsOf(denied, names, kinds, true)
}

function isGranted(
  model: ModelState,
  who: Who,
  [granting, denying]: readonly [PatternRight[], PatternRight[]],
  subject: string,
  kind?: ObjectKind,
): boolean {
  if (who.user === '') return true
  const user = userOf(model, who.user)
  const kinds = kind === undefined ? [] : kind === 'new-stream' ? [kind, 'stream'] : [kind]
  const mayBeStream = /[*#]/.test(subject) || model.streamNamed(subject) || model.queueNamed(subject)?.group
  return (
    isCovered(patternsOf(user?.rights, granting, subject.startsWith('meshmq.') ? [] : kinds), subject) &&
    !isDenied(deniedOf(user?.denied, denying, kind === undefined && mayBeStream ? ['stream'] : kinds), subject)
  )
}

/** Whether the permission is denied for a stream of this name, under machine version 7. */
export function isStreamDenied(model: ModelState, who: Who, permission: FinePermission, name: string): boolean {
  const { denied } = userOf(model, who.user) ?? {}
  const isStream = model.machineVersion >= 7 && model.streamNamed(name) !== undefined
  return isStream && isDenied(deniedOf(denied, [permission, 'queues'], ['stream']), name)
}

/** Whether a stream that is denied to the user feeds the shared queue, group or other stream, or did until its deletion. */
export function isFedByDenied(model: ModelState, who: Who, name: string): boolean {
  const queue = model.queueNamed(name)
  const stream = queue?.group?.stream ?? model.streams.find((each) => each.name === name)
  const target = stream ?? (queue?.owner ? undefined : queue)
  if (target === undefined || (stream && isStreamDenied(model, who, 'read', stream.name))) return false
  return (
    deniedStreams(model, who).some((each) => feeds(model, each, target)) ||
    (target.deletedSources ?? []).some((each) => isNameDenied(model, who, each))
  )
}

/** Whether the user is denied `read` for a stream with this name, which need not exist. */
function isNameDenied(model: ModelState, who: Who, name: string): boolean {
  const user = userOf(model, who.user)
  return model.machineVersion >= 7 && isDenied(deniedOf(user?.denied ?? {}, ['read', 'queues'], ['stream']), name)
}

/** Whether a queue, a group or the default dead-letter queue is closed to the user because of where its messages come from. */
function isSourceClosed(model: ModelState, who: Who, permission: string, name: string, kind?: ObjectKind): boolean {
  const user = userOf(model, who.user)
  if (model.machineVersion < 7 || !user || kind === 'group' || (permission !== 'read' && permission !== 'configure'))
    return false
  if (permission === 'read' && isFedByDenied(model, who, name)) return true
  if (name === DEAD_LETTERS) {
    const isOwn = (pattern: string) => pattern.startsWith('meshmq.')
    const isNamed = isCovered(patternsOf(user.rights, [permission, 'queues'], []).filter(isOwn), name)
    return !isNamed && !deniedOf(user.denied, [permission, 'queues'], ['stream']).every(isOwn)
  }
  const { stream, reader } = model.queueNamed(name)?.group ?? {}
  if (stream === undefined) return false
  if (reader !== who.user) return isStreamDenied(model, who, permission, stream.name)
  return permission === 'read' && !has(model, who, 'read', stream.name, 'stream')
}

/** Whether the user may publish on the topic what queues and streams store. */
export function mayStoreOn(model: ModelState, who: Who, topic: string): boolean {
  return has(model, who, 'publish', topic) && !isStreamDenied(model, who, 'write', topic)
}

/** Whether the user may bind a queue, or the stream `target`, to the pattern. */
export function maySubscribe(model: ModelState, who: Who, pattern: string, target?: string): boolean {
  const matched = model.streams.filter(
    ({ name, maxBytes }) => name !== target && !maxBytes && matches(pattern.split('.'), name.split('.')),
  )
  return has(model, who, 'subscribe', pattern) && !matched.some(({ name }) => isStreamDenied(model, who, 'read', name))
}

/** Whether the user would have one of these permissions if no pattern were denied. */
export function isOnlyDenied(
  model: ModelState,
  who: Who,
  permission: FinePermission | 'publish',
  name: string,
  kind?: ObjectKind,
) {
  const lists: PatternRight[] = permission === 'publish' ? [permission] : [permission, 'queues']
  return isGranted(model, who, [lists, []], name, kind) && !isGranted(model, who, [lists, lists], name, kind)
}

export function has(
  model: ModelState,
  who: Who,
  permission: Exclude<Permission, 'queues'>,
  subject = '',
  kind?: ObjectKind,
): boolean {
  if (permission === 'observe' || permission === 'manage' || permission === 'admin' || permission === 'policymaker') {
    return who.user === '' || userOf(model, who.user)?.rights[permission] === true
  }
  const lists: PatternRight[] = ['read', 'write', 'configure'].includes(permission)
    ? [permission, 'queues']
    : [permission]
  if (isGranted(model, who, [lists, lists], subject, kind))
    return !isSourceClosed(model, who, permission, subject, kind)
  const stream = model.streamNamed(subject)
  if (permission !== 'publish' || stream === undefined) return false
  return mayPublishTo(
    model,
    who,
    subject,
    nameOf(stream.creator) !== nameOf(who.user) && stream.patterns.has(subject) ? 'stream' : undefined,
  )
}

/** Whether the user's appends under the name of a stream go to that stream alone. */
export function isStreamOnly(model: ModelState, user: string | undefined, topic: string): boolean {
  if (user === undefined || model.streamNamed(topic) === undefined) return false
  return !has(model, { user }, 'publish', topic) && mayPublishTo(model, { user }, topic, 'stream')
}

/** Whether the user may publish to an exchange, or under the name of a stream. */
export function mayPublishTo(model: ModelState, who: Who, name: string, kind?: ObjectKind): boolean {
  return (
    isGranted(model, who, [['publish'], ['publish']], name) ||
    isGranted(model, who, [['write'], ['write', 'queues', 'publish']], name, kind)
  )
}

export function mayPublishToExchange(model: ModelState, who: Who, name: string): boolean {
  const { denied } = userOf(model, who.user) ?? {}
  const isClosed = model.machineVersion >= 7 && isDenied(deniedOf(denied, ['write', 'queues'], []), name)
  return !isClosed && mayPublishTo(model, who, name)
}

export function mayDelete(model: ModelState, who: Who, name: string, kind?: ObjectKind): boolean {
  const isGiven = isGranted(model, who, [['configure'], ['configure', 'queues']], name, kind)
  return has(model, who, 'manage') || (isGiven && !isSourceClosed(model, who, 'configure', name, kind))
}

/** Whether the user has `policymaker`, and may delete every queue of the virtual host but the default dead-letter queue. */
export function isPolicymakerOf(model: ModelState, who: Who, virtualHost: string): boolean {
  const user = userOf(model, who.user)
  const names = virtualHost === '/' ? '#' : `${virtualHost}.*.#`
  const denied = deniedOf(user?.denied, ['configure', 'queues'], ['stream']).filter(
    (each) => each !== 'meshmq.dead-letters',
  )
  return (
    has(model, who, 'policymaker') &&
    isCovered(patternsOf(user?.rights, ['configure'], []), names) &&
    !isDenied(denied, names)
  )
}

export function maySee(model: ModelState, who: Who, name: string, kind?: ObjectKind): boolean {
  const user = userOf(model, who.user)
  const creates = kind === 'stream' && isCovered(patternsOf(user?.rights, ['configure'], ['new-stream']), name)
  const isClosed = isDenied(deniedOf(user?.denied, ['configure', 'queues'], ['stream']), name)
  const rights = ['read', 'write', 'configure'] as const
  return (
    rights.some((permission) =>
      isGranted(
        model,
        who,
        [
          [permission, 'queues'],
          [permission, 'queues'],
        ],
        name,
        kind,
      ),
    ) ||
    (creates && !isClosed && !name.startsWith('meshmq.'))
  )
}

/** `right` is what the user needs for the origin besides `read`. */
export function mayHaveLettersOf(
  model: ModelState,
  user: string,
  origin: string,
  formerOwner?: string,
  permission: FinePermission = 'read',
): boolean {
  const known = formerOwner ?? model.queueNamed(origin)?.owner?.user
  if (model.machineVersion >= 7 && user !== '' && /^sub\.[^.]+$/.test(origin)) {
    const letter = model.messages.find(
      ({ queue, state, isDead, deaths }) =>
        queue.name === 'meshmq.dead-letters' && state.is === 'ready' && isDead && deaths[0]!.queue === origin,
    )
    if ((known ?? letter?.deaths[0]?.owner) === user) return true
  }
  const owner = known ?? user
  const isAllowed = has(model, { user }, 'read', origin) && has(model, { user }, permission, origin)
  const wasGroup = ({ name }: { name: string }) =>
    origin.startsWith(`${name}.`) && !model.queueNamed(origin) && isStreamDenied(model, { user }, 'read', name)
  return isAllowed && !model.streams.some(wasGroup) && (owner === user || has(model, { user }, 'admin'))
}

function deniedStreams(model: ModelState, who: Who): string[] {
  return model.streams.filter((each) => !each.maxBytes && isNameDenied(model, who, each.name)).map(({ name }) => name)
}

export function passesDenied(model: ModelState, who: Who, exchange: string, key?: string): boolean {
  return exchange !== 'amq.topic' && deniedStreams(model, who).some((stream) => canPass(model, stream, exchange, key))
}

export function streamDeleted(model: ModelState, { name, maxBytes }: ModelStream): void {
  if (maxBytes || !model.users.some((user) => isNameDenied(model, { user: user.name }, name))) return
  for (const each of [...model.queues, ...model.streams]) {
    if (feeds(model, name, each) && mayHoldMessages(model, each.name))
      each.deletedSources = [...(each.deletedSources ?? []), name]
  }
}
