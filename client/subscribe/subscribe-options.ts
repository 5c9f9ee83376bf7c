/** The options of `subscribe` and `queue.consume`, and their validation. */
import { MeshError } from '../../wire/errors.ts'
import { defaults, limits } from '../../wire/limits.ts'
import { checkPattern, checkQueueName } from '../../wire/model/name-checks.ts'
import { delay, integer, positive, wholeNumber } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { EXTEND_MAX_MS } from '../message/delivery.ts'
import type { StandardSchema } from '../message/schema.ts'
import type { Topic } from '../message/topic.ts'

/** Options of `client.subscribe`. An unknown option or an invalid value fails with `Validation`. */
export interface SubscribeOptions {
  /**
   * The queue to consume. It is bound to the pattern. An existing queue keeps its settings, and a missing one is
   * declared as durable. The consumers of a queue compete for its messages. Several subscriptions of one client on one
   * queue each get the messages that match their patterns; see `subscribe`. Default: a private queue, which is deleted
   * with the subscription or the session.
   */
  readonly queue?: string | undefined
  /**
   * The most unsettled messages that the client holds for this subscription, being handled or buffered. From 1 to
   * 10,000. Set it above `concurrency` if handlers are faster than a round trip to the cluster.
   *
   * Default: the same as `concurrency`, so that no message is buffered here while another consumer of the queue is
   * idle. Without `concurrency` it is 100, and for a private queue at least 100.
   */
  readonly prefetch?: number | undefined
  /**
   * The maximum number of messages that are handled at the same time, from 1 to 10,000. With 1 they are handled in order, one after
   * the other. Default: the same as `prefetch`.
   */
  readonly concurrency?: number | undefined
  /**
   * The length of a message's lease, in milliseconds, up to a day. A message that is neither settled nor extended
   * within this time is redelivered. Default: the queue's `visibilityTimeoutMs`, or else 30,000.
   */
  readonly visibilityTimeoutMs?: number | undefined
  /**
   * While the client is connected, it renews the leases of its messages. After a message has been handled for `maxMs`
   * milliseconds, the client stops renewing and aborts the message's `signal`. Default: `maxMs` is one hour, or
   * `timeoutMs` if that is longer.
   *
   * With `false` a handler has one visibility timeout from its start, and only buffered messages are renewed.
   *
   * In a `for await` loop, a message whose lease has expired no longer counts towards `prefetch` and `concurrency`.
   */
  readonly autoExtend?: { readonly maxMs: number } | false | undefined
  /**
   * The backoff before the redelivery of a message whose handler threw: none after the first attempt, then `initialMs`,
   * doubling up to `maxMs`. Both are milliseconds, up to a day.
   *
   * Default: the queue's rule (`retry` or `maxAttempts` in `declare`). If the queue has none, 100 and 30,000.
   */
  readonly retry?: { readonly initialMs?: number | undefined; readonly maxMs?: number | undefined } | undefined
  /**
   * How long a handler may take for one message, in milliseconds, up to a day. After that the message's `signal` is
   * aborted with `Timeout`, and the attempt fails as if the handler had thrown that error. The subscription goes on
   * with the next message, and ignores the late handler. Not for `for await` loops. Default: no limit.
   */
  readonly timeoutMs?: number | undefined
  /**
   * Called when the subscription may have missed messages, because its queue ended, as a private queue does with a lost
   * session. The new queue is bound by then, so state that is fetched in this callback misses no later message. A
   * reconnect that keeps the session loses nothing, and causes no call. Default: a warning in the log.
   */
  readonly onMissed?: (() => unknown) | undefined
  /** Aborts the call with `Aborted` while the subscription is being set up, and closes the subscription afterwards. */
  readonly signal?: AbortSignal | undefined
}

/** The options of `queue.consume`. */
export type ConsumeOptions = Omit<SubscribeOptions, 'queue' | 'onMissed'>

/** The options of `queue.consume` for a handler of batches. `concurrency` counts batches, and is 1 by default. */
export interface ConsumeBatchOptions extends ConsumeOptions {
  /**
   * A batch has at most `max` messages. A smaller one starts when its first message has waited for `waitMs`
   * milliseconds, by default 0. A message that has failed before comes alone. `max` times `concurrency` is at most
   * 10,000. `prefetch` is twice as many by default, up to the same limit.
   */
  readonly batch: { readonly max: number; readonly waitMs?: number | undefined }
}

export interface BatchSettings {
  readonly max: number
  readonly waitMs: number
  /** The most batches that are handled at the same time. */
  readonly concurrency: number
}

const CONSUME_OPTIONS: readonly (keyof ConsumeOptions)[] = [
  'prefetch',
  'concurrency',
  'visibilityTimeoutMs',
  'autoExtend',
  'retry',
  'timeoutMs',
  'signal',
]
const SUBSCRIBE_OPTIONS: readonly (keyof SubscribeOptions)[] = ['queue', ...CONSUME_OPTIONS, 'onMissed']

export interface SubscribeSettings {
  readonly pattern: string
  /** Messages that do not match the schema are not passed to the application. */
  readonly schema: StandardSchema | undefined
  /** Whether the subscription declares a missing queue, and binds the queue to the pattern. */
  readonly binds: boolean
  readonly queue: string | undefined
  readonly isPrivate: boolean
  readonly prefetch: number
  readonly concurrency: number
  visibilityTimeoutMs: number
  readonly isDefaultTimeout: boolean
  readonly extendMaxMs: number
  readonly retryInitialMs: number
  readonly retryMaxMs: number
  readonly isOwnRetry: boolean
  /** The time limit of a handler, milliseconds; 0: none. */
  readonly timeoutMs: number
  readonly batch?: BatchSettings
  readonly onMissed?: (() => unknown) | undefined
  readonly signal: AbortSignal | undefined
}

/** Throws MeshError Validation. */
export function readSubscribeOptions({ name, schema }: Topic, options: SubscribeOptions): SubscribeSettings {
  rejectUnknown('subscribe', options, SUBSCRIBE_OPTIONS)
  checkPattern(name)
  const { queue, onMissed } = options
  if (queue !== undefined) checkQueueName(queue)
  if (onMissed !== undefined && typeof onMissed !== 'function')
    throw new MeshError('Validation', 'onMissed must be a function')
  return { ...settingsOf(name, schema, true, queue, options), onMissed }
}

/** Throws MeshError Validation. */
export function readConsumeOptions(
  queue: string,
  schema: StandardSchema | undefined,
  options: ConsumeOptions,
): SubscribeSettings {
  rejectUnknown('consume', options, CONSUME_OPTIONS)
  checkQueueName(queue)
  return settingsOf('#', schema, false, queue, options)
}

/** Like `readConsumeOptions`, for a handler, which may take batches. */
export function readHandlerOptions(
  queue: string,
  schema: StandardSchema | undefined,
  options: Partial<ConsumeBatchOptions>,
): SubscribeSettings {
  rejectUnknown('consume', options, [...CONSUME_OPTIONS, 'batch'])
  const { batch, ...others } = options
  if (batch === undefined) return readConsumeOptions(queue, schema, others)
  rejectUnknown('batch', batch, ['max', 'waitMs'])
  const max = wholeNumber('batch.max', batch?.max, 1, limits.prefetchMax)
  const concurrency = integer('concurrency', others.concurrency, 1, Math.floor(limits.prefetchMax / max))
  // The next batches are fetched while the handlers run, so that they are full too.
  const byDefault = Math.min(2 * max * concurrency, limits.prefetchMax)
  const prefetch = wholeNumber('prefetch', others.prefetch ?? byDefault, max, limits.prefetchMax)
  const settings = readConsumeOptions(queue, schema, { ...others, prefetch, concurrency: max * concurrency })
  return { ...settings, batch: { max, waitMs: delay('batch.waitMs', batch.waitMs ?? 0), concurrency } }
}

function settingsOf(
  pattern: string,
  schema: StandardSchema | undefined,
  binds: boolean,
  queue: string | undefined,
  options: ConsumeOptions,
): SubscribeSettings {
  const { autoExtend, retry = {} } = options
  rejectUnknown('retry', retry, ['initialMs', 'maxMs'])
  if (typeof autoExtend !== 'boolean') rejectUnknown('autoExtend', autoExtend, ['maxMs'])
  const handled = integer('concurrency', options.concurrency, defaults.prefetch, limits.prefetchMax)
  // A private queue has no other consumer that could be handling the buffered messages. So its default prefetch may
  // exceed the concurrency.
  const fair = queue === undefined ? Math.max(handled, defaults.prefetch) : handled
  const prefetch = integer('prefetch', options.prefetch, fair, limits.prefetchMax)
  const visibilityTimeoutMs = positive('visibilityTimeoutMs', options.visibilityTimeoutMs, defaults.visibilityTimeoutMs)
  const timeoutMs = delay('timeoutMs', positive('timeoutMs', options.timeoutMs, 0))
  const extendMaxMs = Math.max(EXTEND_MAX_MS, timeoutMs)
  return {
    pattern,
    schema,
    binds,
    queue,
    isPrivate: queue === undefined,
    prefetch,
    concurrency: integer('concurrency', options.concurrency, prefetch, limits.prefetchMax),
    visibilityTimeoutMs: delay('visibilityTimeoutMs', visibilityTimeoutMs),
    isDefaultTimeout: options.visibilityTimeoutMs === undefined,
    extendMaxMs: autoExtend === false ? 0 : positive('autoExtend.maxMs', autoExtend?.maxMs, extendMaxMs),
    retryInitialMs: delay('retry.initialMs', retry.initialMs ?? 100),
    retryMaxMs: delay('retry.maxMs', retry.maxMs ?? 30_000),
    isOwnRetry: retry.initialMs !== undefined || retry.maxMs !== undefined,
    timeoutMs,
    signal: options.signal,
  }
}
