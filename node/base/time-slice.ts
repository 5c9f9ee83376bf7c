/** Goes through long lists a slice at a time, so that the event loop does other work in between. */
import type { Clock } from '../../raft/index.ts'

/** A slice of queues takes less than a millisecond. */
const SLICE = 500

/** Resolves when the event loop has done what waits for it now. */
export function nextTurn(clock: Pick<Clock, 'defer'>): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve))
}

export async function inSlices<T>(
  clock: Pick<Clock, 'defer'>,
  all: Iterable<T>,
  visit: (each: T) => void,
): Promise<void> {
  let left = SLICE
  for (const each of all) {
    if (left-- === 0) {
      await nextTurn(clock)
      left = SLICE - 1
    }
    visit(each)
  }
}

/** How long work in the background may hold up a node at a time, milliseconds. */
export const SLICE_MS = 3

/**
 * Bounds work in the background by time. A number of rows is no bound: code that runs once in some seconds is often not
 * compiled, and a busy machine is several times slower than an idle one.
 */
export class TimeSlice {
  readonly #clock: Pick<Clock, 'now'>
  #endMs = 0

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
    this.begin()
  }

  /** Whether the work must pause until a later turn. */
  get isOver(): boolean {
    return this.#clock.now() >= this.#endMs
  }

  /** Begins the next slice, after the pause. */
  begin(): void {
    this.#endMs = this.#clock.now() + SLICE_MS
  }
}
