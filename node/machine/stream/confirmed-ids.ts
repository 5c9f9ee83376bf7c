/**
 * Tracks the Redis stream id of the newest readable message while Kafka transactions write to a partition. The last
 * offset may then belong to a transaction marker or to an unconfirmed message. The id cannot be looked up later, since
 * the message may have been sealed or trimmed by then. Ids grow with offsets, so comparing ids compares positions.
 */
import { partitionPoint } from '../base/binary-search.ts'

export interface TransactionIds {
  /** The partition's highest Redis stream id before the transaction's first message. */
  readonly startId: bigint
  /** The Redis stream id of the newest confirmed message before the transaction's first message. */
  readableId: bigint
  /** The last id of each span of consecutive offsets in the transaction, in ascending order. */
  readonly lastIds: bigint[]
}

export class ConfirmedIds {
  /** The Redis id of the newest confirmed message. Updated only when a transaction appends a batch or a marker. */
  newest = 0n
  /**
   * For each open Kafka transaction, the Redis stream ids before and within it. The key is the producer id. A
   * transaction is missing if it wrote all its batches before machine version 6.
   */
  readonly open = new Map<number, TransactionIds>()

  /** Records a batch of an open transaction. `previousId` is the highest id before the batch was appended. */
  addBatch(producer: number, isFirst: boolean, previousId: bigint, lastId: bigint): void {
    const ids = this.open.get(producer) ?? {
      startId: isFirst ? previousId : 0n,
      readableId: isFirst ? this.newest : 0n,
      lastIds: [],
    }
    this.open.set(producer, ids)
    if (ids.lastIds.at(-1) === previousId) ids.lastIds.pop()
    ids.lastIds.push(lastId)
  }

  /** Commits or aborts the producer's transaction. Returns the amount of work done. */
  end(producer: number, isCommitted: boolean): number {
    const lastIds = this.open.get(producer)?.lastIds
    this.open.delete(producer)
    if (lastIds === undefined || !isCommitted) return 0
    this.newest = higherId(this.newest, lastIds.at(-1)!)
    for (const other of this.open.values()) {
      const inFront = partitionPoint(lastIds.length, (each) => lastIds[each]! <= other.startId)
      other.readableId = higherId(other.readableId, lastIds[inFront - 1] ?? 0n)
    }
    return this.open.size >> 4
  }
}

export function higherId(a: bigint, b: bigint): bigint {
  return a > b ? a : b
}
