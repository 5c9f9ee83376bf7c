/**
 * Derives from the history whether a queue was bound to a topic at a given time: yes, no or unknown. The state is
 * unknown between the invocation of a bind or unbind and its confirmation, and for good after one that ended as :info.
 */
import { fields, type OperationRecord } from './operations.ts'
import { matches } from './topics.ts'

export type Bound = 'yes' | 'no' | 'unknown'

/** The state of a binding from the history index `at` until its next change. */
interface Change {
  readonly at: number
  readonly state: Bound
}

export class Bindings {
  readonly #changes = new Map<string, Change[]>()

  /** `operations` are the bind and unbind operations that one process made on one queue. */
  constructor(operations: readonly OperationRecord[]) {
    for (const { f, invoke, end, type } of operations) {
      const pattern = String(fields(invoke.value).pattern)
      const changes = this.#changes.getOrInsertComputed(pattern, () => [{ at: -1, state: 'no' as Bound }])
      const before = changes[changes.length - 1]!.state
      const after: Bound = f === 'bind' ? 'yes' : 'no'
      changes.push({ at: invoke.index, state: before === after ? after : 'unknown' })
      if (end === undefined || type === 'info') continue
      changes.push({ at: end.index, state: type === 'ok' ? after : before })
    }
  }

  /** Whether the queue was bound to the topic at a moment between the two history indexes, both included. */
  during(topic: string, from: number, to: number): Bound {
    let bound: Bound = 'no'
    for (const [pattern, changes] of this.#changes) {
      if (!matches(pattern, topic)) continue
      const states = changes
        .filter(({ at }, i) => at <= to && (changes[i + 1]?.at ?? Number.POSITIVE_INFINITY) > from)
        .map(({ state }) => state)
      if (states.every((state) => state === 'yes')) return 'yes'
      if (states.some((state) => state !== 'no')) bound = 'unknown'
    }
    return bound
  }
}
