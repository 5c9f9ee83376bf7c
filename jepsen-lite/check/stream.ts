/**
 * The checker of the workload `stream`, for a stream of one partition that keeps all its messages. The messages that any
 * reader has seen form the *log*. Readers, confirmations, conflicts and groups must all agree with it.
 *
 * A reader records `reading` with its first offset and its key if it has one, `messages` with rows, and a follower
 * `failed`. The operations `read` and `replay` complete with the name of their reader, and whether it reached the end.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import { anomaliesOf, type Delivery, deliveriesOf, drops, unexpectedDeliveries } from './deliveries.ts'
import {
  countOf,
  drainedFrom,
  eventsOf,
  fields,
  isDrained,
  type OperationRecord,
  operationsOf,
  resultOf,
} from './operations.ts'

/** A message as a reader has seen it. */
export type Row = {
  readonly offset: number
  readonly id: Json
  readonly key?: string
  /** The offset that a conditional append of this message expected its key to have. */
  readonly expectedOffset?: number | null
  /** How the body that was read differs from the published body. */
  readonly difference?: Json
}

export interface StreamCheckOptions {
  readonly concurrency: number
  /** The queues of the groups, which all start at the first message. */
  readonly groups: readonly string[]
}

/** A message that a reader has seen, with the history index of that read. */
type Seen = Row & { readonly event: number }

interface Reader {
  readonly name: string
  readonly offset: number
  readonly key: string | undefined
  readonly rows: Seen[]
}

interface Log {
  /** The first sighting of each offset, in the order of the offsets. */
  readonly rows: readonly Seen[]
  readonly byId: ReadonlyMap<Json, readonly Seen[]>
  readonly byKey: ReadonlyMap<Json | undefined, readonly Seen[]>
  /** The publishes and appends, by the ids of their messages. */
  readonly writes: ReadonlyMap<Json, OperationRecord>
}

/** Errors that say that the stream or its messages are gone. No outage explains them. */
const GONE = /^(OffsetGone|NotFound|Precondition|Validation):/

export function checkStream(history: readonly Event[], { concurrency, groups }: StreamCheckOptions): CheckResult {
  const operations = operationsOf(history)
  const readers = readersOf(history)
  const deliveries = deliveriesOf(history)
  const sightings = Map.groupBy(
    [...readers.values()].flatMap(({ rows }) => rows).sort((a, b) => a.offset - b.offset || a.event - b.event),
    ({ offset }) => offset,
  )
  const rows = [...sightings.values()].map(([first]) => first!)
  const writes = operations.filter(({ f }) => f === 'append' || f === 'publish')
  const log: Log = {
    rows,
    byId: Map.groupBy(rows, ({ id }) => id),
    byKey: Map.groupBy(rows, ({ key }) => key),
    writes: new Map(writes.map((write) => [fields(write.invoke.value).id!, write])),
  }
  const conflicts = writes.filter((write) => resultFields(write).actual !== undefined)
  const drained = isDrained(operations, concurrency)
  const anomalies = [
    ...[...sightings.values()].flatMap(disagreements),
    ...[...readers.values()].flatMap((reader) => wrongSteps(reader, log)),
    ...interruptions(history),
    ...wrongMessages(log),
    ...misplacements(log),
    ...reorderings(log),
    ...ignoredConditions(log),
    ...conflicts.flatMap((conflict) => falseConflict(conflict, log)),
    ...staleReads(operations, readers, log),
    ...anomaliesOf(deliveries),
    ...unexpectedDeliveries(deliveries, log.writes),
    ...(drained ? losses(log, deliveries, groups, drainedFrom(operations)) : []),
  ]
  const counts = {
    ...countOf(operations, 'append'),
    ...countOf(operations, 'publish'),
    offsets: rows.length,
    conflicts: conflicts.length,
    readers: readers.size,
    deliveries: deliveries.length,
    recovered: [...log.writes].filter(([id, { type }]) => type === 'info' && log.byId.has(id)).length,
  }
  return resultOf(anomalies, counts, drained)
}

function readersOf(history: readonly Event[]): Map<string, Reader> {
  const readers = new Map<string, Reader>()
  for (const { process, f, value, index } of history) {
    const name = String(process)
    if (f === 'reading') readers.set(name, { key: undefined, ...(value as { offset: number }), name, rows: [] })
    if (f === 'messages') readers.get(name)!.rows.push(...(value as Row[]).map((row) => ({ ...row, event: index })))
  }
  return readers
}

function resultFields({ end }: OperationRecord): ReturnType<typeof fields> {
  return fields(end?.value ?? null)
}

function anomaly(type: string, message: string, ...shown: readonly (Seen | OperationRecord | undefined)[]): Anomaly {
  const events = shown.flatMap((each) => (each === undefined ? [] : 'event' in each ? each.event : eventsOf(each)))
  return { type, message, events: [...new Set(events)].sort((a, b) => a - b) }
}

/** `corrupt`: a body has changed. `forked`: two readers got different messages at one offset. */
function disagreements(sightings: readonly Seen[]): Anomaly[] {
  const corrupt = sightings.find(({ difference }) => difference !== undefined)
  if (corrupt) return [anomaly('corrupt', `the body at offset ${corrupt.offset}: ${corrupt.difference}`, corrupt)]
  const first = sightings[0]!
  const other = sightings.find(({ id, key }) => id !== first.id || key !== first.key)
  if (other === undefined) return []
  return [anomaly('forked', `offset ${first.offset} was read as ${first.id} and as ${other.id}`, first, other)]
}

/**
 * `skipped`: a reader left out an offset, or a message with the key that it reads. `repeated`: a reader went back to an
 * earlier offset. `misrouted`: a reader of one key got a message with another key.
 */
function wrongSteps({ name, offset, key, rows }: Reader, log: Log): Anomaly[] {
  const chain = key === undefined ? undefined : (log.byKey.get(key) ?? [])
  for (const [i, row] of rows.entries()) {
    if (chain && row.key !== key) return [anomaly('misrouted', `${name} of ${key} got offset ${row.offset}`, row)]
    const expected = chain ? chain[i]?.offset : offset + i
    if (row.offset === expected) continue
    const type = expected !== undefined && row.offset > expected ? 'skipped' : 'repeated'
    return [anomaly(type, `${name} got offset ${row.offset} instead of ${expected ?? 'the end'}`, rows[i - 1], row)]
  }
  return []
}

/** `interrupted`: a reader that follows the stream has failed, or a read was told that its messages are gone. */
function interruptions(history: readonly Event[]): Anomaly[] {
  return history.flatMap(({ process, f, value, error = '', index }) => {
    if (f !== 'failed' && !((f === 'read' || f === 'replay') && GONE.test(error))) return []
    const message = `the reader of ${process} failed with ${fields(value).error ?? error}`
    return [{ type: 'interrupted', message, events: [index] }]
  })
}

/**
 * `duplicated`: a message has two offsets. `unexpected`: a stored message was never sent, or was refused. `misrouted`:
 * a message was stored with another key than it was sent with.
 */
function wrongMessages({ byId, writes }: Log): Anomaly[] {
  return [...byId].flatMap(([id, rows]) => {
    const [write, row] = [writes.get(id), rows[0]!]
    const what = `${id} is at offset ${rows.map(({ offset }) => offset).join(' and ')}`
    if (write === undefined) return [anomaly('unexpected', `${what}, and was never sent`, row)]
    if (write.type === 'fail') return [anomaly('unexpected', `${what}, and was refused`, write, row)]
    if (rows.length > 1) return [anomaly('duplicated', what, write, ...rows)]
    if (row.key !== fields(write.invoke.value).key)
      return [anomaly('misrouted', `${what} with another key`, write, row)]
    return []
  })
}

/** `misplaced`: a message is not at the offset with which its append was confirmed. */
function misplacements({ byId, writes }: Log): Anomaly[] {
  return [...writes].flatMap(([id, write]) => {
    const [rows, { offset }] = [byId.get(id), resultFields(write)]
    if (offset === undefined || rows === undefined || rows.some((row) => row.offset === offset)) return []
    const what = `${id} was confirmed at offset ${offset}, and read at ${rows[0]!.offset}`
    return [anomaly('misplaced', what, write, rows[0])]
  })
}

/** `reordered`: message B is stored before message A, although A was confirmed before B was sent. */
function reorderings({ rows, byId, writes }: Log): Anomaly[] {
  const anomalies: Anomaly[] = []
  let latest: { readonly row: Seen; readonly write: OperationRecord } | undefined
  for (const row of rows) {
    const write = writes.get(row.id)
    if (write === undefined || byId.get(row.id)!.length > 1) continue
    if (latest !== undefined && write.to < latest.write.from) {
      const what = `${row.id} at offset ${row.offset} was confirmed before ${latest.row.id} at ${latest.row.offset} was sent`
      anomalies.push(anomaly('reordered', what, write, latest.write, row))
    }
    if (latest === undefined || write.from > latest.write.from) latest = { row, write }
  }
  return anomalies
}

/**
 * `unchecked`: a conditional append was stored although its key was not at the expected offset, as when two appends
 * with the same expected offset both succeed. The check stops at the first offset that no reader has seen.
 */
function ignoredConditions({ rows, writes }: Log): Anomaly[] {
  const lasts = new Map<string, Seen>()
  return rows.flatMap((row, i) => {
    const { key, id, offset, expectedOffset } = row
    if (key === undefined || offset !== i) return []
    const last = lasts.get(key)
    lasts.set(key, row)
    const actual = last?.offset ?? null
    if (expectedOffset === undefined || expectedOffset === actual) return []
    const what = `${id} expected ${key} at ${expectedOffset}, and was stored at offset ${offset} when it was at ${actual}`
    return [anomaly('unchecked', what, writes.get(id), last, row)]
  })
}

/**
 * `misjudged`: an append failed with a conflict, but the offset in the error is the expected offset, or was never the
 * key's last offset during the call.
 */
function falseConflict(append: OperationRecord, { rows, byKey, writes }: Log): Anomaly[] {
  const { id, key, expectedOffset, actual } = resultFields(append)
  const offset = Number(actual ?? -1)
  const chain = byKey.get(key) ?? []
  const named = rows[offset]?.offset === offset ? rows[offset] : undefined
  const next = chain.find((row) => row.offset > offset)
  const isReplaced = next !== undefined && (writes.get(next.id)?.to ?? append.from) < append.from
  const isForeign = named !== undefined && (named.key !== key || (writes.get(named.id)?.from ?? 0) > append.end!.index)
  if (actual !== expectedOffset && !isReplaced && !isForeign) return []
  const what = `${id} expected ${key} at ${expectedOffset}, and was refused because it is at ${actual}`
  return [anomaly('misjudged', what, append, named, next)]
}

/** `stale`: a reader reached the end of the stream without a message that was confirmed before the read began. */
function staleReads(operations: readonly OperationRecord[], readers: ReadonlyMap<string, Reader>, log: Log): Anomaly[] {
  return operations.flatMap((read) => {
    const { reader, isAtEnd } = resultFields(read)
    if (isAtEnd !== true) return []
    const { name, offset, key, rows } = readers.get(String(reader))!
    const end = (rows.at(-1)?.offset ?? offset - 1) + 1
    const unread = (key === undefined ? log.rows : (log.byKey.get(key) ?? [])).find(
      (row) => row.offset >= end && (log.writes.get(row.id)?.to ?? read.from) < read.from,
    )
    if (unread === undefined) return []
    const what = `${name} ended before offset ${unread.offset}, which was confirmed when it started`
    return [anomaly('stale', what, read, log.writes.get(unread.id))]
  })
}

/**
 * `lost`: a confirmed message is not in the stream. `missed`: a group has never delivered a message of the stream. An
 * indeterminate write may be stored after the drain, so it counts only if it was read before.
 */
function losses(log: Log, deliveries: readonly Delivery[], groups: readonly string[], from: number): Anomaly[] {
  const isAcknowledged = (id: Json) => log.writes.get(id)?.type === 'ok'
  const lost = [...log.writes]
    .filter(([id]) => isAcknowledged(id) && !log.byId.has(id))
    .map(([id, write]) => anomaly('lost', `${id} was confirmed, and is not in the stream`, write))
  const missed = groups.flatMap((group) => {
    const delivered = new Set(deliveries.filter(({ queue }) => queue === group).map(({ id }) => id))
    return log.rows
      .filter(({ id, event }) => (isAcknowledged(id) || event < from) && !delivered.has(id))
      .map((row) => anomaly('missed', `${group} never delivered ${row.id} at offset ${row.offset}`, row))
  })
  return [...lost, ...missed, ...drops(deliveries, { from, isAcknowledged })]
}
