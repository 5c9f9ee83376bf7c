/**
 * Estimates how much memory each user's objects take, so that an operator finds the cause of a memory alarm. The
 * sizes are those of docs/operations/resources.md. Nothing but this report depends on them.
 */

import { clusterLimits } from '../../wire/model/cluster-limits.ts'
import type { MemoryShare } from '../../wire/model/management/memory.ts'
import { userNameOf } from '../../wire/model/permissions/principal.ts'
import type { Quota } from '../../wire/model/quotas.ts'
import { keyDirectoryOf, type Queue, type State, type Stream } from './state/state.ts'
import { residentGroupsOf, usageOf } from './state/usage/counters.ts'

const { committedOffsets, dedupIds, flowJobs, partitions, producers, queues, redisPendingEntries, storeKeys } =
  clusterLimits

const KEYED_BYTES = 240
const DELAYED_BYTES = 40
const DEAD_LETTER_BYTES = 185
const UNACKED_BYTES = 205
const RESULT_BYTES = 250
/** The bytes of memory that the dedup id of a unique or debounced job takes beyond an ordinary dedup id. */
const JOB_ID_BYTES = 300

/** The estimated memory per item, in bytes. The number of a user's items is the usage of the quota with this name. */
const BYTES_BY_QUOTA: Partial<Record<Quota, number>> = {
  connections: 40_000,
  consumers: 1_500,
  responders: 500,
  exchanges: 1_000,
  bindings: 500,
  schedules: 1_000,
  dedupIds: dedupIds.memoryEach,
  redisConsumers: 300,
  redisPendingEntries: redisPendingEntries.memoryEach,
  committedOffsets: committedOffsets.memoryEach,
  producers: producers.memoryEach,
  groupMembers: 1_000,
}

/** Estimates the memory that each user's objects take. Yields after each object, so that the caller can pause. */
export function* memoryShares(state: State): Generator<undefined, MemoryShare[]> {
  const shares = new Map<string, MemoryShare>()
  const add = (principal: string, what: string, bytes: number) => {
    const user = userNameOf(principal)
    const share = shares.get(user) ?? { user, bytes: 0, largest: what, largestBytes: 0 }
    const largest = bytes > share.largestBytes && { largest: what, largestBytes: bytes }
    if (bytes > 0) shares.set(user, { ...share, ...largest, bytes: share.bytes + bytes })
  }
  for (const queue of state.queues.values()) yield void add(queue.creator, `queue ${queue.name}`, bytesOfQueue(queue))
  for (const stream of state.streams.values())
    yield void add(stream.creator, `stream ${stream.name}`, bytesOfStream(stream))
  for (const [user, { memoryBytes }] of keyDirectoryOf(state)?.byUser ?? []) add(user, 'redisMemory', memoryBytes)
  for (const user of ['', ...[...state.users].map(({ name }) => name)]) {
    const [all, { consumers, pending }] = [usageOf(state, user), residentGroupsOf(state, user)]
    // The groups of streams in memory are part of `redisMemory`.
    const usage = {
      ...all,
      redisConsumers: all.redisConsumers - consumers,
      redisPendingEntries: all.redisPendingEntries - pending,
    }
    for (const [quota, bytes] of Object.entries(BYTES_BY_QUOTA)) add(user, quota, bytes * usage[quota as Quota])
    yield
  }
  return [...shares.values()]
}

function bytesOfQueue({ backlog, flowJobs: jobs, jobIds, results, unsettled }: Queue): number {
  return (
    queues.memoryEach +
    KEYED_BYTES * backlog.keyRows +
    DELAYED_BYTES * backlog.delayed +
    DEAD_LETTER_BYTES * (backlog.deadLetters?.total ?? 0) +
    UNACKED_BYTES * unsettled +
    JOB_ID_BYTES * (jobIds?.size ?? 0) +
    RESULT_BYTES * (results?.size ?? 0) +
    flowJobs.memoryEach * (jobs?.size ?? 0)
  )
}

function bytesOfStream(stream: Stream): number {
  // Leave out in-memory (resident) Redis keys, which are attributed to the users who wrote them.
  const keys = (stream.keys?.rows.size ?? stream.compacted?.values ?? 0) - (stream.compacted?.directory?.residents ?? 0)
  return partitions.memoryEach * stream.partitions.length + storeKeys.memoryEach * keys + DELAYED_BYTES * stream.delayed
}
