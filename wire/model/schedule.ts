/** Schedules: messages that the cluster publishes at the times of a rule. They exist since machine version 5. */
import { limits } from '../limits.ts'
import { queueNameProblem, topicProblem } from './names.ts'

export const missedPolicies = ['last', 'all', 'none'] as const
/**
 * What happens to the runs that fell due while the cluster could not publish them: only the `last` one is published,
 * `all` of them (the latest 1,000), or `none`.
 */
export type MissedPolicy = (typeof missedPolicies)[number]

/** When a schedule runs. Exactly one of `cron` and `everyMs` is set. */
export interface ScheduleRule {
  /** A cron expression of five fields, or six with seconds first, or a nickname such as `@daily`. */
  readonly cron?: string
  /** The IANA time zone of `cron`. Default `UTC`. */
  readonly timeZone?: string
  /** The interval, milliseconds. The first run is one interval after the rule was set. */
  readonly everyMs?: number
}

/** A schedule as a client sets it, and as exported definitions list it. Exactly one of `topic` and `queue` is set. */
export interface ScheduleDefinition extends ScheduleRule {
  /** The schedule's id, which has the form of a queue name. It is also the ordering key of the schedule's messages. */
  readonly schedule: string
  /** The topic that the schedule's messages are published to. */
  readonly topic?: string
  /** The queue that the schedule's messages are sent to. */
  readonly queue?: string
  /** The encoded message (wire/message/message.ts) in base64, from `toBase64`. */
  readonly message: string
  /** Which runs are published late if they were missed: the `last` one (default), `all` or `none`. */
  readonly missed?: MissedPolicy
  /** The priority of the schedule's messages. */
  readonly priority?: number
  /** The time to live of the schedule's messages, milliseconds. */
  readonly ttlMs?: number
  /**
   * The user with whose permissions the messages are published. If empty, the schedule has no owner and may publish
   * anywhere. Default: the user who sets the schedule. Only an admin may name another one.
   */
  readonly owner?: string
  /** `true` pauses the schedule, and `false` ends a pause. Without it, a pause stays, unless an import prunes it. */
  readonly paused?: boolean
}

/**
 * The reasons why a schedule does not publish as it should:
 *
 * - `forbidden`: the owner may not publish to the destination, so runs are skipped.
 * - `unroutable`: no queue or stream gets the messages, so runs are skipped.
 * - `skipped`: the last run was skipped for one of these two reasons, which no longer holds.
 * - `orphaned`: the owner was removed. The schedule is paused until somebody resumes it, and so takes it over.
 * - `full`: a queue is full. The run stays due, and is tried once a second.
 * - `never`: the rule has no further due time.
 * - `clock`: the clock was set back, behind a due time that has had its run. No run is due before then.
 * - `unreadable`: the node cannot read the rule, for example since it does not know the time zone.
 * - `late`: a run is overdue for another reason, such as a full disk.
 */
export type ScheduleProblemKind =
  'forbidden' | 'unroutable' | 'skipped' | 'orphaned' | 'full' | 'never' | 'clock' | 'unreadable' | 'late'

export interface ScheduleProblem {
  readonly kind: ScheduleProblemKind
  readonly message: string
}

/** A schedule with its state, as the query `schedules` lists it. All times are by the wall clock, milliseconds. */
export interface ScheduleInfo extends Omit<ScheduleDefinition, 'message'> {
  /** The encoded message in base64. Only in the answer for a single schedule, and only for its owner or an admin. */
  readonly message?: string
  readonly missed: MissedPolicy
  readonly owner: string
  /** The next due time. Absent if there is none. */
  readonly nextMs?: number
  /** The due time of the last run, and when it happened. Absent before the first run. */
  readonly last?: { readonly scheduledForMs: number; readonly atMs: number }
  /** The number of runs so far. The message id of run n consists of the schedule's `session` and the sequence n. */
  readonly runs: number
  readonly session: number
  /** The number of runs whose message reached no queue or stream. */
  readonly skipped: number
  /** Present while the schedule is paused, or has lost its owner. */
  readonly paused?: true
  readonly problem?: ScheduleProblem
}

/** The result of `schedules`: a page of schedules in the order of their ids. */
export interface SchedulePage {
  readonly schedules: readonly ScheduleInfo[]
  /** The cursor to pass as `after` for the next page. Absent on the last page. */
  readonly next?: string
}

const BASE64 = /^[A-Za-z0-9+/]+={0,2}$/
/** The form of the strings in a schedule's rule: 1 to 255 printable ASCII characters. */
const RULE_TEXT = /^[ -~]{1,255}$/

export function toBase64(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return btoa(text)
}

export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
}

/** Returns the decoded size of a valid base64 string, in bytes. */
export function base64Bytes(text: string): number {
  return (3 * text.length) / 4 - (text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0)
}

type Unchecked<T> = { readonly [Field in keyof T]?: unknown }

export function scheduleIdProblem(id: unknown): string | undefined {
  if (typeof id !== 'string') return 'the schedule id is not a string'
  return queueNameProblem(id)?.replace('queue name', 'schedule id')
}

/**
 * Returns why the form of a schedule's rule is invalid, or undefined. It does not parse `cron` or look up `timeZone`; a
 * node does that in the query `nextRuns`.
 */
export function scheduleRuleProblem({ cron, timeZone, everyMs }: Unchecked<ScheduleRule>): string | undefined {
  if ((cron === undefined) === (everyMs === undefined)) return 'a schedule needs either cron or everyMs'
  if (cron === undefined) {
    if (timeZone !== undefined) return 'timeZone applies only to cron'
    return rangeProblem('everyMs', everyMs, limits.scheduleEveryMsMin, limits.ageMsMax)
  }
  const isText = (value: unknown) => typeof value === 'string' && RULE_TEXT.test(value)
  if (!isText(cron)) return 'cron is not a string of 1 to 255 ASCII characters'
  return timeZone === undefined || isText(timeZone) ? undefined : 'timeZone is not the name of a time zone'
}

/** Never throws, because the state machine calls it. */
export function scheduleDefinitionProblem(fields: Unchecked<ScheduleDefinition>): string | undefined {
  const { schedule, missed, priority, ttlMs } = fields
  const isPolicy = missed === undefined || (missedPolicies as readonly unknown[]).includes(missed)
  return (
    scheduleIdProblem(schedule) ??
    scheduleRuleProblem(fields) ??
    destinationProblem(fields) ??
    messageProblem(fields.message) ??
    (isPolicy ? undefined : `missed is not one of ${missedPolicies.join(', ')}`) ??
    rangeProblem('priority', priority, 0, limits.priorityMax) ??
    rangeProblem('ttlMs', ttlMs, 0, limits.ttlMsMax)
  )
}

function destinationProblem({ topic, queue }: Unchecked<ScheduleDefinition>): string | undefined {
  if (typeof topic === 'string' && queue === undefined) return topicProblem(topic)
  if (typeof queue === 'string' && topic === undefined) return queueNameProblem(queue)
  return 'a schedule needs either a topic or a queue'
}

function messageProblem(message: unknown): string | undefined {
  if (typeof message !== 'string') return 'the message of the schedule is not a string'
  if (base64Bytes(message) > limits.scheduleMessageBytesMax) {
    return `the message of a schedule may have at most ${limits.scheduleMessageBytesMax} bytes`
  }
  return message.length % 4 === 0 && BASE64.test(message) ? undefined : 'the message of the schedule is not base64'
}

function rangeProblem(name: string, value: unknown, min: number, max: number): string | undefined {
  const isValid = value === undefined || (Number.isInteger(value) && Number(value) >= min && Number(value) <= max)
  return isValid ? undefined : `${name} is not a whole number from ${min} to ${max}`
}
