/**
 * Bounds the effect of a transaction's earlier operations on a later one. The checks need such bounds because they run
 * before any operation is applied.
 */
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { Stream } from '../../state/state.ts'
import type { RedisGroup } from '../state/group.ts'
import { messagesOf } from './validate.ts'

export class EarlierOperations {
  /** An upper bound of the messages that the earlier operations add to any one key. */
  added = 0
  #mayHaveMovedGroup = false

  add(operation: Operation): void {
    this.#mayHaveMovedGroup ||= operation.type === 'createGroup' || operation.type === 'moveGroup'
    this.added += messagesOf(operation) + (operation.type === 'pop' && operation.to !== undefined ? operation.max : 0)
  }

  /**
   * An upper bound of the entries that the Redis group has yet to read once the transaction's earlier operations ran.
   */
  unread(stream: Stream | undefined, group: RedisGroup | undefined): number {
    if (stream === undefined) return this.added
    const { first, next } = stream.partitions[0]!
    return this.added + next - Math.max(first, this.#mayHaveMovedGroup ? 0 : (group?.offset ?? 0))
  }
}
