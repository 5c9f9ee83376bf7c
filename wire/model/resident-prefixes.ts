/** The cluster setting that names the Redis lists and streams which are kept in memory instead of being queues and streams. */

/** RQ keeps each job's result in a stream of its own. As ordinary streams, these would soon use up all partitions. */
export const DEFAULT_RESIDENT_PREFIXES: readonly string[] = ['rq:results:']
