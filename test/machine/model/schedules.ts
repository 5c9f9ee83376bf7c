/** Schedules in the reference model. The random logs choose the due times, as a leader does with its calendar. */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { TestFrame } from '../support/frames.ts'
import { isFull } from './capacity.ts'
import { isOwnName, mayUseOptions } from './claims.ts'
import { shareOnUse } from './defaults.ts'
import { queuesReached, streamsReached } from './exchanges.ts'
import { queueNameProblem, topicProblem } from './names.ts'
import { has, mayStoreOn } from './permissions.ts'
import { isCustomer, userOf } from './principals.ts'
import type { CommandResult } from './queues.ts'
import { excessOf, MessageJudge } from './quotas.ts'
import { ANY_TEXT, type ModelQueue, type ModelSchedule, type ModelSession, type ModelState } from './state.ts'
import { envelopeText } from './streams.ts'

type Command = Extract<ControlCommand, { readonly type: `${string}Schedule` }>
type Sender = Pick<ModelSchedule, 'definition' | 'owner'>
type Code = NonNullable<CommandResult['code']>

function rejected(code: Code): CommandResult {
  return { code, message: ANY_TEXT }
}

function mayPublish(model: ModelState, { definition: { topic, queue, priority }, owner: user }: Sender): boolean {
  if (!mayUseOptions(model, { user }, topic ?? `#${queue}`, { priority })) return false
  return topic === undefined ? has(model, { user }, 'write', queue) : mayStoreOn(model, { user }, topic)
}

function isForeignId(model: ModelState, session: ModelSession, id: string): boolean {
  return isCustomer(session.user) && !has(model, session, 'manage') && !isOwnName(model, session, 'configure', id)
}

function exceedsRates(model: ModelState, { definition, owner }: Sender): boolean {
  const { messagesPerSecond = Number.POSITIVE_INFINITY, bytesPerSecond = Number.POSITIVE_INFINITY } =
    userOf(model, owner)?.quotas ?? {}
  const own = model.schedules.filter((each) => each.owner === owner && each.definition.schedule !== definition.schedule)
  const runs = [...own.map((each) => each.definition), definition].flatMap(({ everyMs = 1000, message }) =>
    Array(Math.ceil(1000 / everyMs)).fill(atob(message)),
  )
  return runs.length > messagesPerSecond || runs.join('').length > bytesPerSecond
}

/** The queues that get a run, or why neither a queue nor a stream gets it. */
export function queuesOfSchedule(model: ModelState, schedule: Sender): ModelQueue[] | Code {
  const { topic, queue } = schedule.definition
  if (!mayPublish(model, schedule)) return 'Forbidden'
  if (topic === undefined && model.queueNamed(queue!)?.group !== undefined) return 'Precondition'
  if (topic === undefined) return model.queueNamed(queue!) === undefined ? 'NotFound' : [model.queueNamed(queue!)!]
  const destination = { exchange: 'amq.topic', keys: [topic] }
  const queues = queuesReached(model, destination)
  return queues.length + streamsReached(model, destination).length === 0 ? 'Unroutable' : queues
}

/** Whether a run of this size would exceed the limits of a stream that keeps its keys, or a quota. */
function exceedsKeys(model: ModelState, schedule: Sender, bytes: number): boolean {
  const { topic, schedule: key } = schedule.definition
  const streams = topic === undefined ? [] : streamsReached(model, { exchange: 'amq.topic', keys: [topic] })
  const [queues, envelope] = [queuesOfSchedule(model, schedule).length, envelopeText(topic ?? '', { key })]
  return new MessageJudge(model, schedule.owner).rejectionOf(queues, streams, envelope, bytes, {}, false) !== undefined
}

export function applyScheduleCommand(
  model: ModelState,
  session: ModelSession,
  command: Command,
): CommandResult | undefined {
  if (queueNameProblem(command.schedule) !== undefined) return rejected('Validation')
  const known = model.schedules.find(({ definition }) => definition.schedule === command.schedule)
  const mayChange = known === undefined || known.owner === session.user || has(model, session, 'manage')
  if (command.type === 'setSchedule') return set(model, session, command, known, mayChange)
  if (!mayChange || isForeignId(model, session, command.schedule)) return rejected('Forbidden')
  if (command.type === 'removeSchedule') {
    model.schedules = model.schedules.filter((each) => each !== known)
    return { result: { count: known === undefined ? 0 : 1 } }
  }
  if (known === undefined) return rejected('NotFound')
  if (command.type === 'resumeSchedule') return resume(model, session, known)
  if (command.type === 'pauseSchedule') {
    if (!known.isPaused) change(model, known, { revision: model.generatedId(), isPaused: true })
    return undefined
  }
  if (known.formerOwner !== '') return rejected('Precondition')
  const queues = queuesOfSchedule(model, known)
  if (typeof queues === 'string') return rejected(queues)
  if (queues.some((queue) => isFull(model, queue, atob(known.definition.message).length))) return rejected('QueueFull')
  if (exceedsKeys(model, known, atob(known.definition.message).length)) return rejected('LimitExceeded')
  change(model, known, { revision: model.generatedId(), requested: known.requested + 1 })
  return { result: { session: known.id, sequence: known.runs + known.requested } }
}

function resume(model: ModelState, { user }: ModelSession, known: ModelSchedule): CommandResult | undefined {
  const { definition, formerOwner, isPaused } = known
  if (formerOwner !== '') {
    if (!mayPublish(model, { definition, owner: user })) return rejected('Forbidden')
    const bytes = Buffer.byteLength(definition.message, 'base64')
    if (excessOf(model, user, 'schedules') ?? excessOf(model, user, 'scheduleBytes', bytes))
      return rejected('LimitExceeded')
    if (exceedsRates(model, { definition, owner: user })) return rejected('LimitExceeded')
    known.owner = user
  } else if (!isPaused) return undefined
  setPaused(model, known, false)
  change(model, known, { revision: model.generatedId(), formerOwner: '' })
  return undefined
}

function setPaused({ clockMs }: ModelState, schedule: ModelSchedule, isPaused: boolean): void {
  if (schedule.isPaused && !isPaused && schedule.dueMs <= clockMs)
    Object.assign(schedule, { isPlanned: false, dueMs: clockMs, fromMs: clockMs })
  schedule.isPaused = isPaused
}

function set(
  model: ModelState,
  session: ModelSession,
  { type: _type, owner: named, paused, ...given }: Extract<Command, { type: 'setSchedule' }>,
  known: ModelSchedule | undefined,
  mayChange: boolean,
): CommandResult | undefined {
  const definition = { missed: 'last', ...given } as const
  const { cron, timeZone, everyMs, topic, queue } = definition
  const hasRule = cron === undefined ? everyMs !== undefined && everyMs >= 100 && !timeZone : everyMs === undefined
  const isBad = topic === undefined ? queueNameProblem(queue ?? '') : queue !== undefined || topicProblem(topic)
  if (!hasRule || isBad) return rejected('Validation')
  const owner = named ?? session.user
  if (isForeignId(model, session, definition.schedule)) return rejected('Forbidden')
  if (!(owner === session.user ? mayPublish(model, { definition, owner }) : has(model, session, 'admin'))) {
    return rejected('Forbidden')
  }
  const textOf = (fields: object) => JSON.stringify(Object.entries(fields).sort())
  const isSame = known !== undefined && textOf(known.definition) === textOf(definition)
  const isOrphan = isSame && known.formerOwner !== ''
  const isPaused = (model.machineVersion >= 10 ? paused : undefined) ?? known?.isPaused ?? false
  const staysOrphan = isOrphan && owner === known.formerOwner && !userOf(model, owner)
  const keepsOwner = isSame && !isOrphan && (known.owner === owner || (named === undefined && mayPublish(model, known)))
  if (staysOrphan || keepsOwner) {
    if (isPaused === known!.isPaused) return undefined
    if (!mayChange) return rejected('Forbidden')
    setPaused(model, known!, isPaused)
    return void change(model, known!, { revision: model.generatedId() })
  }
  if (!mayChange && !isOrphan) return rejected('Forbidden')
  if (queue !== undefined && (model.queueNamed(queue)?.group ?? model.streamNamed(queue)))
    return rejected('Precondition')
  const excess = owner === session.user && known?.owner !== owner ? excessOf(model, owner, 'schedules') : undefined
  if (excess !== undefined) return excess
  const replaced = known?.owner === owner ? known.definition.message : ''
  const growth = Buffer.byteLength(definition.message, 'base64') - Buffer.byteLength(replaced, 'base64')
  if (owner === session.user && growth > 0 && excessOf(model, owner, 'scheduleBytes', growth))
    return { code: 'LimitExceeded', message: ANY_TEXT }
  if (exceedsRates(model, { definition, owner })) return rejected('LimitExceeded')
  shareOnUse(model, session, queue)
  const revision = model.generatedId()
  const unplanned = { isPlanned: false, dueMs: model.clockMs, fromMs: model.clockMs, firedMs: 0 }
  const counts = {
    runs: 0,
    skipped: 0,
    requested: 0,
    lastDueMs: 0,
    lastRunMs: 0,
    formerOwner: '',
    isPaused: false,
    isLastSkipped: false,
  }
  const row = known ?? { id: revision, revision, definition, owner, ...unplanned, ...counts }
  if (known === undefined) model.schedules.push(row)
  const ruleOf = (each: ModelSchedule['definition']) => `${each.cron} ${each.timeZone ?? 'UTC'} ${each.everyMs}`
  change(model, row, {
    revision,
    definition,
    owner,
    formerOwner: '',
    ...(ruleOf(row.definition) !== ruleOf(definition) && unplanned),
  })
  setPaused(model, row, isPaused)
  return undefined
}

function change(model: ModelState, schedule: ModelSchedule, changes: Partial<ModelSchedule>): void {
  Object.assign(schedule, changes)
  model.expected.push({ type: 'scheduleChanged' })
}

/** `publish` stores the message of the frame in these queues, and in the streams of its topic. */
export function fire(
  model: ModelState,
  frame: Extract<TestFrame, { kind: 'fire' }>,
  publish: (queues: readonly ModelQueue[], schedule: ModelSchedule) => void,
): void {
  const { session: id, epoch, sequence, dueMs, nextMs, scheduledForMs, message } = frame
  const schedule = model.schedules.find((each) => each.id === id && each.revision === epoch)
  if (schedule === undefined || schedule.runs + 1 !== sequence || schedule.dueMs !== dueMs) return
  if (schedule.formerOwner !== '' || (schedule.isPaused && schedule.requested === 0)) return
  if (message === undefined && !frame.isSkipped) {
    const mayGoBack = scheduledForMs < schedule.fromMs && nextMs > schedule.firedMs
    if (nextMs > dueMs || mayGoBack) change(model, schedule, { isPlanned: true, dueMs: nextMs, fromMs: scheduledForMs })
    return
  }
  const { isPlanned, requested, runs, skipped } = schedule
  const isDue = isPlanned && dueMs <= scheduledForMs && scheduledForMs <= model.clockMs && scheduledForMs < nextMs
  if (requested === 0 && !isDue) return
  const queues = queuesOfSchedule(model, schedule)
  const isSkipped = typeof queues === 'string'
  if (!isSkipped && (!message || queues.some((queue) => isFull(model, queue, message.bytes.length)))) return
  if (!isSkipped && model.alarmedNodes.size > 0) return
  if (!isSkipped && exceedsKeys(model, schedule, message!.bytes.length)) return
  if (!isSkipped) publish(queues, schedule)
  change(model, schedule, {
    ...(requested > 0
      ? { requested: requested - 1 }
      : { dueMs: nextMs, fromMs: scheduledForMs, firedMs: scheduledForMs }),
    runs: runs + 1,
    skipped: skipped + Number(isSkipped),
    isLastSkipped: isSkipped && model.machineVersion >= 10,
    lastDueMs: scheduledForMs,
    lastRunMs: model.clockMs,
  })
}
