/**
 * Queues and their bindings: declare, delete, bind and unbind. Fan-out is by reference: a message that matches many
 * queues is one pair of numbers in each.
 */

import { limits } from '../../../wire/limits.ts'
import { flowJobStates } from '../../../wire/model/flow.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import { limitOf } from '../base/rules.ts'
import { releaseDedupIds } from '../delivery/dedup.ts'
import { endReservation } from '../delivery/dispatch.ts'
import { dropJobs } from '../delivery/job-tracking.ts'
import { endRedrivesOf } from '../delivery/redrive.ts'
import { dropResults } from '../delivery/results.ts'
import { clearKeyTtl } from '../delivery/transient.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { applyPolicy } from '../state/dispatch-policy.ts'
import { AbsentQueue } from '../state/exchanges.ts'
import type { ClearingCause } from '../state/objects/recorder.ts'
import { markCreated } from '../state/policies/pending.ts'
import { protectionRejection } from '../state/protection.ts'
import { countedBytesOf } from '../state/protocol-settings.ts'
import { quotaRejection } from '../state/quotas.ts'
import { Queue, type QueueBinding, type Session, type State, Stream } from '../state/state.ts'
import { countUse, idleMsMaxOf } from './queue-expiry.ts'
import { resumeBindings, suspendBindings } from './suspended-bindings.ts'

export function createQueue(
  context: ApplyContext,
  name: string,
  durable: boolean,
  owner: Session | undefined,
  user: string,
  id = context.generateId(),
): Queue {
  const queue = new Queue(id, name, durable, owner)
  context.state.queues.set(name, queue)
  context.state.protocols.afterCreation(context.state, queue)
  owner?.exclusiveQueues.add(queue)
  if (context.state.rules.hasQuotas) queue.creator = user
  context.state.users.queues.add(queue.creator, 1)
  applyPolicy(context.state, queue)
  resumeBindings(context.state, queue)
  markCreated(context.state, name)
  return queue
}

/** Replaces the queue's declared settings (not the overrides), and updates the counters that depend on them. */
export function changeSettings(state: State, queue: Queue, settings: StoredQueueSettings): void {
  countSettings(state, queue, -1)
  queue.settings = settings
  countSettings(state, queue, 1)
}

/**
 * Adds the queue's settings to the cluster-wide counters, or subtracts them. Three settings are counted. `deadLetter`
 * protects its target from deletion. `maxBytes` makes all queues store message sizes. The size of `protocol` counts
 * toward a shared limit.
 */
export function countSettings(state: State, queue: Queue, change: 1 | -1): void {
  const { deadLetter, maxBytes, protocol } = queue.settingsWithPolicies
  const bytes = change * countedBytesOf(protocol)
  state.protocolBytes += bytes
  state.users.protocolBytes.add(queue.creator, bytes)
  if (maxBytes !== undefined) state.byteLimits += change
  if (typeof deadLetter !== 'string') return
  const target = state.queues.get(deadLetter) ?? state.streams.get(deadLetter)
  if (target !== undefined && target !== queue) target.deadLetterOf += change
  const sources = state.deadLetterSources.get(deadLetter) ?? new Set()
  if (change > 0) state.deadLetterSources.set(deadLetter, sources.add(queue))
  else if (sources.delete(queue) && sources.size === 0) state.deadLetterSources.delete(deadLetter)
}

/** Whether the `deadLetter` setting of another queue, or of an override, names this queue or stream. */
export function isWanted({ overrides }: State, { name, deadLetterOf }: Pick<Queue, 'name' | 'deadLetterOf'>): boolean {
  return deadLetterOf > 0 || overrides.namesDeadLetterQueue(name)
}

export function isIdleList(state: State, queue: Queue): boolean {
  if (!queue.isTransient || queue.isPaused) return false
  if (queue.length + queue.consumers.size + queue.bindings.size > 0) return false
  return state.exchanges.countTo(queue) === 0 && !isWanted(state, queue)
}

/**
 * Call it with the old settings after a queue or override has changed. If nothing else uses their dead-letter queue as
 * a target, that queue's idle expiry starts again.
 */
export function releaseDeadLetterQueue(state: State, settings: StoredQueueSettings | undefined): void {
  const name = state.rules.suspendsDeadLetterQueueExpiry ? settings?.deadLetter : undefined
  const queue = typeof name === 'string' ? state.queues.get(name) : undefined
  if (queue !== undefined && !protectionRejection(state, queue)) resumeExpiry(state, queue)
}

/** Starts a queue's suspended idle expiry again, unless the queue is still a dead-letter queue. */
export function resumeExpiry(state: State, queue: Queue): void {
  if (queue.idleExpiry.slot >= 0 || idleMsMaxOf(state, queue) === undefined) return
  if (!isWanted(state, queue)) countUse(state, queue)
}

/**
 * Frees the queue's name and bindings and drops its messages at once. Its consumers get nothing more, and deferred work
 * cancels them.
 */
export function deleteQueue(state: State, queue: Queue, why?: ClearingCause): void {
  state.recorder?.cleared(queue, 'queue', why)
  countSettings(state, queue, -1)
  // Clear the policies, since a replica restored from a checkpoint has none for a deleted queue.
  queue.policies = undefined
  endRedrivesOf(state, queue)
  queue.deleted = true
  queue.group?.stream.groups.delete(queue.group)
  state.groups.delete(queue.id)
  state.queues.delete(queue.name)
  state.users.queues.add(queue.creator, -1)
  releaseDedupIds(state, queue)
  dropResults(state, queue)
  releaseDeadLetterQueue(state, queue.settings)
  state.workUnits += queue.bindings.size + state.exchanges.countTo(queue) + queue.backlog.keyRows
  for (const pattern of queue.bindings) state.bindings.remove(pattern, queue)
  if (queue.bindings.size + state.exchanges.countTo(queue) > 0) state.routes.clear()
  state.usage.topicBindings.add(queue.creator, -queue.bindings.size)
  queue.bindings.clear()
  suspendBindings(state, queue)
  state.exchanges.forget(queue)
  queue.owner?.exclusiveQueues.delete(queue)
  state.totals.dropped += queue.length
  dropJobs(state, queue, flowJobStates)
  queue.backlog.clear()
  queue.unsettled = 0
  state.timers.stop(queue.release)
  state.timers.stop(queue.expiry)
  state.timers.stop(queue.overflow)
  state.timers.stop(queue.resumption)
  state.timers.stop(queue.throttle)
  state.memory.failures.delete(queue.id)
  state.timers.stop(queue.idleExpiry)
  clearKeyTtl(state, queue)
  state.clockTimers.stop(queue.schedule)
  if (queue.consumers.size > 0) state.work.push({ type: 'cancelConsumers', about: queue })
}

/** Drops the messages that are not in flight. Returns how many were ready, and how many were delayed. */
export function purgeQueue(state: State, queue: Queue): { readonly ready: number; readonly delayed: number } {
  const { ready, possiblePoison, unrouted } = queue.backlog
  const delayed = queue.backlog.delayed - unrouted
  state.totals.dropped += ready + possiblePoison + delayed + queue.backlog.blocked
  state.recorder?.cleared(queue, 'waiting')
  dropJobs(state, queue, ['blocked', 'waiting', 'delayed'])
  state.workUnits += queue.backlog.keyRows + (unrouted > 0 ? unrouted + delayed : 0)
  queue.backlog.clear()
  if (unrouted > 0) state.timers.set(queue.release, queue.backlog.dueMs)
  else state.timers.stop(queue.release)
  state.clockTimers.stop(queue.schedule)
  afterPurge(state, queue)
  return { ready: ready + possiblePoison, delayed }
}

/** Drops the messages that are neither in flight nor delayed. */
export function purgeReady(state: State, queue: Queue, why?: ClearingCause): void {
  const { backlog } = queue
  state.totals.dropped += backlog.ready + backlog.possiblePoison
  state.workUnits += backlog.keyRows
  state.recorder?.cleared(queue, 'ready', why)
  dropJobs(state, queue, ['waiting'])
  backlog.clearReady()
  afterPurge(state, queue)
}

function afterPurge(state: State, queue: Queue): void {
  if (queue.length === 0) queue.deletedSources = []
  state.timers.stop(queue.expiry)
  state.timers.stop(queue.overflow)
  endReservation(state, queue)
  if (queue.isTransient) countUse(state, queue)
}

/** Adds the binding unless it exists. Returns an error message if a limit is reached. */
export function bind(state: State, queue: Queue, pattern: string): string | undefined {
  if (queue.bindings.has(pattern)) return undefined
  const full = bindingLimitRejection(state, queue, queue.creator)
  if (full !== undefined) return full
  addTopicBinding(state, queue, pattern)
  state.routes.clear()
  return undefined
}

/** Adds a binding that the queue does not have yet, whatever the limits and quotas. */
export function addTopicBinding(state: State, queue: Queue, pattern: string): void {
  queue.bindings.add(pattern)
  state.bindings.add(pattern, queue)
  state.usage.topicBindings.add(queue.creator, 1)
}

export function unbindExchange(state: State, binding: QueueBinding): void {
  state.exchanges.unbind(binding)
  state.routes.clear()
}

/** `queue` is the binding's target, or undefined if the target is an exchange. */
export function bindingLimitRejection(
  state: State,
  queue: Queue | Stream | AbsentQueue | undefined,
  owner: string,
): string | undefined {
  const { bindings, exchanges, rules } = state
  const most = limitOf(rules, 'bindingsPerQueueMax')
  if (queue !== undefined) {
    const active = queue instanceof AbsentQueue ? 0 : queue.bindings.size + exchanges.countTo(queue)
    if (active + exchanges.countTo(exchanges.absentQueue(queue.name)) >= most) {
      return `the ${queue instanceof Stream ? 'stream' : 'queue'} '${queue.name}' has ${most} bindings already`
    }
  }
  return bindings.size + exchanges.bindings >= limits.bindingsMax
    ? `there are ${limits.bindingsMax} bindings already`
    : quotaRejection(state, owner, 'bindings')?.message
}

export function unbind(state: State, queue: Queue, pattern: string): void {
  if (!queue.bindings.delete(pattern)) return
  state.usage.topicBindings.add(queue.creator, -1)
  state.bindings.remove(pattern, queue)
  state.routes.clear()
}
