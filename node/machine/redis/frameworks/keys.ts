/**
 * Recognizes the keys of job frameworks that get special treatment at a limit (ADR 64). Nothing else tells a worker
 * from a producer, since they often share their user and their connections. The patterns belong to the machine version.
 */

import { bytesOfLatin1, latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { bytesOfName, databaseOf, validNameOf, withoutDatabase } from '../../../redis-keyspace/base/names.ts'
import type { SortedSetValue } from '../../../redis-keyspace/values/sorted-set.ts'
import type { Value } from '../../../redis-keyspace/values/value.ts'

const PARSED_JOB_BYTES_MAX = 16 * 1024

const anyOf = (...patterns: RegExp[]): RegExp => new RegExp(patterns.map(({ source }) => source).join('|'))

/** Keys that a worker must write before it can receive or enqueue a job. */
export const REGISTRATION_KEY = anyOf(
  /_kombu\.binding|unacked_mutex$/, // Celery
  /rq}?:(?:workers?|scheduler)(?::|$)/, // RQ
  /:(?:intermediate:first_seen|scheduler-lock|clean_(?:registries|started_registry|groups))(?::|$)/, // RQ
  /\bqueues$/, // Sidekiq
)

/** Strings in which a worker stores the result of a job: those of Celery, and of huey if results expire. */
export const RESULT_KEY = /celery-task-meta-|\bhuey\.r\./

/** The results of a Celery chord, and huey's results and delayed tasks. */
const RECORD_KEY = /celery-taskset-meta-[^.]{1,255}\.j$|\bhuey\.(?:results|schedule)\./
const RQ_PROCESS_KEY = /:(?:worker|scheduler):/
const SIDEKIQ_FAILURES_KEY = /\b(?:retry|dead)$/
const SIDEKIQ_SCHEDULE_KEY = /\b(?:retry|schedule)$/

/** A list, or a sorted set if tasks have priorities. */
export const HUEY_QUEUE_KEY = /\bhuey\.redis\./
const SIDEKIQ_QUEUE_KEY = /(?<!\b(?:rq|resque)}?:)\bqueue:/
/** The queues of Sidekiq and huey. */
export const QUEUE_KEY = anyOf(SIDEKIQ_QUEUE_KEY, HUEY_QUEUE_KEY)

/** Whether Sidekiq has listed this queue in its set `queues`. `find` returns the value with a name. */
export function isSidekiqQueue(name: string, find: (name: string) => Value | undefined): boolean {
  const at = name.search(SIDEKIQ_QUEUE_KEY)
  const queues = at < 0 ? undefined : find(`${name.slice(0, at)}queues`)
  if (typeof queues !== 'object' || queues.type !== 'set') return false
  return queues.has(latin1Of(bytesOfName(name.slice(at + 'queue:'.length))))
}

/** Whether a worker writes this value to record a job that it has popped, or the job's result. */
export function isRecord(name: string, value: Value | undefined): boolean {
  if (typeof value !== 'object') return value !== undefined && RESULT_KEY.test(name)
  // RQ updates the worker's own hash whenever it changes a job's state.
  if (value.type === 'hash' && RQ_PROCESS_KEY.test(name)) return value.has('last_heartbeat')
  return RECORD_KEY.test(name) || (SIDEKIQ_FAILURES_KEY.test(name) && hasSidekiqJobs(value))
}

/** Whether Sidekiq or huey keeps jobs in this value until they are due. */
export function isSchedule(name: string, value: Value | undefined): value is SortedSetValue {
  if (typeof value !== 'object' || value.type !== 'zset') return false
  return name.includes('huey.schedule.') || (SIDEKIQ_SCHEDULE_KEY.test(name) && hasSidekiqJobs(value))
}

/** The name of the queue for the first job of a schedule. */
export function queueOfNextJob(name: string, schedule: SortedSetValue): string | undefined {
  if (name.includes('huey.schedule.')) return name.replace('huey.schedule.', 'huey.redis.')
  const job = schedule.first?.name
  const queue = job && queueFieldOf(job)
  if (typeof queue !== 'string') return undefined
  const prefix = latin1Of(bytesOfName(withoutDatabase(name))).replace(SIDEKIQ_SCHEDULE_KEY, '')
  return validNameOf(bytesOfLatin1(`${prefix}queue:${queue}`), databaseOf(name))
}

/** A large job is not parsed, which bounds the work. Sidekiq itself writes the queue before the arguments. */
function queueFieldOf(job: string): unknown {
  if (job.length > PARSED_JOB_BYTES_MAX) return job.slice(0, PARSED_JOB_BYTES_MAX).match(/"queue":"([^"]{1,255})"/)?.[1]
  try {
    return JSON.parse(job).queue
  } catch {
    return undefined
  }
}

/** Applications use the names of Sidekiq's keys too, so the content must confirm them. */
function hasSidekiqJobs(value: Value | undefined): boolean {
  return typeof value === 'object' && value.type === 'zset' && value.first?.name.includes('"jid":') === true
}
