/** What the workload `kafka` and its checker agree on: the topics, the values in the history, and Kafka's error codes. */

/** The number of partitions of each topic. The topics keep all their records, apart from compacted and deleted ones. */
export const TOPICS = { orders: 2, payments: 1, accounts: 1 } as const
export const COMPACTED = 'accounts'
/** Partitions are named as in Kafka: `orders-0`. */
export const PARTITIONS: readonly string[] = Object.entries(TOPICS).flatMap(([topic, length]) =>
  Array.from({ length }, (_, number) => `${topic}-${number}`),
)
/** The partition that the workload accesses through the SDK and Redis, as well as through Kafka. */
export const SHARED = 'payments-0'
/** The partition for which groups commit offsets. */
export const OFFSETS_OF = { topic: 'orders', partition: 0 } as const

/**
 * Each block of this many consecutive record ids has its own few keys, so that a run has many keys whose last value can
 * be checked.
 */
const KEY_IDS = 40
const KEYS = 3

export const Code = {
  none: 0,
  offsetOutOfRange: 1,
  unknownTopicOrPartition: 3,
  requestTimedOut: 7,
  coordinatorLoading: 14,
  coordinatorNotAvailable: 15,
  notEnoughReplicasAfterAppend: 20,
  topicAlreadyExists: 36,
  outOfOrderSequenceNumber: 45,
  invalidProducerEpoch: 47,
} as const

export type Batch = { readonly partition: string; readonly ids: readonly number[] }

export type BatchResult = {
  /** The error code of each attempt to send the batch, or null for an attempt without a response. */
  readonly codes: (number | null)[]
  /** The base offset of the batch, as each successful response reported it. */
  readonly offsets: number[]
}

/** A fetched record, and how it differs from the produced one. */
export type Row = readonly [offset: number, id: number] | readonly [offset: number, id: number, difference: string]

/** The event `records`: the response to a fetch, which covers the offsets from `from` on and below `next`. */
export type Page = {
  readonly partition: string
  /** Whether the isolation level is `read_committed`. */
  readonly isCommitted: boolean
  readonly from: number
  readonly next: number
  readonly rows: readonly Row[]
}

export function topicOf(name: string): { readonly topic: string; readonly partition: number } {
  const [topic = '', number] = name.split('-')
  return { topic, partition: Number(number) }
}

export function keyOf(id: number): string {
  return `${Math.floor(id / KEY_IDS)}.${id % KEYS}`
}

/**
 * Returns a batch's outcome. A missing response, a timeout and NOT_ENOUGH_REPLICAS_AFTER_APPEND are indeterminate. Any
 * other error means that the batch was not written.
 */
export function outcomeOf({ codes }: BatchResult): 'ok' | 'fail' | 'info' {
  if (codes.includes(Code.none)) return 'ok'
  const unknown: BatchResult['codes'] = [null, Code.requestTimedOut, Code.notEnoughReplicasAfterAppend]
  return codes.some((code) => unknown.includes(code)) ? 'info' : 'fail'
}
