/**
 * Checks streamed replies, cancelled requests and `requestAll`.
 *
 * - `misplaced`: a stream had a gap, a repeat, or a chunk of another stream.
 * - `truncated`: a stream ended without an error before its last chunk, or its handler's error was lost or came early.
 * - `corrupt`: a chunk, or the `data` of an error, was changed in transit.
 * - `crossed`: a call got the reply to another one.
 * - `served twice`: a call ran more than once; with `requestAll`, more than once at one responder.
 * - `denied`: a call ran although it had failed as not delivered.
 * - `crowded`: a responder ran more handlers than its `concurrency`.
 * - `leaked`: a handler was still running long after the last call.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly } from '../workload.ts'
import { countOf, eventsOf, fields, type OperationRecord } from './operations.ts'

/** The `concurrency` of each responder. */
export const HANDLERS_MAX = 2

type Problem = readonly [type: string, what: string]

export function checkCalls(
  history: readonly Event[],
  operations: readonly OperationRecord[],
): { readonly anomalies: Anomaly[]; readonly counts: Record<string, number> } {
  const runs = history.filter(({ process, f }) => typeof process === 'string' && f === 'run')
  const byId = Map.groupBy(runs, ({ value }) => fields(value).id ?? null)
  const calls = operations.filter(({ f }) => f === 'call')
  const anomalies = calls.flatMap((call) => {
    const { id = null, kind } = fields(call.invoke.value)
    const own = byId.get(id) ?? []
    const events = [...eventsOf(call), ...own.map(({ index }) => index)].sort((a, b) => a - b)
    const problems = [...runProblems(call, own), ...(kind === 'stream' ? streamProblems(call) : [])]
    return problems.map(([type, what]) => ({ type, message: `call ${id} (${kind}) ${what}`, events }))
  })
  const ends = calls.map(({ end }) => fields(end?.value ?? null))
  const counts = {
    ...countOf(operations, 'call'),
    streamsWhole: ends.filter(({ end }) => end === 'complete').length,
    cancelled: ends.filter(({ end }) => end === 'Aborted' || end === 'left').length,
    askedAll: ends.filter(({ kind, results }) => kind === 'all' && results !== undefined).length,
  }
  return { anomalies: [...anomalies, ...operations.flatMap(leaked)], counts }
}

function* runProblems({ invoke, end, type }: OperationRecord, runs: readonly Event[]): Iterable<Problem> {
  const { id, kind } = fields(invoke.value)
  const allowed = kind === 'all' ? new Set(runs.map(({ process }) => process)).size : 1
  if (runs.length > allowed) yield ['served twice', `ran ${runs.length} times at ${runs.map(({ process }) => process)}`]
  if (runs.some(({ value }) => Number(fields(value).running) > HANDLERS_MAX))
    yield ['crowded', `ran with more than ${HANDLERS_MAX} handlers at once`]
  if (type === 'fail' && runs.length > 0) yield ['denied', `failed with '${end?.error}' and ran`]
  const { results } = fields(end?.value ?? null)
  if (!Array.isArray(results)) return
  const reached = (results as readonly Json[]).map(fields).filter((result) => result.type !== 'fail')
  if (kind === 'all' && runs.length > reached.length)
    yield ['denied', `ran ${runs.length} times, but has reached only ${reached.length} responders`]
  const crossed = reached.find(({ reply = id }) => reply !== id)
  if (crossed !== undefined) yield ['crossed', `got the reply ${JSON.stringify(crossed.reply)}`]
}

function* streamProblems(call: OperationRecord): Iterable<Problem> {
  const { id, chunks, throws = false } = fields(call.invoke.value)
  const { read, end, misplaced, corrupt, data } = fields(call.end?.value ?? null)
  if (misplaced !== undefined) yield ['misplaced', `got the chunk ${JSON.stringify(misplaced)}`]
  if (corrupt === true) yield ['corrupt', 'got a chunk with another body than the responder sent']
  if (end !== 'complete' && end !== 'Remote') return
  if (read !== chunks || throws !== (end === 'Remote'))
    yield ['truncated', `ended as '${end}' after ${read} of ${chunks} chunks`]
  else if (end === 'Remote' && data !== id) yield ['corrupt', `got an error with the data ${JSON.stringify(data)}`]
}

function leaked(operation: OperationRecord): Anomaly[] {
  const { f, end, process } = operation
  const { running = 0 } = fields(end?.value ?? null)
  if (f !== 'drain' || running === 0) return []
  const message = `process ${process} still ran ${running} handlers long after the last call`
  return [{ type: 'leaked', message, events: eventsOf(operation) }]
}
