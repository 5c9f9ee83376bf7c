/**
 * Computes upper bounds on how the operations of a Redis transaction affect the operations after them. The checks need
 * these bounds because they run before any operation is applied.
 */
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { Stream } from '../../state/state.ts'
import type { RedisGroup } from '../state/group.ts'
import { messagesOf } from './validate.ts'

export class EarlierOperations {
  /** An upper bound on the number of messages that the transaction has added to any single key so far. */
  added = 0
  #mayHaveMovedGroup = false

  add(operation: Operation): void {
    this.#mayHaveMovedGroup ||= operation.type === 'createGroup' || operation.type === 'moveGroup'
    this.added += messagesOf(operation) + (operation.type === 'pop' && operation.to !== undefined ? operation.max : 0)
  }

  /** An upper bound on the Redis group's unread entries, after the preceding operations of the transaction have run. */
  unread(stream: Stream | undefined, group: RedisGroup | undefined): number {
    if (stream === undefined) return this.added
    const { first, next } = stream.partitions[0]!
    return this.added + next - Math.max(first, this.#mayHaveMovedGroup ? 0 : (group?.offset ?? 0))
  }
}
