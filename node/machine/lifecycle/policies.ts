/**
 * Gives queues, streams and exchanges the policies that match them. Each object stores its policies, so messages never
 * wait for a regular expression. After a change of policies, the objects of the virtual host are updated in steps, and
 * each keeps its previous policies until its turn.
 */

import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import { Namespace } from '../../../wire/model/virtual-host.ts'
import { POLICY_LOOKUP_WORK, REGEX_STEPS_PER_WORK, SETTINGS_WORK, TIMER_COMMAND_WORK } from '../base/constants.ts'
import { applyRetentionAndFilters } from '../delivery/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { AppliedPolicies } from '../state/policies/applied.ts'
import { EXCHANGE_MARK, markVirtualHost } from '../state/policies/pending.ts'
import { compiledPolicyOf, type PolicySubject } from '../state/policies/table.ts'
import { Queue, type QueueExchange, type State, Stream } from '../state/state.ts'
import { applySettings } from './apply-settings.ts'
import { countSettings } from './queues.ts'
import { endDeniedReads } from './revocation.ts'

/** The names of the queues that the AMQP adapter creates for direct reply-to begin with this. */
const REPLY_QUEUES = 'amq.rabbitmq.reply-to.'

export type PolicyHolder = Queue | Stream | QueueExchange

/** Returns the object that an item of `Policies.pending` names, or undefined if it has been deleted. */
export function policyHolderOf({ queues, streams, exchanges }: State, key: string): PolicyHolder | undefined {
  if (key.startsWith(EXCHANGE_MARK)) return exchanges.get(key.slice(EXCHANGE_MARK.length))
  return queues.get(key) ?? streams.get(key)
}

/** Updates pending objects until `most` units of work or the entry's budget for policies are used. Returns the work done. */
function updatePending(context: ApplyContext, most: number): number {
  const { policies, timers, policyUpdate } = context.state
  let work = 0
  for (const key of policies.pending) {
    if (work >= Math.min(most, context.policyWork)) break
    work += update(context, key)
  }
  context.policyWork -= work
  if (policies.pending.size === 0) timers.stop(policyUpdate)
  return work
}

/**
 * The timer's handler that applies changed policies. Returns the work units used. If the log entry's budget for
 * policies is used up, it returns the maximum (`most`), so that the timer does not rerun endlessly in this entry.
 */
export function updatePendingInTimer(context: ApplyContext, most: number): number {
  return context.policyWork > 0 ? updatePending(context, most) : most
}

/** Applies changed policies to as many objects as the log entry's budget allows. A timer updates the rest. */
export function updatePendingInCommand(context: ApplyContext): void {
  const work = updatePending(context, context.commandWork / TIMER_COMMAND_WORK)
  context.state.workUnits += TIMER_COMMAND_WORK * work
}

/** Applies the matching policies to a newly declared object at once, even if other objects still await their update. */
export function updateDeclared(context: ApplyContext, key: string): void {
  const { state } = context
  if (state.policies.count + state.policies.pending.size === 0) return
  const work = update(context, key)
  state.workUnits += TIMER_COMMAND_WORK * work
  if (state.policies.pending.size === 0) state.timers.stop(state.policyUpdate)
}

function lookUp(state: State, holder: PolicyHolder) {
  const subject = subjectOf(state, holder)
  const counter = { steps: 0 }
  const [policy, operator] = [false, true].map((kind) => subject && state.policies.match(subject, kind, counter))
  return { policy, operator, work: POLICY_LOOKUP_WORK + Math.floor(counter.steps / REGEX_STEPS_PER_WORK) }
}

/** Returns the policies that the object will have after its next update. */
export function matchingPolicies(state: State, holder: PolicyHolder): AppliedPolicies {
  const { policy, operator, work } = lookUp(state, holder)
  state.workUnits += TIMER_COMMAND_WORK * work
  return new AppliedPolicies(policy, operator)
}

/**
 * Restricts the existing policies to what AMQP has created, at the upgrade to machine version 10. Until then that was
 * not the default, so nothing shows that a policy was meant to reach further. A stream keeps the limits that its policy
 * had raised, since the upgrade must remove no message.
 */
export function restrictExistingPolicies(state: State): void {
  const { policies, streams } = state
  const reaching = policies.all().filter(({ stored }) => !stored.amqpOnly)
  for (const stream of streams.values()) {
    const { amqp, retention, effectiveRetention } = stream
    const higher = (limit: 'ageMs' | 'bytes') => Math.max(retention[limit], effectiveRetention[limit])
    if (amqp === undefined) stream.retention = { ...retention, ageMs: higher('ageMs'), bytes: higher('bytes') }
  }
  for (const { stored, regex } of reaching) policies.set(compiledPolicyOf({ ...stored, amqpOnly: true }, regex))
  for (const host of new Set(reaching.map(({ stored }) => stored.virtualHost))) markVirtualHost(state, host)
}

/** Looks up the policies of one object, and makes them take effect if they have changed. Returns the work done. */
function update(context: ApplyContext, key: string): number {
  const { state } = context
  state.policies.pending.delete(key)
  const holder = policyHolderOf(state, key)
  if (holder === undefined) return 1
  const { policy, operator, work } = lookUp(state, holder)
  if (holder.policies?.policy === policy && holder.policies?.operator === operator) return work
  const applied = (policy ?? operator) && new AppliedPolicies(policy, operator)
  if (holder instanceof Queue) {
    countSettings(state, holder, -1)
    holder.policies = applied
    countSettings(state, holder, 1)
    applySettings(context, holder)
    return work + SETTINGS_WORK
  }
  holder.policies = applied
  if (holder instanceof Stream) return work + applyRetentionAndFilters(context, holder)
  state.routes.clear()
  state.exchanges.deniedReach.clear()
  const before = state.workUnits
  endDeniedReads(context, holder)
  return work + Math.floor((state.workUnits - before) / TIMER_COMMAND_WORK)
}

/**
 * Returns the properties by which policies are matched against an object. Returns undefined for objects that are
 * exempt, because RabbitMQ has no equivalent and a policy would break them. These are the cluster's dead-letter queue,
 * the queues behind direct reply-to, stream groups, streams that track keys, SNS topics, and the exchange that carries
 * the topics of all protocols.
 */
function subjectOf({ exchanges }: State, holder: PolicyHolder): PolicySubject | undefined {
  const host = Namespace.of(holder.name, exchanges.virtualHosts)
  const names = { virtualHost: host.name, name: host.localName(holder.name) }
  if (holder instanceof Queue) {
    if (holder.name === DEAD_LETTERS || holder.group !== undefined || names.name.startsWith(REPLY_QUEUES))
      return undefined
    const { amqp } = holder.settings
    return { ...names, type: amqp?.['x-queue-type'] === 'quorum' ? 'quorum' : 'classic', isForeign: amqp === undefined }
  }
  if (holder instanceof Stream) {
    return holder.kind === 'plain' ? { ...names, type: 'stream', isForeign: holder.amqp === undefined } : undefined
  }
  const isExempt = holder.name === TOPICS_EXCHANGE || holder.protocol !== undefined
  return isExempt ? undefined : { ...names, type: 'exchange', isForeign: false }
}
