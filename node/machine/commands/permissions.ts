/**
 * The permission that each command needs. A command that is missing here does not compile. Invalid fields are left for
 * the command to reject, so that no error text contains arbitrary client input.
 */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import {
  DEAD_LETTERS,
  exchangeNameProblem,
  patternProblem,
  queueNameProblem,
  streamNameProblem,
} from '../../../wire/model/names.ts'
import { covers, exclusiveMessagesText, type Need } from '../../../wire/model/permissions.ts'
import { queueSettingProblem } from '../../../wire/model/queue-settings.ts'
import { type Fields, isFields, type Value } from '../entry/msgpack-reader.ts'
import { sourceNames } from '../lifecycle/dead-letter-targets.ts'
import { isWanted } from '../lifecycle/queues.ts'
import {
  deny,
  denyOnQueue,
  denySource,
  denySubscription,
  forbidden,
  isOwn,
  isSubscription,
  mayHaveDeadLettersOf,
} from '../routing/authorize.ts'
import { denyDeadLetters, denyDeadLetterTarget } from '../routing/dead-letter-permissions.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Session, State, StreamGroup } from '../state/state.ts'
import { denyPolicyChange } from './policies.ts'
import { changesNothing, onlyCompares } from './redeclarations.ts'
import type { Command, CommandResult } from './result.ts'

type Check = (state: State, session: Session, fields: Fields) => Rejection | undefined

const nothing: Check = () => undefined

function onQueue(need: Need): Check {
  return (state, session, { queue }) => denyOnQueue(state, session, need, queue)
}

function onStream(need: Need): Check {
  return (state, session, { stream }) => {
    const isName = typeof stream === 'string' && streamNameProblem(stream) === undefined
    return isName ? deny(state, session, need, stream) : undefined
  }
}

const [readQueue, writeQueue, configureQueue] = [onQueue('read'), onQueue('write'), onQueue('configure')]
const [readStream, writeStream] = [onStream('read stream'), onStream('write stream')]
const [createStream, configureStream] = [onStream('configure new-stream'), onStream('configure stream')]

const manageOrConfigureStream: Check = (state, session, fields) =>
  deny(state, session, 'manage') && configureStream(state, session, fields)

const configureExchange: Check = (state, session, { exchange }) => denyExchange(state, session, 'configure', exchange)

/**
 * Requires `manage`, or `configure` for the queue, except for the session's exclusive queues and for the name of a
 * subscription's queue that no longer exists. A subscription that ends deletes its queue, which may already have been
 * deleted with its consumer.
 */
const manageQueue: Check = (state, session, { queue }) => {
  const isFree = typeof queue === 'string' && (isOwn(state, session, queue) || isSubscription(state, queue))
  return isFree ? undefined : denyDeletion(state, session, 'delete', queue)
}

const needs: Readonly<Record<ControlCommand['type'], Check>> = {
  declareQueue: (state, session, fields) => {
    const { queue, exclusive } = fields
    const isForItself = exclusive === true && typeof queue === 'string' && isSubscription(state, queue)
    return isForItself ? undefined : configureQueue(state, session, fields)
  },
  configureQueue: (state, session, fields) =>
    configureQueue(state, session, fields) ?? denyDeadLetters(state, session, fields),
  overrideSettings: (state, session, fields) =>
    deny(state, session, 'manage') ??
    denyDeadLetterTarget(state, session, fields) ??
    denyOrigins(state, session, fields),
  deleteQueue: (state, session, fields) =>
    (sourceNames(state, fields.sources) ?? []).reduce(
      (rejection, name) => rejection ?? denyOnQueue(state, session, 'configure', name),
      manageQueue(state, session, fields),
    ),
  countQueue: onQueue('see'),
  purgeQueue: (state, session, fields) => {
    const rejection = manageQueue(state, session, fields)
    return rejection !== undefined && state.rules.hasSelfService ? configureQueue(state, session, fields) : rejection
  },
  pauseQueue: manageQueue,
  resumeQueue: manageQueue,
  redrive: (state, session, fields) => {
    const rejection = denyFullRedrive(state, session, fields)
    return rejection !== undefined && state.rules.hasSelfService ? denyOwnRedrive(state, session, fields) : rejection
  },
  move: (state, session, fields) =>
    readQueue(state, session, fields) ?? denyOnQueue(state, session, 'write', fields.to),
  endRedrive: (state, session, fields) => {
    const isItsOwn = typeof fields.redrive === 'number' && state.redrives.get(fields.redrive)?.user === session.user
    // A redrive or move without a restriction records no user. Whoever may have started it may end it.
    return isItsOwn ? undefined : readQueue(state, session, fields) && configureQueue(state, session, fields)
  },
  // A user without the permission for a dead-letter queue may still handle the dead letters that came from the user's
  // own queues. The handlers in messages.ts check the origin of each message.
  removeMessages: (state, session, fields) => denyOwnDeadLetters(state, session, 'configure', fields),
  promoteMessages: (state, session, fields) => denyOwnDeadLetters(state, session, 'configure', fields),
  redriveMessages: (state, session, fields) =>
    denyOwnDeadLetters(state, session, 'read', fields) ?? denyOnQueue(state, session, 'write', fields.to),
  // The permissions for these commands depend on the schedule's owner, and are checked in schedules.ts.
  setSchedule: nothing,
  removeSchedule: nothing,
  runSchedule: nothing,
  // streams/bindings.ts checks the permission to subscribe to each pattern.
  declareStream: (state, session, fields) => {
    const { stream, bind } = fields
    const isKnown = typeof stream === 'string' && state.streams.has(stream)
    // Kafka binds each topic to its own name. That forwards no messages of other topics, so it needs no `write`.
    const forwards = Array.isArray(bind) && bind.some((pattern) => pattern !== stream)
    const rejection = (isKnown ? configureStream : createStream)(state, session, fields)
    return rejection ?? (forwards ? writeStream(state, session, fields) : undefined)
  },
  bindStream: (state, session, fields) =>
    configureStream(state, session, fields) ?? writeStream(state, session, fields),
  unbindStream: configureStream,
  addStreamReader: readStream,
  removeStreamReader: nothing,
  setRetention: manageOrConfigureStream,
  configureStream: manageOrConfigureStream,
  growStream: manageOrConfigureStream,
  trimStream: manageOrConfigureStream,
  // A Kafka producer belongs to its user. kafka/commands/producers.ts checks that, and the permissions for streams and
  // groups.
  initProducer: (state, session) =>
    state.rules.checksProducerIds ? deny(state, session, 'manage') && deny(state, session, 'write') : undefined,
  addToTransaction: nothing,
  commitInTransaction: nothing,
  endTransaction: nothing,
  abortTransaction: (state, session) => deny(state, session, 'manage'),
  deleteStream: (state, session, { stream }) => denyDeletion(state, session, 'delete stream', stream),
  // Reading includes the use of groups. So a reader may create a group, and change one that it has created.
  declareGroup: (state, session, fields) => {
    const known = typeof fields.queue === 'string' ? state.queues.get(fields.queue) : undefined
    const isItsOwn = known === undefined || (known.group !== undefined && known.creator === session.user)
    return (
      readStream(state, session, fields) ??
      readQueue(state, session, fields) ??
      (isItsOwn ? undefined : configureQueue(state, session, fields)) ??
      denyDeadLetters(state, session, fields)
    )
  },
  // A seek can read any part of the stream, so it needs the permission for the stream as well as for the group.
  seekGroup: (state, session, fields) => {
    const stream = typeof fields.queue === 'string' ? state.queues.get(fields.queue)?.group?.stream.name : undefined
    return readQueue(state, session, fields) ?? readStream(state, session, { stream })
  },
  bind: (state, session, fields) =>
    denyBoundQueue(state, session, fields) ?? denyPattern(state, session, 'subscribe', fields),
  unbind: configureQueue,
  // The rules in kafka/ check the permission for the group, and for the stream of each offset.
  joinConsumerGroup: nothing,
  syncConsumerGroup: nothing,
  leaveConsumerGroup: nothing,
  reconcileGroupMember: nothing,
  releaseGroupMember: nothing,
  commitOffsets: nothing,
  deleteOffsets: nothing,
  deleteConsumerGroup: nothing,
  declareExchange: (state, session, fields) =>
    configureExchange(state, session, fields) ??
    (fields.alternate === undefined ? undefined : denyExchange(state, session, 'read', fields.exchange)) ??
    denyTarget(state, session, fields.alternate, '#'),
  configureExchange,
  deleteExchange: configureExchange,
  bindExchange: denyBinding,
  // Like `unbind`, removing a queue's binding needs only the permission for that queue. So a user can remove a binding
  // from an exchange that the user may no longer read.
  unbindExchange: (state, session, fields) =>
    state.rules.hasSelfService && fields.queue !== undefined
      ? configureQueue(state, session, fields)
      : denyBinding(state, session, fields),
  addVirtualHost: (state, session) => deny(state, session, 'admin'),
  removeVirtualHost: (state, session) => deny(state, session, 'admin'),
  // A policy that forwards messages needs further permissions, which policies.ts checks.
  setPolicy: denyPolicyChange,
  removePolicy: denyPolicyChange,
  consume: readQueue,
  receive: readQueue,
  take: readQueue,
  settleDetached: readQueue,
  reportPositions: nothing,
  cancel: nothing,
  limitChannel: nothing,
  listen: (state, session, fields) => denyPattern(state, session, 'respond', fields),
  unlisten: nothing,
  setLimit: (state, session) => deny(state, session, 'admin'),
  setBucket: (state, session) => deny(state, session, 'admin'),
  acceptObjectLoss: (state, session) => deny(state, session, 'admin'),
  closeSession: nothing,
  setUser: (state, session, fields) =>
    isOwnPassword(state, session, fields) ? undefined : deny(state, session, 'admin'),
  removeUser: (state, session) => deny(state, session, 'admin'),
}

/**
 * Applies a command if the session has the permissions for it. Clients declare their objects at each start, so a
 * declaration that changes nothing succeeds for every user who may see the object.
 */
export function applyIfAllowed(apply: Command, context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const type = fields.type as ControlCommand['type']
  const rejection = session.user === '' ? undefined : needs[type](state, session, fields)
  if (rejection === undefined) return apply(context, session, fields)
  if (!state.rules.hasFinePermissions || !seesDeclared(state, session, fields)) return rejection
  if (onlyCompares(state, fields)) return apply(context, session, fields)
  return changesNothing(state, fields) ? undefined : rejection
}

/** Whether the session may see the object that the command declares, or that it binds. */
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
  return deny(state, session, isStream ? 'see stream' : 'see', name) === undefined
}

/** Whether the queue is the dead-letter queue of other queues. */
export function keepsDeadLetters(state: State, name: string): boolean {
  const queue = state.queues.get(name)
  return queue !== undefined && (name === DEAD_LETTERS || isWanted(state, queue))
}

/**
 * Returns the user to whose dead letters a redrive is restricted: the session's user if it may redrive only those from
 * its own queues, or '' if there is no restriction.
 */
export function redriveUser(state: State, session: Session, fields: Fields): string {
  return denyFullRedrive(state, session, fields) === undefined ? '' : session.user
}

/** Returns a rejection if the session may not redrive dead letters regardless of the queues that they came from. */
function denyFullRedrive(state: State, session: Session, fields: Fields): Rejection | undefined {
  const { to, origin } = fields
  const rejection = readQueue(state, session, fields)
  if (rejection !== undefined) return rejection
  // Without `to` and `origin`, the dead letters go back to whatever queues they came from, so `manage` is required.
  return to === undefined && origin === undefined
    ? deny(state, session, 'manage')
    : denyOnQueue(state, session, 'write', to ?? origin)
}

/** Returns a rejection if the session may not even redrive the dead letters that came from its user's queues. */
function denyOwnRedrive(state: State, session: Session, fields: Fields): Rejection | undefined {
  const { to, origin } = fields
  const rejection = denyOwnDeadLetters(state, session, 'read', fields) ?? denyOnQueue(state, session, 'write', to)
  if (rejection !== undefined || typeof origin !== 'string' || queueNameProblem(origin) !== undefined) return rejection
  const need = to === undefined ? 'write' : 'read'
  if (mayHaveDeadLettersOf(state, session.user, origin, undefined, need)) return undefined
  return deny(state, session, 'read', origin) ?? deny(state, session, need, origin) ?? exclusiveMessages(origin)
}

/**
 * Returns a rejection if the session may not access the dead letters in this queue that came from its user's queues.
 */
function denyOwnDeadLetters(state: State, session: Session, need: Need, { queue }: Fields): Rejection | undefined {
  const isOpen = typeof queue === 'string' && keepsDeadLetters(state, queue) && !deny(state, session, need)
  return isOpen ? undefined : denyOnQueue(state, session, need, queue)
}

function exclusiveMessages(queue: string): Rejection {
  return { code: 'Forbidden', message: exclusiveMessagesText(queue) }
}

/** Whether the command gives the session's user a new password, and changes nothing else. */
function isOwnPassword({ rules, users }: State, session: Session, fields: Fields): boolean {
  const { user, password, tokens = {}, accessKeys = {}, rights = {}, denied = {}, quotas = {} } = fields
  if (!rules.hasSelfService || user !== session.user || users.get(user) === undefined) return false
  const { metadata = {} } = rules.hasMetadata ? fields : {}
  const isEmpty = (value: Value) => isFields(value) && Object.keys(value).length === 0
  return typeof password === 'string' && [tokens, accessKeys, rights, denied, quotas, metadata].every(isEmpty)
}

/**
 * Returns a rejection if an operator is denied the permission for the queues whose dead letters an override redirects.
 * Otherwise `manage` would be enough to route the messages of any queue to where the operator can read them.
 */
function denyOrigins(state: State, session: Session, { queues: pattern, settings }: Fields): Rejection | undefined {
  const to = isFields(settings) ? settings.deadLetter : undefined
  if (!state.rules.protectsDeadLetterOrigins || to === undefined || to === null) return undefined
  if (typeof pattern !== 'string' || patternProblem(pattern) !== undefined) return undefined
  if (queueSettingProblem('deadLetter', to) !== undefined || (isFields(to) && 'drop' in to)) return undefined
  // With `deadLetter: false`, messages that fail too often go to the default dead-letter queue. That exposes nothing if
  // the operator may not read that queue.
  if (to === false && deny(state, session, 'read', DEAD_LETTERS) !== undefined) return undefined
  const rejection = deny(state, session, 'read', pattern) ?? denyGroupsAmong(state, session, pattern)
  if (rejection !== undefined || state.queues.get(pattern)?.owner === undefined) return rejection
  return mayHaveDeadLettersOf(state, session.user, pattern) ? undefined : exclusiveMessages(pattern)
}

/** A pattern may match the groups of a denied stream without matching the stream. */
function denyGroupsAmong(state: State, session: Session, pattern: string): Rejection | undefined {
  if (!state.rules.checksEveryPath) return undefined
  state.walked += state.groups.size
  const isClosed = ({ queue }: StreamGroup) => covers(pattern, queue.name) && deny(state, session, 'read', queue.name)
  return [...state.groups.values()].some(isClosed) ? forbidden(state, session, 'read', pattern) : undefined
}

/** Returns a rejection unless the session has `manage`, or may delete the queue or stream of this name. */
function denyDeletion(state: State, session: Session, need: Need, name: Value): Rejection | undefined {
  const rejection = deny(state, session, 'manage')
  const isName = typeof name === 'string' && queueNameProblem(name) === undefined
  return rejection !== undefined && isName ? deny(state, session, need, name) : rejection
}

/** A binding changes its queue, and writes messages to it. */
function denyBoundQueue(state: State, session: Session, fields: Fields): Rejection | undefined {
  return configureQueue(state, session, fields) ?? writeQueue(state, session, fields)
}

/** The names of exchanges need the same permissions as those of queues. */
function denyExchange(state: State, session: Session, need: Need, name: Value): Rejection | undefined {
  if (typeof name !== 'string' || exchangeNameProblem(name) !== undefined) return undefined
  return deny(state, session, need, name)
}

/**
 * Returns a rejection if the session may not make the binding. Binding from `amq.topic` needs the permission to
 * subscribe, and binding to it needs the permission to publish.
 */
function denyBinding(state: State, session: Session, fields: Fields): Rejection | undefined {
  const { exchange, toExchange, key } = fields
  if (typeof exchange !== 'string' || exchangeNameProblem(exchange) !== undefined) return undefined
  if (typeof key !== 'string') return undefined
  const from = denySource(state, session, exchange, key)
  if (from !== undefined) return from
  const pattern = patternProblem(key) === undefined ? key : '#'
  const kind = state.exchanges.get(exchange)?.kind
  const passed = kind === 'topic' || kind === 'direct' ? pattern : '#'
  return (
    denyBoundQueue(state, session, fields) ??
    (toExchange === TOPICS_EXCHANGE ? undefined : denyExchange(state, session, 'configure', toExchange)) ??
    denyTarget(state, session, toExchange, passed)
  )
}

/** Returns a rejection if the session may not route messages with keys that match the pattern to this exchange. */
function denyTarget(state: State, session: Session, exchange: Value, pattern: string): Rejection | undefined {
  return exchange === TOPICS_EXCHANGE
    ? deny(state, session, 'publish', pattern)
    : denyExchange(state, session, 'write', exchange)
}

function denyPattern(
  state: State,
  session: Session,
  permission: 'subscribe' | 'respond',
  { pattern }: Fields,
): Rejection | undefined {
  if (typeof pattern !== 'string' || patternProblem(pattern) !== undefined) return undefined
  return permission === 'subscribe'
    ? denySubscription(state, session, pattern)
    : deny(state, session, permission, pattern)
}
