/** Measures how much work a node in this process does without a pause, by a counter instead of a clock. */
import { setImmediate as nextTurn } from 'node:timers/promises'

/** Returns the most by which `count` grows in one event-loop turn while `run` is pending. */
export async function mostPerTurn(count: () => number, run: () => Promise<unknown>): Promise<number> {
  let [most, before, isDone] = [0, count(), false]
  const running = run().finally(() => (isDone = true))
  running.catch(() => {})
  while (!isDone) {
    await nextTurn()
    most = Math.max(most, count() - before)
    before = count()
  }
  await running
  return most
}
