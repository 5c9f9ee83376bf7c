/** What the earlier operations of a transaction may have done, for the checks that precede all of them. */
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { Stream } from '../../state/state.ts'
import type { RedisGroup } from '../state/group.ts'
import { messagesOf } from './validate.ts'

export class EarlierOperations {
  /** The most messages that they have given any one key. */
  added = 0
  #mayHaveMovedGroup = false

  add(operation: Operation): void {
    this.#mayHaveMovedGroup ||= operation.type === 'createGroup' || operation.type === 'moveGroup'
    this.added += messagesOf(operation) + (operation.type === 'pop' && operation.to !== undefined ? operation.max : 0)
  }

  /** The most offsets that the group has yet to pass after them. */
  unread(stream: Stream | undefined, group: RedisGroup | undefined): number {
    if (stream === undefined) return this.added
    const { first, next } = stream.partitions[0]!
    return this.added + next - Math.max(first, this.#mayHaveMovedGroup ? 0 : (group?.offset ?? 0))
  }
}
