/** What operators see and set of the Redis keyspace. The texts of errors are part of the replicated state. */

/** The machine version from which Redis keys can be resident. */
export const KEYSPACE_VERSION = 7

/** RQ keeps each job's result in a stream of its own. As ordinary streams, these would soon use up all partitions. */
export const DEFAULT_RESIDENT_PREFIXES: readonly string[] = ['rq:results:']
const PREFIXES_MAX = 32

/** The totals of some Redis keys. Lists and streams that are queues and streams of the cluster do not count. */
export interface RedisKeyTotals {
  /** The number of keys. */
  readonly keys: number
  /** The size of their names and values, which counts toward the limit `redisBytes`. */
  readonly bytes: number
  /** The estimated memory of the resident keys on each node, which counts toward the limit `redisMemory`. */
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
  /** The meter units of all its runs. */
  readonly units: number
  /** The size of its source. */
  readonly bytes: number
}

/** The keys, memory and scripts of Redis clients. */
export interface RedisUsage {
  /** The databases that are in use, by number. */
  readonly databases: readonly (RedisKeyTotals & { readonly database: number })[]
  /** The totals by the user who wrote each key last, the most memory first. `user` is empty if it is unknown. */
  readonly users: readonly (RedisKeyTotals & { readonly user: string })[]
  /** The 20 scripts with the most units, the most first. */
  readonly scripts: readonly RedisScriptCost[]
  /** New lists and streams are resident if their keys begin with one of these prefixes. */
  readonly residentPrefixes: readonly string[]
}

/** Returns why these cannot be the resident prefixes, or undefined if they can. Null stands for the default. */
export function residentPrefixesProblem(prefixes: unknown): string | undefined {
  const isPrefix = (each: unknown) => typeof each === 'string' && /^[ -~]{1,128}$/.test(each)
  if (prefixes === null || (Array.isArray(prefixes) && prefixes.length <= PREFIXES_MAX && prefixes.every(isPrefix)))
    return undefined
  return `the resident prefixes must be a list of up to ${PREFIXES_MAX} texts of 1 to 128 printable ASCII characters`
}
