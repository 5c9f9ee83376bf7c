/** Refuses the trims and the new limits that would purge a protected queue or stream by another name. */
import { RETENTION_LIMITS } from '../../../../wire/model/stream.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { Overrides } from '../../state/overrides.ts'
import { protectionRejection, streamProtectionRejection } from '../../state/protection.ts'
import { Queue, type Retention, type State, type Stream } from '../../state/state.ts'
import type { Partition } from '../../stream/partition.ts'
import { hasRecords } from './strict-deletion.ts'

/**
 * A lower age limit counts as deleting the messages that reach it within this time. People purge a topic with a
 * retention of a second or a minute, which its newest messages have not reached yet.
 */
const SOON_MS = 86_400_000
const NO_LIMIT = Number.POSITIVE_INFINITY

/** The sources of an object's limits that a command replaces. */
type Change = Partial<Pick<Queue, 'settings' | 'policies'> & Pick<Stream, 'retention'> & { overrides: Overrides }>

/** Refuses to remove the partition's messages below `end` if that leaves none. */
export function trimRejection(state: State, stream: Stream, partition: Partition, end: number): Rejection | undefined {
  const empties = partition.lengthFrom(partition.first) > 0 && partition.lengthFrom(end) === 0
  return empties ? messagesRejection(state, stream) : undefined
}

/** Refuses if the object is protected and has messages. */
export function messagesRejection(state: State, object: Queue | Stream): Rejection | undefined {
  if (!state.rules.protectsStoredMessages || state.protectedPatterns.length === 0) return undefined
  if (object instanceof Queue) return object.length > 0 ? protectionRejection(state, object) : undefined
  state.workUnits += object.partitions.length
  return object.partitions.some((each) => hasRecords(state, each))
    ? streamProtectionRejection(state, object)
    : undefined
}

/** Refuses a change that lowers a limit below what a protected object holds. `changeOf` is called only for such objects. */
export function limitsRejection(state: State, object: Queue | Stream, changeOf: () => Change): Rejection | undefined {
  const protection = messagesRejection(state, object)
  if (protection === undefined) return undefined
  const [before, after] = [limitsOf(state, object, {}), limitsOf(state, object, changeOf())]
  const lowered = RETENTION_LIMITS.filter((limit) => after[limit] < before[limit])
  const deletes = contentsOf(state, object).some((held) => lowered.some((limit) => held[limit] > after[limit]))
  return deletes
    ? { ...protection, message: `the new limit would delete messages, and ${protection.message}` }
    : undefined
}

function limitsOf(state: State, object: Queue | Stream, change: Change): Retention {
  const { policies = object.policies, overrides = state.overrides } = change
  if (!(object instanceof Queue)) {
    const { retention = object.retention } = change
    return policies?.ofStream(retention).settings ?? retention
  }
  const { settings = object.settings } = change
  const all = { ...(policies?.ofQueue(settings, false).settings ?? settings), ...overrides.of(object) }
  const { ttlMs: ageMs = NO_LIMIT, maxLength: count = NO_LIMIT, maxBytes: bytes = NO_LIMIT } = all
  const drops = all.overflow === 'drop-oldest' && object.group === undefined
  return drops ? { ageMs, count, bytes } : { ageMs, count: NO_LIMIT, bytes: NO_LIMIT }
}

/** What the queue or each partition holds, with the age that its oldest message will soon have. */
function contentsOf({ timeMs }: State, object: Queue | Stream): Retention[] {
  const ageSince = (ms: number) => SOON_MS + Math.max(0, timeMs - ms)
  if (object instanceof Queue) {
    // A message's age counts from when its queue got a TTL, at the earliest.
    return [{ ageMs: ageSince(object.ttlSinceMs), count: object.backlog.waiting, bytes: object.backlog.waitingBytes }]
  }
  return object.partitions.map(({ first, next, bytes, oldest }) => ({
    ageMs: oldest === undefined ? 0 : ageSince(oldest.lastMs),
    count: next - first,
    bytes,
  }))
}
