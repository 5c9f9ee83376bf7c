/** Divides the snapshot of a large state into short steps. A small state takes a single step. */

/** The number of objects and rows that one step visits, which takes a few milliseconds at most. */
export const STEP_ITEMS = 2_048

/** A snapshot in progress, which yields after each step. No entry may be applied until the generator has returned. */
export type Snapshotting<T> = Generator<undefined, T>

export class SnapshotSteps {
  #items = 0

  /** Counts one visited object or row. Returns true if the caller should `pause`. */
  count(): boolean {
    return ++this.#items >= STEP_ITEMS
  }

  /** Ends the current step of the snapshot, and yields so that the event loop can run. */
  *pause(): Snapshotting<void> {
    this.#items = 0
    yield
  }
}

export function runAtOnce<T>(steps: Generator<undefined, T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}

/** The items to write to a checkpoint. Each skipped object yields undefined, so the caller can pause in a long scan. */
export type Found<T> = Iterable<T | undefined>

/** Lazily maps each item to a checkpoint row, or to undefined if the item needs none. */
export function* map<T, R>(items: Found<T>, rowOf: (item: T, position: number) => R | undefined): Found<R> {
  let position = 0
  for (const item of items) yield item === undefined ? undefined : rowOf(item, position++)
}

/** Lazily maps each item to any number of checkpoint rows. An item without rows still counts as visited. */
export function* flatMap<T, R>(items: Found<T>, rowsOf: (item: T, position: number) => Found<R> | undefined): Found<R> {
  let position = 0
  for (const item of items) {
    yield undefined
    const rows = item === undefined ? undefined : rowsOf(item, position++)
    if (rows !== undefined) yield* rows
  }
}

export function* concat<T>(...lists: Iterable<T>[]): Iterable<T> {
  for (const list of lists) yield* list
}
