/**
 * The memory alarm of the reference model, at the level `high`. The logs are too short for its windows and its
 * throttling. lifecycle/memory-alarm.test.ts tests those, and the logs also run at the critical level without the model.
 */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { attributesOf, messageOf, type TestFrame } from '../support/frames.ts'
import { repetitionOf } from './redeclarations.ts'
import type { ModelCommand, ModelSession, ModelState } from './state.ts'
import { DELETE } from './stream-keys.ts'

export function setAlarm(model: ModelState, node: string, isRaised: boolean): void {
  if (isRaised) model.alarmedNodes.add(node)
  else model.alarmedNodes.delete(node)
}

export function alarmRejection({ alarmedNodes }: ModelState) {
  const nodes = [...alarmedNodes].sort().join(', ')
  return {
    code: 'DiskFull',
    message: `the cluster is low on memory (on ${nodes}): consume or purge messages first`,
  } as const
}

export function refusesCommand(model: ModelState, session: ModelSession, command: ControlCommand): boolean {
  if (model.alarmedNodes.size === 0) return false
  const isNew = () => repetitionOf(model, { ...session, user: '' }, command as ModelCommand) === undefined
  switch (command.type) {
    case 'declareQueue':
    case 'configureQueue': {
      const { durable, exclusive } = command.type === 'declareQueue' ? command : command.settings
      return model.queueNamed(command.queue) === undefined && durable !== false && exclusive !== true
    }
    case 'bind':
    case 'bindExchange': {
      const queue = model.queueNamed(command.queue ?? '')
      return (queue === undefined || (queue.durable && queue.owner === undefined)) && isNew()
    }
    case 'declareStream':
    case 'bindStream':
      return isNew()
    case 'setSchedule':
      return !model.schedules.some(({ definition }) => definition.schedule === command.schedule)
    default:
      return ['growStream', 'addVirtualHost', 'runSchedule'].includes(command.type)
  }
}

export function refusesPublish(
  model: ModelState,
  session: ModelSession,
  frame: Extract<TestFrame, { kind: 'publish' | 'refused' }>,
): boolean {
  if (model.alarmedNodes.size === 0 || frame.kind === 'refused' || (frame.acks?.length ?? 0) > 0) return false
  if (session.isLocal && session.protocol === 'amqp') return false
  const deletes = (_: string, i: number) =>
    messageOf(frame, i).length === 0 && (attributesOf(frame, i).keyWrite ?? 0) % 4 === DELETE
  return !frame.topics.every(deletes)
}
