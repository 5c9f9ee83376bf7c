/**
 * Decides which dead letters the default dead-letter queue keeps although no setting sends them there, and for how
 * long. A message that has failed is deleted only if somebody has chosen that, or if only AMQP's clients were involved.
 */
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import { defaults } from '../../../wire/limits.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'
import { ttlOf } from './enqueue.ts'

export function isFailure(reason: DeathReason): boolean {
  return reason === 'rejected' || reason === 'failed'
}

/** Whether `protocol` is the SDK's, whose failed messages are not subject to the defaults of other protocols. */
export function keepsForSdk({ rules }: State, protocol: string | undefined): boolean {
  return rules.keepsFailedMessages && protocol === Protocol.sdk
}

/** Whether the queue deletes its dead letters only because the protocol that created it does so by default. */
export function dropsOnlyByDefault(state: State, queue: Queue): boolean {
  const isDefault = queue.defaults?.names.includes('deadLetter') === true
  return isDefault && settingOf(state, queue, 'deadLetter') === queue.settings.deadLetter
}

/** Whether a dead letter of the queue `name` is kept if its topic or exchange leads to no queue or stream. */
export function keepsUnrouted(state: State, name: string): boolean {
  if (!state.rules.keepsFailedMessages) return false
  const queue = state.queues.get(name)
  const amqp = queue?.settings.amqp
  if (queue === undefined || amqp === undefined) return true
  const route = settingOf(state, queue, 'deadLetter')
  // Neither of these can come from an AMQP declaration or a policy.
  if (state.overrides.of(queue).deadLetter !== undefined || (typeof route === 'object' && 'topic' in route)) return true
  const strategy = amqp['x-dead-letter-strategy'] ?? queue.policies?.definition['dead-letter-strategy']
  if (strategy !== undefined) return strategy === 'at-least-once'
  // Releases up to 0.7.0 did not store the strategy. RabbitMQ needs these two arguments for `at-least-once`.
  return amqp['x-queue-type'] === 'quorum' && amqp['x-overflow'] === 'reject-publish'
}

/**
 * Returns the TTL that a dead letter gets in the queue `to`, in addition to that of the queue. What a TTL or a length
 * limit has removed must not fill the disks from the default dead-letter queue.
 */
export function ttlOfDeadLetter(state: State, to: Queue, reason: DeathReason): number | undefined {
  if (!state.rules.keepsFailedMessages || to.name !== DEAD_LETTERS || isFailure(reason)) return undefined
  return Number.isFinite(ttlOf(state, to)) ? undefined : defaults.deadLetterTtlMs
}

/** Removes the TTL that the default dead-letter queue was created with. Call it when machine version 10 begins. */
export function removeDefaultTtl({ queues }: State): void {
  const queue = queues.get(DEAD_LETTERS)!
  const { ttlMs, ...others } = queue.settings
  if (ttlMs === defaults.deadLetterTtlMs) queue.settings = others
}
