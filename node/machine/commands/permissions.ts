/**
 * The permission checks of the commands in table.ts. Invalid fields are left for the handler to reject, so that no error
 * text contains arbitrary client input.
 */

import { isObject } from '../../../wire/guards.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import {
  DEAD_LETTERS,
  exchangeNameProblem,
  patternProblem,
  queueNameProblem,
  streamNameProblem,
} from '../../../wire/model/names.ts'
import type { Need } from '../../../wire/model/permissions/decisions.ts'
import { covers } from '../../../wire/model/permissions/patterns.ts'
import { exclusiveMessagesText } from '../../../wire/model/permissions/refusals.ts'
import { queueSettingProblem } from '../../../wire/model/queue-settings.ts'
import { allOf, prefixOf, ROOT_HOST, virtualHostProblem } from '../../../wire/model/virtual-host.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { sourceNames } from '../lifecycle/dead-letter-targets.ts'
import { isWanted } from '../lifecycle/queues.ts'
import { mayHoldMessages } from '../lifecycle/revocation.ts'
import {
  bindingCheckWork,
  deny,
  denyFedExchange,
  denyInRoot,
  denyOnQueue,
  denySource,
  denySubscription,
  denyUnlessManager,
  forbidden,
  isOwn,
  isSubscription,
  may,
  mayHaveDeadLettersOf,
} from '../routing/authorize.ts'
import { denyPassingOn } from '../routing/claims.ts'
import { denyDeadLetters, denyDeadLetterTarget } from '../routing/dead-letter-permissions.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { boundObject } from '../state/denied-streams.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Session, State, StreamGroup } from '../state/state.ts'
import { changesNothing, onlyCompares } from './redeclarations.ts'
import type { Command, CommandResult, PermissionCheck } from './result.ts'

/** Requires no permission. It is for commands that concern only the session itself. */
export const anyone: PermissionCheck = () => undefined
/** For commands whose permission depends on what the handler looks up, such as the owner of a schedule. */
export const checkedByHandler: PermissionCheck = () => undefined

export const admin: PermissionCheck = (state, session) => deny(state, session, 'admin')
export const manage: PermissionCheck = (state, session) => deny(state, session, 'manage')

function onQueue(need: Need, field = 'queue'): PermissionCheck {
  return (state, session, fields) => {
    if (need === 'read') state.workUnits += bindingCheckWork(state, session, fields[field])
    return denyOnQueue(state, session, need, fields[field])
  }
}

function onStream(need: Need, denyName = deny): PermissionCheck {
  return (state, session, { stream }) => {
    const isName = typeof stream === 'string' && streamNameProblem(stream) === undefined
    return isName ? denyName(state, session, need, stream) : undefined
  }
}

/** Combines permission checks: the first rejection wins. Keep their order, as error texts are replicated state. */
function all(...checks: PermissionCheck[]): PermissionCheck {
  return (state, session, fields) =>
    checks.reduce<Rejection | undefined>((rejection, check) => rejection ?? check(state, session, fields), undefined)
}

export const [seeQueue, readQueue, configureQueue] = [onQueue('see'), onQueue('read'), onQueue('configure')]
export const [readStream, configureStream] = [onStream('read stream'), onStream('configure stream')]
export const manageStream = onStream('configure stream', denyUnlessManager)
const [writeStream, createStream] = [onStream('write stream'), onStream('configure new-stream')]
const writeTarget = all(onQueue('write', 'to'), (state, session, { to }) => denyPassingOn(state, session, to))
/** Binding a queue needs both `configure` and `write`, since a binding changes the queue and adds messages to it. */
const boundQueue = all(configureQueue, onQueue('write'))

export const queueSettings = all(configureQueue, denyDeadLetters)
export const override = all(manage, denyDeadLetterTarget, denyOrigins)
export const move = all(readQueue, writeTarget)
export const bind = all(boundQueue, onPattern(denySubscription))
export const unbind = all(configureQueue, denyReopening)
export const unbindStream = all(configureStream, (state, session, { stream }) =>
  denyReopening(state, session, { queue: stream }),
)
export const bindStream = all(configureStream, writeStream)
export const respond = onPattern((state, session, pattern) => deny(state, session, 'respond', pattern))
// A user without the permission for a dead-letter queue may still handle the dead letters that came from the user's
// own queues. The handlers in messages.ts check the origin of each message.
export const changeMessages = onOwnDeadLetters('configure')
export const redriveMessages = all(onOwnDeadLetters('read'), writeTarget)

export const declareQueue: PermissionCheck = (state, session, fields) => {
  const { queue, exclusive } = fields
  const isForItself = exclusive === true && typeof queue === 'string' && isSubscription(state, queue)
  return isForItself ? undefined : configureQueue(state, session, fields)
}

/**
 * Requires `manage`, or `configure` for the queue. Two cases need no permission. One is the session's own exclusive
 * queue. The other is an SDK subscription's queue that no longer exists: an ending subscription deletes its queue,
 * which may already have been deleted along with its consumer.
 */
export const manageQueue: PermissionCheck = (state, session, { queue }) => {
  const isFree = typeof queue === 'string' && (isOwn(state, session, queue) || isSubscription(state, queue))
  return isFree ? undefined : denyDeletion(state, session, 'delete', queue)
}

export const deleteQueue: PermissionCheck = (state, session, fields) =>
  (sourceNames(state, fields.sources) ?? []).reduce(
    (rejection, name) => rejection ?? denyOnQueue(state, session, 'configure', name),
    manageQueue(state, session, fields),
  )

export const purgeQueue: PermissionCheck = (state, session, fields) => {
  const rejection = manageQueue(state, session, fields)
  return rejection !== undefined && state.rules.hasSelfService ? configureQueue(state, session, fields) : rejection
}

export const redrive: PermissionCheck = (state, session, fields) => {
  const rejection = denyFullRedrive(state, session, fields)
  return rejection !== undefined && state.rules.hasSelfService ? denyOwnRedrive(state, session, fields) : rejection
}

export const endRedrive: PermissionCheck = (state, session, fields) => {
  const isItsOwn = typeof fields.redrive === 'number' && state.redrives.get(fields.redrive)?.user === session.user
  // A user may end a redrive of the user's own dead letters. Any other transfer needs `read` or `configure`.
  return isItsOwn ? undefined : readQueue(state, session, fields) && configureQueue(state, session, fields)
}

/** The permissions to declare a stream. Those for its binding patterns are checked in streams/bindings.ts. */
export const declareStream: PermissionCheck = (state, session, fields) => {
  const { stream, bind } = fields
  const isKnown = typeof stream === 'string' && state.streams.has(stream)
  // Kafka binds each stream to the topic of its own name. Only bindings to other topics need the permission `write`.
  const forwards = Array.isArray(bind) && bind.some((pattern) => pattern !== stream)
  const rejection = (isKnown ? configureStream : createStream)(state, session, fields)
  return rejection ?? (forwards ? writeStream(state, session, fields) : undefined)
}

export const deleteStream: PermissionCheck = (state, session, { stream }) =>
  denyDeletion(state, session, 'delete stream', stream)

/** Requires `manage`, or `write` for at least one name. kafka/commands/producers.ts checks the producer's owner. */
export const initProducer: PermissionCheck = (state, session) =>
  state.rules.checksProducerIds ? denyUnlessManager(state, session, 'write') : undefined

/** A user with `read` for the stream and the group's name may create the group, and change the user's own groups. */
export const declareGroup = all(readStream, readQueue, denyOthersGroup, denyDeadLetters)

/**
 * Refuses an unbind if the user is denied a stream that feeds the target, and the target may still hold its records.
 * Without the binding, the user would be allowed to read those records.
 */
function denyReopening(state: State, session: Session, { queue }: Fields): Rejection | undefined {
  state.workUnits += bindingCheckWork(state, session, queue)
  const closed = state.deniedFeed(state.users.get(session.user), queue as string)
  if (closed === undefined || !mayHoldMessages(boundObject(state, queue as string)!)) return undefined
  const remedy = state.queues.has(queue as string) ? ': purge it first' : ''
  return { code: 'Forbidden', message: `the user '${session.user}' may not unbind '${queue}', ${closed.feed}${remedy}` }
}

function denyOthersGroup(state: State, session: Session, fields: Fields): Rejection | undefined {
  const known = state.queues.get(fields.queue as string)
  const isItsOwn = known === undefined || (known.group !== undefined && known.creator === session.user)
  return isItsOwn ? undefined : configureQueue(state, session, fields)
}

/** A seek can read any part of the stream, so it needs the permission for the stream as well as for the group. */
export const seekGroup = all(readQueue, (state, session, { queue }) =>
  readStream(state, session, { stream: state.queues.get(queue as string)?.group?.stream.name }),
)

export const configureExchange: PermissionCheck = (state, session, { exchange }) =>
  denyExchange(state, session, 'configure', exchange)

/**
 * Deleting an exchange needs `configure`. It is also refused if a stream that the user is denied feeds the exchange.
 * Without the exchange, the user could read that stream's records in the formerly bound queues.
 */
export const deleteExchange = all(configureExchange, (state, session, { exchange }) =>
  denyFedExchange(state, session, exchange as string),
)

export const declareExchange: PermissionCheck = (state, session, fields) =>
  configureExchange(state, session, fields) ??
  (fields.alternate === undefined ? undefined : denyExchange(state, session, 'read', fields.exchange)) ??
  denyTarget(state, session, fields.alternate, '#')

/**
 * Like `unbind`, removing a queue's binding needs only the permission for that queue. So a user can remove a binding
 * from an exchange that the user may no longer read.
 */
export const unbindExchange: PermissionCheck = (state, session, fields) =>
  (state.rules.hasSelfService && fields.queue !== undefined ? unbind : bindExchange)(state, session, fields)

/**
 * Checks the permission to change a policy. Ordinary policies need `manage`, as overrides do. Operator policies
 * restrict ordinary policies, and so need `admin`.
 *
 * `policymaker` can replace `manage` if the user may delete every queue of the virtual host, since a policy can make
 * any of these queues expire. policies.ts has further checks for a policy that forwards messages.
 */
export const policy: PermissionCheck = (state, session, { operator, virtualHost = ROOT_HOST }) => {
  if (operator === true) return deny(state, session, 'admin')
  const rejection = deny(state, session, 'manage')
  if (rejection === undefined || !may(state, session, 'policymaker')) return rejection
  if (virtualHost === ROOT_HOST) return denyInRoot(state, session, 'delete', DEAD_LETTERS)
  const isName = typeof virtualHost === 'string' && virtualHostProblem(virtualHost) === undefined
  return isName ? deny(state, session, 'delete', allOf(prefixOf(virtualHost))) : rejection
}

export const setUser: PermissionCheck = (state, session, fields) => {
  const rejection = deny(state, session, 'admin')
  if (rejection === undefined || !isOwnPassword(state, session, fields)) return rejection
  if (!session.isTrusted) return undefined
  // A password would outlast the token or certificate, and the rule that admitted it.
  const message = `a client that logged in through a trust rule needs the permission 'admin' to set the password of '${session.user}'`
  return { code: 'Forbidden', message }
}

/**
 * Applies a command if the session has the permissions for it. Clients declare their objects at each start, so a
 * declaration that changes nothing succeeds for every user who may see the object.
 */
export function applyIfAllowed(
  { apply, permission }: { readonly apply: Command; readonly permission: PermissionCheck },
  context: ApplyContext,
  session: Session,
  fields: Fields,
): CommandResult {
  const { state } = context
  const rejection = session.user === '' ? undefined : permission(state, session, fields)
  if (rejection === undefined) return apply(context, session, fields)
  if (!state.rules.hasFinePermissions || !seesDeclared(state, session, fields)) return rejection
  if (onlyCompares(state, fields)) return apply(context, session, fields)
  return changesNothing(state, fields) ? undefined : rejection
}

function seesDeclared(state: State, session: Session, { type, queue, stream, exchange, toExchange }: Fields): boolean {
  const isStream = type === 'declareStream' || type === 'bindStream'
  const name = isStream
    ? stream
    : type === 'declareExchange'
      ? exchange
      : type === 'bindExchange'
        ? (queue ?? toExchange)
        : queue
  if (typeof name !== 'string' || queueNameProblem(name) !== undefined) return false
  return may(state, session, isStream ? 'see stream' : 'see', name)
}

export function keepsDeadLetters(state: State, name: string): boolean {
  const queue = state.queues.get(name)
  return queue !== undefined && (name === DEAD_LETTERS || isWanted(state, queue))
}

/**
 * Returns the session's user if that user may redrive only dead letters that came from the user's own queues. Returns
 * '' if the redrive is unrestricted.
 */
export function redriveUser(state: State, session: Session, fields: Fields): string {
  return denyFullRedrive(state, session, fields) === undefined ? '' : session.user
}

/** Checks the permissions for an unrestricted redrive, which may move the dead letters of any user's queues. */
function denyFullRedrive(state: State, session: Session, fields: Fields): Rejection | undefined {
  const { to, origin } = fields
  const rejection = readQueue(state, session, fields)
  if (rejection !== undefined) return rejection
  // Without `to` and `origin`, the dead letters go back to whatever queues they came from, so `manage` is required.
  return to === undefined && origin === undefined
    ? deny(state, session, 'manage')
    : (denyOnQueue(state, session, 'write', to ?? origin) ?? denyPassingOn(state, session, to))
}

/** Checks the permissions for a restricted redrive, which moves only dead letters from the user's own queues. */
function denyOwnRedrive(state: State, session: Session, fields: Fields): Rejection | undefined {
  const { to, origin } = fields
  const rejection = redriveMessages(state, session, fields)
  if (rejection !== undefined || typeof origin !== 'string' || queueNameProblem(origin) !== undefined) return rejection
  const need = to === undefined ? 'write' : 'read'
  if (mayHaveDeadLettersOf(state, session.user, origin, undefined, need)) return undefined
  return deny(state, session, 'read', origin) ?? deny(state, session, need, origin) ?? exclusiveMessages(origin)
}

/**
 * Returns a check that the user has the permission `need` for the queue. If the queue is a dead-letter queue, it is
 * enough to have `need` for any name at all.
 */
function onOwnDeadLetters(need: Need): PermissionCheck {
  return (state, session, { queue }) => {
    const isOpen = typeof queue === 'string' && keepsDeadLetters(state, queue) && may(state, session, need)
    return isOpen ? undefined : denyOnQueue(state, session, need, queue)
  }
}

function exclusiveMessages(queue: string): Rejection {
  return { code: 'Forbidden', message: exclusiveMessagesText(queue) }
}

/** Whether the command gives the session's user a new password, and changes nothing else. */
function isOwnPassword({ rules, users }: State, session: Session, fields: Fields): boolean {
  const { user, password, tokens = {}, accessKeys = {}, rights = {}, denied = {}, quotas = {} } = fields
  if (!rules.hasSelfService || user !== session.user || users.get(user) === undefined) return false
  const { metadata = {} } = rules.hasMetadata ? fields : {}
  const { trust = {} } = rules.hasTrustRules ? fields : {}
  const isEmpty = (value: Value) => isObject(value) && Object.keys(value).length === 0
  return typeof password === 'string' && [tokens, accessKeys, trust, rights, denied, quotas, metadata].every(isEmpty)
}

/**
 * Checks that a user who overrides `deadLetter` may read all the affected queues. Otherwise a user with only `manage`
 * could redirect any queue's messages to a place that this user can read.
 */
function denyOrigins(state: State, session: Session, { queues: pattern, settings }: Fields): Rejection | undefined {
  const to = isObject(settings) ? settings.deadLetter : undefined
  if (!state.rules.protectsDeadLetterOrigins || to === undefined || to === null) return undefined
  if (typeof pattern !== 'string' || patternProblem(pattern) !== undefined) return undefined
  if (queueSettingProblem('deadLetter', to) !== undefined || (isObject(to) && 'drop' in to)) return undefined
  // With `deadLetter: false`, messages that fail too often go to the default dead-letter queue. If the user may not
  // read that queue, the override reveals no messages to the user, and needs no further permission.
  if (to === false && !may(state, session, 'read', DEAD_LETTERS)) return undefined
  const rejection = deny(state, session, 'read', pattern) ?? denyGroupsAmong(state, session, pattern)
  if (rejection !== undefined || state.queues.get(pattern)?.owner === undefined) return rejection
  return mayHaveDeadLettersOf(state, session.user, pattern) ? undefined : exclusiveMessages(pattern)
}

/**
 * Rejects a name pattern that matches a stream group which the user may not read. It makes no difference whether the
 * pattern also matches the group's stream.
 */
function denyGroupsAmong(state: State, session: Session, pattern: string): Rejection | undefined {
  if (!state.rules.checksEveryPath) return undefined
  state.workUnits += state.groups.size
  const isClosed = ({ queue }: StreamGroup) => covers(pattern, queue.name) && !may(state, session, 'read', queue.name)
  return [...state.groups.values()].some(isClosed) ? forbidden(state, session, 'read', pattern) : undefined
}

function denyDeletion(state: State, session: Session, need: Need, name: Value): Rejection | undefined {
  const isName = typeof name === 'string' && queueNameProblem(name) === undefined
  return isName ? denyUnlessManager(state, session, need, name) : deny(state, session, 'manage')
}

/** The names of exchanges need the same permissions as those of queues. */
function denyExchange(state: State, session: Session, need: Need, name: Value): Rejection | undefined {
  if (typeof name !== 'string' || exchangeNameProblem(name) !== undefined) return undefined
  return deny(state, session, need, name)
}

/** Binding from `amq.topic` needs the permission to subscribe, and binding to it needs the permission to publish. */
export function bindExchange(state: State, session: Session, fields: Fields): Rejection | undefined {
  const { exchange, toExchange, key } = fields
  if (typeof exchange !== 'string' || exchangeNameProblem(exchange) !== undefined) return undefined
  if (typeof key !== 'string') return undefined
  const from = denySource(state, session, exchange, key)
  if (from !== undefined) return from
  const pattern = patternProblem(key) === undefined ? key : '#'
  const kind = state.exchanges.get(exchange)?.kind
  const passed = kind === 'topic' || kind === 'direct' ? pattern : '#'
  return (
    boundQueue(state, session, fields) ??
    (toExchange === TOPICS_EXCHANGE ? undefined : denyExchange(state, session, 'configure', toExchange)) ??
    denyTarget(state, session, toExchange, passed)
  )
}

function denyTarget(state: State, session: Session, exchange: Value, pattern: string): Rejection | undefined {
  return exchange === TOPICS_EXCHANGE
    ? deny(state, session, 'publish', pattern)
    : denyExchange(state, session, 'write', exchange)
}

function onPattern(denyPattern: typeof denySubscription): PermissionCheck {
  return (state, session, { pattern }) =>
    typeof pattern === 'string' && patternProblem(pattern) === undefined
      ? denyPattern(state, session, pattern)
      : undefined
}
