/** The answer to the query `bullmqQueues`. wire/frameworks/bullmq.ts reads it from Redis's keys. */

/** The numbers of a BullMQ queue's jobs, by the states that BullMQ's `getJobCounts` reports. */
export interface BullmqCounts {
  /** Jobs without a priority that wait for a worker, also while the queue is paused. */
  readonly waiting: number
  /** Jobs with a priority that wait for a worker. */
  readonly prioritized: number
  /** Jobs that a worker has taken. */
  readonly active: number
  /** Jobs that wait for their time, or for a retry. */
  readonly delayed: number
  /** Parents in a flow that wait for their children. */
  readonly 'waiting-children': number
  /** Completed jobs that have not been removed. */
  readonly completed: number
  /** Jobs that have failed their last attempt, and have not been removed. */
  readonly failed: number
}

/** A reason for which jobs of a BullMQ queue have failed. */
export interface BullmqFailure {
  /** The start of the error's message. */
  readonly reason: string
  /** How many of the queue's 20 newest failed jobs have this reason. */
  readonly jobs: number
  /** The name of the Redis key of the newest such job, for `admin.redisKey`. Absent if it is very long. */
  readonly key?: string
}

/** A queue of BullMQ. It consists of Redis keys, so the calls for meshmq's own queues do not apply to it. */
export interface BullmqQueue {
  /** BullMQ's prefix and the queue's name, such as `bull:emails`, or `db3.bull:emails` in database 3. */
  readonly queue: string
  /** The numbers of its jobs. */
  readonly counts: BullmqCounts
  /** Whether the queue is paused. */
  readonly paused: boolean
  /** How many of the delayed jobs are due. Only a worker makes them waiting. */
  readonly overdue: number
  /** How many of the failed jobs have failed in the last hour. */
  readonly recentlyFailed: number
  /** For how long jobs have waited while none began or ended, milliseconds. Absent if no job waits. */
  readonly stalledMs?: number
  /** The three most frequent reasons of the newest failed jobs, as far as the user may read these jobs. */
  readonly failures?: readonly BullmqFailure[]
}

/** The result of `admin.bullmqQueues`. */
export interface BullmqQueuePage {
  /** The number of matching queues on all pages. */
  readonly total: number
  /** The queues of this page, sorted by name. */
  readonly queues: readonly BullmqQueue[]
}

/** The answer to the query `bullmqFailedJobs`: the newest first, as far as the user may read them. */
export interface BullmqFailedJobs {
  readonly total: number
  readonly jobs: readonly {
    /** The name of the job's Redis key. */
    readonly key: string
    /** The id that BullMQ's `getJob` takes. */
    readonly id: string
    readonly name: string
    readonly reason: string
    /** Absent if the job's key lacks the field. */
    readonly attempts?: number
    readonly failedMs?: number
  }[]
}
