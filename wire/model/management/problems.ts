/** The answer to the query `problems`: what needs an operator's attention now. */
import { counted } from '../../counted.ts'
import type { BullmqQueue } from './bullmq.ts'
import type { GroupSummary } from './groups.ts'
import type { MemoryShare } from './memory.ts'
import type { TopicWithoutResponder } from './services.ts'

/** By default, a queue or group is stalled after this long with a backlog and no progress. */
export const STALLED_MS = 60_000
/** The end of the warning about failing schedules. It tells this warning apart from warnings about the node itself. */
export const SCHEDULES_WARNING = 'of the schedules cannot run as they should: see meshmq schedule ls'

/** The problems of one kind. */
export interface ProblemList<Row> {
  /** The number of all problems of this kind, including those that `rows` omits. */
  readonly total: number
  /** The largest problems of this kind, in descending order. */
  readonly rows: readonly Row[]
}

/** A queue that has ready messages, and whose consumers acknowledge none. */
export interface StalledQueue {
  /** The name of the queue. */
  readonly queue: string
  /** The number of ready messages. */
  readonly ready: number
  /** The number of messages in flight. */
  readonly inFlight: number
  /** The number of consumers. */
  readonly consumers: number
  /** Whether the queue is paused. */
  readonly paused: boolean
  /** For how long the node has seen a backlog and no progress, milliseconds. */
  readonly stalledMs: number
}

/** A queue, or a group of the SDK, in which many deliveries of the last minute ended without an acknowledgement. */
export interface FailingQueue {
  /** The name of the queue. */
  readonly queue: string
  /** The number of deliveries that ended without an acknowledgement. */
  readonly failed: number
  /** The number of deliveries that have ended, successfully or not, since about the time of the first failure. */
  readonly deliveries: number
}

/** A queue whose dead letters wait in a dead-letter queue. */
export interface QueueWithDeadLetters {
  /** The queue in which the messages have failed. */
  readonly queue: string
  /** The queue that holds the dead letters. */
  readonly deadLetterQueue: string
  /** The number of dead letters that wait. */
  readonly messages: number
}

/** A limit of which at least 80 % is used. */
export interface NearLimit {
  /** What the limit applies to. */
  readonly scope: 'cluster' | 'user' | 'queue' | 'stream'
  /** The name of the user, queue or stream. Empty for the cluster. */
  readonly subject: string
  /** The name of the limit, quota or setting. */
  readonly name: string
  /** How much of the limit is in use. */
  readonly used: number
  /** The value of the limit. */
  readonly limit: number
}

/** A schedule that cannot run as it should. */
export interface FailingSchedule {
  /** The name of the schedule. */
  readonly schedule: string
  /** Why the schedule cannot run. */
  readonly message: string
}

/** A Redis script or transaction that has repeatedly exceeded its limits on work or memory in the last five minutes. */
export interface FailingScript {
  /** The user who runs it. Empty for a client that is not logged in as a user. */
  readonly user: string
  /** The SHA-1 of the script. Without a script, it is `MULTI` or the name of the command. */
  readonly script: string
  /** The beginning of its first key, at its last failure. Empty if it declares no key. */
  readonly key: string
  /** How often it has failed. */
  readonly failures: number
  /** The limit that it has exceeded, and the remedy. */
  readonly message: string
}

/** Says in a sentence what fails, and what to do about it. */
export function failingScriptText({ user, script, key, failures, message }: FailingScript): string {
  const details = `${user && ` of the user '${user}'`}${key && ` on the key '${key}'`}`
  return `the Redis script ${script}${details} has failed ${counted(failures, 'time')}: ${message}`
}

/** The result of `admin.problems`. */
export interface Problems {
  /** Groups with a backlog and no progress, by the size of the backlog. */
  readonly stalledGroups: ProblemList<GroupSummary>
  /** Queues that have a backlog and make no progress, sorted by the size of the backlog. Groups are not included. */
  readonly stalledQueues: ProblemList<StalledQueue>
  /** Queues with many failed deliveries, sorted by the number of failures. */
  readonly failingQueues: ProblemList<FailingQueue>
  /** Queues whose dead letters wait, sorted by the number of dead letters. */
  readonly deadLetters: ProblemList<QueueWithDeadLetters>
  /** BullMQ's queues with a backlog and no progress, by the size of the backlog. */
  readonly stalledBullmqQueues: ProblemList<BullmqQueue>
  /** BullMQ's queues with jobs that have failed in the last hour, by their number. */
  readonly failingBullmqQueues: ProblemList<BullmqQueue>
  /** Limits that are nearly reached, sorted by the share that is used. */
  readonly limits: ProblemList<NearLimit>
  /** Schedules that cannot run, in the order of their creation. */
  readonly schedules: ProblemList<FailingSchedule>
  /** Redis scripts that keep failing at a limit, by the number of failures. */
  readonly scripts: ProblemList<FailingScript>
  /** Topics that are requested and have no responder, by the number of requests. Absent at a node of the previous release. */
  readonly topicsWithoutResponder?: ProblemList<TopicWithoutResponder>
  /** During a memory alarm: the users, by their share of the memory. Absent otherwise. */
  readonly memory?: ProblemList<MemoryShare>
  /** For how long the node has watched the progress of queues and groups, milliseconds. No `stalledMs` exceeds it. */
  readonly watchedMs: number
}
