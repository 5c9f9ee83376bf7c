/**
 * Runs a client's increments of one key in turns, since they would otherwise conflict with each other. The calls that
 * wait for the same turn share one read and one write.
 */
import type { Session } from '../session.ts'

/** A call joins a turn only this long after the turn's first call, whose deadline they all share. Milliseconds. */
const JOIN_MS = 100

export interface Increment {
  readonly by: number
  readonly ttlMs: number | undefined
  readonly signal: AbortSignal | undefined
  readonly deadlineMs: number
  /** True if each sum must be written, because a schema checks it. */
  readonly isAlone: boolean
}

/** The sum after each amount. It is undefined for an amount that was left out, because its sum would not be exact. */
export type Sums = readonly (number | undefined)[]

interface Turn {
  readonly first: Increment
  /** The amounts of the calls. Undefined once the turn has begun. */
  amounts: number[] | undefined
  sums?: Promise<Sums>
}

/** The latest turn for each client, store and key. */
const lastTurns = new WeakMap<Session, Map<string, Turn>>()

/** `name` identifies the store and the key. `add` is called only for the first increment of a turn. */
export async function addInTurn(
  session: Session,
  name: string,
  increment: Increment,
  add: (amounts: readonly number[]) => Promise<Sums>,
): Promise<Sums[number]> {
  const turns = lastTurns.get(session) ?? new Map<string, Turn>()
  const last = turns.get(name)
  if (last?.amounts !== undefined && mayJoin(increment, last.first)) {
    const number = last.amounts.push(increment.by) - 1
    return (await last.sums!)[number]
  }
  const amounts = [increment.by]
  const turn: Turn = { first: increment, amounts }
  const begin = () => {
    turn.amounts = undefined
    return add(amounts)
  }
  turn.sums = last?.sums?.then(begin, begin) ?? begin()
  lastTurns.set(session, turns.set(name, turn))
  return (await turn.sums.finally(() => turns.get(name) === turn && turns.delete(name)))[0]
}

function mayJoin({ ttlMs, signal, deadlineMs, isAlone }: Increment, first: Increment): boolean {
  const hasSameOptions = ttlMs === first.ttlMs && signal === first.signal
  return hasSameOptions && !isAlone && !first.isAlone && deadlineMs - first.deadlineMs <= JOIN_MS
}

export function runningSums(start: number, amounts: readonly number[]): Sums {
  let sum = start
  return amounts.map((by) => {
    if (Math.abs(sum + by) > Number.MAX_SAFE_INTEGER) return undefined
    sum += by
    return sum
  })
}
