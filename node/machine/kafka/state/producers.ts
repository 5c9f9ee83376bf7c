/**
 * Idempotent producers of batches, and their transactions. A producer is no session: it has a sequence for each
 * partition, and may send through several nodes at once.
 */

import { Deque } from '../../../../wire/collections/deque.ts'
import type { PartitionOffset } from '../../../../wire/model/consumer-group.ts'
import type { Timer } from '../../base/timers.ts'
import type { LoggedRun } from '../../stream/tail.ts'

const CHARACTERS_PER_ROW = 256

export interface StoredBatch {
  readonly sequence: number
  readonly count: number
  readonly offset: number
  readonly wallMs: number
}

/** What a producer has written to one partition. It is replaced with each batch. */
export interface ProducerPartition {
  /** The id of the stream, which may have been deleted and created again since. */
  readonly stream: number
  readonly epoch: number
  /** The last ones, oldest first. */
  readonly batches: readonly StoredBatch[]
}

export interface KafkaTransaction<Due> {
  /** The partitions that it may write to (`partitionKey`). Each gets a marker at its end. */
  readonly partitions: Set<string>
  /** For each consumer group that it may commit to, the offsets by `partitionKey`. */
  readonly offsets: Map<string, Map<string, PartitionOffset & { readonly streamId: number }>>
  /** Its messages for queues and other streams, which get them at the commit. */
  readonly held: LoggedRun[]
  readonly timeout: Timer<Due>
}

export class Producer<Due> {
  readonly id: number
  /** The user that it belongs to. Empty: none. */
  readonly user: string
  /** Its transactional id. Empty: it has no transactions. */
  readonly name: string
  /** It has sent a batch after it was forgotten, so its sequences may begin anywhere. */
  wasForgotten = false
  /** Only with a name. Otherwise each partition has its own. */
  epoch = 0
  /** The epoch from which the producer itself has asked for the present one. -1: it has not. */
  previousEpoch = -1
  timeoutMs = 0
  /** The machine time of its last use. */
  usedMs = 0
  /** How the last transaction of this epoch has ended. */
  ended: 'none' | 'committed' | 'aborted' = 'none'
  transaction: KafkaTransaction<Due> | undefined
  readonly partitions = new Map<string, ProducerPartition>()

  constructor(id: number, user: string, name: string) {
    this.id = id
    this.user = user
    this.name = name
  }
}

/** The rows that offsets in a transaction count for. Long metadata counts several times, so that its size is bounded. */
export function rowsOfOffsets(offsets: Iterable<PartitionOffset>): number {
  let rows = 0
  for (const { metadata } of offsets) rows += 1 + Math.floor(metadata.length / CHARACTERS_PER_ROW)
  return rows
}

/** No stream has a space in its name. */
export function partitionKey(stream: string, partition: number): string {
  return `${stream} ${partition}`
}

export function splitPartitionKey(key: string): [stream: string, partition: number] {
  const space = key.lastIndexOf(' ')
  return [key.slice(0, space), Number(key.slice(space + 1))]
}

export class Producers<Due> {
  /** Both by id, the longest idle first. Those with a name are kept for longer. */
  readonly plain = new Map<number, Producer<Due>>()
  readonly named = new Map<number, Producer<Due>>()
  readonly byName = new Map<string, Producer<Due>>()
  /** The producers with an open transaction. */
  readonly active = new Set<Producer<Due>>()
  /** The held runs of committed transactions, until their queues and streams have them. */
  readonly committed = new Deque<LoggedRun>()
  /** The producers and their partitions. */
  rows = 0
  /** The partitions, groups, offsets and held runs of open transactions. */
  transactionRows = 0
  /** The messages in the held runs of open and committed transactions. */
  heldMessages = 0

  get(id: number): Producer<Due> | undefined {
    return this.plain.get(id) ?? this.named.get(id)
  }

  /** Whether an open transaction has an offset of the group for this partition. */
  isCommitting(group: string, stream: string, streamId: number, partition: number): boolean {
    const key = partitionKey(stream, partition)
    for (const { transaction } of this.active) {
      if (transaction!.offsets.get(group)?.get(key)?.streamId === streamId) return true
    }
    return false
  }

  add(producer: Producer<Due>): void {
    this.#listOf(producer).set(producer.id, producer)
    if (producer.name !== '') this.byName.set(producer.name, producer)
    this.rows++
  }

  touch(producer: Producer<Due>, timeMs: number): void {
    const list = this.#listOf(producer)
    producer.usedMs = timeMs
    list.delete(producer.id)
    list.set(producer.id, producer)
  }

  /** It must have no open transaction. */
  remove(producer: Producer<Due>): void {
    this.#listOf(producer).delete(producer.id)
    this.byName.delete(producer.name)
    this.rows -= 1 + producer.partitions.size
  }

  #listOf({ name }: Producer<Due>): Map<number, Producer<Due>> {
    return name === '' ? this.plain : this.named
  }
}
