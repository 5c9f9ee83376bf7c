/**
 * Decides whether a history is linearizable: whether its operations have an order that agrees with real time and that
 * the model allows. This is the search of Wing and Gong (1993) with the memoisation of Lowe (2017): the same set of
 * placed operations in the same state is tried only once. As in the versions of Lowe and of Horn and Kroening, calls
 * and returns form a linked list, and an operation is lifted out of the list when it is placed.
 *
 * An operation without a known end (`to` is Infinity) may be placed anywhere after its invocation, or never.
 *
 * The problem is NP-hard. So the caller must split a history into independent ones, and the search gives up with
 * `unknown` when its budget is used up.
 */

/** The object that the operations act on. States are never changed in place. An operation carries its result. */
export interface Model<S, O> {
  readonly init: S
  /** The state after the operation; undefined if the operation cannot have this result in this state. */
  step(state: S, operation: O): S | undefined
  /** A string that is equal for equal states only. */
  key(state: S): string
}

export interface Interval<O> {
  readonly operation: O
  /** The time at which the operation was called. */
  readonly from: number
  /**
   * The time at which the operation returned, which is greater than `from`. The operation takes effect between the two.
   * If it returns at the moment when another operation is called, it took effect first.
   */
  readonly to: number
}

/** The steps and memoised states that a search may still use. Several searches may share one budget. */
export class Budget {
  #steps: number
  readonly #rememberedMax: number

  constructor(steps = 20_000_000, rememberedMax = 1_000_000) {
    this.#steps = steps
    this.#rememberedMax = rememberedMax
  }

  /** Counts one step of the search. Returns false when the budget is used up. */
  take(remembered: number): boolean {
    return --this.#steps >= 0 && remembered < this.#rememberedMax
  }
}

/** The result of the linearizability search. Its numbers are indexes into the list of operations. */
export type Linearization =
  /**
   * The history is linearizable. `order` has all completed operations, and those indeterminate ones that took effect.
   */
  | { readonly valid: true; readonly order: readonly number[] }
  /**
   * The history is not linearizable. `prefix` is the longest valid order found, and `stuck` is the operation that must
   * come next but cannot.
   */
  | { readonly valid: false; readonly prefix: readonly number[]; readonly stuck: number }
  | { readonly valid: 'unknown' }

/** A node of the linked list of calls and returns. The list's head is a sentinel. */
interface Node {
  readonly number: number
  /** If this list node is the call of an operation that has returned: the node of that return. */
  readonly match: Node | undefined
  readonly isCall: boolean
  /** The previous node of the linked list. Undefined for the head. */
  previous: Node | undefined
  next: Node | undefined
}

export function linearize<S, O>(
  model: Model<S, O>,
  intervals: readonly Interval<O>[],
  budget = new Budget(),
): Linearization {
  const head = listOf(intervals)
  const placed = new Placed(intervals.length)
  const tried = new Set<string>()
  const stack: { readonly call: Node; readonly state: S }[] = []
  const order = () => stack.map(({ call }) => call.number)
  let missing = intervals.filter(({ to }) => to !== Number.POSITIVE_INFINITY).length
  let furthest: { prefix: readonly number[]; stuck: number; missing: number } | undefined
  let state = model.init
  let node = head.next
  while (missing > 0) {
    // `node` is defined, because the list still has the return of each operation that remains to be ordered.
    const { number, isCall, match } = node!
    if (isCall) {
      if (!budget.take(tried.size)) return { valid: 'unknown' }
      const after = model.step(state, intervals[number]!.operation)
      if (after !== undefined && isNew(tried, placed.with(number), model.key(after))) {
        stack.push({ call: node!, state })
        placed.flip(number)
        lift(node!)
        state = after
        if (match !== undefined) missing--
        node = head.next
      } else node = node!.next
      continue
    }
    if (furthest === undefined || missing < furthest.missing) furthest = { prefix: order(), stuck: number, missing }
    const last = stack.pop()
    if (last === undefined) return { valid: false, prefix: furthest.prefix, stuck: furthest.stuck }
    placed.flip(last.call.number)
    unlift(last.call)
    state = last.state
    if (last.call.match !== undefined) missing++
    node = last.call.next
  }
  return { valid: true, order: order() }
}

function isNew(tried: Set<string>, placed: string, key: string): boolean {
  const before = tried.size
  return tried.add(`${placed}|${key}`).size > before
}

/** The operations that the search has put in order so far, as a bit set. */
class Placed {
  readonly #words: Uint32Array

  constructor(operations: number) {
    this.#words = new Uint32Array(Math.ceil(operations / 32))
  }

  flip(number: number): void {
    this.#words[number >>> 5]! ^= 1 << (number & 31)
  }

  /** Returns a cache key for this set plus the given operation. The set stays unchanged. */
  with(number: number): string {
    this.flip(number)
    const text = this.#words.join()
    this.flip(number)
    return text
  }
}

function listOf<O>(intervals: readonly Interval<O>[]): Node {
  const events: { at: number; isCall: boolean; number: number }[] = []
  for (const [number, { from, to }] of intervals.entries()) {
    if (to <= from) throw new RangeError(`operation ${number} ends before it begins`)
    events.push({ at: from, isCall: true, number })
    if (to !== Number.POSITIVE_INFINITY) events.push({ at: to, isCall: false, number })
  }
  events.sort((a, b) => a.at - b.at || Number(a.isCall) - Number(b.isCall))
  const head: Node = { number: -1, isCall: false, match: undefined, previous: undefined, next: undefined }
  const returns = new Map<number, Node>()
  let next: Node | undefined
  // Build the list backwards, so that the node of a return exists before the node of its call.
  for (const { isCall, number } of events.reverse()) {
    const node: Node = { number, isCall, match: isCall ? returns.get(number) : undefined, previous: head, next }
    if (!isCall) returns.set(number, node)
    if (next !== undefined) next.previous = node
    next = node
  }
  head.next = next
  return head
}

/**
 * Takes a call and its return out of the list. Both keep their links to their neighbours, so that `unlift` can put them
 * back.
 */
function lift(call: Node): void {
  remove(call)
  if (call.match !== undefined) remove(call.match)
}

function unlift(call: Node): void {
  if (call.match !== undefined) restore(call.match)
  restore(call)
}

function remove(node: Node): void {
  node.previous!.next = node.next
  if (node.next !== undefined) node.next.previous = node.previous
}

function restore(node: Node): void {
  node.previous!.next = node
  if (node.next !== undefined) node.next.previous = node
}
