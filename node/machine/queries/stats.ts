/** Statistics of queues and sessions, for the node and its users. They are small copies, made on request. */

import type { ExchangeSource } from '../../../wire/model/exchange.ts'
import type { PolicyStats } from '../../../wire/model/policies/policy.ts'
import type { ChangeableSettings } from '../../../wire/model/queue-settings.ts'
import type { BaseQueueStats, QueueInfo, RedriveStats } from '../../../wire/model/queue-stats.ts'
import { REFILLED_LENGTH_MAX } from '../base/memory-alarm.ts'
import { deadLetterRefusal } from '../routing/dead-letter-permissions.ts'
import type { Attachment } from '../state/effect.ts'
import { type Consumer, currentAttachment, type Queue, type Redrive, type Session, type State } from '../state/state.ts'
import { boundTo } from './exchanges.ts'
import { groupStatsOf, readyIn } from './groups.ts'

/** The statistics of a queue. They include the effective settings, whether declared, set by a policy or overridden. */
export interface QueueStats extends QueueStatsWithoutBindings {
  /** The topic patterns that the queue is bound to, sorted. */
  readonly bindings: readonly string[]
  /** Bindings that lead from exchanges to the queue. Absent if there is none. */
  readonly boundTo?: readonly ExchangeSource[]
}

/** The queue statistics that are cheap to copy. Bindings are left out, because there may be very many. */
export interface QueueStatsWithoutBindings extends BaseQueueStats, ChangeableSettings {
  readonly paused: boolean
}

export interface SessionInfo {
  readonly session: number
  readonly name: string
  /** The session's user. Empty if its client logged in with a token of the configuration, or without credentials. */
  readonly user: string
  /** The node and boot that the session is attached to. Undefined while the session is detached. */
  readonly attachment: Attachment | undefined
  /** The sequence number of the session's latest connection. The client increments it with each reconnect. */
  readonly connection: number
  readonly lastSequence: number
  /** Number of consumers, including calls of `receive` that wait or hold messages. */
  readonly consumers: number
  readonly listeners: number
  /** The number of unacked deliveries of all the session's consumers. */
  readonly unsettled: number
  /** The number of outcomes that the session's client has not seen yet. */
  readonly outcomes: number
}

export function statsOf(state: State, queue: Queue): QueueStats {
  const sources = boundTo(state, queue)
  const bindings = [...queue.bindings].sort()
  return { ...statsWithoutBindingsOf(state, queue), bindings, ...(sources.length > 0 && { boundTo: sources }) }
}

/** Cheaper than `statsWithoutBindingsOf`, since it does not count the consumers. */
export function queueInfoOf(state: State, queue: Queue): QueueInfo {
  const { durable, owner, settings, settingsWithPolicies, policies } = queue
  const overrides = state.overrides.of(queue)
  // Keep plain fields first: V8 is several times slower if an object literal begins with a spread.
  const infoWith = (chosen: typeof settingsWithPolicies) => ({
    durable,
    exclusive: owner !== undefined,
    ready: readyIn(queue),
    ...chosen,
    ...overrides,
  })
  if (policies === undefined) return infoWith(settings)
  return {
    withoutPolicies: infoWith(settings),
    policyDefinition: policies.definition,
    ...infoWith(settingsWithPolicies),
  }
}

/** Describes the queue's policies. A setting that an override replaces does not count as set by a policy. */
function policyStatsOf({ policies, settings, owner }: Queue, overrides: ChangeableSettings): PolicyStats {
  const { keys } = policies!.ofQueue(settings, owner !== undefined)
  return policies!.stats(Object.fromEntries(Object.entries(keys).filter(([name]) => !(name in overrides))))
}

export function statsWithoutBindingsOf(state: State, queue: Queue): QueueStatsWithoutBindings {
  const overrides = state.overrides.of(queue)
  const overridden = Object.keys(overrides).sort()
  const refusal = deadLetterRefusal(state, queue)
  const redrives = [...state.redrives.values()]
    .filter((redrive) => redrive.queue === queue)
    .map((each) => redriveStats(state, each))
  return {
    queue: queue.name,
    durable: queue.durable,
    exclusive: queue.owner !== undefined,
    ready: readyIn(queue),
    consumers: countPresent(queue),
    unsettled: queue.unsettled,
    delayed: queue.backlog.delayed,
    ...(queue.backlog.blocked > 0 && { blocked: queue.backlog.blocked }),
    paused: queue.isPaused,
    ...(queue.resumption.slot >= 0 && { resumesAtMs: wallOf(state, queue.resumption.atMs) }),
    ...(queue.group && { group: groupStatsOf(state, queue.group) }),
    ...queue.settingsWithPolicies,
    ...overrides,
    ...(refusal && { deadLetterRefusal: refusal.message }),
    ...(overridden.length > 0 && { overridden }),
    ...(queue.policies && { policies: policyStatsOf(queue, overrides) }),
    published: queue.published,
    delivered: queue.delivered,
    settled: queue.settled,
    redelivered: queue.redelivered,
    deadLettered: queue.deadLettered,
    ...((overrides.results ?? queue.settings.results) !== undefined && { storedResults: queue.results?.size ?? 0 }),
    ...(redrives.length > 0 && { redrives }),
  }
}

/** Converts a machine time to a wall-clock time. */
export function wallOf({ timeMs, clockMs }: State, atMs: number): number {
  return clockMs + atMs - timeMs
}

function redriveStats(
  { memory, queues }: State,
  {
    at,
    id: redrive,
    to,
    origin,
    user,
    reason,
    perSecond,
    isMove,
    max,
    moved,
    isDone,
    stoppedAt,
    isTargetDeleted,
    isForbidden,
    isCancelled,
  }: Redrive,
): RedriveStats {
  const isTargetLong = ((to ?? queues.get(at))?.backlog.length ?? 0) >= REFILLED_LENGTH_MAX
  return {
    redrive,
    ...(to !== undefined && { to: to.name }),
    ...(origin !== '' && { origin }),
    ...(user !== '' && { user }),
    ...(reason !== undefined && { reason }),
    ...(perSecond > 0 && { perSecond }),
    ...(isMove && { isMove }),
    ...(Number.isFinite(max) && { max }),
    moved,
    isDone,
    ...(!isDone && memory.isRaised && isTargetLong && { waitsForMemory: true }),
    ...(isCancelled && { isCancelled }),
    ...(stoppedAt !== '' && {
      stoppedBy: { queue: stoppedAt, reason: isForbidden ? 'forbidden' : isTargetDeleted ? 'deleted' : 'full' },
    }),
  }
}

/** Counts the queue's consumers and ready messages. Messages that a stream group has not fetched yet are left out. */
export function countsOf(queue: Queue): { readonly ready: number; readonly consumers: number } {
  return { ready: queue.backlog.ready + queue.backlog.possiblePoison, consumers: countPresent(queue) }
}

/** Counts the queue's consumers whose clients are connected or within their grace period. Receives do not count. */
export function countPresent(queue: Queue): number {
  // Skip the scan if every consumer is a one-off receive call. A queue that SQS clients read may have very many.
  if (queue.consumers.size === queue.receives) return 0
  let count = 0
  for (const consumer of queue.consumers.values()) if (isPresent(consumer) && consumer.wait === undefined) count++
  return count
}

/** Whether the consumer's client is connected, or has disconnected and is still within its grace period. */
export function isPresent({ session }: Consumer): boolean {
  return session.attached !== undefined || session.grace.slot >= 0
}

export function sessionInfoOf(session: Session): SessionInfo {
  return {
    session: session.id,
    name: session.name,
    user: session.user,
    attachment: currentAttachment(session),
    connection: session.connection,
    lastSequence: session.lastSequence,
    consumers: session.consumers.size,
    listeners: session.listeners.size,
    unsettled: session.open,
    outcomes: session.outcomes.size,
  }
}
