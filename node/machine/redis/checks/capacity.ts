/** Checks the messages of a transaction against the limits of their stores, queues and streams, and against quotas. */

import type { Operation } from '../../../../wire/redis/operations.ts'
import { Capacity } from '../../commands/capacity.ts'
import { KeyWrites } from '../../delivery/key-writes.ts'
import { isStored } from '../../routing/streams.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { withEstimatedSize } from '../../state/size-estimate.ts'
import { Queue, type Route, type State, settingOf } from '../../state/state.ts'
import { listLength, objectKindOf, type WriteScope } from '../commands/keys.ts'
import { lastIdsRejection, othersOf, ownTrimRejection } from '../commands/streams.ts'
import { ensureStore } from '../commands/values.ts'
import type { Commit } from '../resident/commit.ts'
import { storeOf } from '../rules/key-names.ts'
import { removalsOf } from './removals.ts'
import { type TakenElements, takenElements } from './taken-elements.ts'
import { messagesOf } from './validate.ts'

/**
 * `commit` has the transaction's changes to resident keys, which count together with its `operations`. A worker's push
 * of due or unfinished jobs passes quotas and length limits, since the caller has checked its own bounds (ADR 64).
 */
export function capacityRejection(
  scope: WriteScope,
  operations: readonly Operation[],
  commit?: Commit,
  isWorkerPush = false,
): Rejection | undefined {
  const { state, context, frame } = scope
  const [keys, lists] = [new KeyWrites(state), new ListCapacity(scope, operations)]
  if (commit !== undefined && storeOf(state) !== undefined) keys.include(storeOf(state)!, commit)
  let i = scope.message
  for (let n = 0; n < operations.length; n++) {
    const operation = operations[n]!
    const { type, name } = operation
    const end = i + messagesOf(operation)
    let rejection: Rejection | undefined
    if (type === 'put') {
      rejection = ensureStore(context)
      const target = storeOf(state)!
      rejection ??= keys.reserve({ queues: [], target, cost: 0 }, frame, i, undefined, false)
    } else if (type === 'push') {
      for (; i < end; i++) {
        rejection ??= isWorkerPush
          ? lists.pushBeyondLengthLimits(name)
          : (keys.reserveCopies(frame.size(i), 1, 0) ?? lists.push(name, frame.countedSize(i)))
      }
    } else if (type === 'append') {
      rejection = lastIdsRejection(state, operation) ?? ownTrimRejection(state, operation, operations[n + 1])
      for (let j = i; j < end && state.usage.quotaOwner !== undefined; j++)
        rejection ??= keys.reserveCopies(frame.size(j), 0, 1)
      const others = othersOf(state, name)
      for (; isStored(others) && i < end; i++) {
        rejection ??= keys.reserve(others, frame, i, undefined, false) ?? lists.route(others, frame.countedSize(i))
      }
    } else if (type === 'pop' && operation.to !== undefined) rejection = lists.move(operation, operation.to.name)
    if (rejection !== undefined) return rejection
    i = end
  }
  return undefined
}

function addsToSizedList(state: State, operation: Operation): boolean {
  const isSized = (queue: Queue | undefined) =>
    queue === undefined ? state.overrides.limitsBytes : settingOf(state, queue, 'maxBytes') !== undefined
  if (operation.type === 'append') return othersOf(state, operation.name).queues.some(isSized)
  const target = operation.type === 'pop' ? operation.to : operation.type === 'push' ? operation : undefined
  return target !== undefined && isSized(state.queues.get(target.name))
}

/** Checks that a Redis transaction's messages fit into their lists, including lists that it has yet to create. */
class ListCapacity {
  readonly #scope: WriteScope
  readonly #capacity: Capacity
  /** For each list, the number of messages that the transaction adds so far, and the size of the largest one. */
  #added: Map<string, { readonly count: number; readonly bytes: number }> | undefined
  /**
   * Stand-ins for the lists that the transaction will create, so that overrides for their names apply. They are not
   * part of the state.
   */
  #placeholders: Map<string, Queue> | undefined
  /** The list elements that the transaction will take. Predicted only if an LREM or `maxBytes` requires it. */
  readonly #taken: TakenElements | undefined

  constructor(scope: WriteScope, operations: readonly Operation[]) {
    this.#scope = scope
    this.#capacity = new Capacity(scope.context, scope.session, [])
    const { state } = scope
    if (!state.rules.countsNetListGrowth) return
    const has = (type: Operation['type']) => operations.some((each) => each.type === type)
    if (has('remove') || (has('pop') && operations.some((each) => addsToSizedList(state, each))))
      this.#taken = takenElements(scope, operations)
    if (operations.length === 1) return
    for (const [queue, { messages, bytes }] of removalsOf(state, operations, this.#taken))
      this.#capacity.free(queue, messages, bytes)
  }

  route(route: Route, bytes: number): Rejection | undefined {
    for (const { name } of route.queues) this.#add(name, bytes)
    return this.#capacity.reserve(route, bytes, false)
  }

  push(name: string, bytes: number): Rejection | undefined {
    const { queues, overrides } = this.#scope.state
    const queue = queues.get(name) ?? (overrides.size > 0 ? this.#placeholder(name) : undefined)
    if (queue !== undefined) return this.route({ queues: [queue], cost: 0 }, bytes)
    this.#add(name, bytes)
    return this.#capacity.reserveInNewQueue()
  }

  /** Reserves capacity as for a delayed message, to which only the fixed limits apply. */
  pushBeyondLengthLimits(name: string): Rejection | undefined {
    const queue = this.#scope.state.queues.get(name)
    return queue ? this.#capacity.reserve({ queues: [queue], cost: 0 }, 0, true) : this.#capacity.reserveInNewQueue()
  }

  /**
   * Reserves capacity in the target list of a move such as LMOVE. If the move has several source lists, it assumes the
   * longest. Before machine version 6, every message of a list is assumed to be as large as its oldest message.
   */
  move(operation: Operation<'pop'>, to: string): Rejection | undefined {
    const { state } = this.#scope
    const { name: first, others = [], max } = operation
    const elements = this.#taken?.get(operation)
    let [count, bytes] = [0, 0]
    for (const name of [first, ...others]) {
      if (name === to) continue
      const source = objectKindOf(state, name) === 'list' ? state.queues.get(name)! : undefined
      const added = this.#added?.get(name)
      const oldest = source && withEstimatedSize(source, source.backlog.oldest?.metadata)
      count = Math.max(count, (source === undefined ? 0 : listLength(source)) + (added?.count ?? 0))
      bytes = Math.max(bytes, oldest?.bytes ?? 0, added?.bytes ?? 0)
    }
    let rejection: Rejection | undefined
    for (let moved = 0; moved < Math.min(max, count); moved++)
      rejection ??= this.push(to, elements === undefined ? bytes : (elements[moved]?.movedBytes ?? 0))
    return rejection
  }

  #add(name: string, bytes: number): void {
    this.#added ??= new Map()
    const before = this.#added.get(name)
    this.#added.set(name, { count: (before?.count ?? 0) + 1, bytes: Math.max(bytes, before?.bytes ?? 0) })
  }

  #placeholder(name: string): Queue {
    this.#placeholders ??= new Map()
    if (!this.#placeholders.has(name)) this.#placeholders.set(name, new Queue(0, name, true, undefined))
    return this.#placeholders.get(name)!
  }
}
