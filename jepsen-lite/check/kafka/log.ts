/**
 * Reads a history of the workload `kafka`: the records that were written, and their offsets according to confirmations
 * and fetches.
 */
import type { Event } from '../../history.ts'
import { fields, type OperationRecord } from '../operations.ts'
import { type Batch, type BatchResult, outcomeOf, type Page } from './model.ts'

export interface Write extends Batch, BatchResult {
  readonly operation: OperationRecord
  /** Whether the batch is stored, even if its transaction has aborted. */
  readonly outcome: 'ok' | 'fail' | 'info'
}

/** A confirmation or a fetch says that the record with this id is at this offset. */
export interface Place {
  readonly partition: string
  readonly offset: number
  readonly id: number
  readonly event: number
}

export interface Log {
  readonly operations: readonly OperationRecord[]
  /** The written batches, in the order in which they were sent. */
  readonly writes: readonly Write[]
  readonly writeOf: ReadonlyMap<number, Write>
  readonly pages: readonly (Page & { readonly event: number })[]
  /** For each partition, the distinct observed pairs of record and offset, sorted by offset. */
  readonly places: ReadonlyMap<string, readonly Place[]>
  readonly placesOf: ReadonlyMap<number, readonly Place[]>
  /**
   * For each record id, the history index of the first fetch that returned it. `readCommitted` counts only fetches with
   * `read_committed`.
   */
  readonly read: ReadonlyMap<number, number>
  readonly readCommitted: ReadonlyMap<number, number>
  /** The ids of the records that a client has tried to delete. Any reader may lack them. */
  readonly mayBeDeleted: ReadonlySet<number>
}

export function logOf(history: readonly Event[], operations: readonly OperationRecord[]): Log {
  const writes = operations.flatMap(writesOf)
  const pages = history.flatMap(({ f, value, index }) =>
    f === 'records' ? [{ ...(value as Page), event: index }] : [],
  )
  const placesOf = new Map<number, Place[]>()
  const add = (partition: string, offset: number, id: number, event: number) => {
    const known = placesOf.get(id) ?? []
    if (known.some((each) => each.partition === partition && each.offset === offset)) return
    placesOf.set(id, [...known, { partition, offset, id, event }])
  }
  for (const { partition, ids, offsets, operation } of writes) {
    for (const first of offsets)
      for (const [i, id] of ids.entries()) add(partition, first + i, id, operation.end!.index)
  }
  const [read, readCommitted] = [new Map<number, number>(), new Map<number, number>()]
  for (const { partition, rows, isCommitted, event } of pages) {
    for (const [offset, id] of rows) {
      add(partition, offset, id, event)
      read.getOrInsert(id, event)
      if (isCommitted) readCommitted.getOrInsert(id, event)
    }
  }
  const sorted = [...placesOf.values()].flat().sort((a, b) => a.offset - b.offset)
  const writeOf = new Map(writes.flatMap((write) => write.ids.map((id) => [id, write] as const)))
  const places = Map.groupBy(sorted, ({ partition }) => partition)
  const mayBeDeleted = new Set(history.flatMap(({ f, value }) => (f === 'deleting' ? [Number(value)] : [])))
  return { operations, writes, writeOf, pages, places, placesOf, read, readCommitted, mayBeDeleted }
}

export function isTransaction({ f }: OperationRecord): boolean {
  return f === 'commit' || f === 'abort'
}

/** Whether the transaction has certainly not committed. */
export function isAborted({ f, type }: OperationRecord): boolean {
  return f === 'abort' || (f === 'commit' && type === 'fail')
}

/** An operation has no results if it has failed before its first batch, or if its worker was killed. */
function writesOf(operation: OperationRecord): Write[] {
  const batches = (fields(operation.invoke.value).batches ?? []) as readonly Batch[]
  const results = fields(operation.end?.value ?? null).results as readonly BatchResult[] | undefined
  return batches.map((batch, i) => {
    const result = results?.[i] ?? { codes: operation.type === 'fail' ? [] : [null], offsets: [] }
    return { ...batch, ...result, operation, outcome: outcomeOf(result) }
  })
}
