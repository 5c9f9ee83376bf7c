/**
 * The checker of workloads/redis/. The stream follows the rules of check/stream.ts, with the place of an entry in a
 * complete XRANGE as its offset. This file adds those of entry ids and of transactions.
 *
 * `xadd`, `lpush` and `multi` have the `id` of their message. `xadd` and `multi` are completed with the id of the
 * `entry`. `multi` and `replay` are completed with the counter of the transactions as `count`.
 */
import type { Event, Json } from '../../history.ts'
import type { Anomaly, CheckContext, CheckResult } from '../../workload.ts'
import { type Delivery, deliveriesOf, losses, unexpectedDeliveries } from '../deliveries.ts'
import { countOf, eventsOf, fields, isDrained, type OperationRecord, operationsOf, resultOf } from '../operations.ts'
import { checkStream, type Row } from '../stream.ts'
import { counterAnomalies, countIn } from './counter.ts'
import { CLAIMED, LIST, receiptAnomalies, STREAM } from './receipts.ts'

export type EntryRow = Row & { readonly entry: string }

/** Operations by the ids of their messages. */
type Writes = ReadonlyMap<Json, OperationRecord>

/** A complete read of the stream. */
interface Replay {
  readonly operation: OperationRecord
  readonly rows: readonly (EntryRow & { readonly event: number })[]
}

export function checkRedis(history: readonly Event[], { concurrency }: Pick<CheckContext, 'concurrency'>): CheckResult {
  const operations = operationsOf(history)
  const writesOf = (...kinds: string[]): Writes =>
    new Map(operations.filter(({ f }) => kinds.includes(f)).map((each) => [fields(each.invoke.value).id!, each]))
  const [appends, pushes, transactions] = [writesOf('xadd', 'multi'), writesOf('lpush', 'multi'), writesOf('multi')]
  const deliveries = deliveriesOf(history)
  const ofGroup = deliveries.filter(({ queue }) => queue === STREAM)
  const ofList = deliveries.filter(({ queue }) => queue === LIST)
  const replays = replaysOf(history, operations)
  const drained = isDrained(operations, concurrency)
  // An indeterminate write may take effect after the drain, so only the entries that were read before it count.
  const lastDrain = operations.findLast(({ f, type }) => f === 'drain' && type === 'ok')?.from ?? 0
  const due = drained ? (replays.findLast(({ operation }) => operation.to < lastDrain)?.rows ?? []) : []
  const dueInList = due.filter(({ id }) => transactions.has(id))
  const last = replays.at(-1)

  const anomalies = [
    ...checkStream(asStreamHistory(history), { concurrency, groups: [] }).anomalies,
    ...replays.flatMap((replay) => [...wrongIds(replay, appends), ...miscounts(replay, transactions)]),
    ...receiptAnomalies(history, deliveries, drained),
    ...unexpectedDeliveries(ofGroup, appends),
    ...unexpectedDeliveries(ofList, pushes),
    ...(drained ? losses(ofList, pushes) : []),
    ...undelivered('missed', due, ofGroup, 'the group'),
    ...undelivered('halved', dueInList, ofList, 'the list'),
    ...(last === undefined ? [] : strayDeliveries(last, deliveries, transactions)),
    ...counterAnomalies(operations),
    ...denials(history),
  ]
  const counts = {
    ...Object.assign({}, ...['xadd', 'lpush', 'multi', 'incr', 'get', 'receive'].map((f) => countOf(operations, f))),
    longScripts: operations.filter(({ type, invoke }) => type === 'ok' && 'rounds' in fields(invoke.value)).length,
    entries: last?.rows.length ?? 0,
    groupDeliveries: ofGroup.length,
    listDeliveries: ofList.length,
    claims: deliveries.filter(({ attempt }) => attempt === CLAIMED).length,
    recovered: last?.rows.filter(({ id }) => appends.get(id)?.type === 'info').length ?? 0,
  }
  return resultOf(anomalies, counts, drained)
}

/** The history as check/stream.ts expects it. Its rules for deliveries need a count of attempts, so it gets none. */
function asStreamHistory(history: readonly Event[]): Event[] {
  return history
    .filter(({ f }) => f !== 'deliver')
    .map((event) => (event.f === 'xadd' || event.f === 'multi' ? { ...event, f: 'append' } : event))
}

function replaysOf(history: readonly Event[], operations: readonly OperationRecord[]): Replay[] {
  const pages = Map.groupBy(
    history.filter(({ f }) => f === 'messages'),
    ({ process }): Json => process,
  )
  return operations
    .filter(({ f, type }) => f === 'replay' && type === 'ok')
    .map((operation) => {
      const events = pages.get(fields(operation.end!.value).reader!) ?? []
      const rows = events.flatMap(({ value, index }) => (value as EntryRow[]).map((row) => ({ ...row, event: index })))
      return { operation, rows }
    })
}

/** `misnamed`: an entry has another id than its XADD got. `reordered`: the ids of a range do not rise. */
function wrongIds({ rows }: Replay, appends: Writes): Anomaly[] {
  return rows.flatMap(({ id, entry, event }, i) => {
    const append = appends.get(id)
    const { entry: confirmed = entry } = fields(append?.end?.value ?? null)
    if (confirmed !== entry) {
      const message = `${id} was confirmed as ${confirmed} and read as ${entry}`
      return [{ type: 'misnamed', message, events: [...eventsOf(append!), event] }]
    }
    const before = rows[i - 1]?.entry
    if (before === undefined || numberOf(before) < numberOf(entry)) return []
    return [{ type: 'reordered', message: `the entry ${entry} follows ${before}`, events: [event] }]
  })
}

function numberOf(entry: string): bigint {
  return entry.split('-').reduce((number, part) => (number << 64n) + BigInt(part), 0n)
}

/** `halved`: the counter differs from the number of the transactions' entries, at a transaction or at the end. */
function miscounts({ operation, rows }: Replay, transactions: Writes): Anomaly[] {
  const stored = rows.flatMap(({ id }) => transactions.get(id) ?? [])
  const place = stored.findIndex((each, i) => each.type === 'ok' && countIn(each) !== i + 1)
  const [witness, entries] = place < 0 ? [operation, stored.length] : [stored[place]!, place + 1]
  if (countIn(witness) === entries) return []
  const message = `the counter of the transactions was ${countIn(witness)} when the stream had ${entries} of their entries`
  return [{ type: 'halved', message, events: eventsOf(witness) }]
}

/** `missed`: the group has never delivered an entry. `halved`: the list never had the element of a transaction. */
function undelivered(type: string, rows: Replay['rows'], deliveries: readonly Delivery[], source: string): Anomaly[] {
  const delivered = new Set(deliveries.map(({ id }) => id))
  return rows
    .filter(({ id }) => !delivered.has(id))
    .map(({ id, entry, event }) => {
      return { type, message: `${id} is the entry ${entry}, and ${source} never delivered it`, events: [event] }
    })
}

/**
 * `halved`: the element of a transaction was delivered, and a later range lacks its entry. `forked`: the group has
 * delivered an entry that a later range lacks, or has with another id.
 */
function strayDeliveries(last: Replay, deliveries: readonly Delivery[], transactions: Writes): Anomaly[] {
  const entries = new Map(last.rows.map(({ id, entry }) => [id, entry]))
  return deliveries.flatMap(({ id, queue, message, event }) => {
    const isStray = queue === STREAM ? entries.get(id) !== message : transactions.has(id) && !entries.has(id)
    if (!isStray || event.index > last.operation.from) return []
    const what = `${id} was delivered from ${queue} as ${message}, and its entry is ${entries.get(id) ?? 'missing'}`
    const events = [event.index, ...eventsOf(last.operation)]
    return [{ type: queue === STREAM ? 'forked' : 'halved', message: what, events }]
  })
}

/** `denied`: a node said that the group does not exist, or that a key has another type. No outage explains that. */
function denials(history: readonly Event[]): Anomaly[] {
  return history.flatMap((event) => {
    const error = String(event.error ?? fields(event.value).error)
    if (!/\b(NOGROUP|WRONGTYPE)\b/.test(error)) return []
    return [{ type: 'denied', message: `a command got ${error}`, events: [event.index] }]
  })
}
