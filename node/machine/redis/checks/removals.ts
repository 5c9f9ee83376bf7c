/** Predicts what a transaction removes from lists, so that a full list accepts a transaction that does not make it grow. */
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { MessageRange } from '../../backlog/order-key.ts'
import { locate } from '../../lifecycle/single-messages.ts'
import type { Queue, State } from '../../state/state.ts'
import { kindOf, visibleKindOf } from '../commands/keys.ts'
import { countThatFits, poppable } from '../commands/lists.ts'

interface Removal {
  readonly messages: number
  readonly bytes: number
}

/**
 * Returns how many elements and bytes the operations remove from each list. Counts only elements that are in the lists
 * now, and only operations that nothing is known to prevent.
 */
export function removalsOf(state: State, operations: readonly Operation[]): Map<Queue, Removal> {
  const removals = new Map<Queue, Removal>()
  for (const operation of operations) {
    const queue = state.queues.get(operation.name)
    if (queue === undefined || operation.isChained || visibleKindOf(state, queue.name) !== 'list') continue
    const before = removals.get(queue) ?? { messages: 0, bytes: 0 }
    const { messages, bytes } = removalOf(state, queue, operation, before.messages)
    removals.set(queue, {
      messages: Math.min(queue.backlog.waiting, before.messages + messages),
      bytes: Math.min(queue.backlog.waitingBytes, before.bytes + bytes),
    })
  }
  return removals
}

function removalOf(state: State, queue: Queue, operation: Operation, removedBefore: number): Removal {
  const { backlog } = queue
  if (operation.type === 'delete') return { messages: backlog.waiting, bytes: backlog.waitingBytes }
  if (operation.type === 'remove') {
    const ready = operation.messages.map((handle) => locate(queue, handle)).filter((found) => found?.is === 'ready')
    return { messages: ready.length, bytes: ready.reduce((sum, found) => sum + sizeOf(found!.range), 0) }
  }
  if (operation.type !== 'pop' || !isPopAllowed(state, queue, operation)) return { messages: 0, bytes: 0 }
  const messages = Math.max(0, Math.min(operation.max, countThatFits(queue), poppable(state, queue) - removedBefore))
  // The size of the list's oldest element serves as the estimate for each popped element, as it does for a move.
  return { messages, bytes: messages * sizeOf(backlog.oldest) }
}

function isPopAllowed(state: State, { name, backlog, pushedAt }: Queue, { end, to }: Operation<'pop'>): boolean {
  // A pop returns possible poison messages first, and these do not count towards the length limits.
  if (backlog.possiblePoison > 0 || (pushedAt === end && !backlog.isPlainList)) return false
  return to === undefined || (to.name !== name && ['none', 'list'].includes(kindOf(state, to.name)))
}

function sizeOf(range: MessageRange | undefined): number {
  return range?.metadata?.bytes ?? 0
}
