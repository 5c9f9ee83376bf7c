/**
 * The commands that delete, purge or move, also by setting a limit. Each carries its caller's deadline by the cluster's
 * clock, and the state machine refuses it afterwards. Otherwise a purge that has timed out could begin later, and
 * delete newer messages.
 */
import type { MessageAttributes } from '../message/attributes.ts'
import { isForExchange } from '../model/destination.ts'
import type { ControlCommand } from './control.ts'

const deletions: ReadonlySet<string> = new Set<ControlCommand['type']>([
  'deleteQueue',
  'purgeQueue',
  'redrive',
  'move',
  'removeMessages',
  'redriveMessages',
  'setRetention',
  'configureStream',
  // These replace an earlier override or policy, which may have hidden a lower limit.
  'overrideSettings',
  'setPolicy',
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

/** The settings by which a queue removes messages that nobody has received, or itself. */
const limits = ['ttlMs', 'deleteExpired', 'expiresMs', 'maxLength', 'maxBytes', 'overflow'] as const

export function needsDeadline(command: ControlCommand): boolean {
  if (command.type === 'configureQueue' || command.type === 'declareGroup')
    return limits.some((name) => command.settings?.[name] !== undefined)
  return isDeletion(command)
}

/** Leaves out the declarations, which later publishes must not overtake. */
export function isDeletion(command: ControlCommand): boolean {
  // Nobody repeats the deletion of a subscription's private queue, so it must run however late it arrives.
  return deletions.has(command.type) && !(command.type === 'deleteQueue' && command.queue.startsWith('sub.'))
}

/** A write to a store replaces a value, so it has a deadline too. Of all appends, only these writes have no topic. */
export function isStoreWrite(destination: string, attributes: MessageAttributes | undefined): boolean {
  return attributes?.stream !== undefined && isForExchange(destination)
}
