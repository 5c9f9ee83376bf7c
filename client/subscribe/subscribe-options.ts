/** The options of `subscribe` and `queue.consume`, checked once. */
import { defaults, limits } from '../../wire/limits.ts'
import { checkPattern, checkQueueName } from '../../wire/model/name-checks.ts'
import { delay, EXTEND_MAX_MS, integer, positive, refuseUnknown } from '../base/options.ts'
import type { StandardSchema } from '../message/schema.ts'
import type { Topic } from '../message/topic.ts'

export interface SubscribeOptions {
  /**
   * The queue to take messages from. It is bound to the pattern. An existing queue keeps its settings, and a missing
   * one is declared as durable. The consumers of a queue compete for its messages. Several subscriptions of one client
   * on one queue get the messages that match their patterns; see `subscribe`. Default: a queue for this session alone,
   * which disappears with the session.
   */
  readonly queue?: string
  /**
   * The most messages that this subscription holds without having settled them: those that are handled, and those that
   * wait here for their turn. Default: the same as `concurrency`, so that no message waits here while another
   * subscriber of the queue is idle. A higher number keeps handlers busy that are faster than a round trip to the
   * cluster. Default without `concurrency`, and for a queue that nobody shares: 100.
   */
  readonly prefetch?: number
  /**
   * The most messages that are handed out and not settled. Default: the same as `prefetch`. With 1 they are handled
   * strictly one after the other.
   */
  readonly concurrency?: number
  /**
   * A message whose holder is silent for this long is delivered again, milliseconds. Default: the setting of the queue
   * (`declare`), or else 30 000.
   */
  readonly visibilityTimeoutMs?: number
  /**
   * While the client is attached it extends the messages that it holds. If a message is handled for longer than `maxMs`
   * (default: one hour), the client stops extending it and aborts its `signal`. False: a handler has one visibility
   * timeout from its start on, and the client extends only messages that still wait for a handler.
   */
  readonly autoExtend?: { readonly maxMs: number } | false
  /**
   * The pause before a message whose handler threw is delivered again: none the first time, then `initialMs` (100),
   * doubling up to `maxMs` (30 000). Default: the rule of the queue (`retry` or `maxAttempts` in `declare`), and without
   * one these pauses.
   */
  readonly retry?: { readonly initialMs?: number; readonly maxMs?: number }
  /** Ends the waiting for the subscription, and closes the subscription when it is aborted later. */
  readonly signal?: AbortSignal
}

/** The options of `queue.consume`. */
export type ConsumeOptions = Omit<SubscribeOptions, 'queue'>

const CONSUME_OPTIONS: readonly (keyof ConsumeOptions)[] = [
  'prefetch',
  'concurrency',
  'visibilityTimeoutMs',
  'autoExtend',
  'retry',
  'signal',
]
const SUBSCRIBE_OPTIONS: readonly (keyof SubscribeOptions)[] = ['queue', ...CONSUME_OPTIONS]

export interface SubscribeSettings {
  /** The topics of the messages that the subscription takes. */
  readonly pattern: string
  /** Messages that do not fit it are not handed out. */
  readonly schema: StandardSchema | undefined
  /** Whether the subscription makes its queue if there is none, and binds the queue to the pattern. */
  readonly binds: boolean
  readonly queue: string | undefined
  readonly prefetch: number
  readonly concurrency: number
  visibilityTimeoutMs: number
  readonly isDefaultTimeout: boolean
  readonly extendMaxMs: number
  readonly retryInitialMs: number
  readonly retryMaxMs: number
  readonly isOwnRetry: boolean
  readonly signal: AbortSignal | undefined
}

/** Throws MeshError Validation. */
export function readSubscribeOptions({ name, schema }: Topic, options: SubscribeOptions): SubscribeSettings {
  refuseUnknown('subscribe', options, SUBSCRIBE_OPTIONS)
  checkPattern(name)
  if (options.queue !== undefined) checkQueueName(options.queue)
  return settingsOf(name, schema, true, options.queue, options)
}

/** The subscription takes every message that the queue has. Throws MeshError Validation. */
export function readConsumeOptions(
  queue: string,
  schema: StandardSchema | undefined,
  options: ConsumeOptions,
): SubscribeSettings {
  refuseUnknown('consume', options, CONSUME_OPTIONS)
  checkQueueName(queue)
  return settingsOf('#', schema, false, queue, options)
}

function settingsOf(
  pattern: string,
  schema: StandardSchema | undefined,
  binds: boolean,
  queue: string | undefined,
  options: ConsumeOptions,
): SubscribeSettings {
  const { autoExtend, retry = {} } = options
  refuseUnknown('retry', retry, ['initialMs', 'maxMs'])
  if (typeof autoExtend !== 'boolean') refuseUnknown('autoExtend', autoExtend, ['maxMs'])
  const handled = integer('concurrency', options.concurrency, defaults.prefetch, limits.prefetchMax)
  // If the queue is for this session alone, nobody else could take the messages that wait here.
  const fair = queue === undefined ? Math.max(handled, defaults.prefetch) : handled
  const prefetch = integer('prefetch', options.prefetch, fair, limits.prefetchMax)
  const visibilityTimeoutMs = positive('visibilityTimeoutMs', options.visibilityTimeoutMs, defaults.visibilityTimeoutMs)
  return {
    pattern,
    schema,
    binds,
    queue,
    prefetch,
    concurrency: integer('concurrency', options.concurrency, prefetch, limits.prefetchMax),
    visibilityTimeoutMs: delay('visibilityTimeoutMs', visibilityTimeoutMs),
    isDefaultTimeout: options.visibilityTimeoutMs === undefined,
    extendMaxMs: autoExtend === false ? 0 : positive('autoExtend.maxMs', autoExtend?.maxMs, EXTEND_MAX_MS),
    retryInitialMs: delay('retry.initialMs', retry.initialMs ?? 100),
    retryMaxMs: delay('retry.maxMs', retry.maxMs ?? 30_000),
    isOwnRetry: retry.initialMs !== undefined || retry.maxMs !== undefined,
    signal: options.signal,
  }
}
