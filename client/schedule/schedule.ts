/** The arguments and results of the calls for schedules, and their conversion from and to the wire. */
import { limits } from '../../wire/limits.ts'
import type { Headers } from '../../wire/message/message.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import {
  fromBase64,
  type MissedPolicy,
  type ScheduleDefinition,
  type ScheduleInfo,
  type ScheduleProblemKind,
  scheduleDefinitionProblem,
  toBase64,
} from '../../wire/model/schedule.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import type { QueueContract } from '../message/contracts.ts'
import { encodeChecked } from '../message/encode.ts'
import type { Body } from '../message/message.ts'
import { RequestReplyMessage } from '../message/request-reply-message.ts'
import { type ValidationResult, validateOutgoing } from '../message/schema.ts'
import { type EventTopic, type Exactly, partsOf } from '../message/topic.ts'
import { attributesOf, type MessageOptions } from '../publish/publish-options.ts'
import { Queue } from '../queue/queue.ts'

/** When a schedule fires: by a cron expression, or at an interval. */
export type ScheduleRule = CronRule | IntervalRule

/** The rule of a schedule that follows the calendar. */
export interface CronRule {
  /** A cron expression of five fields, or six with seconds first, or a nickname such as `@daily`. */
  readonly cron: string
  /** The IANA time zone of the expression, such as `Europe/Berlin`. Default `UTC`. */
  readonly timeZone?: string | undefined
  /** Must be absent: a rule has either `cron` or `everyMs`. */
  readonly everyMs?: undefined
}

/** The rule of a schedule with a fixed interval. */
export interface IntervalRule {
  /** The interval in milliseconds, from 100 to a year. The first run is one interval after the rule was set. */
  readonly everyMs: number
  /** Must be absent: a rule has either `cron` or `everyMs`. */
  readonly cron?: undefined
  /** Must be absent: a time zone applies only to a cron expression. */
  readonly timeZone?: undefined
}

/** The message that a schedule publishes, up to 64 KiB. It needs either `topic` or `queue`. */
export interface ScheduleMessage<Given = unknown>
  extends Pick<MessageOptions, 'headers' | 'contentType' | 'correlationId' | 'replyTo' | 'priority' | 'ttlMs'> {
  /** The topic to publish to, as a name or a typed topic. */
  readonly topic?: string | EventTopic<Body, Given> | undefined
  /** The queue to send to, as a name, a contract or the handle of `client.queue`. */
  readonly queue?: string | Queue<Body, Given> | QueueContract<Body, Given> | undefined
  /** The body, as in `publish`. Default: undefined. */
  readonly body?: Exactly<Given> | undefined
  /**
   * Which runs are published late if the cluster could not publish them in time: only the `last` one, `all` (the latest
   * 1,000), or `none`. Default `last`.
   */
  readonly missed?: MissedPolicy | undefined
}

/** A schedule, as `client.schedules` lists it. */
export interface Schedule {
  /** The schedule's id, which is also the `key` of its messages. */
  readonly id: string
  /** The cron expression, unless the schedule has an interval. */
  readonly cron?: string
  /** The time zone of `cron`. Undefined: UTC. */
  readonly timeZone?: string
  /** The schedule's interval in milliseconds. Absent if the schedule has a cron expression. */
  readonly everyMs?: number
  /** The topic to which the schedule publishes. Absent if it sends to a queue. */
  readonly topic?: string
  /** The queue to which the schedule sends. Absent if it publishes to a topic. */
  readonly queue?: string
  /** Which runs are published late if the cluster could not publish them in time: the `last` one, `all` or `none`. */
  readonly missed: MissedPolicy
  /** The priority of the schedule's messages. */
  readonly priority?: number
  /** The time to live of the schedule's messages, in milliseconds. */
  readonly ttlMs?: number
  /** The user with whose permissions the schedule publishes. Empty if it was set without a user. */
  readonly owner: string
  /** The next due time. Undefined if there is none. */
  readonly dueAt?: Date
  /** The schedule's last run: its due time, its actual time and its message id. Undefined before the first run. */
  readonly lastRun?: { readonly scheduledFor: Date; readonly at: Date; readonly id: string }
  /** The number of runs so far, the skipped ones included. */
  readonly runs: number
  /** The number of runs whose message reached no queue or stream. */
  readonly skipped: number
  /** True after `pauseSchedule`, and after the schedule's owner was removed. It then has no `dueAt`. */
  readonly paused?: boolean
  /** Why the schedule does not publish as it should. Undefined if all is well. */
  readonly problem?: { readonly kind: ScheduleProblemKind; readonly message: string }
  /** The schedule's message. Only `client.getSchedule` returns it, and only to the schedule's owner or an admin. */
  readonly message?: {
    readonly body: Body
    readonly raw: Uint8Array
    readonly headers: Headers
    readonly contentType: string | undefined
  }
}

const MESSAGE_FIELDS: readonly (keyof ScheduleMessage)[] = [
  'topic',
  'queue',
  'body',
  'missed',
  'headers',
  'contentType',
  'correlationId',
  'replyTo',
  'priority',
  'ttlMs',
]

/** `validation` is set if the body's schema is asynchronous. Throws MeshError Validation or PayloadTooLarge. */
export function readSchedule(
  id: string,
  rule: ScheduleRule,
  message: ScheduleMessage,
): { definition: ScheduleDefinition; validation: Promise<ValidationResult> | undefined } {
  rejectUnknown('the rule of a schedule', rule, ['cron', 'timeZone', 'everyMs'])
  rejectUnknown('the message of a schedule', message, MESSAGE_FIELDS)
  const { cron, timeZone, everyMs } = rule || {}
  const { body, missed, ...given } = message || {}
  const topic = given.topic === undefined ? undefined : partsOf(given.topic)
  const queue = given.queue === undefined ? undefined : Queue.partsOf(given.queue)
  const { priority, ttlMs } = attributesOf(given, false) ?? {}
  // Do not add the caller's trace context to the message, because the schedule outlives that trace. Also, a repeated
  // call must produce the same bytes to leave the schedule unchanged.
  const bytes = encodeChecked(body, given, undefined, limits.scheduleMessageBytesMax)
  const definition = {
    schedule: id,
    message: toBase64(bytes),
    ...defined({ cron, timeZone, everyMs, topic: topic?.name, queue: queue?.name, missed, priority, ttlMs }),
  }
  rejectProblem(scheduleDefinitionProblem(definition))
  const { schema } = (topic ?? queue)!
  return { definition, validation: schema && validateOutgoing(schema, body, `the message of the schedule '${id}'`) }
}

export function scheduleOf(
  { schedule: id, nextMs, last, session, message, ...info }: ScheduleInfo,
  idPrefix: string,
): Schedule {
  const lastId = `${idPrefix}${session}-${info.runs}`
  return {
    id,
    ...info,
    ...(nextMs !== undefined && { dueAt: new Date(nextMs) }),
    ...(last && { lastRun: { scheduledFor: new Date(last.scheduledForMs), at: new Date(last.atMs), id: lastId } }),
    ...(message !== undefined && { message: contentOf(id, info.topic ?? info.queue!, message) }),
  }
}

function contentOf(id: string, topic: string, base64: string): NonNullable<Schedule['message']> {
  const { body, raw, headers, contentType } = new RequestReplyMessage({
    id,
    topic,
    wallMs: 0,
    bytes: fromBase64(base64),
  })
  return { body, raw, headers, contentType }
}
