/**
 * The limits on a cluster's capacity, which operators can change. In contrast, limits on the work of one log entry are
 * constants (wire/limits.ts). The error texts in this file are part of the replicated state.
 */
import { BYTES_HIGHEST, defaults, limits, STORE_KEYS_HIGHEST } from '../limits.ts'

const MIB = 1024 ** 2

interface Definition {
  readonly description: string
  readonly unit: 'count' | 'bytes' | 'ms'
  /** The limit's value before machine version 6, when operators could not change it. */
  readonly fixed: () => number
  /** The limit's default since machine version 6. Absent if the default equals the earlier constant, `fixed`. */
  readonly byDefault?: number
  /** The highest value that an operator may set. test/machine/highest-limits.test.ts fills the state up to it. */
  readonly highest: number
  /**
   * The heap bytes that one counted item, such as a queue, takes on each node. It was measured with names of 20
   * characters. 0 for limits on disk space or time.
   */
  readonly memoryEach: number
}

function count(description: string, fixed: keyof typeof limits, highest: number, memoryEach: number): Definition {
  return { description, unit: 'count', fixed: () => limits[fixed], highest, memoryEach }
}

function bytes(description: string, fixed: () => number): Definition {
  return { description, unit: 'bytes', fixed, highest: BYTES_HIGHEST, memoryEach: 0 }
}

export const clusterLimits = {
  queues: count('queues', 'queuesMax', 200_000, 3_100),
  partitions: { ...count('partitions of all streams and stores', 'partitionsMax', 50_000, 4_000), byDefault: 10_000 },
  streamBindings: { ...count('bindings of all streams', 'streamBindingsMax', 100_000, 520), byDefault: 20_000 },
  storeKeys: count('keys of all stores and of streams with keys', 'keysMax', STORE_KEYS_HIGHEST, 330),
  storeBytes: bytes('values of all stores', () => limits.latestBytesMax),
  redisKeys: {
    ...count('Redis keys, without queues and streams', 'keysMax', 4_000_000, 330),
    fixed: () => defaults.maxKeys,
    byDefault: 1_000_000,
  },
  redisBytes: { ...bytes('names and values of Redis keys', () => defaults.maxBytes), byDefault: 512 * MIB },
  redisMemory: { ...bytes('size of the Redis keys in memory', () => 512 * MIB), memoryEach: 1 },
  redisScriptUnits: {
    description: 'work of one Redis script or transaction',
    unit: 'count',
    fixed: () => 1_000_000_000,
    highest: 10_000_000_000,
    memoryEach: 0,
  },
  redisGroups: count('groups of Redis streams', 'readerGroupsMax', 50_000, 500),
  redisPendingEntries: count('pending entries of all Redis groups', 'pendingEntriesMax', 4_000_000, 140),
  dedupIds: count('dedup ids', 'dedupIdsMax', 4_000_000, 90),
  flowJobs: count('jobs of all flows', 'flowJobsMax', 2_000_000, 380),
  consumerGroups: count('Kafka consumer groups', 'consumerGroupsMax', 50_000, 1_450),
  committedOffsets: count('committed offsets of all Kafka consumer groups', 'committedOffsetsMax', 1_000_000, 130),
  producers: count('Kafka producers, plus the partitions that each has written to', 'producerRowsMax', 500_000, 360),
  transactionMs: {
    description: 'longest timeout of a Kafka transaction',
    unit: 'ms',
    fixed: () => limits.transactionMsMax,
    byDefault: 60 * 60 * 1000,
    highest: 24 * 60 * 60 * 1000,
    memoryEach: 0,
  },
} satisfies Record<string, Definition>

/** The name of a limit that operators can set. */
export type LimitName = keyof typeof clusterLimits
export const LIMIT_NAMES = Object.keys(clusterLimits) as readonly LimitName[]

/** A limit of the cluster, and how much of it is in use. */
export interface LimitUsage {
  /** The limit's name, as `admin.setLimit` takes it. */
  readonly name: LimitName
  /** What the limit counts, for people to read. */
  readonly description: string
  /** The unit of `used`, `limit`, `byDefault` and `highest`. */
  readonly unit: 'count' | 'bytes' | 'ms'
  /**
   * How much of the limit is in use. It can exceed `limit` after the limit was lowered. For `transactionMs` it is the
   * age of the oldest open transaction. For `redisScriptUnits` it is 0, since no script runs during the query.
   */
  readonly used: number
  /** The limit's current value. */
  readonly limit: number
  /** The value that applies unless an operator sets another. */
  readonly byDefault: number
  /** The highest value that can be set. */
  readonly highest: number
  /** An estimate of the memory that each node needs when the limit is used up. 0 for limits on disk and time. */
  readonly memoryBytes: number
}

export function defaultOf(name: LimitName): number {
  const { byDefault, fixed }: Definition = clusterLimits[name]
  return byDefault ?? fixed()
}

/** A `value` of null stands for the default. */
export function limitProblem(name: unknown, value: unknown, names = LIMIT_NAMES): string | undefined {
  if (!names.includes(name as LimitName)) return `there is no such limit; there are ${names.join(', ')}`
  const { highest } = clusterLimits[name as LimitName]
  if (value === null || (Number.isInteger(value) && (value as number) >= 1 && (value as number) <= highest)) return
  return `the limit '${name}' must be a whole number from 1 to ${highest}, or null for its default`
}
