/**
 * Predicts which list elements each pop, move and LREM of a transaction will take. The checks of `maxBytes` need their
 * sizes before anything is applied.
 *
 * If the messages have ordering keys, only the first prediction is exact. The later messages are assumed to follow by
 * priority and age, although their keys are really served round robin.
 */

import { limits } from '../../../../wire/limits.ts'
import type { MessageHandle } from '../../../../wire/model/queued-message.ts'
import type { ListEnd, Operation } from '../../../../wire/redis/operations.ts'
import { hasKey } from '../../backlog/keyed-messages.ts'
import { handleOf } from '../../backlog/message-handle.ts'
import { isPossiblePoison, roundedSize } from '../../backlog/message-metadata.ts'
import { enqueuedAt, levelOf, type MessageRange, numberOf, partOf } from '../../backlog/order-key.ts'
import { isPlainList, rangesFromBack } from '../../backlog/plain-list.ts'
import { locate } from '../../lifecycle/single-messages.ts'
import { oldestRanges } from '../../queries/peek.ts'
import { withEstimatedSize } from '../../state/size-estimate.ts'
import type { Queue, State } from '../../state/state.ts'
import { kindOf, listLength, objectKindOf, type WriteScope } from '../commands/keys.ts'
import { othersOf } from '../commands/streams.ts'
import { isSpared } from '../rules/key-names.ts'
import { messagesOf, pushedOf, searchOf } from './validate.ts'

export interface Element {
  /** The bytes that the element counts toward its list's `maxBytes`, or 0 if its size was not stored. */
  readonly bytes: number
  /** The bytes that the element counts in the target list of a move. Estimated if its size was not stored. */
  readonly movedBytes: number
  /** The element's message number in the frame. Set only if this transaction has pushed the element. */
  readonly number?: number
}

export type TakenElements = ReadonlyMap<Operation, readonly Element[]>

export function takenElements({ state, frame, message }: WriteScope, operations: readonly Operation[]): TakenElements {
  const lists = new Map<string, PredictedList>()
  const listAt = (name: string) => {
    if (!lists.has(name)) {
      lists.set(name, new PredictedList(objectKindOf(state, name) === 'list' ? state.queues.get(name) : undefined))
    }
    return lists.get(name)!
  }
  const taken = new Map<Operation, Element[]>()
  let number = message
  for (const operation of operations) {
    const { type, name } = operation
    const queues = type === 'append' ? othersOf(state, name).queues : []
    for (const end = number + messagesOf(operation); number < end; number++) {
      const bytes = roundedSize(frame.countedSize(number))
      const element = { bytes, movedBytes: bytes, number }
      if (type === 'push') listAt(name).add(operation.end, element)
      for (const queue of queues) listAt(queue.name).add(queue.pushedAt ?? 'right', element)
    }
    if (type === 'delete' && !isSpared(state, name)) lists.set(name, new PredictedList(undefined))
    else if (type === 'remove') {
      const most = searchOf(state.rules, operation)?.max ?? Number.POSITIVE_INFINITY
      taken.set(operation, listAt(name).remove(operation, pushedOf(state.rules, operation), most))
    } else if (type === 'pop') {
      const { others = [], end, max, to } = operation
      const source = [name, ...others].map(listAt).find(({ length }) => length > 0)
      const popped = Array.from({ length: Math.min(max, source?.length ?? 0) }, () => source!.pop(end))
      if (to !== undefined)
        for (const { movedBytes } of popped) listAt(to.name).add(to.end, { bytes: movedBytes, movedBytes })
      taken.set(operation, popped)
    }
  }
  return taken
}

/** Returns the element that a pop at this end would take. Undefined if the list is empty, or is not a plain list. */
export function nextPopped(state: State, name: string, end: ListEnd): MessageHandle | undefined {
  const queue = kindOf(state, name) === 'list' ? state.queues.get(name)! : undefined
  if (queue === undefined || listLength(queue) === 0 || !isPlainList(queue.backlog)) return undefined
  const [next] = queue.pushedAt === end ? fromBack(queue) : fromFront(queue)
  return next && handleOf(next)
}

/** Simulates a Redis list through the operations of a transaction. Stored elements are read lazily. */
class PredictedList {
  readonly #queue: Queue | undefined
  /** How many of the list's stored elements remain. `#gone` has the order keys of the elements taken so far. */
  #stored: number
  readonly #gone = new Set<string>()
  #fromFront: Iterator<MessageRange, void> | undefined
  #fromBack: Iterator<MessageRange, void> | undefined
  /** The elements that the transaction adds at each end, the outermost one last. */
  readonly #added: Record<ListEnd, Element[]> = { left: [], right: [] }

  constructor(queue: Queue | undefined) {
    this.#queue = queue
    this.#stored = queue === undefined ? 0 : listLength(queue)
  }

  get length(): number {
    return this.#stored + this.#added.left.length + this.#added.right.length
  }

  add(end: ListEnd, element: Element): void {
    this.#added[end].push(element)
  }

  /** Takes the element at this end. The list must not be empty. */
  pop(end: ListEnd): Element {
    const outermost = this.#added[end].pop()
    if (outermost !== undefined) return outermost
    if (this.#stored === 0) return this.#added[end === 'left' ? 'right' : 'left'].shift()!
    const queue = this.#queue!
    this.#fromFront ??= fromFront(queue)
    this.#fromBack ??= fromBack(queue)
    const messages = end === queue.pushedAt && isPlainList(queue.backlog) ? this.#fromBack : this.#fromFront
    for (let next = messages.next(); !next.done; next = messages.next()) {
      const element = this.#take(next.value)
      if (element !== undefined) return element
    }
    return { bytes: 0, movedBytes: 0 }
  }

  /** Simulates an LREM of up to `most` elements. Returns the removed elements that counted toward the list's limits. */
  remove({ messages }: Operation<'remove'>, pushed: readonly number[], most: number): Element[] {
    const removed: Element[] = []
    for (const handle of messages) {
      const found = this.#queue && removed.length < most ? locate(this.#queue, handle) : undefined
      const element = found?.is === 'ready' ? this.#take(found.range) : undefined
      if (element !== undefined) removed.push(element)
    }
    const numbers = new Set<number | undefined>(pushed.slice(0, most - removed.length))
    for (const end of numbers.size > 0 ? (['left', 'right'] as const) : [])
      this.#added[end] = this.#added[end].filter(({ number }) => !numbers.has(number))
    return removed
  }

  /** Marks the range's first message as taken, and returns its sizes. Returns undefined if it was taken before. */
  #take(range: MessageRange): Element | undefined {
    const orderKey = `${enqueuedAt(range)} ${numberOf(range)}`
    if (this.#gone.has(orderKey)) return undefined
    this.#gone.add(orderKey)
    this.#stored--
    const { metadata } = range
    return { bytes: metadata?.bytes ?? 0, movedBytes: withEstimatedSize(this.#queue!, metadata)?.bytes ?? 0 }
  }
}

/** Yields the messages one by one, in the order in which pops at the front would take them. It may repeat messages. */
function* fromFront(queue: Queue): Generator<MessageRange, void> {
  const next = queue.backlog.firstPossiblePoison ?? queue.backlog.next
  if (next !== undefined) yield partOf(next, 0, 1)
  const rank = ({ metadata }: MessageRange) => (isPossiblePoison(metadata) ? limits.priorityMax + 1 : levelOf(metadata))
  for (let most = 4; most < 4 * listLength(queue); most *= 4) {
    // Use only the oldest `most` messages with ordering keys. `oldestRanges` may return more of them, but the extra
    // messages can differ between replicas. For messages without keys, it returns at least `most` of each priority.
    const ranges: MessageRange[] = []
    let keyed = most
    for (const range of oldestRanges(queue, most)) {
      const count = hasKey(range.metadata) ? Math.min(range.count, keyed) : range.count
      if (hasKey(range.metadata)) keyed -= count
      ranges.push(partOf(range, 0, count))
    }
    let left = most
    for (const range of ranges.sort((a, b) => rank(b) - rank(a))) {
      for (let i = 0; i < range.count && left > 0; i++, left--) yield partOf(range, i, 1)
    }
  }
}

function* fromBack({ backlog }: Queue): Generator<MessageRange, void> {
  for (const range of rangesFromBack(backlog)) for (let i = range.count - 1; i >= 0; i--) yield partOf(range, i, 1)
}
