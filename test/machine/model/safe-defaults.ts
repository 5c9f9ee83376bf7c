/**
 * What no default may do from machine version 10 on, stated apart from the rules that bring it about. The model asserts
 * it at each step, and the machine must do what the model does.
 */
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { DEAD_LETTERS, type ModelMessage, type ModelState } from './state.ts'

/** Call it for each confirmed message that is no duplicate, with the number of queues and streams that have got it. */
export function assertStored(attributes: MessageAttributes, copies: number): void {
  assert(copies > 0 || !attributes.requireQueue, 'a confirmed message is in no queue or stream')
}

/** Call it for each dead letter that reaches no queue or stream. `protocol` is that of the consumer that had it. */
export function assertDeletionChosen(
  model: ModelState,
  { queue }: Pick<ModelMessage, 'queue'>,
  reason: DeathReason,
  protocol: string | undefined,
): void {
  // Only a machine that was upgraded from version 3 can have a dead-letter queue that is not permanent.
  const common = model.queueNamed(DEAD_LETTERS)
  if (model.machineVersion < 10 || queue === common || !common?.durable || common.owner !== undefined) return
  if (reason === 'expired' && model.settingOf(queue, 'deleteExpired')) return
  const setting = model.settingOf(queue, 'deadLetter')
  const isDefault = setting === queue.settings.deadLetter && queue.origin?.unchosen.has('deadLetter')
  const isChosen = setting === false || (typeof setting === 'object' && 'drop' in setting && !isDefault)
  const { amqp } = queue.settings
  const isAtMostOnce = amqp !== undefined && amqp['x-dead-letter-strategy'] !== 'at-least-once'
  const isAsInOriginal = protocol !== 'sdk' && (isDefault || isAtMostOnce)
  assert(isChosen || isAsInOriginal, `a dead letter of '${queue.name}' is deleted, though nobody chose that`)
}

function assert(holds: unknown, message: string): void {
  if (!holds) throw new Error(message)
}
