/**
 * The checker of workloads/store.ts. The operations on each key must be linearizable for a register with revisions. A
 * conflict counts as a read of the revision, and the drain as a read of every key.
 *
 * A writer records each write as `call` before it sends it. A watcher records `change`, and `failed`.
 */
import type { Event } from '../history.ts'
import type { Anomaly, CheckContext, CheckResult } from '../workload.ts'
import { Budget, type Interval, linearize, type Model } from './linearizable.ts'
import { countOf, eventsOf, fields, isDrained, type OperationRecord, operationsOf, resultOf } from './operations.ts'

/** Each set writes another multiple of this, so a value tells its set even after increments. */
export const VALUE_STEP = 1_000_000

/** The arguments of a write. */
export type Call = { readonly key: string; readonly value?: number; readonly ifRevision?: number | null }

/** What a get or a watcher has seen. The value of an absent key is null, and for a get its revision too. */
export type Entry = { readonly key: string; readonly value: number | null; readonly revision: number | null }

/** An operation on one key, with as much of its result as is known. */
interface Step {
  readonly f: string
  readonly key: string
  readonly value?: number | null
  readonly ifRevision?: number | null
  readonly revision?: number | null
  /** The result of an increment. */
  readonly sum?: number
  /** The revision that a conflict has named. */
  readonly actual?: number | null
  readonly record: OperationRecord
}

/** Only a confirmed set tells its revision. After other writes, `revision` is a lower bound until it is observed. */
interface Register {
  readonly value: number | null
  readonly revision: number
  readonly isExact: boolean
}

type Change = Entry & { readonly revision: number; readonly watcher: string; readonly event: number }

export function checkStore(history: readonly Event[], { concurrency }: CheckContext): CheckResult {
  const operations = operationsOf(history)
  const steps = stepsOf(history, operations)
  const byKey = Map.groupBy(steps, ({ key }) => key)
  const changes = history
    .filter(({ f }) => f === 'change')
    .map(({ value, process, index }) => ({ ...(value as Entry), watcher: process, event: index }) as Change)
  const byWatcher = Map.groupBy(changes, ({ watcher }) => watcher)
  const verdicts = [...byKey].map(([key, ofKey]) => linearizeKey(key, ofKey))
  const anomalies = [
    ...verdicts.filter((verdict) => typeof verdict === 'object'),
    ...forks(steps, changes),
    ...unexpectedChanges(steps, changes),
    ...[...byWatcher.values()].flatMap(reorderings),
    ...operations.flatMap((operation) => staleWatcher(operation, byWatcher)),
    ...interruptions(history),
  ]
  const undecided = verdicts.filter((verdict) => verdict === 'unknown').length
  const counts = {
    ...Object.assign({}, ...['get', 'set', 'delete', 'increment'].map((f) => countOf(operations, f))),
    conflicts: steps.filter(({ actual }) => actual !== undefined).length,
    keys: byKey.size,
    changes: changes.length,
  }
  const result = resultOf(anomalies, counts, isDrained(operations, concurrency))
  if (result.valid !== true || undecided === 0) return result
  return { ...result, valid: 'unknown', reason: `the search gave up on ${undecided} keys` }
}

/** Leaves out the operations that neither had an effect nor saw anything. */
function stepsOf(history: readonly Event[], operations: readonly OperationRecord[]): Step[] {
  const calls = Map.groupBy(
    history.filter(({ f }) => f === 'call'),
    ({ process }) => process,
  )
  return operations.flatMap((record): Step[] => {
    const { f, type, process, from, end } = record
    const result = fields(end?.value ?? null)
    if (f === 'drain') return ((result.entries ?? []) as Entry[]).map((entry) => ({ ...entry, f: 'get', record }))
    if (type === 'ok' || result.actual !== undefined) return [{ ...(result as Call), f, record }]
    // An indeterminate operation is the last one of its process. Without a call, it was a get or was never sent.
    const call = calls.get(`writer ${process}`)?.at(-1)
    return type === 'info' && call !== undefined && call.index > from ? [{ ...(call.value as Call), f, record }] : []
  })
}

const register: Model<Register, Step> = {
  init: { value: null, revision: -1, isExact: false },
  key: ({ value, revision, isExact }) => `${value} ${revision} ${isExact}`,
  step(before, { f, value = null, ifRevision, revision, sum, actual }) {
    if (f === 'get') return before.value === value ? observed(before, revision ?? null) : undefined
    if (actual !== undefined) return actual === ifRevision ? undefined : observed(before, actual)
    const state = ifRevision === undefined ? before : observed(before, ifRevision)
    if (state === undefined) return undefined
    if (f === 'delete') return { value: null, revision: state.revision, isExact: false }
    const written = f === 'increment' ? (state.value ?? 0) + 1 : value
    if (sum !== undefined && sum !== written) return undefined
    if (typeof revision !== 'number') return { value: written, revision: state.revision + 1, isExact: false }
    return revision > state.revision ? { value: written, revision, isExact: true } : undefined
  },
}

/** The register once it is known to have this revision, or with null no value. Undefined if that is impossible. */
function observed(state: Register, revision: number | null): Register | undefined {
  if (revision === null || state.value === null) return revision === null && state.value === null ? state : undefined
  const fits = state.isExact ? revision === state.revision : revision >= state.revision
  return fits ? { value: state.value, revision, isExact: true } : undefined
}

/** `nonlinearizable`: no order of the key's operations explains their results. */
function linearizeKey(key: string, steps: readonly Step[]): Anomaly | 'valid' | 'unknown' {
  const intervals = steps.map((operation): Interval<Step> => {
    const { from, to, end } = operation.record
    return { operation, from, to: operation.actual === undefined ? to : end!.index }
  })
  const found = linearize(register, intervals, new Budget())
  if (found.valid !== false) return found.valid === true ? 'valid' : 'unknown'
  const shown = [...found.prefix.slice(-3), found.stuck].map((number) => steps[number]!)
  const texts = shown.map(({ f, key: _, record, ...rest }) => `${f} ${JSON.stringify(rest)}`)
  const message = `key ${key}: ${texts.at(-1)} cannot follow ${texts.slice(0, -1).join(', ') || 'the start'}`
  const events = shown.flatMap(({ record }) => eventsOf(record)).sort((a, b) => a - b)
  return { type: 'nonlinearizable', message, events }
}

/** `forked`: one revision of the store was seen with two keys or two values. */
function forks(steps: readonly Step[], changes: readonly Change[]): Anomaly[] {
  const results = steps.flatMap(({ key, value = null, revision, record }) =>
    typeof revision === 'number' ? [{ key, value, revision, event: record.end!.index }] : [],
  )
  return [...Map.groupBy([...results, ...changes], ({ revision }) => revision)].flatMap(([revision, seen]) => {
    const first = seen[0]!
    const other = seen.find(({ key, value }) => key !== first.key || value !== first.value)
    if (other === undefined) return []
    const message = `revision ${revision} was seen as ${first.key} = ${first.value} and as ${other.key} = ${other.value}`
    return [{ type: 'forked', message, events: [first.event, other.event].sort((a, b) => a - b) }]
  })
}

/** `unexpected`: a watcher saw a change that no write explains, or only one that was refused. */
function unexpectedChanges(steps: readonly Step[], changes: readonly Change[]): Anomaly[] {
  const causes = new Set(
    steps
      .filter(({ actual }) => actual === undefined)
      .map(({ f, key, value }) => (f === 'set' ? `${key} set ${value}` : `${key} ${f}`)),
  )
  const isExplained = ({ key, value }: Change) => {
    if (value === null) return causes.has(`${key} delete`)
    const increments = value % VALUE_STEP
    const hasBase = (increments > 0 && value === increments) || causes.has(`${key} set ${value - increments}`)
    return hasBase && (increments === 0 || causes.has(`${key} increment`))
  }
  return changes
    .filter((change) => !isExplained(change))
    .map(({ watcher, key, value, event }) => {
      return { type: 'unexpected', message: `${watcher} saw ${key} = ${value}, which nobody wrote`, events: [event] }
    })
}

/** `reordered`: the revisions that a watcher sees do not rise. */
function reorderings(changes: readonly Change[]): Anomaly[] {
  return changes.slice(1).flatMap(({ watcher, revision, event }, i) => {
    const before = changes[i]!
    if (revision > before.revision) return []
    const message = `${watcher} saw revision ${revision} after ${before.revision}`
    return [{ type: 'reordered', message, events: [before.event, event] }]
  })
}

/** `stale`: a watcher has passed the final value of a key, and its last value is another one. */
function staleWatcher(drain: OperationRecord, byWatcher: ReadonlyMap<unknown, readonly Change[]>): Anomaly[] {
  const { watcher, revision, entries = [] } = fields(drain.end?.value ?? null)
  if (watcher === undefined) return []
  const passed = (byWatcher.get(watcher) ?? []).filter((change) => change.revision < Number(revision))
  const lasts = new Map(passed.map((change) => [change.key, change]))
  return (entries as Entry[]).flatMap(({ key, value, revision }) => {
    const last = lasts.get(key)
    if (value === null ? (last?.value ?? null) === null : last?.revision === revision) return []
    const message = `${watcher} ends with ${key} = ${last?.value ?? null}, and the final value is ${value}`
    return [{ type: 'stale', message, events: [...(last ? [last.event] : []), drain.end!.index] }]
  })
}

/** `interrupted`: a watcher has failed. It must outlast any outage, and the store keeps deletions for a day. */
function interruptions(history: readonly Event[]): Anomaly[] {
  return history
    .filter(({ f }) => f === 'failed')
    .map(({ process, value, index }) => {
      return { type: 'interrupted', message: `${process} failed with ${fields(value).error}`, events: [index] }
    })
}
