/** Queues and consumers of the reference model: how they begin and end, and the settings that queues can have. */

import { isDeepStrictEqual } from 'node:util'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type {
  FixedSettings,
  Overflow,
  QueueSettings,
  SettingChanges,
  StoredQueueSettings,
} from '../../../wire/model/queue-settings.ts'
import { forwards, isRefused } from './authors.ts'
import { excessOfCluster } from './cluster-limits.ts'
import { canGetDeadLetters } from './dead-letters.ts'
import { callerOf, isForeign, noteDefaults, outlastAmqp, shareOnUse, shareQueue, withoutDefaults } from './defaults.ts'
import { namesGroup, removeBindings, resumeBindings, suspendBindings } from './exchanges.ts'
import { queueNameProblem } from './names.ts'
import { has } from './permissions.ts'
import { wouldDelete } from './protected-messages.ts'
import { isProtected } from './protection.ts'
import { excessOf, excessOfAttributes, excessOfPrivateQueues } from './quotas.ts'
import { forgetUnlimited } from './round-robin.ts'
import { areSettings, FIXED_SETTINGS } from './settings.ts'
import { type Return, requeue } from './settlement.ts'
import {
  ANY_TEXT,
  DEAD_LETTERS,
  type ModelConsumer,
  type ModelOverride,
  type ModelQueue,
  type ModelSession,
  type ModelState,
  matches,
} from './state.ts'

export type CommandResult = Omit<OutcomeNotice, 'sequence'>

export function foreign(name: string): CommandResult {
  return { code: 'Precondition', message: `the queue '${name}' is exclusive to another session` }
}

export function use(model: ModelState, queue: ModelQueue): void {
  queue.usedMs = model.timeMs
  queue.isSpared = false
}

/** Restarts the expiry time of queues that were kept only as the dead-letter queue of others, or as protected. */
export function endSparing(model: ModelState, evenIfProtected = false): void {
  for (const queue of model.queues)
    if (queue.isSpared && !isTarget(model, queue) && (evenIfProtected || !isProtected(model, queue))) use(model, queue)
}

/** Ends the consumer. Each of its messages is requeued for the reason that `why` gives for its delivery. */
export function endConsumer(
  model: ModelState,
  consumer: ModelConsumer,
  why: (delivery: number) => Return = () => 'returned',
): void {
  const { queue } = consumer
  const open = model.openOf(consumer)
  model.consumers = model.consumers.filter((each) => each !== consumer)
  use(model, queue)
  if (consumer.sqsReceive !== undefined && model.machineVersion >= 6) {
    queue.usedMs += Math.min(Math.floor((model.settingOf(queue, 'expiresMs') ?? 0) / 10), 1000)
  }
  // If the queue is deleted with its consumer, its messages are dropped, and not requeued or dead-lettered.
  if (consumer.waitUntilMs !== undefined || !deleteIfLeft(model, queue))
    for (const message of open) requeue(model, message, why(message.state.delivery))
}

/** Deletes a queue that is not durable and has no consumers but receives. */
export function deleteIfLeft(model: ModelState, queue: ModelQueue): boolean {
  const hasConsumers = model.consumers.some((each) => each.queue === queue && each.waitUntilMs === undefined)
  if (queue.durable || hasConsumers) return false
  deleteQueue(model, queue)
  return true
}

export function deleteQueue(model: ModelState, queue: ModelQueue): void {
  model.queues = model.queues.filter((each) => each !== queue)
  endSparing(model)
  model.redrives = model.redrives.filter(
    (each) => each.queue !== queue && (each.to !== queue || model.machineVersion >= 5),
  )
  for (const redrive of model.redrives.filter(({ to }) => to === queue)) {
    if (!redrive.isDone) redrive.stoppedBy = { queue: queue.name, reason: 'deleted' }
    Object.assign(redrive, { to: undefined, isDone: true })
  }
  model.totals.dropped += model.messages.filter((each) => each.queue === queue).length
  model.messages = model.messages.filter((each) => each.queue !== queue)
  for (const consumer of model.consumers.filter((each) => each.queue === queue)) {
    const { to } = consumer.session
    const reason = `the queue '${queue.name}' was deleted`
    if (to !== undefined) model.last.push({ type: 'cancelled', to, consumer: consumer.id, reason })
  }
  model.consumers = model.consumers.filter((each) => each.queue !== queue)
  suspendBindings(model, queue)
  removeBindings(model, ({ to }) => to === `#${queue.name}`)
}

export function endOverride(model: ModelState, session: ModelSession, { name }: ModelQueue): void {
  if (model.machineVersion < 10 || !has(model, session, 'manage')) return
  model.overrides = model.overrides.filter(({ pattern }) => pattern !== name)
  endSparing(model)
}

export function purge(model: ModelState, queue: ModelQueue): { ready: number; delayed: number } {
  const purged = {
    ready: model.waitingIn(queue, 'ready').length,
    delayed: model.waitingIn(queue, 'delayed').length,
  }
  model.messages = model.messages.filter((each) => each.queue !== queue || each.state.is === 'open')
  model.totals.dropped += purged.ready + purged.delayed
  if (!model.messages.some((each) => each.queue === queue)) queue.deletedSources = []
  return purged
}

export function declare(
  model: ModelState,
  session: ModelSession,
  name: string,
  given: QueueSettings,
): CommandResult | undefined {
  const { durable = true, exclusive = false } = given
  const problem = queueNameProblem(name)
  if (problem !== undefined) return { code: 'Validation', message: problem }
  const owner = exclusive ? session : undefined
  if (exclusive) takeOver(model, name, session, durable)
  const existing = model.queueNamed(name)
  if (existing === undefined) {
    const obstacle = obstacleToCreation(model, session, name, exclusive)
    if (obstacle === undefined) create(model, name, durable, owner, session.user)
    return obstacle
  }
  if (existing.owner !== undefined && existing.owner !== session) return foreign(name)
  if (given.durable === undefined && !exclusive) outlastAmqp(model, session, existing)
  if (existing.durable === durable && existing.owner === owner) {
    shareQueue(model, existing, 'sdk')
    use(model, existing)
    return undefined
  }
  return { code: 'Precondition', message: `the queue '${name}' exists with other settings` }
}

function obstacleToCreation(
  model: ModelState,
  session: ModelSession,
  name: string,
  exclusive: unknown,
): CommandResult | undefined {
  return model.streamNamed(name)
    ? { code: 'Precondition', message: ANY_TEXT }
    : (excessOfCluster(model, 'queues') ??
        excessOf(model, session.user, 'queues') ??
        (exclusive ? excessOfPrivateQueues(model, session) : undefined))
}

export function create(model: ModelState, name: string, durable = true, owner?: ModelSession, user = ''): ModelQueue {
  const unused = { turns: new Map<string, number>(), lastTurn: 0, deliveryTimes: [] }
  const queue = {
    id: model.generatedId(),
    name,
    durable,
    owner,
    creator: model.machineVersion < 5 ? '' : user,
    patterns: new Set<string>(),
    settings: {},
    deadLettered: 0,
    usedMs: model.timeMs,
    mayBeFull: false,
    ...unused,
  }
  model.queues.push(queue)
  resumeBindings(model, queue)
  model.noteChange(queue)
  return queue
}

type Conditions = Pick<
  Extract<ControlCommand, { readonly type: 'configureQueue' }>,
  'mustMatch' | 'ifProtocol' | 'ifUnset' | 'defaults'
>

export function configure(
  model: ModelState,
  session: ModelSession,
  name: string,
  given: FixedSettings & SettingChanges,
  { mustMatch = false, ifProtocol, ifUnset, defaults }: Conditions = {},
): CommandResult | undefined {
  const problem = queueNameProblem(name) ?? (areSettings(given, model.machineVersion) ? undefined : ANY_TEXT)
  if (problem !== undefined) return { code: 'Validation', message: problem }
  const { durable, exclusive, ...changes } = given
  const known = model.queueNamed(name)
  if (ifProtocol !== undefined && model.machineVersion >= 5) {
    if (known === undefined) return { code: 'NotFound', message: ANY_TEXT }
    if (!isDeepStrictEqual(known.settings.protocol ?? null, ifProtocol)) return { code: 'Conflict', message: ANY_TEXT }
  }
  const isKept = mustMatch && known !== undefined
  const [caller, onlyAdds] = [callerOf(model, defaults), ifUnset === true && model.machineVersion >= 6]
  if (onlyAdds && known === undefined) return { code: 'NotFound', message: ANY_TEXT }
  const shares = known !== undefined && !isKept && ifProtocol === undefined && isForeign(known, caller.protocol)
  const before = shares ? withoutDefaults(known) : known?.settings
  const settings = changed(isKept ? {} : before, changes)
  // A rejected command has no effect, so an exclusive queue changes its owner only after this check.
  const rejection =
    rejectionOf(model, settings) ??
    excessOfAttributes(
      model,
      known ? (known.creator ?? '') : session.user,
      known?.settings.protocol,
      settings.protocol,
    ) ??
    (known && cycleRejection(model, known, settings))
  if (rejection !== undefined && !isKept) return rejection
  if (exclusive) takeOver(model, name, session, durable)
  const existing = model.queueNamed(name)
  if (existing !== undefined) {
    if (existing.owner !== undefined && existing.owner !== session) return foreign(name)
    const is: QueueSettings = {
      durable: existing.durable,
      exclusive: existing.owner !== undefined,
      ...(!isKept && (shares || onlyAdds) && 'maxPriority' in given && { maxPriority: given.maxPriority }),
      ...before,
      ...(!isKept &&
        model.machineVersion >= 10 &&
        differsInStrategy(before?.amqp, given.amqp) && { amqp: settings.amqp }),
    }
    if (onlyAdds && !isDeepStrictEqual({ ...settings, ...before }, settings))
      return { code: 'Precondition', message: ANY_TEXT }
    const fixed = Object.entries(given).filter(([setting]) => FIXED_SETTINGS.includes(setting))
    const wanted = isKept
      ? { durable: durable ?? true, exclusive: exclusive ?? false, ...settings }
      : { ...is, ...Object.fromEntries(fixed) }
    if (!isDeepStrictEqual(is, wanted)) return { code: 'Precondition', message: ANY_TEXT }
    if (!isKept && wouldDelete(model, existing, { settings })) return { code: 'Forbidden', message: ANY_TEXT }
    use(model, existing)
    if (isKept) return noteAuthor(model, session, existing, existing.settings)
  }
  const obstacle = existing === undefined ? obstacleToCreation(model, session, name, exclusive) : undefined
  if (obstacle !== undefined) return obstacle
  const queue = existing ?? create(model, name, durable, exclusive ? session : undefined, session.user)
  for (const [setting, value] of Object.entries(changes)) {
    const isSame = isDeepStrictEqual(value, queue.settings[setting as keyof StoredQueueSettings])
    if (!isSame || !caller.names.some((each) => each === setting)) queue.origin?.unchosen.delete(setting)
  }
  const former = queue.settings
  queue.settings = settings
  if ('deadLetter' in changes) noteAuthor(model, session, queue, former)
  if (durable === undefined && ifProtocol === undefined && !('amqp' in changes))
    outlastAmqp(model, session, queue, 'expiresMs' in changes)
  if (changes.deadLetter !== name) shareOnUse(model, session, changes.deadLetter)
  use(model, queue)
  if (shares) queue.origin = undefined
  if (existing === undefined) noteDefaults(queue, caller)
  queue.mayBeFull = true
  forgetUnlimited(model, queue)
  model.noteChange(queue)
  endSparing(model)
  return undefined
}

function noteAuthor(
  model: ModelState,
  { user }: ModelSession,
  queue: ModelQueue,
  former: StoredQueueSettings,
): undefined {
  const isNew = !isDeepStrictEqual(former.deadLetter, queue.settings.deadLetter)
  const takesOver = isRefused(model, queue) && !isRefused(model, queue, user)
  if (model.machineVersion >= 7 && (isNew || takesOver)) queue.author = forwards(queue) ? user : undefined
}

function cycleRejection(
  model: ModelState,
  queue: ModelQueue,
  settings: StoredQueueSettings,
): CommandResult | undefined {
  const former = queue.settings
  queue.settings = settings
  const isCycle = hasCycle(model, queue.name)
  queue.settings = former
  return isCycle ? { code: 'Precondition', message: ANY_TEXT } : undefined
}

/** What operators set for all queues whose names match the pattern. */
export function override(
  model: ModelState,
  session: ModelSession,
  pattern: string,
  changes: SettingChanges | null,
): CommandResult | undefined {
  const isBarred = FIXED_SETTINGS.some((name) => name in (changes ?? {})) || Boolean(changes?.protocol)
  if (isBarred || !areSettings(changes ?? {}, model.machineVersion)) return { code: 'Validation', message: ANY_TEXT }
  const former = model.overrides
  const known = former.find((each) => each.pattern === pattern)
  const settings = changes === null ? {} : changed(known?.settings, changes)
  const rejection = rejectionOf(model, settings, model.queueNamed(pattern)?.settings.overflow)
  if (rejection !== undefined) return rejection
  const isByOperator =
    changes?.deadLetter === undefined
      ? known?.isByOperator === true
      : model.machineVersion >= 5 && !has(model, session, 'admin')
  const mine: ModelOverride[] = Object.keys(settings).length === 0 ? [] : [{ pattern, settings, isByOperator }]
  model.overrides = [...former.filter((each) => each !== known), ...mine]
  // Unsetting a setting is never rejected.
  if (typeof settings.deadLetter === 'string' && hasCycle(model, settings.deadLetter)) {
    model.overrides = former
    return { code: 'Precondition', message: ANY_TEXT }
  }
  const { overrides } = model
  model.overrides = former
  if (wouldDelete(model, model, { overrides })) return { code: 'Forbidden', message: ANY_TEXT }
  model.overrides = overrides
  const isAffected = ({ name }: ModelQueue) => model.machineVersion < 5 || matches(pattern.split('.'), name.split('.'))
  afterChangedSettings(model, model.queues.filter(isAffected))
  return undefined
}

/** What follows when an override or a policy has changed the settings of these queues. */
export function afterChangedSettings(model: ModelState, queues: readonly ModelQueue[]): void {
  for (const queue of queues) {
    use(model, queue)
    queue.mayBeFull = true
    forgetUnlimited(model, queue)
    model.noteChange(queue)
  }
  endSparing(model)
}

/** Null unsets a setting. */
function changed(
  former: StoredQueueSettings | undefined,
  changes: FixedSettings & SettingChanges,
): StoredQueueSettings {
  const all = Object.entries({ ...former, ...changes })
  return Object.fromEntries(all.filter(([, value]) => value !== null))
}

/** Why no queue can have these settings. `declared` is the `overflow` that applies if they have none. */
function rejectionOf(model: ModelState, settings: StoredQueueSettings, declared?: Overflow): CommandResult | undefined {
  const { maxAttempts, deadLetter, maxLength, maxBytes, overflow = declared } = settings
  if ((maxLength ?? maxBytes) !== undefined && overflow === undefined) return { code: 'Validation', message: ANY_TEXT }
  if (maxAttempts !== undefined && deadLetter === false) return { code: 'Validation', message: ANY_TEXT }
  const route = typeof deadLetter === 'object' && 'exchange' in deadLetter ? deadLetter : undefined
  if (route?.key !== undefined && namesGroup(model, route.exchange, [route.key]))
    return { code: 'Precondition', message: ANY_TEXT }
  if (typeof deadLetter !== 'string') return undefined
  const stream = model.streamNamed(deadLetter)
  if (model.machineVersion >= 6 && stream && !stream.maxBytes) return undefined
  const target = model.queueNamed(deadLetter)
  const isGood = target !== undefined && canGetDeadLetters(target)
  return isGood ? undefined : { code: 'Precondition', message: ANY_TEXT }
}

/** Whether a message that is dead-lettered repeatedly, starting in the queue `first`, reaches a queue twice. */
function hasCycle(model: ModelState, first: string): boolean {
  const seen = new Set<string>()
  let at = model.queueNamed(first)
  while (at !== undefined && at.name !== DEAD_LETTERS) {
    if (seen.has(at.name)) return true
    seen.add(at.name)
    const next: QueueSettings['deadLetter'] = model.settingOf(at, 'deadLetter')
    at = typeof next === 'string' && next !== at.name ? model.queueNamed(next) : undefined
  }
  return false
}

/** Whether dead letters of other queues can come to this one. Then it cannot be deleted. */
export function isTarget(
  model: ModelState,
  { name }: Pick<ModelQueue, 'name'>,
  except: readonly ModelQueue[] = [],
): boolean {
  if (name === DEAD_LETTERS && model.machineVersion >= 4) return true
  const all = [...model.queues.filter((each) => each.name !== name && !except.includes(each)), ...model.overrides]
  return all.some((each) => each.settings.deadLetter === name && !('pattern' in each && each.pattern === name))
}

/** All sessions of the random logs have the same name, but they may belong to different users. */
function takeOver(model: ModelState, name: string, successor: ModelSession, durable: boolean | undefined): void {
  const queue = model.queueNamed(name)
  const owner = queue?.owner
  if (model.machineVersion < 4 || queue === undefined || owner === undefined || owner === successor) return
  if (owner.user !== successor.user) return
  if (owner.to !== undefined || !owner.graceOver) return
  if (durable !== undefined && durable !== queue.durable) return
  for (const consumer of model.consumers.filter((each) => each.queue === queue && each.session === owner))
    endConsumer(model, consumer)
  queue.owner = successor
}

function differsInStrategy(...declarations: unknown[]): boolean {
  const [a, b] = declarations.map((each) => each && { ...each, 'x-dead-letter-strategy': undefined })
  return Boolean(a) && isDeepStrictEqual(a, b)
}
