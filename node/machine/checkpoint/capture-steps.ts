/** Divides the capture of a large state into short steps. A small state takes a single step. */

/** The queues, sessions, consumers or rows that one step visits: a few milliseconds at most. */
export const STEP_ITEMS = 2_048

/** Yields after each step. No entry may be applied until it has returned. */
export type Capturing<T> = Generator<undefined, T>

export class CaptureSteps {
  #items = 0;

  *each<T>(items: Iterable<T>, visit: (item: T) => void): Capturing<void> {
    for (const item of items) {
      visit(item)
      if (++this.#items < STEP_ITEMS) continue
      this.#items = 0
      yield
    }
  }
}

/** Runs all steps without a pause. */
export function runAtOnce<T>(steps: Generator<undefined, T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}
