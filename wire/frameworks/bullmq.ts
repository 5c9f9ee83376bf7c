/**
 * Reads the state of BullMQ's queues from their Redis keys. The work for a queue does not depend on the number of its
 * jobs. All keys of a queue begin with its prefix and its name, such as `bull:emails`.
 */
import type { BullmqCounts, BullmqFailedJobs, BullmqFailure, BullmqQueue } from '../model/management/bullmq.ts'
import { decodeName } from '../model/name-escape.ts'
import { truncate } from '../values/truncate.ts'

/** Reads keys by their names in the cluster. A key that is missing or has another type counts as empty. */
export interface KeyReader {
  lengthOf(name: string): number
  fieldOf(hash: string, field: string): string | undefined
  countBelow(sortedSet: string, score: number): number
  lowestScoreOf(sortedSet: string): number | undefined
  /** Skips the `skipped` highest members, and returns the next `count` as names of keys that begin with `prefix`. */
  highestKeysOf(sortedSet: string, count: number, prefix: string, skipped?: number): string[]
  /** A number that changes with each write to the key. */
  revisionOf(name: string): number | undefined
}

/** The field of a job with a JSON array of its stack traces, the oldest first. */
export const TRACES_FIELD = 'stacktrace'

const META = ':meta'
const NAME_CHARS_MAX = 512
const RECENT_MS = 3_600_000
const FAILED_JOBS_READ = 20
const REASONS_MAX = 3
const REASON_CHARS_MAX = 200
/** The score of a delayed job is its due time multiplied by this, plus a counter. */
const SCORES_PER_MS = 4096

/** Recognizes the hash with the settings of a queue. Other programs have keys that end in `:meta` too. */
export const metaKeys = {
  matchesName: (name: string): boolean => name.endsWith(META) && name.length <= NAME_CHARS_MAX,
  field: 'opts.maxLenEvents',
  queueOf: (name: string): string => name.slice(0, -META.length),
}

export function readQueue(keys: KeyReader, queue: string, wallMs: number): BullmqQueue {
  const length = (suffix: string) => keys.lengthOf(`${queue}:${suffix}`)
  const counts = {
    // Before version 6, BullMQ renames the list while its queue is paused.
    waiting: length('wait') + length('paused'),
    prioritized: length('prioritized'),
    active: length('active'),
    delayed: length('delayed'),
    'waiting-children': length('waiting-children'),
    completed: length('completed'),
    failed: length('failed'),
  }
  return {
    queue,
    counts,
    paused: keys.fieldOf(queue + META, 'paused') !== undefined,
    overdue: keys.countBelow(`${queue}:delayed`, wallMs * SCORES_PER_MS),
    // The score of a failed job is the time of its failure.
    recentlyFailed: counts.failed - keys.countBelow(`${queue}:failed`, wallMs - RECENT_MS),
  }
}

/** The number of jobs that a worker could begin now. */
export function backlogOf({ counts, overdue }: BullmqQueue): number {
  return counts.waiting + counts.prioritized + overdue
}

/** Changes whenever a job begins or ends, even if the queue keeps no finished jobs. */
export function progressOf(keys: KeyReader, queue: string): number | undefined {
  return keys.revisionOf(`${queue}:active`)
}

/** If the whole backlog is overdue and no job runs, returns for how long no worker has looked at the queue. Else 0. */
export function unattendedMsOf(keys: KeyReader, row: BullmqQueue, wallMs: number): number {
  if (row.overdue === 0 || row.overdue < backlogOf(row) + row.counts.active) return 0
  return Math.floor(wallMs - Math.max(0, keys.lowestScoreOf(`${row.queue}:delayed`)!) / SCORES_PER_MS)
}

export function failuresOf(keys: KeyReader, queue: string, mayRead: (name: string) => boolean): BullmqFailure[] {
  const byReason = new Map<string, BullmqFailure>()
  for (const key of keys.highestKeysOf(`${queue}:failed`, FAILED_JOBS_READ, `${queue}:`).filter(mayRead)) {
    const reason = reasonOf(keys, key)
    const known = byReason.get(reason) ?? { reason, jobs: 0, ...(key.length <= NAME_CHARS_MAX && { key }) }
    byReason.set(reason, { ...known, jobs: known.jobs + 1 })
  }
  return [...byReason.values()].sort((a, b) => b.jobs - a.jobs).slice(0, REASONS_MAX)
}

export function failedJobsOf(
  keys: KeyReader,
  queue: string,
  { offset, max }: Readonly<Record<'offset' | 'max', number>>,
  mayRead: (name: string) => boolean,
): BullmqFailedJobs {
  const failed = stateKeyOf(queue, 'failed')
  const jobs = keys
    .highestKeysOf(failed, max, `${queue}:`, offset)
    .filter(mayRead)
    .map((key) => {
      const attempts = attemptsOf((field) => keys.fieldOf(key, field))
      const failedMs = timeOfJobField('finishedOn', keys.fieldOf(key, 'finishedOn'))
      const name = truncate(keys.fieldOf(key, 'name') ?? '', REASON_CHARS_MAX)
      return {
        key,
        id: decodeName(key.slice(queue.length + 1)),
        name,
        reason: reasonOf(keys, key),
        ...(attempts >= 0 && { attempts }),
        ...(failedMs !== undefined && { failedMs }),
      }
    })
  return { total: keys.lengthOf(failed), jobs }
}

/** How many attempts a job has ended, or NaN. Before version 5, BullMQ calls the field `atm` `attemptsMade`. */
export function attemptsOf(fieldOf: (field: string) => string | undefined): number {
  return Number(fieldOf('atm') ?? fieldOf('attemptsMade'))
}

function reasonOf(keys: KeyReader, job: string): string {
  return truncate(keys.fieldOf(job, 'failedReason') || '(no reason)', REASON_CHARS_MAX)
}

/** Whether a hash with these fields is a job. */
export function isJob(fields: readonly (string | undefined)[]): boolean {
  return ['opts', 'data', 'timestamp'].every((field) => fields.includes(field))
}

/** Milliseconds since 1970, if the field of a job is one of its times. */
export function timeOfJobField(field: string | undefined, value = ''): number | undefined {
  const isTime = field === 'timestamp' || field === 'processedOn' || field === 'finishedOn'
  return isTime && /^\d{1,15}$/.test(value) ? Number(value) : undefined
}

/**
 * The stack traces of a job, the newest first, if this is the field that holds them. BullMQ stores no attempt with a
 * trace and may keep only some traces, so the attempts are named only if each has one.
 */
export function tracesOfJobField(field: string | undefined, value: string, attempts: number): string[] | undefined {
  if (field !== TRACES_FIELD) return undefined
  try {
    const traces = JSON.parse(value) as unknown[]
    const titleOf = (n: number) => (traces.length === attempts ? `Attempt ${n}` : `Trace ${n} of ${traces.length}`)
    return traces.flatMap((trace, i) => (trace ? `${titleOf(i + 1)}: ${trace}` : [])).reverse()
  } catch {
    return undefined
  }
}

/** Keeps `charsMax` characters of the newest traces, and empties the others. Undefined unless these are traces. */
export function newestTraces(json: string, charsMax: number): string | undefined {
  try {
    let left = charsMax
    const kept = (JSON.parse(json) as string[]).reverse().map((trace) => {
      const start = trace.substring(0, left)
      left -= start.length
      return start
    })
    return JSON.stringify(kept.reverse())
  } catch {
    return undefined
  }
}

/** The name of the key that lists the ids of a queue's jobs in this state. */
export function stateKeyOf(queue: string, state: keyof BullmqCounts): string {
  return `${queue}:${state === 'waiting' ? 'wait' : state}`
}

export const bullmqStates: readonly (keyof BullmqCounts)[] = [
  'waiting',
  'prioritized',
  'active',
  'delayed',
  'waiting-children',
  'completed',
  'failed',
]
