/**
 * The results of queues in a checkpoint, the oldest first, and the reports on unacked deliveries.
 *
 *     value   0 for none | number of the omission, from 1 on | IN_LOG, log index, position, bytes
 */
import { finalStates, omissions } from '../../../wire/model/job.ts'
import type { IndexSet } from '../base/index-set.ts'
import { addResult } from '../delivery/results.ts'
import type { LiveMessages } from '../entry/live-messages.ts'
import type { JobResult, ReportedValue, RunningJob } from '../state/results.ts'
import type { Consumer, Queue, State } from '../state/state.ts'
import type { CaptureSteps, Capturing } from './capture-steps.ts'
import { CheckpointFormatError, type ChunkReader, type ChunkWriter, Section } from './format.ts'
import { type Rows, TABLE_WORK } from './rows.ts'

/** Leaves room for further omissions. */
const IN_LOG = 16

/** Rows never change, so the capture only lists them. */
export function* captureResults(
  queues: readonly Queue[],
  consumers: readonly Consumer[],
  references: LiveMessages,
  steps: CaptureSteps,
): Capturing<Rows[]> {
  const writeValue = (out: ChunkWriter, value: ReportedValue | undefined) => {
    if (typeof value !== 'object') return out.number(value === undefined ? 0 : omissions.indexOf(value) + 1)
    for (const number of [IN_LOG, value.index, value.position, value.bytes]) out.number(number)
    references.add(value.index, value.position)
  }
  const writeJob = (out: ChunkWriter, [delivery, job]: readonly [number, RunningJob]) => {
    for (const number of [delivery, job.session, job.sequence]) out.number(number)
    for (const value of [job.progress, job.value, job.error]) writeValue(out, value)
  }
  const writeResult = (
    out: ChunkWriter,
    { session, sequence, state, attempt, timeMs, wallMs, value, message }: JobResult,
  ) => {
    for (const number of [session, sequence, finalStates.indexOf(state), attempt, timeMs, wallMs]) out.number(number)
    writeValue(out, value)
    if (message !== undefined) for (const number of [message.index, message.position]) out.number(number)
  }
  const rows: Rows[] = []
  yield* steps.each(consumers, ({ id, jobs }) => {
    if (jobs === undefined) return
    const sorted = [...jobs].sort(([a], [b]) => b - a)
    rows.push(new ListedRows(Section.runningJobs, [id], sorted, writeJob))
  })
  yield* steps.each(queues, ({ id, results }) => {
    if (results === undefined) return
    rows.push(new ListedRows(Section.results, [id, results.timer.atMs], results.latest(), writeResult))
  })
  return rows
}

/** Writes the items of a list, from its end to its start. */
class ListedRows<T> implements Rows {
  readonly section: Section
  readonly #head: readonly number[]
  readonly #items: T[]
  readonly #write: (out: ChunkWriter, item: T) => void

  constructor(section: Section, head: readonly number[], items: T[], write: (out: ChunkWriter, item: T) => void) {
    this.section = section
    this.#head = head
    this.#items = items
    this.#write = write
  }

  get isDone(): boolean {
    return this.#items.length === 0
  }

  begin(out: ChunkWriter): void {
    for (const number of this.#head) out.number(number)
  }

  write(out: ChunkWriter): void {
    this.#write(out, this.#items.pop()!)
    out.count(2 * TABLE_WORK)
  }
}

/** Reads the rest of a piece whose consumer was read. */
export function restoreRunningJobs(consumer: Consumer, rows: number, from: ChunkReader, references: IndexSet): void {
  consumer.jobs ??= new Map()
  for (let row = 0; row < rows; row++) {
    const [delivery, session, sequence] = [from.integer(), from.integer(), from.integer()]
    const [progress, value, error] = [0, 1, 2].map(() => readValue(from, references))
    consumer.jobs.set(delivery, { session, sequence, progress, value, error })
  }
}

/** Reads the rest of a piece whose queue was read. */
export function restoreResults(into: State, queue: Queue, rows: number, from: ChunkReader, references: IndexSet): void {
  const timerMs = from.number()
  for (let row = 0; row < rows; row++) {
    const [session, sequence, state] = [from.integer(), from.integer(), finalStates[from.integer()]]
    if (state === undefined) throw new CheckpointFormatError('a result has no known state')
    const [attempt, timeMs, wallMs, value] = [from.integer(), from.number(), from.number(), readValue(from, references)]
    const message = state === 'completed' ? undefined : { index: from.integer(), position: from.integer() }
    const result = { session, sequence, state, attempt, timeMs, wallMs, value, message }
    if (queue.results?.get(result) !== undefined) throw new CheckpointFormatError('a result is there twice')
    addResult(into, queue, result)
  }
  if (queue.results !== undefined) into.timers.set(queue.results.timer, timerMs)
}

function readValue(from: ChunkReader, references: IndexSet): ReportedValue | undefined {
  const kind = from.integer()
  if (kind <= omissions.length) return omissions[kind - 1]
  if (kind !== IN_LOG) throw new CheckpointFormatError('the value of a job is of no known kind')
  const value = { index: from.integer(), position: from.uint32(), bytes: from.uint32() }
  references.add(value.index)
  return value
}
