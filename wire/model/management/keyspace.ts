/** The statistics and settings of the Redis keyspace, for operators. Error texts are part of the replicated state. */

/**
 * By default, the result streams of the job framework RQ are kept in memory. RQ creates a stream for each job, so
 * ordinary streams would exhaust the cluster's limit on partitions.
 */
export const DEFAULT_RESIDENT_PREFIXES: readonly string[] = ['rq:results:']
const PREFIXES_MAX = 32

/** The totals of a set of Redis keys, without the keys that are stored as ordinary queues or streams. */
export interface RedisKeyTotals {
  /** The number of keys. */
  readonly keys: number
  /** The size of the keys' names and values, which counts toward the limit `redisBytes`. */
  readonly bytes: number
  /** The estimated size of the keys in memory on each node, which counts toward the limit `redisMemory`. */
  readonly memoryBytes: number
}

/** What a Lua script has cost. */
export interface RedisScriptCost {
  /** The SHA-1 of the script's source. */
  readonly sha: string
  /** The user who loaded the script. Empty for a client that is not logged in as a user. */
  readonly user: string
  /** How often the script has run. */
  readonly calls: number
  /** The total work of all runs of the script, in the units in which the cluster meters scripts. */
  readonly units: number
  /** The size of the script's source, bytes. */
  readonly bytes: number
}

/** The keys, memory and scripts of Redis clients. */
export interface RedisUsage {
  /** The databases that are in use, by number. */
  readonly databases: readonly (RedisKeyTotals & { readonly database: number })[]
  /** The totals for each user, by descending memory. A key counts for its last writer, or for '' if that is unknown. */
  readonly users: readonly (RedisKeyTotals & { readonly user: string })[]
  /** The 20 Lua scripts that have done the most work, in descending order. */
  readonly scripts: readonly RedisScriptCost[]
  /** New lists and streams are kept in memory if their keys begin with one of these prefixes. */
  readonly residentPrefixes: readonly string[]
}

/** Returns why the key prefixes for in-memory lists and streams are invalid, or undefined. Null means the default. */
export function residentPrefixesProblem(prefixes: unknown): string | undefined {
  const isPrefix = (each: unknown) => typeof each === 'string' && /^[ -~]{1,128}$/.test(each)
  if (prefixes === null || (Array.isArray(prefixes) && prefixes.length <= PREFIXES_MAX && prefixes.every(isPrefix)))
    return undefined
  return `the resident prefixes must be a list of up to ${PREFIXES_MAX} texts of 1 to 128 printable ASCII characters`
}
