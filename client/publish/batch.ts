/** Publishes many messages with one call. A batch waits while the client's buffer is full. */
import { MeshError } from '../../wire/errors.ts'
import { positive, rejectUnknown } from '../base/options.ts'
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

/** The result for one message of a batch: its id, or the error with which `publish` would have failed. */
export type BatchResult =
  | (PubAck & { readonly error?: undefined })
  | { readonly id?: undefined; readonly error: MeshError }

/** Options of `client.publishBatch`. */
export interface PublishBatchOptions {
  /**
   * Aborts the call. Unsent messages get the error `Aborted` with the outcome `not-applied`. Messages that were
   * already sent may still be stored (outcome `unknown`).
   */
  readonly signal?: AbortSignal
  /**
   * How long to wait for the outcome of each message, in milliseconds, from the moment when it enters the client's
   * buffer. Default: the client's `publishTimeoutMs`.
   */
  readonly timeoutMs?: number
}

const BATCH_OPTIONS: readonly (keyof PublishBatchOptions)[] = ['signal', 'timeoutMs']

const MESSAGE_FIELDS: readonly (keyof BatchMessage)[] = ['topic', 'body', ...MESSAGE_OPTIONS]

/** Rejects only with Validation, if the arguments are not a batch. */
export async function publishBatch(
  publisher: Publisher,
  messages: readonly BatchMessage[],
  options: PublishBatchOptions | undefined,
  defaultTimeoutMs: number,
): Promise<BatchResult[]> {
  rejectUnknown('publishBatch', options, BATCH_OPTIONS, 'second')
  const timeoutMs = positive('timeoutMs', options?.timeoutMs, defaultTimeoutMs)
  const signal = options?.signal
  if (!Array.isArray(messages)) throw new MeshError('Validation', 'publishBatch takes a list of messages')
  const results: (BatchResult | Promise<BatchResult>)[] = []
  let problem: MeshError | undefined
  for (const message of messages) {
    if (problem === undefined && publisher.isBusy) problem = await publisher.untilIdle(timeoutMs, signal)
    // After one wait for buffer space has failed, the remaining messages fail with the same error.
    results.push(problem === undefined ? publishOne(publisher, message, timeoutMs, signal) : { error: problem })
  }
  return Promise.all(results)
}

async function publishOne(
  publisher: Publisher,
  message: BatchMessage,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<BatchResult> {
  try {
    rejectUnknown('a message of publishBatch', message, MESSAGE_FIELDS)
    const { topic, body, ...properties } = message
    const { name, schema } = partsOf(topic)
    const given = { ...properties, timeoutMs, ...(signal === undefined ? {} : { signal }) }
    return await publisher.publish('publish', name, body, given, schema, true)
  } catch (error) {
    if (error instanceof MeshError) return { error }
    throw error
  }
}
