/** Builds the frame of a pipeline, and sends it through the log. */
import type { RawClient } from '../../../../client/raw/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { type Attempt, encodePipeline } from '../../../../wire/frames/pipeline.ts'
import { PublishFrameBuilder } from '../../../../wire/frames/publish.ts'
import { limits } from '../../../../wire/limits.ts'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { PipelineResult } from '../../../../wire/redis/results.ts'
import { errorOf } from '../../../redis-keyspace/base/errors.ts'
import { encodeSection } from '../../../redis-keyspace/section.ts'
import type { RedisServices } from '../../shared/redis.ts'

/**
 * The most attempts for a transaction that depends on data which the adapter reads beforehand. Other clients may change
 * that data meanwhile, which forces a retry. Such data are stream entry ids, a value on disk, and the next element of a
 * list.
 */
export const ATTEMPTS_MAX = 100
export const contended = errorOf({ code: 'Overloaded', message: 'other clients keep changing what the command reads' })

export interface FrameMessage {
  readonly destination: string
  readonly message: Uint8Array
  readonly key?: string
}

/**
 * Thrown when the cluster may have applied commands, but their results are unknown. The connection is then closed,
 * because an error reply would tell the client that the commands were not applied.
 */
export class UnknownOutcome extends Error {
  override readonly name = 'UnknownOutcome'
}

/**
 * Rejects with an error reply if the transactions have too many keys or messages for one frame. If the outcome is
 * unknown, `onUnknown` may wait for a late result, and returns whether it has come.
 */
export async function sendPipeline(
  redis: RedisServices,
  raw: RawClient,
  transactions: readonly RedisTransaction[],
  messages: readonly FrameMessage[] = [],
  attempt: Attempt = 'short',
  onUnknown?: (error: MeshError, hasResult: () => boolean) => Promise<boolean>,
): Promise<PipelineResult> {
  const frame = frameOf(transactions, messages, attempt)
  const stallMs = attempt === 'short' ? 0 : redis.longAttemptLimits.stallMsMax
  const result = await redis.resultOf(raw.session, (hasResult) =>
    raw.sendPipeline(frame, stallMs).catch(async (thrown: unknown) => {
      if (!(thrown instanceof MeshError) || thrown.outcome === 'not-applied') throw thrown
      if (!(await onUnknown?.(thrown, hasResult))) throw new UnknownOutcome(thrown.message)
    }),
  )
  if (result === undefined) throw new UnknownOutcome('this node has installed a checkpoint in place of the entry')
  return result
}

function frameOf(
  transactions: readonly RedisTransaction[],
  messages: readonly FrameMessage[],
  attempt: Attempt,
): PublishFrameBuilder {
  // MULTI and WATCH limit the commands and the watched keys, and each other condition belongs to a key on disk.
  let items = messages.length
  for (const { operations, conditions } of transactions)
    items = Math.max(items, operations.length, conditions?.filter((each) => each.kinds ?? each.messages).length ?? 0)
  const keys = messages.length > limits.frameTopicsMax ? new Set(messages.map((each) => each.destination)).size : 0
  if (items > limits.batchMessagesMax || keys > limits.frameTopicsMax) {
    const most = `${limits.batchMessagesMax} keys or messages on disk, and add to ${limits.frameTopicsMax} lists and streams`
    throw errorOf({ code: 'PayloadTooLarge', message: `a command or a transaction may have ${most}` })
  }
  const hasCommands = transactions.some(({ commands, contents }) => (commands ?? contents) !== undefined)
  const builder = new PublishFrameBuilder(
    hasCommands ? encodeSection(transactions, attempt) : encodePipeline(transactions),
  )
  for (const { destination, message, key } of messages)
    builder.add(destination, message, key === undefined ? undefined : { key })
  if (messages.length === 0) builder.add('', new Uint8Array(0))
  return builder
}
