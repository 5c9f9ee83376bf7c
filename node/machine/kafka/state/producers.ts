/**
 * The state of Kafka's idempotent producers and their transactions. A producer is independent of sessions: it has a
 * sequence number for each partition, and may send through several nodes at once.
 */

import { Deque } from '../../../../wire/collections/deque.ts'
import type { PartitionOffset } from '../../../../wire/model/consumer-group.ts'
import { UserTally } from '../../base/tally.ts'
import type { Timer } from '../../base/timers.ts'
import type { Due } from '../../state/state.ts'
import type { LoggedRange } from '../../stream/tail.ts'

const CHARACTERS_PER_ROW = 256

/** What is kept of an idempotent producer's batch, to recognize it and to repeat its outcome if it is sent again. */
export interface RememberedBatch {
  readonly sequence: number
  readonly count: number
  readonly offset: number
  readonly wallMs: number
}

/** What a producer has written to one partition. The object is replaced with each batch. */
export interface ProducerPartition {
  /** The id of the stream that was written to. It shows whether the stream was deleted and created again since. */
  readonly stream: number
  readonly epoch: number
  /** The producer's last batches, oldest first, for duplicate detection. */
  readonly batches: readonly RememberedBatch[]
}

export interface KafkaTransaction {
  /**
   * The partitions that the transaction may write to, by `partitionKey`. Each gets a marker when the transaction ends.
   */
  readonly partitions: Set<string>
  /** For each Kafka group that was added to the transaction, the offsets to commit, by `partitionKey`. */
  readonly offsets: Map<string, Map<string, PartitionOffset & { readonly streamId: number }>>
  /** The transaction's messages that must also go to bound queues and streams. They are routed after the commit. */
  readonly held: LoggedRange[]
  readonly timeout: Timer<Due>
}

export class Producer {
  readonly id: number
  /** The user who owns the producer. Empty if there is none. */
  readonly user: string
  /** The transactional id. Empty if the producer is only idempotent. */
  readonly name: string
  /** Whether the producer sent a batch after the cluster had forgotten it. Its sequences may then start anywhere. */
  wasForgotten = false
  /** The epoch of a transactional producer. Other producers have a separate epoch in each partition. */
  epoch = 0
  /**
   * The previous epoch if the producer itself requested the current epoch, or else -1. Used to recognize a retried
   * InitProducerId.
   */
  previousEpoch = -1
  timeoutMs = 0
  /** The machine time at which the producer was last used. */
  usedMs = 0
  /** How the producer ended its last transaction, so that a repeated EndTxn gets the same answer. */
  ended: 'none' | 'committed' | 'aborted' = 'none'
  /**
   * The producer id and epoch that the last transaction ran with. They are set when ending a transaction raises the
   * epoch, and are reset to -1 when the next transaction begins. If the cluster itself aborted the transaction, `ended`
   * is 'none'.
   */
  endedId = -1
  endedEpoch = -1
  transaction: KafkaTransaction | undefined
  readonly partitions = new Map<string, ProducerPartition>()

  constructor(id: number, user: string, name: string) {
    this.id = id
    this.user = user
    this.name = name
  }
}

/**
 * Returns how many rows these offsets count toward `limits.transactionRowsMax`, the limit that all open transactions
 * share. An offset with long metadata counts as several rows, so the limit also bounds the memory.
 */
export function rowsOfOffsets(offsets: Iterable<PartitionOffset>): number {
  let rows = 0
  for (const { metadata } of offsets) rows += 1 + Math.floor(metadata.length / CHARACTERS_PER_ROW)
  return rows
}

/** Returns a map key for a partition of a stream. The key is unambiguous, because stream names contain no spaces. */
export function partitionKey(stream: string, partition: number): string {
  return `${stream} ${partition}`
}

export function splitPartitionKey(key: string): [stream: string, partition: number] {
  const space = key.lastIndexOf(' ')
  return [key.slice(0, space), Number(key.slice(space + 1))]
}

export class Producers {
  /**
   * The producers by id, least recently used first. Producers with a transactional id have a separate map, because they
   * are kept for longer.
   */
  readonly plain = new Map<number, Producer>()
  readonly named = new Map<number, Producer>()
  readonly byName = new Map<string, Producer>()
  readonly active = new Set<Producer>()
  /** Messages of committed transactions that wait to be routed to the queues and streams bound to their topics. */
  readonly committed = new Deque<LoggedRange>()
  /** The number of producers plus the number of their partitions, for the limit `producers`. */
  rows = 0
  /** Each user's usage of the quota `producers`: producers, their partitions, and the items of open transactions. */
  readonly rowsByUser = new UserTally()
  /** Each user's producers, least recently used first. Producers with a transactional id are kept separately. */
  readonly #byUser = new Map<string, readonly [plain: Set<Producer>, named: Set<Producer>]>()
  /**
   * The total number of partitions, groups, offsets and held-back message ranges in all open transactions, for
   * `limits.transactionRowsMax`.
   */
  transactionRows = 0
  /**
   * The number of transactional messages that have not been routed yet to the queues and streams bound to their topics.
   */
  heldMessages = 0

  get(id: number): Producer | undefined {
    return this.plain.get(id) ?? this.named.get(id)
  }

  isCommitting(group: string, stream: string, streamId: number, partition: number): boolean {
    const key = partitionKey(stream, partition)
    for (const { transaction } of this.active) {
      if (transaction!.offsets.get(group)?.get(key)?.streamId === streamId) return true
    }
    return false
  }

  add(producer: Producer): void {
    this.#listOf(producer).set(producer.id, producer)
    if (producer.name !== '') this.byName.set(producer.name, producer)
    this.countRows(producer, 1)
    if (producer.user !== '' && !this.#byUser.has(producer.user))
      this.#byUser.set(producer.user, [new Set(), new Set()])
    this.#userListOf(producer)?.add(producer)
  }

  countRows({ user }: Producer, change: number): void {
    this.rows += change
    this.rowsByUser.add(user, change)
  }

  countTransactionRows({ user }: Producer, change: number): void {
    this.transactionRows += change
    this.rowsByUser.add(user, change)
  }

  /** The user's producers without and with a transactional id, each least recently used first. */
  listsOf(user: string): readonly ReadonlySet<Producer>[] {
    return this.#byUser.get(user) ?? []
  }

  touch(producer: Producer, timeMs: number): void {
    const list = this.#listOf(producer)
    producer.usedMs = timeMs
    list.delete(producer.id)
    list.set(producer.id, producer)
    const ofUser = this.#userListOf(producer)
    if (ofUser?.delete(producer)) ofUser.add(producer)
  }

  /** Removes a producer, which must have no open transaction. */
  remove(producer: Producer): void {
    this.#listOf(producer).delete(producer.id)
    this.byName.delete(producer.name)
    this.countRows(producer, -1 - producer.partitions.size)
    this.#userListOf(producer)?.delete(producer)
    if (this.listsOf(producer.user).every(({ size }) => size === 0)) this.#byUser.delete(producer.user)
  }

  #userListOf({ user, name }: Producer): Set<Producer> | undefined {
    return this.#byUser.get(user)?.[name === '' ? 0 : 1]
  }

  #listOf({ name }: Producer): Map<number, Producer> {
    return name === '' ? this.plain : this.named
  }
}
