/**
 * Gets the messages for a ReceiveMessage call from the cluster, with as few replicated `take` commands as possible. An
 * empty queue needs no command, and concurrent calls on a standard queue share one command.
 */
import type { ReceivedMessage } from '../../../../client/raw/index.ts'
import { isStillEmpty, looksEmpty } from '../../shared/empty-polls.ts'
import type { Call } from '../operation.ts'
import { Merger } from './merger.ts'

export type ReceiveOptions = Parameters<Call['client']['sqsReceive']>[0]
type QueueInfo = ReturnType<Call['view']['queueInfo']>

/**
 * The maximum number of messages for one ReceiveMessage call, and for a receive that several calls share. It must not
 * exceed `INDEXED_RECEIVE_MAX`, or a delete with an older receipt could not find a message that is in flight again.
 */
export const MESSAGES_MAX = 10

/** The abort signal for a receive that serves several calls. It never fires, since no single caller may cancel. */
const NEVER_ABORTED = new AbortController().signal

/**
 * The messages that one ReceiveMessage call gets from a merged receive. Undefined if the other calls took all of them,
 * in which case the queue may still have messages.
 */
type Share = ReceivedMessage[] | undefined

const sharedReceives = new Merger<number, Share>(MESSAGES_MAX)

/** If the client has disconnected meanwhile, the messages go back to the queue, and the result is empty. */
export async function receiveFromCluster(call: Call, options: ReceiveOptions): Promise<ReceivedMessage[]> {
  const { client, host, signal } = call
  const { queue, max, visibilityTimeoutMs, waitMs } = options
  const info = call.view.queueInfo(queue)
  // A receive with a request id may be a retry, which gets its earlier messages again.
  const isPoll = waitMs === 0 && !options.requestId
  if (isPoll && looksEmpty(call.view, queue) && (await isStillEmpty(host.cluster, call.view, queue))) return []
  if (!mayShare(options, info)) return await client.sqsReceive(options, signal)
  const share = await sharedReceives.add(client, `${visibilityTimeoutMs} ${queue}`, max, max, async (wanted) => {
    const total = wanted.reduce((sum, each) => sum + each)
    const all = await client.sqsReceive({ queue, max: total, waitMs: 0, visibilityTimeoutMs }, NEVER_ABORTED)
    return sharesOf(all, wanted)
  })
  if (signal.aborted) {
    // Return the messages to the queue. If that fails, they come back when their visibility timeout ends.
    if (share?.length) void settleAll(call, queue, share, () => 'return').catch(() => {})
    return []
  }
  // If the merged receive has left no messages for this call, the call may need a receive of its own. The queue need
  // not be empty. For example, a possible poison message is delivered alone, even if the merged receive asked for more.
  const isFinal = share !== undefined && (share.length > 0 || waitMs === 0)
  return isFinal ? share : await client.sqsReceive(options, signal)
}

/**
 * The cluster sees merged calls as one consumer, which would break the guarantees of FIFO queues and of `singleActive`.
 * A long poll is merged only if it is unlikely to wait.
 */
function mayShare({ max, waitMs, batchesKeys }: ReceiveOptions, info: QueueInfo): boolean {
  if (batchesKeys || max === MESSAGES_MAX || info === undefined) return false
  return info.singleActive !== true && (waitMs === 0 || info.ready > 0)
}

/** Divides the messages of a merged receive among the ReceiveMessage calls that share it, in the order of the calls. */
function sharesOf(all: ReceivedMessage[], wanted: readonly number[]): Share[] {
  const isEmpty = all.length === 0
  return wanted.map((max) => (all.length > 0 || isEmpty ? all.splice(0, max) : undefined))
}

export async function settleAll(
  { client }: Call,
  queue: string,
  all: readonly ReceivedMessage[],
  actionOf: (received: ReceivedMessage) => 'release' | 'return',
): Promise<void> {
  const settlements = all.map((received) => {
    const { queue: id, consumer, delivery, attempt, message } = received.receipt
    return { queue: id, consumer, delivery, attempt, message, action: actionOf(received) }
  })
  await client.command({ type: 'settleDetached', queue, settlements })
}
