/** Predicts what a transaction removes from lists, so that a full list accepts a transaction that does not make it grow. */

import type { Operation } from '../../../../wire/redis/operations.ts'
import { isPlainList } from '../../backlog/plain-list.ts'
import type { Queue, State } from '../../state/state.ts'
import { kindOf, visibleKindOf } from '../commands/keys.ts'
import { countThatFits, poppable } from '../commands/lists.ts'
import { isSpared } from '../rules/key-names.ts'
import type { Element, TakenElements } from './taken-elements.ts'

interface Removal {
  readonly messages: number
  readonly bytes: number
}

/**
 * Predicts how many elements and bytes the operations will remove from each list. Elements that the transaction itself
 * pushes are not counted. Neither are operations that might not run.
 */
export function removalsOf(
  state: State,
  operations: readonly Operation[],
  taken: TakenElements | undefined,
): Map<Queue, Removal> {
  const removals = new Map<Queue, Removal>()
  for (const operation of operations) {
    const queue = state.queues.get(operation.name)
    if (queue === undefined || operation.isChained || visibleKindOf(state, queue.name) !== 'list') continue
    const before = removals.get(queue) ?? { messages: 0, bytes: 0 }
    const { messages, bytes } = removalOf(state, queue, operation, before.messages, taken?.get(operation) ?? [])
    removals.set(queue, {
      messages: Math.min(queue.backlog.waiting, before.messages + messages),
      bytes: Math.min(queue.backlog.waitingBytes, before.bytes + bytes),
    })
  }
  return removals
}

function removalOf(
  state: State,
  queue: Queue,
  operation: Operation,
  removedBefore: number,
  elements: readonly Element[],
): Removal {
  const { backlog } = queue
  if (operation.type === 'delete' && !isSpared(state, queue.name))
    return { messages: backlog.waiting, bytes: backlog.waitingBytes }
  if (operation.type === 'remove') return { messages: elements.length, bytes: sizeOf(elements) }
  if (operation.type !== 'pop' || !isPopAllowed(state, queue, operation)) return { messages: 0, bytes: 0 }
  const messages = Math.max(0, Math.min(operation.max, countThatFits(queue), poppable(state, queue) - removedBefore))
  return { messages, bytes: sizeOf(elements.slice(0, messages)) }
}

function isPopAllowed(state: State, { name, backlog, pushedAt }: Queue, { end, to }: Operation<'pop'>): boolean {
  // A pop takes possible poison messages first. They do not count toward length limits, so popping them frees no room.
  if (backlog.possiblePoison > 0 || (pushedAt === end && !isPlainList(backlog))) return false
  return to === undefined || (to.name !== name && ['none', 'list'].includes(kindOf(state, to.name)))
}

function sizeOf(elements: readonly Element[]): number {
  return elements.reduce((sum, { bytes }) => sum + bytes, 0)
}
