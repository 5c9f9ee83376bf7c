/** Which protocols have used a queue or stream, and whether it is in use now, in the reference model. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { wayAfterDelay } from './delayed-exchanges.ts'
import { exchangeNamed, needsHeaders, queuesReached, reachedFrom, streamsReached } from './exchanges.ts'
import { alternateWithPolicies } from './policies.ts'
import { isSharedSource } from './spared.ts'
import type { ModelQueue, ModelSession, ModelState, ModelStream } from './state.ts'

type Target = ModelQueue | ModelStream

export function noteUse(model: ModelState, { protocol }: ModelSession, target: Target | undefined): void {
  if (target !== undefined && model.machineVersion >= 10) target.usedBy = new Set(target.usedBy).add(protocol)
}

/** Call it for a command that has succeeded. */
export function noteCommand(model: ModelState, session: ModelSession, command: ControlCommand): void {
  if ('ifProtocol' in command && command.ifProtocol !== undefined) return
  if (/^(declareQueue|configureQueue|consume|receive|take)$/.test(command.type))
    noteUse(model, session, model.queueNamed((command as { queue: string }).queue))
  if (
    command.type === 'bindExchange' &&
    command.queue !== undefined &&
    isSharedSource(model, session, command.exchange)
  )
    noteUse(model, session, model.queueNamed(command.queue) ?? model.streamNamed(command.queue))
  if (command.type === 'addStreamReader' || (command.type === 'declareStream' && !command.validateOnly))
    noteUse(model, session, model.streamNamed(command.stream))
}

export function isInUse(model: ModelState, target: Target): boolean {
  if (model.machineVersion < 10) return false
  const hasClients =
    model.consumers.some(({ queue }) => queue === target) ||
    model.queues.some(({ group }) => group?.stream === target) ||
    model.sessions.some(({ readers }) => [...(readers?.values() ?? [])].some((each) => each === target)) ||
    (!('settings' in target) &&
      model.consumerGroups.some(({ offsets }) => offsets.some(({ stream }) => stream === target.name)))
  const isAlternate = model.exchanges.some((each) => mayLeadTo(model, alternateWithPolicies(model, each), target))
  return hasClients || isAlternate || model.queues.some((each) => each !== target && deadLettersTo(model, each, target))
}

/** Whether a message of a delayed exchange would reach the queue if it were due now. */
export function awaitsDelayed(model: ModelState, queue: ModelQueue): boolean {
  return model.messages.some((message) => {
    const way = message.state.is === 'pending' ? wayAfterDelay(model, message) : undefined
    if (way === undefined || !mayLeadTo(model, way.exchange, queue)) return false
    return queuesReached(model, { ...way, headers: way.headers ?? '{}' }).includes(queue)
  })
}

function deadLettersTo(model: ModelState, queue: ModelQueue, target: Target): boolean {
  const route = model.settingOf(queue, 'deadLetter')
  if (typeof route !== 'object' || 'drop' in route) return route === target.name
  const { exchange, key } = 'topic' in route ? { exchange: 'amq.topic', key: route.topic } : route
  if (key === undefined) return mayLeadTo(model, exchange, target)
  if (exchangeNamed(model, exchange) !== undefined) {
    if (!mayLeadTo(model, exchange, target)) return false
    if (needsHeaders(model, exchange, [key])) return true
  }
  const destination = { exchange, keys: [key] }
  return [...queuesReached(model, destination), ...streamsReached(model, destination)].includes(target)
}

/** Whether bindings lead from the exchange to the target, whatever their keys. */
function mayLeadTo(model: ModelState, exchange: string | undefined, target: Target): boolean {
  const reached = reachedFrom(model, exchange)
  return reached.has(`#${target.name}`) || (reached.has('*amq.topic') && target.patterns.size > 0)
}
