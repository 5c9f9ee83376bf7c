/** The commands of clients in the reference model. */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { refusedSourcesOf, unsetDeadLetter } from './authors.ts'
import { setLimit } from './cluster-limits.ts'
import { applyConsumerGroupCommand, isConsumerGroupCommand } from './consumer-groups.ts'
import { shareOnUse } from './defaults.ts'
import { dropDetached, settleDetached, startSqsReceive } from './detached.ts'
import { applyExchangeCommand, isExchangeCommand } from './exchanges.ts'
import { declareGroup, purgeGroup, seekGroup, unreadBy } from './groups.ts'
import { patternProblem, queueNameProblem } from './names.ts'
import { applyPolicyCommand, followingPolicies } from './policy-commands.ts'
import { changeProtection, isProtected } from './protection.ts'
import {
  type CommandResult,
  configure,
  declare,
  deleteIfLeft,
  deleteQueue,
  endConsumer,
  endOverride,
  endSparing,
  foreign,
  isTarget,
  override,
  purge,
  use,
} from './queues.ts'
import { excessOf, recordedUser } from './quotas.ts'
import { repetitionOf } from './redeclarations.ts'
import { applyScheduleCommand } from './schedules.ts'
import { applyToMessages } from './single-messages.ts'
import { isSpared } from './spared.ts'
import { ANY_TEXT, isModelCommand, type ModelQueue, type ModelSession, type ModelState } from './state.ts'
import { applyStreamCommand, isStreamCommand } from './streams.ts'
import { awaitsDelayed, isInUse, noteCommand } from './use.ts'
import { mayCommand, mayRedriveAll, removeUser, setUser } from './users.ts'
import { applyHostCommand } from './virtual-hosts.ts'

type CommandOf<T extends ControlCommand['type']> = Extract<ControlCommand, { readonly type: T }>

const sinceVersion4: readonly ControlCommand['type'][] = [
  'pauseQueue',
  'resumeQueue',
  'configureQueue',
  'overrideSettings',
  'purgeQueue',
  'countQueue',
  'redrive',
  'move',
  'endRedrive',
  'limitChannel',
  'declareExchange',
  'deleteExchange',
  'bindExchange',
  'unbindExchange',
  'setUser',
  'removeUser',
]

/** Undefined is plain success. */
export function applyCommand(model: ModelState, session: ModelSession, command: ControlCommand) {
  const result = resultOf(model, session, command)
  if (result?.code === undefined) noteCommand(model, session, command)
  return result
}

function resultOf(model: ModelState, session: ModelSession, command: ControlCommand): CommandResult | undefined {
  if (!isModelCommand(command)) throw new Error(`the model does not predict ${command.type}`)
  if (model.machineVersion < 4 && sinceVersion4.includes(command.type)) return invalid('no such command')
  if (model.machineVersion < 5 && command.type.endsWith('VirtualHost')) return invalid('no such command')
  if (
    model.machineVersion < 5 &&
    /(Messages|Schedule|Stream|Retention|Group|take|Detached|Positions|configureExchange)$/.test(command.type)
  )
    return invalid('no such command')
  if (model.machineVersion < 6 && /StreamReader$|^setLimit$/.test(command.type)) return invalid('no such command')
  if (model.machineVersion < 7 && command.type === 'setResidentPrefixes') return invalid('no such command')
  if (model.machineVersion < 9 && command.type.endsWith('protect')) return invalid('no such command')
  if (model.machineVersion < 9 && command.type === 'recordBackup') return invalid('no such command')
  if (model.machineVersion < 10 && /^(pause|resume)Schedule$/.test(command.type)) return invalid('no such command')
  if (isConsumerGroupCommand(command)) return applyConsumerGroupCommand(model, session, command)
  if ('policy' in command) return applyPolicyCommand(model, session, command)
  if (!mayCommand(model, session, command)) {
    const repetition = repetitionOf(model, session, command)
    if (repetition !== 'compared')
      return repetition === 'skipped' ? undefined : { code: 'Forbidden', message: ANY_TEXT }
  }
  if (isExchangeCommand(command)) return applyExchangeCommand(model, session, command)
  if (isStreamCommand(command)) return applyStreamCommand(model, session, command)
  switch (command.type) {
    case 'declareQueue':
      return declare(model, session, command.queue, command)
    case 'configureQueue':
      return configure(model, session, command.queue, command.settings, command)
    case 'removeStreamReader':
      session.readers?.delete(command.reader)
      return undefined
    case 'declareGroup':
      return declareGroup(model, session, command)
    case 'overrideSettings': {
      const problem = patternProblem(command.queues)
      return problem === undefined ? override(model, session, command.queues, command.settings) : invalid(problem)
    }
    case 'cancel':
      return cancel(model, session, command)
    case 'listen': {
      const problem = patternProblem(command.pattern)
      if (problem !== undefined) return invalid(problem)
      const excess = excessOf(model, session.user, 'responders')
      if (excess !== undefined) return excess
      model.listeners.push({ id: model.generatedId(), session, pattern: command.pattern })
      return { result: { listener: model.generatedId() } }
    }
    case 'unlisten': {
      const at = model.listeners.findIndex((each) => each.id === command.listener && each.session === session)
      if (at < 0) return { code: 'NotFound', message: 'the session has no such listener' }
      model.listeners.splice(at, 1)
      return undefined
    }
    case 'limitChannel':
      session.channelLimits.set(command.channel, command.prefetch || Number.POSITIVE_INFINITY)
      return undefined
    case 'reportPositions':
      session.reportsPositions = true
      return undefined
    case 'closeSession':
      return undefined
    case 'setSchedule':
    case 'removeSchedule':
    case 'runSchedule':
    case 'pauseSchedule':
    case 'resumeSchedule':
      return applyScheduleCommand(model, session, command)
    case 'addVirtualHost':
    case 'removeVirtualHost':
      return followingPolicies(model, () => applyHostCommand(model, session, command))
    case 'setResidentPrefixes':
      return command.prefixes?.includes('') ? invalid(ANY_TEXT) : undefined
    case 'protect':
    case 'unprotect': {
      const code = changeProtection(model, command.type, command.pattern)
      if (command.type === 'unprotect' && code === undefined) endSparing(model, true)
      return code && { code, message: ANY_TEXT }
    }
    case 'recordBackup':
      model.lastBackupMs = model.clockMs
      return undefined
    case 'setLimit':
      return setLimit(model, command)
    case 'setUser':
      return setUser(model, session, command)
    case 'removeUser':
      return removeUser(model, session, command)
    default: {
      const queue = model.queueNamed(command.queue)
      const problem = queueNameProblem(command.queue)
      if (problem !== undefined) return invalid(problem)
      if (queue === undefined) return { code: 'NotFound', message: `there is no queue '${command.queue}'` }
      if (queue.owner !== undefined && queue.owner !== session) return foreign(queue.name)
      return applyOnQueue(model, session, queue, command)
    }
  }
}

function invalid(message: string): CommandResult {
  return { code: 'Validation', message }
}

function cancel(model: ModelState, session: ModelSession, command: CommandOf<'cancel'>): CommandResult | undefined {
  const consumer = model.consumers.find((each) => each.id === command.consumer && each.session === session)
  if (consumer === undefined) return { code: 'NotFound', message: 'the session has no such consumer' }
  const { keeps, touched } = command
  if (keeps === true && model.machineVersion >= 4 && model.openOf(consumer).length > 0) {
    consumer.served = true
    consumer.waitUntilMs ??= 0
    deleteIfLeft(model, consumer.queue)
    return undefined
  }
  endConsumer(model, consumer, (delivery) => {
    const isHandedOver = touched?.some(([first, count]) => delivery >= first && delivery < first + count) ?? true
    return isHandedOver ? 'returned' : 'unhandled'
  })
  return undefined
}

function applyOnQueue(
  model: ModelState,
  session: ModelSession,
  queue: ModelQueue,
  command: Exclude<
    Extract<ControlCommand, { queue: string }>,
    CommandOf<'declareQueue' | 'configureQueue' | 'declareGroup' | 'resumeFlow'>
  >,
): CommandResult | undefined {
  const isPurge =
    command.type === 'purgeQueue' || (command.type === 'removeMessages' && command.deadLetters !== undefined)
  if ((isPurge || command.type === 'deleteQueue') && isProtected(model, queue))
    return { code: 'Forbidden', message: ANY_TEXT }
  if (/^(purge|delete)Queue$/.test(command.type) && isSpared(model, session, queue))
    return { code: 'Precondition', message: ANY_TEXT }
  switch (command.type) {
    case 'bind': {
      if (queue.group !== undefined) return { code: 'Precondition', message: ANY_TEXT }
      const problem = patternProblem(command.pattern)
      if (problem !== undefined) return invalid(problem)
      const excess = queue.patterns.has(command.pattern) ? undefined : excessOf(model, queue.creator ?? '', 'bindings')
      if (excess !== undefined) return excess
      queue.patterns.add(command.pattern)
      if (command.mergesDefaults) shareOnUse(model, session, queue.name)
      return undefined
    }
    case 'unbind':
      queue.patterns.delete(command.pattern)
      return undefined
    case 'deleteQueue': {
      const { ready, consumers } = countsOf(model, queue)
      const delayed = model.machineVersion >= 5 ? model.waitingIn(queue, 'delayed').length : 0
      const isRefused =
        (command.ifUnused && (consumers > 0 || isInUse(model, queue))) ||
        (command.ifEmpty && ready + delayed > 0) ||
        ((command.ifUnused || command.ifEmpty || command.strict) && awaitsDelayed(model, queue))
      const isBusy = ready > 0 || [...model.messages, ...model.consumers].some((each) => each.queue === queue)
      if (command.strict && model.machineVersion >= 9 && isBusy) return { code: 'Precondition', message: ANY_TEXT }
      const released = model.queues.filter(({ name, settings, owner = session }) => {
        const isNamed = model.machineVersion >= 5 && command.sources?.includes(name)
        return isNamed && settings.deadLetter === queue.name && owner === session
      })
      const refused = refusedSourcesOf(model, queue.name)
      if (isTarget(model, queue, [...released, ...refused]) || (isRefused && model.machineVersion >= 4))
        return { code: 'Precondition', message: ANY_TEXT }
      for (const source of released) {
        const { deadLetter: _to, maxAttempts: _most, retry: _rule, ...others } = source.settings
        source.settings = others
      }
      refused.forEach(unsetDeadLetter)
      deleteQueue(model, queue)
      if (!command.strict) endOverride(model, session, queue)
      return undefined
    }
    case 'countQueue':
      use(model, queue)
      return { result: countsOf(model, queue) }
    case 'purgeQueue':
      if (command.detached && model.machineVersion >= 5) dropDetached(model, queue)
      return queue.group === undefined ? { result: purge(model, queue) } : purgeGroup(model, queue.group)
    case 'seekGroup':
      return seekGroup(model, queue, command)
    case 'pauseQueue':
      queue.pausedUntilMs = model.timeMs + (command.forMs ?? Number.POSITIVE_INFINITY)
      return undefined
    case 'resumeQueue':
      queue.pausedUntilMs = undefined
      return undefined
    case 'redrive':
    case 'move':
      return redrive(model, session, queue, command)
    case 'removeMessages':
    case 'promoteMessages':
    case 'redriveMessages':
      return applyToMessages(model, session, queue, command)
    case 'endRedrive': {
      const known = model.redrives.find((each) => each.queue === queue && each.id === command.redrive)
      if (known === undefined) return { code: 'NotFound', message: ANY_TEXT }
      if (!known.isDone && model.machineVersion >= 6) known.isCancelled = true
      known.isDone = true
      return undefined
    }
    case 'consume':
    case 'receive':
      return consume(model, session, queue, command)
    case 'take':
      return startSqsReceive(model, session, queue, command)
    case 'settleDetached':
      return settleDetached(model, queue, command)
  }
}

function countsOf(model: ModelState, queue: ModelQueue): { ready: number; consumers: number } {
  const unread = queue.group === undefined ? 0 : unreadBy(queue.group)
  return { ready: model.waitingIn(queue, 'ready').length + unread, consumers: model.presentIn(queue).length }
}

function consume(
  model: ModelState,
  session: ModelSession,
  queue: ModelQueue,
  command: CommandOf<'consume' | 'receive'>,
): CommandResult {
  const excess = excessOf(model, session.user, 'consumers')
  if (excess !== undefined) return excess
  const mayDiffer = model.machineVersion >= 4 && command.isDefaultTimeout === true
  const ofQueue = mayDiffer ? model.settingOf(queue, 'visibilityTimeoutMs') : undefined
  const visibilityTimeoutMs = ofQueue ?? command.visibilityTimeoutMs
  const id = model.generatedId()
  const prefetch = command.type === 'consume' ? command.prefetch : command.max
  const waitUntilMs = command.type === 'consume' ? undefined : model.timeMs + command.waitMs
  const hasOptions = command.type === 'consume' && model.machineVersion >= 4
  const { channel, priority = 0, exclusive: isExclusive = false } = hasOptions ? command : {}
  if (hasOptions && model.presentIn(queue).some((each) => isExclusive || each.isExclusive)) {
    return { code: 'Forbidden', message: ANY_TEXT }
  }
  const fields = { id, session, queue, prefetch, visibilityTimeoutMs, waitUntilMs, channel, priority, isExclusive }
  const reportsStarts = command.type === 'consume' && model.machineVersion >= 5 && command.reportsStarts === true
  model.consumers.push({
    ...fields,
    reportsStarts,
    user: recordedUser(model, session),
    isSuspended: false,
    served: false,
    lastDelivery: 0,
    isReserved: false,
  })
  const result = ofQueue === undefined ? { consumer: id } : { consumer: id, visibilityTimeoutMs }
  return { result: reportsStarts ? { ...result, reportsStarts: 1 } : result }
}

function redrive(
  model: ModelState,
  session: ModelSession,
  queue: ModelQueue,
  command: CommandOf<'redrive' | 'move'>,
): CommandResult {
  const { to: name, perSecond } = command
  const isMove = command.type === 'move'
  const { origin, reason } = isMove ? {} : command
  const movesUnread = model.machineVersion >= 6 && isMove && command.unread === true && queue.group !== undefined
  const chosenMax = isMove ? command.max : undefined
  const max = movesUnread ? Math.min(chosenMax ?? Infinity, countsOf(model, queue).ready) : chosenMax
  const problem = name && queueNameProblem(name)
  if (problem) return invalid(problem)
  const to = name === undefined ? undefined : model.queueNamed(name)
  if (name !== undefined && to === undefined) {
    return { code: queueNameProblem(name) === undefined ? 'NotFound' : 'Validation', message: ANY_TEXT }
  }
  if (to?.owner !== undefined && to.owner !== session) return foreign(to.name)
  if (to === queue || (to?.group !== undefined && origin !== name)) return { code: 'Precondition', message: ANY_TEXT }
  if (movesUnread && model.settingOf(queue, 'ttlMs') !== undefined) return { code: 'Precondition', message: ANY_TEXT }
  // Messages that are in flight now may be ready when the redrive reaches them.
  const letters = model.messages.filter(({ queue: of, isDead, deaths: [latest] }) => {
    if (of !== queue) return false
    if (isMove) return true
    if (!isDead || latest === undefined) return false
    return (origin ?? latest.queue) === latest.queue && (reason ?? latest.reason) === latest.reason
  })
  const user = isMove || mayRedriveAll(model, session, command) ? undefined : session.user
  const excess =
    (movesUnread
      ? (excessOf(model, queue.creator ?? '', 'diskBytes') ?? excessOf(model, queue.creator ?? '', 'queuedMessages'))
      : undefined) ?? excessOf(model, user || (queue.creator ?? ''), 'redrives')
  if (excess !== undefined) return excess
  const mayStop = model.machineVersion >= 5 && command.mayStop === true
  const inOrder = model.machineVersion >= 5 && command.inOrder === true
  const choice = { queue, user, isMove, mayStop, inOrder, movesUnread, max, to, origin, reason, perSecond, letters }
  model.redrives.push({
    id: model.generatedId(),
    ...choice,
    author: model.machineVersion >= 7 ? session.user : undefined,
    reached: '',
    moved: 0,
    nextMs: model.timeMs,
    isDone: false,
  })
  return { result: { redrive: model.generatedId() } }
}
