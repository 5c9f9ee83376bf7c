/**
 * A scheduler gets a credit for each due job that it removes (due-jobs.ts). The push of that job may then exceed quotas,
 * length limits and the memory alarm. A credit names its job, so that producers with the same user cannot spend it.
 *
 * Jobs without a readable id, such as encrypted ones, share a credit that any push to their queue may spend.
 */
import type { Operation, RedisTransaction } from '../../../../wire/redis/operations.ts'
import { bytesOfLatin1 } from '../../../redis-keyspace/base/bytes.ts'
import { validNameOf } from '../../../redis-keyspace/base/names.ts'
import { findCommand, keyspaceCommands } from '../../../redis-keyspace/table.ts'
import { detached } from '../../../redis-keyspace/values/collection.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { State } from '../../state/state.ts'
import type { WriteScope } from '../commands/keys.ts'
import { type DueJobs, JOB_OVERHEAD_BYTES } from './due-jobs.ts'
import { isCompressed } from './inflate.ts'
import { jobIdOf } from './job-ids.ts'
import { QUEUE_KEY } from './keys.ts'
import { frameworksOf, type PushCredit } from './state.ts'

/** Middleware may enlarge a job before it is pushed. Each job may grow by this much, and all jobs of a script together. */
const JOB_MARGIN_BYTES = 16 * 1024
const SCRIPT_MARGIN_BYTES = 2 * 1024 * 1024
/** The most unspent credit that is added to a new one with the same key. */
const CARRIED_BYTES_MAX = 16 * 1024 * 1024
/** A script's further jobs use the shared credit, which bounds its work. */
const IDENTIFIED_JOBS_MAX = 50_000
/** A compressed job counts as this many. Each full KiB of a job counts as one more. */
const COMPRESSED_JOB_WEIGHT = 5
/** Beyond this number, the oldest credits are dropped. */
const CREDITS_MAX = 2 * IDENTIFIED_JOBS_MAX
const CREDIT_TTL_MS = 15 * 60_000
const EXPIRED_PER_PIPELINE_MAX = 1000
/** What identifying a job costs of `ROUTING_PER_ENTRY_MAX`. */
const JOB_ROUTING_COST = 16
/** In a queue with priorities, huey puts a timestamp before each task. */
const PRIORITY_PREFIX_BYTES = 8

const LPUSH = keyspaceCommands.get('LPUSH')
const ZADD = keyspaceCommands.get('ZADD')

/** The push of one job, and the credit that covers it. */
export interface JobPush {
  readonly key: string
  readonly credit: PushCredit
  readonly isShared: boolean
  readonly bytes: number
}

const jobKey = (user: string, jobId = ''): string => `${user}\njob ${jobId}`
const sharedKey = (user: string, queue: string): string => `${user}\nqueue ${queue}`

export function grantCredits(context: ApplyContext, user: string, { schedule, count, bytes, queue }: DueJobs): void {
  const { state } = context
  const margin = Math.min(JOB_MARGIN_BYTES, Math.floor(SCRIPT_MARGIN_BYTES / count))
  let [sharedJobs, sharedBytes, totalWeight] = [count, bytes, 0]
  for (const { name: job } of schedule.slice(0, Math.min(count, IDENTIFIED_JOBS_MAX))) {
    const weight = (isCompressed(job) ? COMPRESSED_JOB_WEIGHT : 1) + Math.floor(job.length / 1024)
    totalWeight += weight
    if (totalWeight > IDENTIFIED_JOBS_MAX) break
    context.routing -= weight * JOB_ROUTING_COST
    const jobId = jobIdOf(queue ?? '', job)
    if (jobId === undefined) continue
    addCredit(state, jobKey(user, detached(jobId)), 1, job.length + JOB_OVERHEAD_BYTES, margin)
    sharedJobs--
    sharedBytes -= job.length + JOB_OVERHEAD_BYTES
  }
  if (sharedJobs > 0 && queue !== undefined)
    addCredit(state, sharedKey(user, queue), sharedJobs, sharedBytes, sharedJobs * margin)
  dropOldCredits(state)
}

function addCredit(state: State, key: string, jobs: number, bytes: number, margin: number): void {
  const { pushCredits } = frameworksOf(state)
  // Another scheduler may still be pushing on the old credit.
  const old = pushCredits.get(key) ?? { jobs: 0, bytes: 0, margin: 0 }
  pushCredits.delete(key)
  pushCredits.set(key, {
    jobs: old.jobs + jobs,
    bytes: Math.max(old.bytes, Math.max(Math.min(old.bytes, CARRIED_BYTES_MAX), 0) + bytes),
    margin: Math.max(old.margin, margin),
    untilMs: state.timeMs + CREDIT_TTL_MS,
  })
}

export function dropOldCredits(state: State): void {
  const { pushCredits } = frameworksOf(state)
  if (pushCredits.size === 0) return
  let expired = 0
  for (const [key, { untilMs }] of pushCredits) {
    if (pushCredits.size <= CREDITS_MAX && (untilMs > state.timeMs || ++expired > EXPIRED_PER_PIPELINE_MAX)) return
    pushCredits.delete(key)
  }
}

/** Returns the push if the operations push one job to a queue, and the user has credit for it. */
export function pushOnCredit(
  { state, session, frame, message }: WriteScope,
  operations: readonly Operation[],
): JobPush | undefined {
  if (frameworksOf(state).pushCredits.size === 0 || operations.length !== 1) return undefined
  const push = operations[0]!
  if (push.type !== 'push' || push.count !== 1 || !QUEUE_KEY.test(push.name)) return undefined
  const jobId = typeof push.jobId === 'string' ? push.jobId : undefined
  return findCredit(state, session.user, push.name, jobId, frame.size(message))
}

/** Like `pushOnCredit`, for a queue in memory. Sidekiq may register the queue earlier in the same transaction. */
export function residentPushOnCredit(state: State, user: string, { commands }: RedisTransaction): JobPush | undefined {
  if (frameworksOf(state).pushCredits.size === 0 || commands === undefined) return undefined
  const { database, args } = commands.at(-1)!
  const command = findCommand(args[0]!, state.machineVersion)
  const isPush = (command === LPUSH && args.length === 3) || (command === ZADD && args.length === 4)
  const queue = isPush ? validNameOf(bytesOfLatin1(args[1]!), database) : undefined
  if (queue === undefined || !QUEUE_KEY.test(queue)) return undefined
  const job = args.at(-1)!.slice(command === ZADD ? PRIORITY_PREFIX_BYTES : 0)
  return findCredit(state, user, queue, jobIdOf(queue, job), job.length)
}

function findCredit(
  state: State,
  user: string,
  queue: string,
  jobId: string | undefined,
  bytes: number,
): JobPush | undefined {
  for (const isShared of [false, true]) {
    const key = isShared ? sharedKey(user, queue) : jobKey(user, jobId)
    const credit = frameworksOf(state).pushCredits.get(key)
    if (credit !== undefined && bytes <= credit.bytes + credit.margin) return { key, credit, isShared, bytes }
  }
  return undefined
}

/** Whether a push to a queue in memory needs about the memory that its job had in the schedule. */
export function fitsFreedMemory({ credit }: JobPush, heapBytes: number): boolean {
  return heapBytes <= credit.bytes + JOB_OVERHEAD_BYTES
}

export function spendCredit(state: State, { key, isShared, bytes }: JobPush): void {
  const { pushCredits } = frameworksOf(state)
  const credit = pushCredits.get(key)
  if (credit === undefined) return
  // A push on a shared credit may be a producer's, so only its size counts. The fixed part limits tiny messages.
  const rest = {
    ...credit,
    jobs: credit.jobs - Number(!isShared),
    bytes: credit.bytes - bytes - JOB_OVERHEAD_BYTES / 2,
  }
  if (rest.jobs > 0 && rest.bytes + rest.margin > 0) pushCredits.set(key, rest)
  else pushCredits.delete(key)
}
