/** Undoes a ReceiveMessage whose response is not sent. Its messages keep their positions and their receive counts. */
import type { Call } from '../operation.ts'
import { isFifo, queueAt } from '../queues/names.ts'
import { receiptOf } from './receipt-handle.ts'

export async function undoReceive(
  call: Call,
  input: { readonly QueueUrl?: string; readonly ReceiveRequestAttemptId?: string },
  { Messages = [] }: { readonly Messages?: readonly { readonly ReceiptHandle: string }[] },
): Promise<void> {
  const { name: queue } = await queueAt(call, input.QueueUrl)
  // Another call with the same id may have got these deliveries, and the caller's retry will get them.
  if (isFifo(queue) && input.ReceiveRequestAttemptId) return
  const settlements = Messages.map(({ ReceiptHandle }) => ({ ...receiptOf(ReceiptHandle), action: 'return' as const }))
  // Not awaited, so that the messages are freed at once. After a failure, the visibility timeout has the same effect.
  void call.client.command({ type: 'settleDetached', queue, settlements }).catch(() => {})
}
