/** Commands that make, change, bind and delete queues. */

import { isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import { withoutStrategy } from '../../../wire/model/dead-letter-strategy.ts'
import { patternProblem, queueNameProblem } from '../../../wire/model/names.ts'
import { Protocol, QUEUE_DEFAULTS } from '../../../wire/model/protocol-defaults.ts'
import {
  type FixedSettings,
  isQueueSetting,
  type QueueSettingName,
  type QueueSettings,
  queueSettings,
  type SettingChanges,
} from '../../../wire/model/queue-settings.ts'
import { atLimit, clusterLimit } from '../base/cluster-limits.ts'
import { RELEASED_SOURCES_MAX, SEPARATE_MESSAGE_WORK } from '../base/constants.ts'
import { limitOf } from '../base/rules.ts'
import { settingText } from '../base/setting-text.ts'
import { markDirty } from '../delivery/dispatch.ts'
import { moveCursor } from '../delivery/groups.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { applySettings } from '../lifecycle/apply-settings.ts'
import { recordAuthor } from '../lifecycle/authors.ts'
import { endConsumer, purgeDetached } from '../lifecycle/consumers.ts'
import { deletionRejection, releaseRefusedSources, sourceNames } from '../lifecycle/dead-letter-targets.ts'
import { pauseQueue, resumeQueue } from '../lifecycle/pause.ts'
import { countUse, keepList } from '../lifecycle/queue-expiry.ts'
import {
  bind,
  changeSettings,
  createQueue,
  deleteQueue,
  purgeQueue,
  releaseDeadLetterQueue,
  unbind,
} from '../lifecycle/queues.ts'
import { endDeniedReads } from '../lifecycle/revocation.ts'
import { unreadBy } from '../queries/groups.ts'
import { countsOf } from '../queries/stats.ts'
import { awaitsDelayed } from '../routing/delayed-messages.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { applyPolicy } from '../state/dispatch-policy.ts'
import type { Rejection } from '../state/outcomes.ts'
import { protectionRejection } from '../state/protection.ts'
import { countProtocolWork, protocolConflict } from '../state/protocol-settings.ts'
import { privateQueueRejection, quotaRejection } from '../state/quotas.ts'
import type { Queue, Session, State } from '../state/state.ts'
import {
  chosenSettings,
  isSecondProtocol,
  markChosen,
  mergeOnUse,
  mergeQueueDefaults,
  outlastAmqpClients,
  readDefaults,
  recordDefaults,
} from './defaults.ts'
import { inUseRejection } from './deletion/in-use.ts'
import { limitsRejection } from './deletion/protected-messages.ts'
import { foreignRejection } from './deletion/protocol-use.ts'
import { strictQueueRejection } from './deletion/strict-deletion.ts'
import { endOverride } from './overrides.ts'
import {
  boundGroup,
  type CommandResult,
  invalid,
  isIn,
  limitExceeded,
  noSuchQueue,
  notYours,
  onQueue,
  precondition,
} from './result.ts'
import { changedSettings, changeProblem, changeRejection } from './settings.ts'

/** A new queue may exceed the cluster's limit and the user's quota by `reserve`. */
export function declareQueue(context: ApplyContext, session: Session, fields: Fields, reserve = 0): CommandResult {
  const { queue: name, durable = true, exclusive = false } = fields
  if (typeof name !== 'string') return invalid('the queue name is not a string')
  if (typeof durable !== 'boolean' || typeof exclusive !== 'boolean') return invalid('a setting is not a boolean')
  const problem = queueNameProblem(name)
  if (problem !== undefined) return invalid(problem)
  const owner = exclusive ? session : undefined
  if (exclusive) takeOver(context.state, name, session, durable)
  const existing = context.state.queues.get(name)
  if (existing === undefined) {
    if (context.state.streams.has(name)) return precondition(`'${name}' is the name of a stream`)
    const conflict = context.state.protocols.nameConflict(context.state, name)
    if (conflict !== undefined) return precondition(conflict)
    const limit = clusterLimit(context.state, 'queues')
    if (context.state.queues.size >= limit + reserve)
      return atLimit(context.state, 'queues', `there are ${limit} queues already`)
    const most = limitOf(context.state.rules, 'exclusiveQueuesPerSessionMax')
    if (exclusive && session.exclusiveQueues.size >= most) {
      return limitExceeded(`the session has ${most} exclusive queues already`)
    }
    const excess =
      quotaRejection(context.state, session.user, 'queues', 1 - reserve) ??
      (exclusive ? privateQueueRejection(context.state, session) : undefined)
    if (excess !== undefined) return excess
    const queue = createQueue(context, name, durable, owner, session.user)
    if (context.state.rules.appliesSettingsByMatch) applySettings(context, queue)
    return undefined
  }
  if (existing.owner !== undefined && existing.owner !== session) return notYours(existing)
  if (fields.durable === undefined && !exclusive) outlastAmqpClients(context, session, existing)
  if (existing.durable === durable && existing.owner === owner) {
    mergeQueueDefaults(context, existing, Protocol.sdk)
    existing.isTransient = false
    countUse(context.state, existing)
    return undefined
  }
  return { code: 'Precondition', message: `the queue '${name}' exists with other settings` }
}

/**
 * Creates a queue, or changes only the settings that the command names. With `mustMatch`, an existing queue is never
 * changed, and different settings cause a rejection. If another protocol created the queue, the settings that were only
 * that protocol's defaults are unset.
 */
export function configureQueue(
  context: ApplyContext,
  session: Session,
  { queue: name, settings, mustMatch, ifProtocol, ifUnset, defaults }: Fields,
): CommandResult {
  if (typeof name !== 'string') return invalid('the queue name is not a string')
  if (!isObject(settings)) return invalid('the settings are not a map')
  const problem = queueNameProblem(name) ?? settingsProblem(context.state, settings)
  if (problem !== undefined) return invalid(problem)
  const { durable, exclusive, ...changes } = settings as FixedSettings & SettingChanges
  const { state } = context
  const caller = readDefaults(state, defaults, QUEUE_DEFAULTS)
  if ('code' in caller) return caller
  const previous = state.queues.get(name)
  countProtocolWork(state, previous?.settings.protocol)
  if (ifProtocol !== undefined && state.rules.hasDetachedDeliveries) {
    const conflict =
      previous === undefined ? noSuchQueue(name) : protocolConflict(previous.settings.protocol, ifProtocol)
    if (conflict !== undefined) return conflict
  }
  const isKept = mustMatch === true && previous !== undefined
  const onlyAdds = ifUnset === true && state.rules.mergesDefaults
  if (onlyAdds && previous === undefined) return noSuchQueue(name)
  // A command with `ifProtocol` is a compare-and-set and not a declaration, so the queue's defaults stay as they are.
  const merges =
    previous !== undefined && !isKept && ifProtocol === undefined && isSecondProtocol(previous, caller.protocol)
  const present = merges ? chosenSettings(previous) : (previous?.settings ?? {})
  const changed = changedSettings(isKept ? {} : present, changes)
  const rejection = isKept ? undefined : changeRejection(state, previous?.creator ?? session.user, previous, changed)
  if (rejection !== undefined) return rejection
  if (exclusive) takeOver(state, name, session, durable)
  const existing = state.queues.get(name)
  if (existing === undefined) {
    const result = declareQueue(context, session, { queue: name, durable, exclusive })
    if (result !== undefined) return result
  } else {
    if (existing.owner !== undefined && existing.owner !== session) return notYours(existing)
    const isFirstOfProtocol = !isKept && state.rules.mergesDefaults && (merges || onlyAdds || existing.isTransient)
    const open = isFirstOfProtocol && { maxPriority: changes.maxPriority }
    const mayChangeStrategy =
      !isKept && state.rules.keepsFailedMessages && isSameButStrategy(present.amqp, changes.amqp)
    const strategy = mayChangeStrategy && { amqp: changed.amqp }
    const is = { durable: existing.durable, exclusive: existing.owner !== undefined, ...open, ...present, ...strategy }
    const wanted = isKept ? { durable: true, exclusive: false, ...changed, ...settings } : settings
    const difference =
      differenceOf(is, wanted, isKept) ??
      (onlyAdds ? differenceOf({ ...changed, ...present }, changed, true) : undefined)
    if (difference !== undefined) return { code: 'Precondition', message: `the queue '${name}' has ${difference}` }
    const protection = isKept ? undefined : limitsRejection(state, existing, () => ({ settings: changed }))
    if (protection !== undefined) return protection
    existing.isTransient = false
    if (isKept) {
      recordAuthor(state, existing, session.user, existing.settings.deadLetter)
      countUse(state, existing)
      return undefined
    }
  }
  const queue = state.queues.get(name)!
  const before = queue.settings
  changeSettings(state, queue, changed)
  if ('deadLetter' in changes) recordAuthor(state, queue, session.user, before.deadLetter)
  if (existing === undefined) recordDefaults(queue, caller)
  else if (merges) queue.defaults = undefined
  else {
    const isRepeated = (each: string) =>
      caller.names.some((name) => name === each && isSameSetting(before, changed, each))
    markChosen(
      queue,
      Object.keys(changes).filter((each) => !isRepeated(each)),
    )
  }
  if (durable === undefined && ifProtocol === undefined && !('amqp' in changes))
    outlastAmqpClients(context, session, queue, 'expiresMs' in changes)
  releaseDeadLetterQueue(state, before)
  if (typeof changes.deadLetter === 'string') mergeOnUse(context, session, state.queues.get(changes.deadLetter))
  if (state.rules.appliesSettingsByMatch) {
    applySettings(context, queue)
    return undefined
  }
  if (changed.overflow !== undefined) context.overLimit.set(queue, SEPARATE_MESSAGE_WORK)
  applyPolicy(state, queue)
  countUse(state, queue)
  markDirty(state, queue)
  return undefined
}

function isSameButStrategy(a: unknown, b: unknown): boolean {
  return isObject(a) && isObject(b) && settingText(withoutStrategy(a)) === settingText(withoutStrategy(b))
}

function isSameSetting(a: QueueSettings, b: QueueSettings, name: string): boolean {
  return settingText(a[name as QueueSettingName]) === settingText(b[name as QueueSettingName])
}

/**
 * Finds a setting in which `wanted` differs from the queue's settings, and describes it for an error message. By
 * default, only the immutable settings that `wanted` names are compared. With `inAll`, every setting is compared.
 */
function differenceOf(
  is: QueueSettings,
  wanted: Readonly<Record<string, unknown>>,
  inAll: boolean,
): string | undefined {
  for (const name of Object.keys(queueSettings) as QueueSettingName[]) {
    if (!inAll && (!queueSettings[name].isFixed || wanted[name] === undefined)) continue
    const [present, other] = [is[name], wanted[name] ?? undefined].map(settingText)
    if (present !== other) return `${name}: ${present}, which cannot become ${other}`
  }
  return undefined
}

/**
 * Transfers an exclusive queue, with its messages and bindings, to a restarted client. The new client must have the
 * same name and user as the owner, and the owner's grace period must be over. Otherwise a service that was killed would
 * have to wait for its old session's lease to expire before it got its queue back.
 */
function takeOver(state: State, name: string, successor: Session, durable: boolean | undefined): void {
  const queue = state.queues.get(name)
  const owner = queue?.owner
  if (queue === undefined || owner === undefined || owner === successor || !state.rules.hasQueueConditions) return
  if (durable !== undefined && durable !== queue.durable) return
  const isGone = owner.attached === undefined && owner.grace.slot < 0
  if (
    !isGone ||
    owner.name !== successor.name ||
    owner.user !== successor.user ||
    successor.exclusiveQueues.size >= limitOf(state.rules, 'exclusiveQueuesPerSessionMax')
  )
    return
  state.workUnits += queue.consumers.size
  // End the consumers of the exclusive queue's previous owner. A non-durable queue is deleted with its last consumer.
  // SQS receives keep their deliveries.
  for (const consumer of [...queue.consumers.values()]) if (consumer.session === owner) endConsumer(state, consumer)
  if (queue.deleted) return
  owner.exclusiveQueues.delete(queue)
  successor.exclusiveQueues.add(queue)
  queue.owner = successor
}

function settingsProblem(state: State, settings: Fields): string | undefined {
  for (const [name, value] of Object.entries(settings)) {
    const problem = isQueueSetting(name, state.machineVersion)
      ? changeProblem(state, name, value)
      : 'a queue has no such setting'
    if (problem !== undefined) return problem
  }
  return undefined
}

export const removeQueue = onQueue(({ state }, queue, session, { ifUnused, ifEmpty, strict, sources }) => {
  const names = sourceNames(state, sources)
  if (names === undefined) return invalid(`sources is not a list of up to ${RELEASED_SOURCES_MAX} names`)
  const released = [...new Set(names)]
    .flatMap((name) => state.queues.get(name) ?? [])
    .filter((each) => each !== queue && each.settings.deadLetter === queue.name && (each.owner ?? session) === session)
  const rejection =
    protectionRejection(state, queue) ??
    foreignRejection(state, session, queue) ??
    deletionRejection(state, queue, released) ??
    (state.rules.hasQueueConditions ? useRejection(state, queue, ifUnused, ifEmpty) : undefined) ??
    (strict === true && state.rules.deletesStrictly ? strictQueueRejection(state, queue) : undefined) ??
    inUseRejection(state, queue, { ifUnused, strict })
  if (rejection !== undefined) return rejection
  for (const source of released) {
    countProtocolWork(state, source.settings.protocol)
    changeSettings(
      state,
      source,
      changedSettings(source.settings, { deadLetter: null, maxAttempts: null, retry: null }),
    )
    source.deadLetterAuthor = ''
  }
  releaseRefusedSources(state, queue)
  deleteQueue(state, queue)
  // An import of definitions has its own plan for the overrides.
  if (strict !== true) endOverride(state, session, queue)
  return undefined
})

function useRejection(state: State, queue: Queue, ifUnused: Value, ifEmpty: Value): Rejection | undefined {
  const { ready, consumers } = countsWithUnread(state, queue)
  const waiting = ready + queue.backlog.blocked + (state.rules.countsDelayedAsContent ? queue.backlog.delayed : 0)
  const hasMessages = ifEmpty === true && (waiting > 0 || awaitsDelayed(state, queue, state))
  const use = ifUnused === true && consumers > 0 ? 'consumers' : hasMessages ? 'messages' : undefined
  return use && { code: 'Precondition', message: `the queue '${queue.name}' has ${use}` }
}

/**
 * Counts the messages and consumers of a queue. If the queue is a transient Redis list, it also becomes permanent. An
 * AMQP client that has seen the queue exist will publish to it without checking again.
 */
export const countMessages = onQueue(({ state }, queue) => {
  if (state.rules.keepsSharedLists) keepList(state, queue)
  countUse(state, queue)
  return { result: countsWithUnread(state, queue) }
})

/** The numbers of ready messages and consumers. The messages that a stream group has not read yet count as ready. */
function countsWithUnread(state: State, queue: Queue): ReturnType<typeof countsOf> {
  const { group } = queue
  state.workUnits += queue.consumers.size + (group?.stream.partitions.length ?? 0)
  const { ready, consumers } = countsOf(queue)
  return { ready: ready + (group === undefined ? 0 : unreadBy(state, group)), consumers }
}

/**
 * Purges the queue. A stream group also skips the messages that it has not read yet, which the result counts as ready.
 */
export const dropMessages = onQueue((context, queue, session, { detached }) => {
  const { state } = context
  const { group } = queue
  const rejection = protectionRejection(state, queue) ?? foreignRejection(state, session, queue)
  if (rejection !== undefined) return rejection
  const more = detached === true && state.rules.hasDetachedDeliveries && !purgeDetached(context, queue) && { more: 1 }
  const { blocked } = queue.backlog
  const { ready, delayed } = purgeQueue(state, queue)
  if (group === undefined) return { result: { ready, delayed, ...(blocked > 0 && { blocked }), ...more } }
  // Do not skip the messages of an open Kafka transaction. They commit after the purge, so the group must get them.
  const ends = group.stream.partitions.map(({ stable, next }, number) =>
    state.rules.countsConfirmedMessages ? Math.max(stable, group.cursor.offsetOf(number)) : next,
  )
  const unread = unreadBy(state, group) - unreadBy(state, group, ends)
  moveCursor(state, group, ends)
  return { result: { ready: ready + unread, delayed, ...more } }
})

export const pause = onQueue(({ state }, queue, _session, { forMs }) => {
  if (forMs !== undefined && !isIn(forMs, limits.ageMsMax)) return invalid(`forMs is not from 1 to ${limits.ageMsMax}`)
  pauseQueue(state, queue, forMs)
  return undefined
})

export const resume = onQueue(({ state }, queue) => {
  if (queue.isPaused) resumeQueue(state, queue)
  return undefined
})

export const addBinding = onQueue((context, queue, session, fields) => {
  const { pattern } = fields
  if (queue.group !== undefined) return boundGroup(queue.name)
  if (typeof pattern !== 'string') return invalid('the pattern is not a string')
  const problem = patternProblem(pattern)
  if (problem !== undefined) return invalid(problem)
  const full = bind(context.state, queue, pattern)
  if (full !== undefined) return limitExceeded(full)
  endDeniedReads(context, queue)
  if (fields.mergesDefaults === true) mergeOnUse(context, session, queue)
  return undefined
})

export const removeBinding = onQueue((context, queue, _session, fields) => {
  if (typeof fields.pattern !== 'string') return invalid('the pattern is not a string')
  unbind(context.state, queue, fields.pattern)
  return undefined
})
