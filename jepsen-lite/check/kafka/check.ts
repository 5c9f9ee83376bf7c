/**
 * The checker of workloads/kafka/. Confirmations and fetches must agree on one log for each partition. That log must
 * have the confirmed records in order. A transaction's records and its consumer offset must be committed atomically.
 */
import type { Event } from '../../history.ts'
import type { Anomaly, CheckContext, CheckResult } from '../../workload.ts'
import { countOf, eventsOf, fields, isDrained, type OperationRecord, operationsOf, resultOf } from '../operations.ts'
import { isAborted, isTransaction, type Log, logOf, type Place, type Write } from './log.ts'
import { COMPACTED, Code, keyOf, type Page, type Row, topicOf } from './model.ts'

/** The workload asks only for topics and offsets that exist, so these errors are always wrong. */
const DENIALS = new Map<unknown, string>([
  [Code.offsetOutOfRange, 'OFFSET_OUT_OF_RANGE'],
  [Code.unknownTopicOrPartition, 'UNKNOWN_TOPIC_OR_PARTITION'],
])

/** A run with more replaced records than this is inconclusive unless the cleaner has removed a record. */
const UNCLEANED_MAX = 200

/**
 * Evidence that a transaction has committed. From the history index `event` on, the group's offset must be at least the
 * transaction's offset.
 */
interface Commit {
  readonly transaction: OperationRecord
  readonly event: number
  readonly by: 'confirmation' | 'record' | 'offset'
}

export function checkKafka(history: readonly Event[], { concurrency }: Pick<CheckContext, 'concurrency'>): CheckResult {
  const operations = operationsOf(history)
  const log = logOf(history, operations)
  const drained = isDrained(operations, concurrency)
  const commits = commitsOf(log)
  const committed = new Set(commits.map(({ transaction }) => transaction))
  const required = requiredOf(log, committed, drained)
  const anomalies = [
    ...conflicts(log),
    ...wrongRecords(log),
    ...wrongDeliveries(history, log),
    ...reorderings(log),
    ...staleEnds(log),
    ...skips(log, required),
    ...(drained ? losses(log, required) : []),
    ...wrongOffsets(log, commits),
    ...tornTransactions(log),
    ...denials(history, log),
  ]
  const counts = {
    ...countOf(operations, 'produce'),
    ...countOf(operations, 'commit'),
    records: log.placesOf.size,
    resentBatches: log.writes.filter(({ codes }) => codes.length > 1).length,
    refusedBatches: log.writes.filter(({ outcome, codes }) => outcome === 'fail' && codes.length > 0).length,
    recoveredBatches: log.writes.filter(({ outcome, ids }) => outcome === 'info' && log.read.has(ids[0]!)).length,
    recoveredCommits: [...committed].filter(({ type }) => type === 'info').length,
    deletedRecords: log.mayBeDeleted.size,
    abortedRecords: [...log.placesOf.keys()].filter((id) => isAbortedRecord(log, id)).length,
    ...compactionCounts(log),
  }
  const result = resultOf(anomalies, counts, drained)
  if (result.valid !== true || counts.cleanedRecords > 0 || counts.replacedRecords <= UNCLEANED_MAX) return result
  const reason = `the cleaner has removed none of ${counts.replacedRecords} replaced records, so compaction was not tested`
  return { ...result, valid: 'unknown', reason }
}

/** Counts the records of the compacted topic whose key has a later record, and those that the cleaner has removed. */
function compactionCounts({ pages, places, readCommitted }: Log): { replacedRecords: number; cleanedRecords: number } {
  const all = places.get(`${COMPACTED}-0`) ?? []
  const cleaned = new Set<number>()
  for (const page of pages.filter(({ partition }) => isCompacted(partition))) {
    for (const { id } of omittedBy(page, all)) if (!page.isCommitted || readCommitted.has(id)) cleaned.add(id)
  }
  return { replacedRecords: all.length - new Set(all.map(({ id }) => keyOf(id))).size, cleanedRecords: cleaned.size }
}

/** Returns the records within a fetch's range of offsets that the fetch did not return. */
function omittedBy({ from, next, rows }: Page, places: readonly Place[]): Place[] {
  const [first, end] = [from, next].map((bound) => firstWhere(places, ({ offset }) => offset >= bound))
  const fetched = new Set(rows.map(([offset]) => offset))
  return places.slice(first, end).filter(({ offset }) => !fetched.has(offset))
}

function isAbortedRecord({ writeOf }: Log, id: number): boolean {
  const write = writeOf.get(id)
  return write !== undefined && isAborted(write.operation)
}

function isCompacted(partition: string): boolean {
  return topicOf(partition).topic === COMPACTED
}

function where({ partition, offset }: Pick<Place, 'partition' | 'offset'>): string {
  return `offset ${offset} of ${partition}`
}

function nameOf({ invoke }: OperationRecord): string {
  const { group, offset } = fields(invoke.value)
  return `transaction ${offset} of ${group}`
}

/**
 * Returns the operations that read a group's committed offset, each with the transaction that sent the offset that it
 * found.
 */
function offsetReads({ operations }: Log) {
  const transactions = new Map(operations.filter(isTransaction).map((each) => [nameOf(each), each]))
  return operations.flatMap((operation) => {
    const { group } = fields(operation.invoke.value)
    const { found } = fields(operation.end?.value ?? null)
    if (typeof found !== 'number') return []
    return [{ operation, group, found, transaction: transactions.get(`transaction ${found} of ${group}`) }]
  })
}

/** All evidence that transactions have committed, in the order of the history. */
function commitsOf(log: Log): Commit[] {
  const commits: Commit[] = []
  for (const transaction of log.operations) {
    if (transaction.type === 'ok') commits.push({ transaction, event: transaction.to, by: 'confirmation' })
  }
  for (const [id, event] of log.readCommitted) {
    const transaction = log.writeOf.get(id)?.operation
    if (transaction !== undefined) commits.push({ transaction, event, by: 'record' })
  }
  for (const { operation, transaction } of offsetReads(log)) {
    if (transaction !== undefined) commits.push({ transaction, event: operation.end!.index, by: 'offset' })
  }
  return commits
    .filter(({ transaction }) => transaction.f === 'commit' && !isAborted(transaction))
    .sort((a, b) => a.event - b.event)
}

/**
 * Returns the ids of the records that a fetch with `read_committed` must not skip. In the compacted topic that is only
 * the last record of each key, which is known only after the drain.
 */
function requiredOf(log: Log, committed: ReadonlySet<OperationRecord>, drained: boolean): Set<number> {
  const isVisible = ({ operation, outcome, ids }: Write) =>
    isTransaction(operation)
      ? committed.has(operation)
      : outcome === 'ok' || (outcome === 'info' && ids.some((id) => log.read.has(id)))
  const required = new Set<number>()
  const latest = new Map<string, Place>()
  for (const { partition, ids } of log.writes.filter(isVisible)) {
    for (const id of ids) {
      const [place] = log.placesOf.get(id) ?? []
      if (log.mayBeDeleted.has(id)) continue
      if (!isCompacted(partition)) required.add(id)
      else if (place && place.offset > (latest.get(keyOf(id))?.offset ?? -1)) latest.set(keyOf(id), place)
    }
  }
  if (drained) for (const { id } of latest.values()) required.add(id)
  return required
}

/** `duplicated`: a record has two offsets. `forked`: an offset has two records. */
function conflicts({ places, placesOf }: Log): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const [id, all] of placesOf) {
    if (all.length === 1) continue
    const message = `record ${id} is at ${all.map(where).join(' and at ')}`
    anomalies.push({ type: 'duplicated', message, events: all.map(({ event }) => event) })
  }
  for (const all of places.values()) {
    for (const [i, place] of all.entries()) {
      const before = all[i - 1]
      if (before?.offset !== place.offset) continue
      const message = `the records ${before.id} and ${place.id} are both at ${where(place)}`
      anomalies.push({ type: 'forked', message, events: [before.event, place.event] })
    }
  }
  return anomalies
}

/**
 * Finds fetched records that were refused or never sent (`unexpected`), that `read_committed` returned although their
 * transaction aborted (`aborted`), or that have changed (`corrupt`).
 */
function wrongRecords(log: Log): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const [id, event] of log.read) {
    const write = log.writeOf.get(id)
    const place = log.placesOf.get(id)!.at(-1)!
    const add = (type: string, what: string, at: number) => {
      const events = [...(write ? eventsOf(write.operation) : []), at]
      anomalies.push({ type, message: `record ${id} was read at ${where(place)}, ${what}`, events })
    }
    if (write?.partition !== place.partition) add('unexpected', 'but was never sent there', event)
    else if (write.outcome === 'fail') add('unexpected', `but was refused (codes: ${write.codes.join(', ')})`, event)
    else if (log.readCommitted.has(id) && isAborted(write.operation)) {
      add('aborted', `with read_committed, but ${nameOf(write.operation)} has aborted`, log.readCommitted.get(id)!)
    }
  }
  for (const { partition, rows, event } of log.pages) {
    for (const [offset, , difference] of rows) {
      if (difference === undefined) continue
      const message = `the record at ${where({ partition, offset })} differs from the produced one: ${difference}`
      anomalies.push({ type: 'corrupt', message, events: [event] })
    }
  }
  return anomalies
}

/** Checks the deliveries of an SDK group for records that are `unexpected`, `aborted` or `corrupt`. */
function wrongDeliveries(history: readonly Event[], { writeOf }: Log): Anomaly[] {
  return history.flatMap(({ f, value, index }) =>
    (f === 'delivered' ? (value as readonly Row[]) : []).flatMap(([, id, difference]) => {
      const write = writeOf.get(id)
      const anomaly = (type: string, what: string) => [
        { type, message: `a group has got record ${id}, ${what}`, events: [index] },
      ]
      if (difference !== undefined) return anomaly('corrupt', `which differs from the produced one: ${difference}`)
      if (write === undefined || write.outcome === 'fail')
        return anomaly('unexpected', 'which was refused or never sent')
      return isAborted(write.operation) ? anomaly('aborted', `but ${nameOf(write.operation)} has aborted`) : []
    }),
  )
}

/** Returns a function that finds the last record of a partition which was confirmed before an event. */
function confirmedBefore({ writes }: Log): (partition: string, event: number) => Place | undefined {
  const confirmations = writes.flatMap(({ partition, ids, offsets: [first], operation }): Place[] =>
    first === undefined
      ? []
      : [{ partition, offset: first + ids.length - 1, id: ids.at(-1)!, event: operation.end!.index }],
  )
  const rising = new Map<string, Place[]>()
  for (const place of confirmations.sort((a, b) => a.event - b.event)) {
    const known = rising.getOrInsert(place.partition, [])
    if (place.offset > (known.at(-1)?.offset ?? -1)) known.push(place)
  }
  return (partition, event) => {
    const all = rising.get(partition) ?? []
    return all[firstWhere(all, (each) => each.event >= event) - 1]
  }
}

/**
 * `reordered`: a record has a lower offset than a record that the same operation sent before it, or that was confirmed
 * before it was sent.
 */
function reorderings(log: Log): Anomaly[] {
  const lastConfirmed = confirmedBefore(log)
  const anomalies: Anomaly[] = []
  for (const writes of Map.groupBy(
    log.writes,
    ({ operation, partition }) => `${operation.from} ${partition}`,
  ).values()) {
    const { operation, partition } = writes[0]!
    let before = lastConfirmed(partition, operation.from)
    for (const place of writes.flatMap(({ ids }) => ids.flatMap((id) => log.placesOf.get(id)?.[0] ?? []))) {
      if (before !== undefined && place.offset < before.offset) {
        const message = `record ${place.id} is at ${where(place)}, before the earlier record ${before.id} at ${before.offset}`
        anomalies.push({ type: 'reordered', message, events: [before.event, operation.from, place.event] })
      }
      before = place
    }
  }
  for (const { partition, rows, event } of log.pages) {
    if (rows.every(([offset], i) => offset > (rows[i - 1]?.[0] ?? -1))) continue
    anomalies.push({
      type: 'reordered',
      message: `the offsets in a fetch of ${partition} do not rise`,
      events: [event],
    })
  }
  return anomalies
}

/** `stale`: ListOffsets returned an end offset that does not cover a record which was already confirmed. */
function staleEnds(log: Log): Anomaly[] {
  const lastConfirmed = confirmedBefore(log)
  return log.operations.flatMap((operation) => {
    if (operation.type !== 'ok') return []
    const { partition, end, ends = null } = fields(operation.end!.value)
    const found = operation.f === 'end' ? { [String(partition)]: end } : fields(ends)
    return Object.entries(found).flatMap(([name, offset]) => {
      const last = lastConfirmed(name, operation.from)
      if (last === undefined || last.offset < Number(offset)) return []
      const message = `${name} ended at ${offset}, after record ${last.id} had been confirmed at ${last.offset}`
      return [{ type: 'stale', message, events: [last.event, ...eventsOf(operation)] }]
    })
  })
}

/**
 * `skipped`: a fetch left out a record within its range of offsets. A fetch without `read_committed` must also return
 * aborted records.
 */
function skips({ pages, places, mayBeDeleted }: Log, required: ReadonlySet<number>): Anomaly[] {
  return pages.flatMap((page) => {
    const { partition, isCommitted, from, next, event } = page
    const needsAll = !isCommitted && !isCompacted(partition)
    const place = omittedBy(page, places.get(partition) ?? []).find(
      ({ id }) => (needsAll && !mayBeDeleted.has(id)) || required.has(id),
    )
    if (place === undefined) return []
    const message = `a fetch from ${from} to ${next} lacks record ${place.id} at ${where(place)}`
    return [{ type: 'skipped', message, events: [place.event, event] }]
  })
}

/**
 * `lost`: no consumer has read a confirmed record. `halved`: a record is missing although another part of the same
 * atomic write has appeared.
 */
function losses({ writes, readCommitted, read }: Log, required: ReadonlySet<number>): Anomaly[] {
  return writes.flatMap(({ operation, partition, ids, outcome }) => {
    const isPlain = !isTransaction(operation)
    // A batch with an unknown outcome may be stored during the drain, when the committed readers have finished.
    const seen = isPlain && outcome === 'info' ? read : readCommitted
    const missing = ids.filter((id) => required.has(id) && !seen.has(id))
    if (missing.length === 0) return []
    const isConfirmed = isPlain ? outcome === 'ok' : operation.type === 'ok'
    const why = isConfirmed ? 'they were confirmed' : `a part of ${isPlain ? 'their batch' : nameOf(operation)} was`
    const message = `the records ${missing.join(', ')} of ${partition} were never read, though ${why}`
    return [{ type: isConfirmed ? 'lost' : 'halved', message, events: eventsOf(operation) }]
  })
}

/**
 * Checks the committed offsets of groups. `halved`: a group has the offset of an aborted transaction, or lacks the
 * offset of a transaction whose records were read. `stale`: a group lacks an offset that was confirmed or read before.
 * `unexpected`: no transaction sent the group's offset.
 */
function wrongOffsets(log: Log, commits: readonly Commit[]): Anomaly[] {
  const offsetOf = ({ transaction }: Commit) => Number(fields(transaction.invoke.value).offset)
  const latest = new Map<unknown, Commit>()
  let passed = 0
  return offsetReads(log).flatMap(({ operation, group, found, transaction }) => {
    for (; (commits[passed]?.event ?? operation.from) < operation.from; passed++) {
      const commit = commits[passed]!
      const { group: name } = fields(commit.transaction.invoke.value)
      if (!latest.has(name) || offsetOf(commit) > offsetOf(latest.get(name)!)) latest.set(name, commit)
    }
    const anomaly = (type: string, what: string, events: readonly number[]) => {
      const message = `${group} had ${found < 0 ? 'no offset' : `the offset ${found}`}, ${what}`
      return [{ type, message, events: [...events, ...eventsOf(operation)] }]
    }
    if (transaction === undefined && found !== -1) return anomaly('unexpected', 'which nobody has sent', [])
    if (transaction !== undefined && isAborted(transaction)) {
      return anomaly('halved', 'but its transaction has aborted', eventsOf(transaction))
    }
    const commit = latest.get(group)
    if (commit === undefined || offsetOf(commit) <= found) return []
    const what = `after a client had got the ${commit.by} of ${nameOf(commit.transaction)}`
    return anomaly(commit.by === 'record' ? 'halved' : 'stale', what, [commit.event])
  })
}

/** `torn`: a node has accepted the EndTxn of a producer's previous transaction after the next one had begun. */
function tornTransactions({ operations }: Log): Anomaly[] {
  return operations.flatMap((operation) => {
    if (fields(operation.end?.value ?? null).delayedEnd !== Code.none) return []
    const message = `the delayed EndTxn of an earlier transaction was accepted during ${nameOf(operation)}`
    return [{ type: 'torn', message, events: eventsOf(operation) }]
  })
}

/** `denied`: a node has said that a topic or an offset does not exist, or that the next sequence is out of order. */
function denials(history: readonly Event[], { writes }: Log): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const { f, value, index } of history) {
    const { request, code } = fields(value)
    if (f !== 'error' || !DENIALS.has(code)) continue
    anomalies.push({ type: 'denied', message: `${request} has got ${DENIALS.get(code)}`, events: [index] })
  }
  for (const [i, { operation, partition, codes }] of writes.entries()) {
    // A later batch of an operation may be sent before its predecessor is stored.
    const isNext = writes[i - 1]?.operation !== operation && codes.includes(Code.outOfOrderSequenceNumber)
    const error = isNext ? 'OUT_OF_ORDER_SEQUENCE_NUMBER' : DENIALS.get(codes.find((code) => DENIALS.has(code)))
    if (error === undefined) continue
    anomalies.push({ type: 'denied', message: `Produce to ${partition} has got ${error}`, events: eventsOf(operation) })
  }
  return anomalies
}

/** Returns the index of the first item for which the condition holds, or the array's length, by binary search. */
function firstWhere<T>(sorted: readonly T[], holds: (item: T) => boolean): number {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(sorted[middle]!)) high = middle
    else low = middle + 1
  }
  return low
}
