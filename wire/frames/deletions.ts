/**
 * The commands that delete, purge or move. Each carries its caller's deadline by the cluster's clock, and the state
 * machine refuses it afterwards. Otherwise a purge that has timed out could begin later, and delete newer messages.
 */
import type { ControlCommand } from './control.ts'

const deletions: ReadonlySet<string> = new Set<ControlCommand['type']>([
  'deleteQueue',
  'purgeQueue',
  'redrive',
  'move',
  'removeMessages',
  'redriveMessages',
  'setRetention',
  'trimStream',
  'deleteStream',
  'seekGroup',
  'deleteExchange',
  'unbind',
  'unbindStream',
  'unbindExchange',
  'removeSchedule',
  'removePolicy',
  'removeVirtualHost',
  'removeUser',
  'acceptObjectLoss',
  'deleteOffsets',
  'deleteConsumerGroup',
])

export function needsDeadline(command: ControlCommand): boolean {
  // Nobody repeats the deletion of a subscription's private queue, so it must run however late it arrives.
  return deletions.has(command.type) && !(command.type === 'deleteQueue' && command.queue.startsWith('sub.'))
}
