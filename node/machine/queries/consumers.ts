/** Lists the consumers of a queue. */
import type { QueueConsumer } from '../../../wire/frames/session.ts'
import { type Consumer, currentAttachment, type Queue } from '../state/state.ts'

/** Returns the oldest consumers, at most `most`. */
export function consumersOf({ consumers }: Queue, most: number): QueueConsumer[] {
  const rows: QueueConsumer[] = []
  for (const consumer of consumers.values()) {
    if (rows.length >= most) break
    rows.push(rowOf(consumer))
  }
  return rows
}

function rowOf({ id, session, prefetch, open, wait }: Consumer): QueueConsumer {
  const node = currentAttachment(session)?.node
  return {
    consumer: id,
    client: session.name,
    ...(node !== undefined && { node }),
    prefetch,
    unsettled: open.size,
    isReceive: wait !== undefined,
  }
}
