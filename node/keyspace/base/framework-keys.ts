/**
 * Recognizes the keys of job frameworks that get special treatment at a limit (ADR 64). Only the name tells them from an
 * application's keys, because workers share their user, and often their connections, with producers. Each name may have
 * a prefix. The patterns belong to the machine version.
 */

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

/** Collections to which a worker adds a job that it has popped, or the job's result. */
export const RECORD_KEY = anyOf(
  /celery-taskset-meta-[^.]{1,255}\.j$/, // Celery's chords
  /(?:^|[.:])(?:retry|dead)$/, // Sidekiq
  /\bhuey\.(?:results|schedule)\./,
)

/** The hashes that describe RQ's processes, with any `RQ_KEY_PREFIX`. */
export const RQ_PROCESS_KEY = /:(?:worker|scheduler):/

/** Sorted sets from which a script of Sidekiq or huey removes the due jobs, before the client enqueues them. */
export const SCHEDULE_KEY = /(?:^|[.:])(?:retry|schedule)$|\bhuey\.schedule\./

/** The queue of huey, which is a sorted set if tasks have priorities. */
export const HUEY_QUEUE_KEY = /\bhuey\.redis\./

export function hueyQueueOf(schedule: string): string | undefined {
  return schedule.includes('huey.schedule.') ? schedule.replace('huey.schedule.', 'huey.redis.') : undefined
}
