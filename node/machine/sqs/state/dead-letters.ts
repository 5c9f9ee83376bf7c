/**
 * Indexes of the ready messages of a queue that have a `source`: dead letters, also after a redrive or a move. The
 * messages themselves are in the other lists of the backlog, so a checkpoint stores nothing of this.
 */
import { deadLetterKey } from '../../backlog/dead-letter-lists.ts'
import { hasKey } from '../../backlog/keyed-messages.ts'
import { type MessageRun, partOf } from '../../backlog/order-key.ts'
import { ReadyLists } from '../../backlog/ready-lists.ts'

export class SqsDeadLetters {
  /** By the id that each had in its source queue. */
  readonly bySourceId = new Map<string, MessageRun>()
  /** Those that keep their keys, by source queue and reason, for redrives and statistics. */
  readonly keyed = new ReadyLists()

  /** Call it when the dead letters become ready, or stop being ready. */
  update(run: MessageRun, change: 1 | -1): void {
    const metadata = run.metadata!
    const { id } = metadata.source!
    if (change < 0) this.bySourceId.delete(id)
    else if (id !== '') this.bySourceId.set(id, run)
    if (!metadata.isDead || !hasKey(metadata)) return
    const list = deadLetterKey(metadata)
    if (change > 0) this.keyed.requeue(list, run)
    else for (let i = 0; i < run.count; i++) this.keyed.find(list, partOf(run, i, 1))!.remove()
  }
}
