/** The options of a published message, and their conversion to the attributes that the cluster reads. */
import { MeshError } from '../../wire/errors.ts'
import { defaults, limits } from '../../wire/limits.ts'
import { DedupMode, dedupOptionOf, type MessageAttributes, queueRequired } from '../../wire/message/attributes.ts'
import { checkText } from '../../wire/model/name-checks.ts'
import { delay, flag, positive, time, wholeNumber } from '../base/option-values.ts'

/** The options of a message. `publish`, `send`, `publishBatch` and transactions all accept them. */
export interface MessageOptions {
  /** Metadata beside the body. Values can have any type that a body can have. */
  // biome-ignore lint/suspicious/noExplicitAny: the same type as in messages
  readonly headers?: Readonly<Record<string, any>> | undefined
  /**
   * The MIME type of a body that is bytes; with any other body the call fails with `Validation`. Consumers get the
   * decoded value for JSON (`application/json`), text (`text/plain`) and MessagePack (`application/msgpack`), and the
   * bytes for other types.
   */
  readonly contentType?: string | undefined
  /** Passed to consumers unchanged, for applications that relate messages to each other. */
  readonly correlationId?: string | undefined
  /** Passed to consumers unchanged, for applications that name a destination for a response. */
  readonly replyTo?: string | undefined
  /**
   * The ordering key, a string of up to 255 bytes. Each queue delivers the messages of one key in order, one at a time
   * unless its `perKey` says otherwise. Messages with different keys are handled concurrently.
   */
  readonly key?: string | undefined
  /** Each queue delivers messages with a higher priority first. From 0 to 255. Default 4. */
  readonly priority?: number | undefined
  /** The message becomes ready only after this many milliseconds, up to a year. Excludes `deliverAt`. Default 0. */
  readonly delayMs?: number | undefined
  /**
   * The message becomes ready at this time, up to a year ahead: a date, or milliseconds since 1970. The time is
   * measured by the clocks of the cluster's nodes. A time in the past means now. Excludes `delayMs`.
   */
  readonly deliverAt?: Date | number | undefined
  /**
   * The time to live in milliseconds, up to a year. A message that has been in a queue for this long becomes a dead
   * letter there. If the queue has a `ttlMs` too, the shorter one applies. Default: the queue's `ttlMs`.
   */
  readonly ttlMs?: number | undefined
  /**
   * The message becomes a dead letter after this many failures, from 1 to 10,000. It replaces the `maxAttempts` of each
   * queue, but does not exceed an operator's override. The groups of a stream ignore it. Default: the queue's.
   */
  readonly maxAttempts?: number | undefined
  /**
   * With `true` the call fails with `Unroutable` if no queue or stream is bound to the topic. With `false` such a
   * message is confirmed and discarded. Default: the client's `requireQueue`, which is `true` unless you set it.
   */
  readonly requireQueue?: boolean | undefined
  /**
   * An id of your choice that makes the publish idempotent, up to 255 bytes. If a message with this id was published to
   * the same topic or queue within `dedupMs`, this one is not stored. The call then resolves with the id of the first
   * one, and `duplicate` is true.
   */
  readonly dedupId?: string | undefined
  /**
   * The deduplication window: how long the cluster remembers `dedupId`, in milliseconds, up to seven days. Requires
   * `dedupId`. Default 300,000 (five minutes).
   */
  readonly dedupMs?: number | undefined
  /**
   * With `'ended'` the job is unique: another job with the same `dedupId` is a duplicate while this one waits, runs or
   * is retried. The id is free again once the job has completed, failed or left its queue. Only for `send` and the root
   * of a flow. Excludes `dedupMs` and `debounce`.
   */
  readonly dedupUntil?: 'ended' | undefined
  /**
   * With `true`, this job replaces an earlier debounced job that has the same `dedupId` and was not delivered yet. The
   * new job is always stored, regardless of `dedupMs`, and uses its own `delayMs` and other options. Only for `send`.
   */
  readonly debounce?: boolean | undefined
}

/** Options of `client.publish` and `queue.send`. An unknown option or an invalid value fails with `Validation`. */
export interface PublishOptions extends MessageOptions {
  /** Aborts the call with `Aborted`. A message that was already sent may still be stored (outcome `unknown`). */
  readonly signal?: AbortSignal | undefined
  /** How long to wait for the outcome, in milliseconds. Default: the client's `publishTimeoutMs`. */
  readonly timeoutMs?: number | undefined
}

/** Options of `stream.append`. The stream ignores `priority`, `ttlMs` and `maxAttempts`; bound queues apply them. */
export interface AppendOptions
  extends Omit<PublishOptions, 'delayMs' | 'deliverAt' | 'requireQueue' | 'dedupUntil' | 'debounce'> {
  /**
   * Makes the append conditional: it fails with `Conflict` unless the last message with its `key` has this offset. With
   * `null` it fails if the key has any message. The error's `offset` is that of the key's last message. Needs a stream
   * with `keys`.
   */
  readonly expectedOffset?: number | null | undefined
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
  'maxAttempts',
  'requireQueue',
  'dedupId',
  'dedupMs',
  'dedupUntil',
  'debounce',
]

export const PUBLISH_OPTIONS: readonly (keyof PublishOptions)[] = [...MESSAGE_OPTIONS, 'signal', 'timeoutMs']

export const APPEND_OPTIONS: readonly string[] = [
  ...PUBLISH_OPTIONS.filter(
    (name) => !['delayMs', 'deliverAt', 'requireQueue', 'dedupUntil', 'debounce'].includes(name),
  ),
  'expectedOffset',
]

/**
 * Converts the options of a message to its attributes. Returns undefined if it has none, which is the common case.
 * `requiresQueue` is the default of the option `requireQueue`. Throws MeshError Validation.
 */
export function attributesOf(
  options: MessageOptions | undefined,
  requiresQueue: boolean,
): MessageAttributes | undefined {
  if (options === undefined) return requiresQueue ? queueRequired : undefined
  const { key, priority, delayMs, deliverAt, ttlMs, requireQueue, dedupId, dedupMs, maxAttempts } = options
  if (delayMs !== undefined && deliverAt !== undefined) {
    throw new MeshError('Validation', 'a message has delayMs or deliverAt, not both')
  }
  if (dedupMs !== undefined && dedupId === undefined) throw new MeshError('Validation', 'dedupMs needs a dedupId')
  const dedupMode = options.dedupUntil === undefined && options.debounce === undefined ? undefined : modeOf(options)
  const needsQueue = flag('requireQueue', requireQueue, requiresQueue)
  const validDelayMs = delayMs === undefined ? 0 : delay('delayMs', delayMs, limits.ageMsMax)
  const isOrdered = key !== undefined || priority !== undefined
  const isTimed = validDelayMs > 0 || deliverAt !== undefined || ttlMs !== undefined
  if (!isOrdered && !isTimed && dedupId === undefined && maxAttempts === undefined)
    return needsQueue ? queueRequired : undefined
  return {
    key: key === undefined ? undefined : checkText('key', key),
    priority: priority === undefined ? undefined : wholeNumber('priority', priority, 0, limits.priorityMax),
    delayMs: validDelayMs === 0 ? undefined : validDelayMs,
    deliverAtMs: deliverAt === undefined ? undefined : time('deliverAt', deliverAt),
    ttlMs: ttlMs === undefined ? undefined : delay('ttlMs', positive('ttlMs', ttlMs, 0), limits.ageMsMax),
    maxAttempts: maxAttempts === undefined ? undefined : wholeNumber('maxAttempts', maxAttempts, 1, limits.attemptsMax),
    requireQueue: needsQueue ? 1 : undefined,
    dedupId: dedupId === undefined ? undefined : checkText('dedupId', dedupId),
    dedupMs: dedupId === undefined ? undefined : dedupWindowMs(dedupMs),
    dedupMode,
  }
}

function modeOf({ dedupId, dedupMs, dedupUntil, debounce }: MessageOptions): number | undefined {
  const isDebounced = flag('debounce', debounce, false)
  if (dedupUntil === undefined && !isDebounced) return undefined
  if (dedupUntil !== undefined && dedupUntil !== 'ended')
    throw new MeshError('Validation', "dedupUntil must be 'ended'")
  if (dedupUntil !== undefined && (isDebounced || dedupMs !== undefined)) {
    throw new MeshError('Validation', `a message has dedupUntil or ${isDebounced ? 'debounce' : 'dedupMs'}, not both`)
  }
  const mode = isDebounced ? DedupMode.debounce : DedupMode.untilEnded
  if (dedupId === undefined) throw new MeshError('Validation', `${dedupOptionOf(mode)} needs a dedupId`)
  return mode
}

/** Returns a message's ordering keys. The client sends messages that share a key in call order (key-order.ts). */
export function orderKeysOf(attributes: MessageAttributes | undefined): string[] {
  const keys = attributes?.key === undefined ? [] : [attributes.key]
  // Keep debounced jobs with one `dedupId` in order too. Otherwise an older job could replace a newer one.
  return attributes?.dedupMode === DedupMode.debounce ? [...keys, attributes.dedupId!] : keys
}

function dedupWindowMs(dedupMs: number | undefined): number {
  return delay('dedupMs', positive('dedupMs', dedupMs, defaults.dedupMs), limits.dedupMsMax)
}
