/** Commands on single messages in the reference model. In its small states a handle always finds its message. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { isFull, sizeOnLeaving } from './capacity.ts'
import { queueNameProblem } from './names.ts'
import { mayHaveLettersOf } from './permissions.ts'
import { mayUse } from './queue-use.ts'
import { type CommandResult, foreign } from './queues.ts'
import { arrive, expire, moveBack, remove } from './settlement.ts'
import { ANY_TEXT, type ModelMessage, type ModelQueue, type ModelSession, type ModelState } from './state.ts'
import { passTrimmedMarks, removeUnread } from './unread.ts'
import { mayRedriveAll } from './users.ts'

type Command = Extract<ControlCommand, { readonly type: `${string}Messages` }>

export function applyToMessages(
  model: ModelState,
  session: ModelSession,
  queue: ModelQueue,
  command: Command,
): CommandResult {
  if (command.type === 'removeMessages' && command.deadLetters !== undefined && model.machineVersion >= 7) {
    return purgeDeadLetters(model, session, queue, command.deadLetters)
  }
  const name = command.type === 'redriveMessages' ? command.to : undefined
  const to = name === undefined ? undefined : model.queueNamed(name)
  if (name !== undefined && to === undefined) {
    return { code: queueNameProblem(name) === undefined ? 'NotFound' : 'Validation', message: ANY_TEXT }
  }
  if (to?.owner !== undefined && to.owner !== session) return foreign(to.name)
  if (to === queue || to?.group !== undefined) return { code: 'Precondition', message: ANY_TEXT }
  if (command.messages.length === 0) return { code: 'Validation', message: ANY_TEXT }
  const isThere = (each: ModelMessage | undefined): each is ModelMessage =>
    each?.queue === queue && model.messages.includes(each)
  const named = command.messages.map((handle) => model.named.get(handle)).filter(isThere)
  const isFree =
    command.type === 'redriveMessages'
      ? mayRedriveAll(model, session, { ...command, type: 'redrive' })
      : mayUse(model, session, 'configure', queue.name)
  const permission = command.type !== 'redriveMessages' ? 'configure' : to === undefined ? 'write' : 'read'
  const isOwn = ({ isDead, deaths: [last] }: ModelMessage) =>
    isDead && mayHaveLettersOf(model, session.user, last!.queue, last!.owner, permission)
  if (session.user !== '' && !isFree && !named.every(isOwn)) return { code: 'Forbidden', message: ANY_TEXT }
  const result = { count: 0, full: 0, orphaned: 0 }
  if (command.type === 'removeMessages' && (session.user === '' || isFree)) {
    const hasUnread = model.machineVersion >= 6 && command.messages.some(({ unread }) => unread !== undefined)
    if (hasUnread && queue.group !== undefined) passTrimmedMarks(queue.group)
    result.count = command.messages.filter(({ unread }) => removeUnread(model, queue, unread)).length
  }
  for (const message of named) {
    if (!isThere(message)) continue
    const act = { removeMessages: drop, promoteMessages: promote, redriveMessages: redrive }[command.type]
    const counted = act(model, message, to)
    if (counted !== undefined) result[counted]++
  }
  if (command.type === 'removeMessages' && result.count > 0 && (session.user === '' || isFree)) {
    const { dedupId, session: of, sequence } = command.release ?? {}
    const row = model.published.findIndex(
      (each) =>
        each.id.split(' of ')[0] === `${queue.id} ${dedupId}` &&
        each.session === of &&
        each.sequence === sequence &&
        each.untilMs > model.timeMs,
    )
    if (row >= 0) model.published.splice(row, 1)
  }
  return { result: command.type === 'redriveMessages' ? result : { count: result.count } }
}

function purgeDeadLetters(
  model: ModelState,
  session: ModelSession,
  queue: ModelQueue,
  { origin, reason, max }: { readonly origin: string; readonly reason?: string; readonly max: number },
): CommandResult {
  if (queueNameProblem(origin) !== undefined || max < 0) return { code: 'Validation', message: ANY_TEXT }
  const letters = model.messages.filter(({ queue: holder, state, isDead, deaths: [last] }) => {
    const isChosen = isDead && last!.queue === origin && (reason ?? last!.reason) === last!.reason
    return holder === queue && state.is === 'ready' && isChosen
  })
  const isFree = session.user === '' || mayUse(model, session, 'configure', queue.name)
  const isAllowed = (letter: ModelMessage | undefined) =>
    isFree ||
    (['configure', 'write'] as const).some((need) =>
      mayHaveLettersOf(model, session.user, origin, letter?.deaths[0]?.owner, need),
    )
  if (!isAllowed(letters[0])) return { code: 'Forbidden', message: ANY_TEXT }
  let count = 0
  while (count < Math.min(max, letters.length) && isAllowed(letters[count])) drop(model, letters[count++]!)
  return { result: { count } }
}

/** Returns the field of the result that counts the message. */
type Action = (model: ModelState, message: ModelMessage, to?: ModelQueue) => 'count' | 'full' | 'orphaned' | undefined

export const drop: Action = (model, message) => {
  const { state } = message
  const to = state.is === 'open' ? state.consumer.session.to : undefined
  if (state.is === 'open' && to !== undefined) {
    model.expected.push({ type: 'removed', to, consumer: state.consumer.id, delivery: state.delivery })
  }
  remove(model, message)
  model.totals.dropped++
  return 'count'
}

const promote: Action = (model, message) => {
  const { state } = message
  if (state.is === 'ready' || state.is === 'open') return undefined
  if (state.is !== 'delayed') arrive(model, message, state.ttlMs)
  else if (model.expiryOf(message) <= model.timeMs) expire(model, message)
  else message.state = { is: 'ready' }
  return 'count'
}

const redrive: Action = (model, message, to) => {
  if (message.state.is !== 'ready' || !message.isDead || model.expiryOf(message) <= model.timeMs) return undefined
  const target = to ?? model.queueNamed(message.deaths[0]!.queue)
  if (target === undefined || target === message.queue) return 'orphaned'
  if (isFull(model, target, sizeOnLeaving(message))) return 'full'
  moveBack(model, { isMove: false }, message, target)
  return 'count'
}
