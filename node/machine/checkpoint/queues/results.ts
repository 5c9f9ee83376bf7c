/**
 * The job results of queues in a checkpoint, the oldest first, and what handlers have reported on unacked deliveries.
 * These objects never change, so a snapshot copies only the lists. A reported value has one of three forms:
 *
 *     0                                      no value
 *     1 + index in `omissions`               the reason why the value was not stored
 *     IN_LOG | log index | position | bytes  where the value is in the log
 */
import { finalStates, omissions } from '../../../../wire/model/job.ts'
import type { IndexSet } from '../../base/index-set.ts'
import type { Rules } from '../../base/rules.ts'
import { addResult } from '../../delivery/results.ts'
import type { LiveMessages } from '../../entry/live-messages.ts'
import type { JobResult, LogPosition, ReportedValue, RunningJob } from '../../state/results.ts'
import { consumerById, queueById } from '../columns.ts'
import type { ChunkReader } from '../format/chunk-reader.ts'
import type { ChunkWriter } from '../format/chunk-writer.ts'
import { CheckpointFormatError, ensure, present } from '../format/errors.ts'
import { ListRows, TABLE_WORK } from '../rows.ts'
import { map } from '../snapshot-steps.ts'
import type { Sections } from '../table.ts'
import { readFailedChild, writeFailedChild } from './message-columns.ts'

/** The tag that says that a job's reported value is in the log. The lower tags say why there is no value. */
const IN_LOG = 16

export const resultSections = {
  runningJobs: {
    snapshot: ({ consumers, references }) =>
      map(consumers, ({ id, jobs }) => {
        if (jobs === undefined) return undefined
        const sorted = [...jobs].sort(([a], [b]) => a - b)
        return new ListRows(
          [id],
          sorted.length,
          (row) => sorted[row]!,
          (out, job) => writeJob(out, job, references),
        )
      }),
    restore(from, rows, into) {
      const consumer = consumerById.read(from, into)
      consumer.jobs ??= new Map()
      for (let row = 0; row < rows; row++) {
        const [delivery, session, sequence] = [from.integer(), from.integer(), from.integer()]
        const [progress, value, error] = [0, 1, 2].map(() => readValue(from, into.references))
        consumer.jobs.set(delivery, { session, sequence, progress, value, error })
      }
    },
  },
  results: {
    *snapshot({ state: { rules }, queues, references }) {
      const write = (out: ChunkWriter, result: JobResult) => writeResult(out, result, references, rules)
      for (const { id, results } of queues) {
        const list: JobResult[] = []
        for (const result of results?.newestFirst() ?? []) {
          list.push(result)
          yield undefined
        }
        yield results && new ListRows([id, results.timer.atMs], list.length, () => list.pop()!, write)
      }
    },
    restore(from, rows, into) {
      const [queue, timerMs] = [queueById.read(from, into), from.number()]
      for (let row = 0; row < rows; row++) {
        const result = readResult(from, into.references, into.state.rules)
        ensure(queue.results?.get(result) === undefined, 'a result is there twice')
        addResult(into.state, queue, result)
      }
      if (queue.results !== undefined) into.state.timers.set(queue.results.timer, timerMs)
    },
  },
} satisfies Sections

function writeJob(out: ChunkWriter, [delivery, job]: readonly [number, RunningJob], references: LiveMessages): void {
  for (const number of [delivery, job.session, job.sequence]) out.number(number)
  for (const value of [job.progress, job.value, job.error]) writeValue(out, value, references)
  out.count(2 * TABLE_WORK)
}

function writeResult(out: ChunkWriter, result: JobResult, references: LiveMessages, rules: Rules): void {
  const { session, sequence, state, attempt, timeMs, wallMs, value, message } = result
  for (const number of [session, sequence, finalStates.indexOf(state), attempt, timeMs, wallMs]) out.number(number)
  writeValue(out, value, references)
  if (message !== undefined) for (const number of [message.index, message.position]) out.number(number)
  if (result.child !== undefined) writeFailedChild(out, result.child)
  if (hasError(result, rules)) writeError(out, result.error, references)
  out.count(2 * TABLE_WORK)
}

function readResult(from: ChunkReader, references: IndexSet, rules: Rules): JobResult {
  const [session, sequence, state] = [from.integer(), from.integer(), present(finalStates[from.integer()], 'job state')]
  const [attempt, timeMs, wallMs, value] = [from.integer(), from.number(), from.number(), readValue(from, references)]
  const message = state === 'completed' ? undefined : { index: from.integer(), position: from.integer() }
  // Zero attempts mean a flow's parent that never ran because a child failed. The details of that child follow.
  const cause = attempt === 0 && { child: readFailedChild(from) }
  const error = hasError({ state, attempt }, rules) ? readError(from, references) : undefined
  return { session, sequence, state, attempt, timeMs, wallMs, value, message, ...cause, ...(error && { error }) }
}

/** Whether the stored form of the result ends with the position of an error. */
function hasError({ state, attempt }: Pick<JobResult, 'state' | 'attempt'>, rules: Rules): boolean {
  return attempt === 0 ? rules.resumesFlows : state === 'failed' && rules.deadLettersSupersededJobs
}

/** Writes the log index and the position of an error, or 0 if there is none. */
export function writeError(out: ChunkWriter, error: LogPosition | undefined, references: LiveMessages): void {
  out.number(error?.index ?? 0)
  if (error === undefined) return
  out.number(error.position)
  references.add(error.index, error.position)
}

export function readError(from: ChunkReader, references: IndexSet): LogPosition | undefined {
  const index = from.integer()
  if (index === 0) return undefined
  references.add(index)
  return { index, position: from.uint32() }
}

export function writeValue(out: ChunkWriter, value: ReportedValue | undefined, references: LiveMessages): void {
  if (typeof value !== 'object') return out.number(value === undefined ? 0 : omissions.indexOf(value) + 1)
  for (const number of [IN_LOG, value.index, value.position, value.bytes]) out.number(number)
  references.add(value.index, value.position)
}

export function readValue(from: ChunkReader, references: IndexSet): ReportedValue | undefined {
  const kind = from.integer()
  if (kind <= omissions.length) return omissions[kind - 1]
  if (kind !== IN_LOG) throw new CheckpointFormatError('the value of a job is of no known kind')
  const value = { index: from.integer(), position: from.uint32(), bytes: from.uint32() }
  references.add(value.index)
  return value
}
