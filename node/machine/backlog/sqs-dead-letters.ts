/**
 * Two indexes of a queue's ready messages that became dead letters after failing in an SQS receive. The first finds a
 * message by its id in the source queue, so that a late DeleteMessage can still delete it, even after a redrive or a
 * move. The second lists the dead letters that are still ordered by key, for redrives and statistics. Checkpoints do
 * not store the indexes, since they can be rebuilt from the backlog.
 */
import { deadLetterKey } from './dead-letter-lists.ts'
import { hasKey } from './keyed-messages.ts'
import { type MessageRange, partOf } from './order-key.ts'
import { ReadyLists } from './ready-lists.ts'

export class SqsDeadLetters {
  /**
   * The messages by the id (`copyId`) that each had in its source queue, so that an SQS receipt can still delete them.
   */
  readonly bySourceId = new Map<string, MessageRange>()
  /**
   * An index of the dead letters that are still delivered in order per message key. It has a list for each source queue
   * and reason. Redrives and statistics read these lists.
   */
  readonly keyed = new ReadyLists()

  /** `change` is 1 when the messages become ready, and -1 when they stop being ready. */
  update(range: MessageRange, change: 1 | -1): void {
    const metadata = range.metadata!
    const { id } = metadata.source!
    if (change < 0) this.bySourceId.delete(id)
    else if (id !== '') this.bySourceId.set(id, range)
    if (!metadata.isDead || !hasKey(metadata)) return
    const list = deadLetterKey(metadata)
    if (change > 0) this.keyed.requeue(list, range)
    else for (let i = 0; i < range.count; i++) this.keyed.find(list, partOf(range, i, 1))!.remove()
  }
}
