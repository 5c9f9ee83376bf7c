/** Publishes many messages with one call. A batch waits while the client's buffer is full. */
import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import { shareClass } from '../../wire/shared-class.ts'
import { positive } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { type BodyFor, partsOf, type Topic } from '../message/topic.ts'
import type { PubAck } from './pending-items.ts'
import { MESSAGE_OPTIONS, type MessageOptions } from './publish-options.ts'
import type { Publisher } from './publisher.ts'

/** One message of `publishBatch`, with the same options as in `publish`. */
export interface BatchMessage<To extends string | Topic = string | Topic> extends MessageOptions {
  /** The topic to publish to, as a name or a typed topic. */
  readonly topic: To
  /** The body, as in `publish`. */
  readonly body: BodyFor<To>
}

/** One message of `queue.sendBatch`, with the same options as in `send`. */
export interface SendBatchMessage<Given = unknown> extends MessageOptions {
  /** The body, as in `send`. */
  readonly body: Given
}

/** The result for one message of a batch: its id, or the error with which `publish` would have failed. */
export type BatchResult =
  (PubAck & { readonly error?: undefined }) | { readonly id?: undefined; readonly error: MeshError }

/**
 * The error of a batch in which at least one message has failed. Its `code` is that of the first failure. Its `outcome`
 * is `not-applied` only if no message was stored, so otherwise repeat only the messages that have failed.
 */
export class BatchError extends MeshError {
  /** One result for each message of the batch, in order. */
  declare readonly results: readonly BatchResult[]

  constructor(results: readonly BatchResult[]) {
    const errors = results.flatMap(({ error }) => error ?? [])
    const cause = errors[0]!
    const message = `${errors.length} of ${counted(results.length, 'message has', 'messages have')} failed; the first: ${cause.message}`
    const isNoneStored = results.every(({ error }) => error?.outcome === 'not-applied')
    super(cause.code, message, { cause, outcome: isNoneStored ? 'not-applied' : 'unknown' })
    // It is not enumerable, so that a logged error does not list a million results.
    Object.defineProperty(this, 'results', { value: results })
  }
}
shareClass(BatchError, 'BatchError')

/** Options of `client.publishBatch` and `queue.sendBatch`. */
export interface PublishBatchOptions {
  /**
   * Aborts the call. Unsent messages get the error `Aborted` with the outcome `not-applied`. Messages that were
   * already sent may still be stored (outcome `unknown`).
   */
  readonly signal?: AbortSignal | undefined
  /**
   * How long to wait for the outcome of each message, in milliseconds, from the moment when it enters the client's
   * buffer. Default: the client's `publishTimeoutMs`.
   */
  readonly timeoutMs?: number | undefined
}

const BATCH_OPTIONS: readonly (keyof PublishBatchOptions)[] = ['signal', 'timeoutMs']

const SEND_FIELDS: readonly (keyof SendBatchMessage)[] = ['body', ...MESSAGE_OPTIONS]
const PUBLISH_FIELDS: readonly (keyof BatchMessage)[] = ['topic', ...SEND_FIELDS]

/**
 * Publishes each message to its topic, or sends all to `queue`. Rejects with BatchError if a message fails, and with
 * Validation if the arguments are not a batch.
 */
export async function publishBatch(
  publisher: Publisher,
  messages: readonly (BatchMessage | SendBatchMessage)[],
  options: PublishBatchOptions | undefined,
  defaultTimeoutMs: number,
  queue?: Topic,
): Promise<BatchResult[]> {
  const call = queue === undefined ? 'publishBatch' : 'sendBatch'
  rejectUnknown(call, options, BATCH_OPTIONS, 'second')
  const timeoutMs = positive('timeoutMs', options?.timeoutMs, defaultTimeoutMs)
  const signal = options?.signal
  if (!Array.isArray(messages)) throw new MeshError('Validation', `${call} takes a list of messages`)
  const results: (BatchResult | Promise<BatchResult>)[] = []
  let problem: MeshError | undefined
  for (const message of messages) {
    if (problem === undefined && publisher.isBusy) problem = await publisher.untilIdle(timeoutMs, signal)
    // After one wait for buffer space has failed, the remaining messages fail with the same error.
    results.push(problem === undefined ? publishOne(publisher, message, queue, timeoutMs, signal) : { error: problem })
  }
  const all = await Promise.all(results)
  if (all.some(({ error }) => error !== undefined)) throw new BatchError(all)
  return all
}

async function publishOne(
  publisher: Publisher,
  message: BatchMessage,
  queue: Topic | undefined,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<BatchResult> {
  try {
    const what = queue === undefined ? 'a message of publishBatch' : 'a message of sendBatch'
    if (!message) throw new MeshError('Validation', `${what} must be an object with a body, not ${message}`)
    rejectUnknown(what, message, queue === undefined ? PUBLISH_FIELDS : SEND_FIELDS)
    const { topic, body, ...properties } = message
    const { name, schema } = queue ?? partsOf(topic)
    const given = { ...properties, timeoutMs, signal }
    return await publisher.publish(queue === undefined ? 'publish' : 'send', name, body, given, schema, true)
  } catch (error) {
    if (error instanceof MeshError) return { error }
    throw error
  }
}
