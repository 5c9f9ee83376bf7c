/**
 * Gets the messages for one ReceiveMessage from the cluster, with as few commands `take` as possible: none if the queue
 * is empty, and a shared one for concurrent calls on a standard queue.
 */
import type { ReceivedMessage } from '../../../../client/raw/index.ts'
import type { Call } from '../operation.ts'
import { Merger } from './merger.ts'

export type ReceiveOptions = Parameters<Call['client']['sqsReceive']>[0]
type QueueInfo = ReturnType<Call['view']['queueInfo']>

/**
 * The most messages of a ReceiveMessage, and of a shared receive. The state machine does not index larger receives for
 * late deletes (`INDEXED_RECEIVE_MAX`).
 */
export const MESSAGES_MAX = 10

/** The abort signal for a receive that serves several calls. It never fires, since no single caller may cancel. */
const NEVER_ABORTED = new AbortController().signal

/** One caller's messages from a merged receive. Undefined if other callers took them all; the queue may have more. */
type Share = ReceivedMessage[] | undefined

const sharedReceives = new Merger<number, Share>(MESSAGES_MAX)

/** Receives messages for one call. If its caller is gone, they go back to the queue, and the result is empty. */
export async function receiveFromCluster(call: Call, options: ReceiveOptions): Promise<ReceivedMessage[]> {
  const { client, host, signal } = call
  const { queue, max, visibilityTimeoutMs, waitMs } = options
  const info = call.view.queueInfo(queue)
  if (findsNothing(call, options, info)) {
    await host.cluster.catchUp()
    if (findsNothing(call, options, call.view.queueInfo(queue))) return []
  }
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
  // Getting fewer messages than requested does not mean the queue is empty: a suspected poison message comes alone.
  const isFinal = share !== undefined && (share.length > 0 || waitMs === 0)
  return isFinal ? share : await client.sqsReceive(options, signal)
}

/**
 * Whether the replica shows that the receive would get nothing and change nothing, so that it needs no log entry. A
 * receive with a request id may repeat an earlier one, and that of an exclusive queue may be refused.
 */
function findsNothing({ view }: Call, { queue, waitMs, requestId }: ReceiveOptions, info: QueueInfo): boolean {
  if (waitMs > 0 || requestId || info?.ready !== 0 || info.exclusive) return false
  return view.isEmpty(queue) === true && view.needsRenewal(queue) === false
}

/**
 * Whether the call may share a receive with others. The callers of one receive count as one consumer, which would break
 * the order of a FIFO queue, and `singleActive`. A long poll shares a receive only if it is unlikely to wait.
 */
function mayShare({ max, waitMs, batchesKeys }: ReceiveOptions, info: QueueInfo): boolean {
  if (batchesKeys || max === MESSAGES_MAX || info === undefined) return false
  return info.singleActive !== true && (waitMs === 0 || info.ready > 0)
}

/** Divides the messages of a receive among its callers, in the order of their calls. */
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
