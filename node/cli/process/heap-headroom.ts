/**
 * Lets the heap of a node's process grow further before V8 collects all of it (docs/internals/adr/0011).
 *
 * V8 lets a heap grow by a share of its size, and counts new buffers as growth. A node has a small heap, and all its
 * messages are buffers. So a busy node would collect its whole heap ten times a second.
 *
 * The setting holds for the whole process. So only the command line sets it, and a node inside a service does not.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { backgroundClock, every } from '../../base/clock.ts'

const HEADROOM_BYTES = 64 * 1024 * 1024
/** Coarse steps, so that the setting changes rarely. */
const STEP_PERCENT = 50
const PERCENT_MAX = 300
const LOOK_EVERY_MS = 1_000

/** The growth of a heap of this size, in percent. 0 leaves the choice to V8, whose share of a large heap is enough. */
export function growthPercent(heapBytes: number): number {
  const percent = Math.min(PERCENT_MAX, (100 * HEADROOM_BYTES) / heapBytes)
  return STEP_PERCENT * Math.round(percent / STEP_PERCENT)
}

/** Follows the size of the heap as long as the process lives. An operator's own setting stays as it is. */
export function keepHeapHeadroom(): void {
  if (process.execArgv.some((flag) => /^--heap[-_]growing[-_]percent/.test(flag))) return
  let current = 0
  const look = () => {
    const percent = growthPercent(getHeapStatistics().used_heap_size)
    if (percent !== current) setFlagsFromString(`--heap-growing-percent=${percent}`)
    current = percent
  }
  look()
  every(backgroundClock, LOOK_EVERY_MS, look)
}
