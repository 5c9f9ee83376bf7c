/** Lists the consumers of a queue. */
import type { QueueConsumer } from '../../../wire/frames/queries.ts'
import { type Consumer, currentAttachment, type Queue, type Session, type State } from '../state/state.ts'

/**
 * Lists up to `most` of the queue's consumers, oldest first, followed by its blocked Redis pops. A pop is listed with
 * its session's id as the consumer id.
 */
export function consumersOf(
  { blockedPops, sessions }: State,
  { name, consumers }: Queue,
  most: number,
): QueueConsumer[] {
  const rows: QueueConsumer[] = []
  for (const consumer of consumers.values()) {
    if (rows.length >= most) break
    rows.push(rowOf(consumer))
  }
  const end = Math.min(most, rows.length + blockedPops.countOn(name))
  for (const [id, { names }] of blockedPops.bySession) {
    if (rows.length >= end) break
    if (!names.has(name)) continue
    rows.push({ consumer: id, ...clientOf(sessions.get(id)!), prefetch: 1, unsettled: 0, isReceive: true })
  }
  return rows
}

function clientOf(session: Session): Pick<QueueConsumer, 'client' | 'node'> {
  const node = currentAttachment(session)?.node
  return { client: session.name, ...(node !== undefined && { node }) }
}

function rowOf({ id, session, prefetch, open, wait }: Consumer): QueueConsumer {
  return {
    consumer: id,
    ...clientOf(session),
    prefetch,
    unsettled: open.size,
    isReceive: wait !== undefined,
  }
}
