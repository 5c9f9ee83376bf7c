/**
 * Lets the heap of a node's process grow further before V8 collects all of it (docs/internals/adr/0011).
 *
 * V8 lets a heap grow by a share of its size, and counts new buffers as growth. A node has a small heap, and all its
 * messages are buffers. So a node whose readers lag would collect its whole heap several times a second.
 *
 * This file raises that share with V8's flag `--heap-growing-percent`, which applies to the whole process. So only
 * `meshmq start` sets it, and an embedded node does not.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { backgroundClock, every } from '../../base/clock.ts'
import { WATERMARKS } from '../../memory/heap-watch.ts'
import { heapLimitBytes } from '../../memory/process-heap.ts'

const HEADROOM_BYTES = 48 * 1024 * 1024
/** The value for V8's `--heap-growing-percent` is rounded to a multiple of this, so that it changes rarely. */
const STEP_PERCENT = 50
const PERCENT_MAX = 300
const PERCENT_MIN = 15
const POLL_MS = 1_000
/**
 * The major versions of Node on which changing V8 flags at run time was tested. Node does not guarantee that this
 * works, so other versions keep V8's default garbage collection. ADR 11 says how to test a further version.
 */
export const TESTED_NODE_MAJORS: readonly number[] = [20, 24]

/**
 * Returns the percentage by which a heap of this size may grow before the next collection. 0 leaves the choice to V8,
 * whose default gives a large heap enough headroom.
 */
export function growthPercent(heapBytes: number, limitBytes = Number.POSITIVE_INFINITY): number {
  const percent = Math.min(PERCENT_MAX, (100 * HEADROOM_BYTES) / heapBytes)
  const forHeadroom = STEP_PERCENT * Math.round(percent / STEP_PERCENT)
  // The memory alarm needs a collection soon after the heap has passed its watermark.
  const toWatermark = 100 * ((WATERMARKS.high * limitBytes) / heapBytes - 1)
  if (toWatermark >= (forHeadroom || PERCENT_MAX)) return forHeadroom
  return Math.max(PERCENT_MIN, STEP_PERCENT * Math.floor(toWatermark / STEP_PERCENT))
}

/**
 * Keeps adapting V8's `--heap-growing-percent` to the heap size, so that a small heap is collected less often. Does
 * nothing on an untested version of Node, or if the operator has passed that flag to Node.
 */
export function keepHeapHeadroom(): void {
  if (!TESTED_NODE_MAJORS.includes(Number.parseInt(process.versions.node, 10))) return
  if (process.execArgv.some((flag) => /^--heap[-_]growing[-_]percent/.test(flag))) return
  const limitBytes = heapLimitBytes()
  let current = 0
  const adapt = () => {
    const percent = growthPercent(getHeapStatistics().used_heap_size, limitBytes)
    if (percent !== current) setFlagsFromString(`--heap-growing-percent=${percent}`)
    current = percent
  }
  adapt()
  every(backgroundClock, POLL_MS, adapt)
}
