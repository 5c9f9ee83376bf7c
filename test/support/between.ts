/** Checks a time against the clock readings before and after it was taken, which holds however slow the machine is. */
import { expect } from 'vitest'

/** `toleranceMs` is for clocks that are coarse, or that differ from this process's. */
export function expectBetween(timeMs: number, beforeMs: number, afterMs: number, toleranceMs: number): void {
  expect(timeMs).toBeGreaterThanOrEqual(beforeMs - toleranceMs)
  expect(timeMs).toBeLessThanOrEqual(afterMs + toleranceMs)
}
