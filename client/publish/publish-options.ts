/** What a program may say about a message that it publishes, and what of that the cluster reads. */
import { MeshError } from '../../wire/errors.ts'
import { defaults, limits } from '../../wire/limits.ts'
import type { MessageAttributes } from '../../wire/message/attributes.ts'
import { checkText } from '../../wire/model/name-checks.ts'
import { delay, flag, positive, time, wholeNumber } from '../base/options.ts'

/** The options that belong to the message. Each call that publishes has them. */
export interface MessageOptions {
  /** Values of any kind that a body can have. */
  // biome-ignore lint/suspicious/noExplicitAny: the same type as in messages
  readonly headers?: Readonly<Record<string, any>>
  /**
   * The MIME type of a body that is bytes. Consumers get the value if it is JSON (`application/json`), text (`text/plain`)
   * or MessagePack (`application/msgpack`), and the bytes if it is another type.
   */
  readonly contentType?: string
  readonly correlationId?: string
  readonly replyTo?: string
  /**
   * Each queue hands out the messages with the same key one after the other, in order, and those with other keys beside
   * them. A text of up to 255 bytes.
   */
  readonly key?: string
  /** Each queue hands out messages with a higher priority first. From 0 to 255; default 4. */
  readonly priority?: number
  /** The message comes to its queues only after this time, up to a year. Milliseconds. */
  readonly delayMs?: number
  /**
   * The message comes to its queues at this time, up to a year ahead: a date, or milliseconds since 1970. The clocks of
   * the cluster's nodes count. A time in the past means now.
   */
  readonly deliverAt?: Date | number
  /**
   * A message that has been in a queue for this long becomes a dead letter there, unless the queue has a shorter `ttlMs`.
   * Milliseconds, up to a year.
   */
  readonly ttlMs?: number
  /**
   * True: if no queue is bound to the topic, the call fails as Unroutable. Otherwise such a message is confirmed, and
   * nobody gets it. Default: what the client was connected with, else false.
   */
  readonly requireQueue?: boolean
  /**
   * Your own id for the message, up to 255 bytes. If a message with this id has gone to the same topic or queue within
   * `dedupMs`, this one is not stored. The call then resolves with the id of the first one, and `duplicate` is true.
   */
  readonly dedupId?: string
  /** How long the cluster remembers `dedupId`, up to seven days. Milliseconds. Default five minutes. */
  readonly dedupMs?: number
}

export interface PublishOptions extends MessageOptions {
  /** Ends the waiting. A message that was already sent may still be stored (outcome `unknown`). */
  readonly signal?: AbortSignal
  /** Instead of the client's `publishTimeoutMs`. */
  readonly timeoutMs?: number
}

export const MESSAGE_OPTIONS: readonly (keyof MessageOptions)[] = [
  'headers',
  'contentType',
  'correlationId',
  'replyTo',
  'key',
  'priority',
  'delayMs',
  'deliverAt',
  'ttlMs',
  'requireQueue',
  'dedupId',
  'dedupMs',
]

export const PUBLISH_OPTIONS: readonly (keyof PublishOptions)[] = [...MESSAGE_OPTIONS, 'signal', 'timeoutMs']

/**
 * Returns undefined if the message has no attributes, as most messages. `requiresQueue` applies if the options do not say
 * it. Throws MeshError Validation.
 */
export function attributesOf(
  options: MessageOptions | undefined,
  requiresQueue: boolean,
): MessageAttributes | undefined {
  if (options === undefined) return requiresQueue ? queueRequired : undefined
  const { key, priority, delayMs, deliverAt, ttlMs, requireQueue, dedupId, dedupMs } = options
  if (delayMs !== undefined && deliverAt !== undefined) {
    throw new MeshError('Validation', 'a message has delayMs or deliverAt, not both')
  }
  if (dedupMs !== undefined && dedupId === undefined) throw new MeshError('Validation', 'dedupMs needs a dedupId')
  const needsQueue = flag('requireQueue', requireQueue, requiresQueue)
  const pauseMs = delayMs === undefined ? 0 : delay('delayMs', delayMs, limits.ageMsMax)
  const isOrdered = key !== undefined || priority !== undefined
  const isTimed = pauseMs > 0 || deliverAt !== undefined || ttlMs !== undefined
  if (!isOrdered && !isTimed && dedupId === undefined) return needsQueue ? queueRequired : undefined
  return {
    key: key === undefined ? undefined : checkText('key', key),
    priority: priority === undefined ? undefined : wholeNumber('priority', priority, 0, limits.priorityMax),
    delayMs: pauseMs === 0 ? undefined : pauseMs,
    deliverAtMs: deliverAt === undefined ? undefined : time('deliverAt', deliverAt),
    ttlMs: ttlMs === undefined ? undefined : delay('ttlMs', positive('ttlMs', ttlMs, 0), limits.ageMsMax),
    requireQueue: needsQueue ? 1 : undefined,
    dedupId: dedupId === undefined ? undefined : checkText('dedupId', dedupId),
    dedupMs: dedupId === undefined ? undefined : rememberedMs(dedupMs),
  }
}

function rememberedMs(dedupMs: number | undefined): number {
  return delay('dedupMs', positive('dedupMs', dedupMs, defaults.dedupMs), limits.dedupMsMax)
}

const queueRequired: MessageAttributes = { requireQueue: 1 }
