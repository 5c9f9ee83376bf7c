/**
 * Lets the heap of a node's process grow further before V8 collects all of it (docs/internals/adr/0011).
 *
 * V8 lets a heap grow by a share of its size, and counts new buffers as growth. A node has a small heap, and all its
 * messages are buffers. So a node whose readers lag would collect its whole heap several times a second.
 *
 * This file raises that share with V8's flag `--heap-growing-percent`. It also lifts V8's separate limit on new buffers,
 * keeps the young generation small, and keeps short-lived objects out of the old generation.
 * Flags apply to the whole process, so only `meshmq start` sets them, and an embedded node does not.
 */
import { totalmem } from 'node:os'
import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import { backgroundClock, every } from '../../base/clock.ts'
import { heapLimitBytes } from '../../base/heap-limit.ts'
import { WATERMARKS } from '../../memory/heap-watch.ts'

const HEADROOM_BYTES = 48 * 1024 * 1024
/** The value for V8's `--heap-growing-percent` is rounded to a multiple of this, so that it changes rarely. */
const STEP_PERCENT = 50
const PERCENT_MAX = 300
const PERCENT_MIN = 15
const POLL_MS = 1_000
/**
 * Without this V8 flag, a full garbage collection starts whenever buffers have grown by a fixed amount, regardless of
 * `--heap-growing-percent`.
 */
const BUFFERS_FLAG = 'external-memory-accounted-in-global-limit'
/** With `BUFFERS_FLAG`, this one still limits the growth of buffers, by default to 30 %. */
const BUFFERS_FACTOR_FLAG = 'external-memory-max-growing-factor'
const BUFFERS_FACTOR_DEFAULT = 1.3
/** V8 would double a semi-space up to 32 MiB. The young generation has two. */
const SEMI_SPACE_BYTES = 16 * 1024 * 1024
/** In a larger heap, each collection of the young generation takes longer, and its size matters less. */
const SMALL_HEAP_BYTES = 256 * 1024 * 1024
const SPARE_BYTES_MIN = 1024 * 1024 * 1024
const PRETENURING_FLAG = 'allocation-site-pretenuring'
/**
 * The major versions of Node on which changing V8 flags at run time was tested. Node does not guarantee that this
 * works, so other versions keep V8's default garbage collection. ADR 11 says how to test a further version.
 */
const TESTED_NODE_MAJORS: readonly number[] = [26]

/**
 * Returns the percentage by which a heap of this size may grow before the next collection. 0 leaves the choice to V8,
 * whose default gives a large heap enough headroom.
 */
export function growthPercent(heapBytes: number, limitBytes = Number.POSITIVE_INFINITY): number {
  const percent = Math.min(PERCENT_MAX, (100 * HEADROOM_BYTES) / heapBytes)
  const forHeadroom = STEP_PERCENT * Math.round(percent / STEP_PERCENT)
  // The memory alarm can be raised only after a garbage collection. So near the alarm's threshold, allow less heap
  // growth, which makes the next collection come in time.
  const toWatermark = 100 * ((WATERMARKS.high * limitBytes) / heapBytes - 1)
  if (toWatermark >= (forHeadroom || PERCENT_MAX)) return forHeadroom
  return Math.max(PERCENT_MIN, STEP_PERCENT * Math.floor(toWatermark / STEP_PERCENT))
}

/**
 * Whether the process has enough free memory to set the V8 flag `BUFFERS_FLAG`. That flag lets the heap and the buffers
 * together grow by up to `PERCENT_MAX` percent between two garbage collections.
 */
export function hasMemoryToSpare(usedBytes: number, limitBytes: number): boolean {
  return limitBytes - usedBytes >= Math.max(SPARE_BYTES_MIN, (usedBytes * PERCENT_MAX) / 100)
}

/**
 * Keeps adapting V8's `--heap-growing-percent` to the heap size, so that a small heap is collected less often. Does
 * nothing on an untested version of Node, or if the operator has passed that flag to Node.
 */
export function keepHeapHeadroom(): void {
  if (!isTestedNode() || isChosenByOperator('heap-growing-percent')) return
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

/**
 * Keeps the V8 flag `BUFFERS_FLAG` set while memory use is well below the heap budget and the memory of the container
 * and the machine, and raises `BUFFERS_FACTOR_FLAG` meanwhile. Does nothing on an untested version of Node, or if the
 * operator has passed one of these flags to Node.
 */
export function keepBufferHeadroom(heapBudgetBytes = 0): void {
  if (!isTestedNode() || [BUFFERS_FLAG, BUFFERS_FACTOR_FLAG].some(isChosenByOperator)) return
  const limits = [heapBudgetBytes, heapLimitBytes(), process.constrainedMemory(), totalmem()]
  const limitBytes = Math.min(...limits.filter((bytes) => bytes > 0))
  let isSet = false
  const adapt = () => {
    const { total_heap_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics()
    if (hasMemoryToSpare(heapBytes + bufferBytes, limitBytes) === isSet) return
    isSet = !isSet
    setFlagsFromString(`--${isSet ? '' : 'no-'}${BUFFERS_FLAG}`)
    setFlagsFromString(`--${BUFFERS_FACTOR_FLAG}=${isSet ? 1 + PERCENT_MAX / 100 : BUFFERS_FACTOR_DEFAULT}`)
  }
  adapt()
  every(backgroundClock, POLL_MS, adapt)
}

/**
 * Stops the growth of the young generation at `SEMI_SPACE_BYTES` while the heap is small. V8 reads
 * `--max-semi-space-size` only when the process starts, so this sets the factor of growth to 1 instead. Does nothing
 * on an untested version of Node, or if the operator has passed a flag for the young generation's size to Node.
 */
export function limitYoungGeneration(): void {
  if (!isTestedNode() || ['semi-space', 'new-space'].some(isChosenByOperator)) return
  let mayGrow = true
  const adapt = () => {
    const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')!
    // Headers of pages make a semi-space's capacity a little less than its size.
    const isSmall = young.space_used_size + young.space_available_size < 0.75 * SEMI_SPACE_BYTES
    if ((isSmall || getHeapStatistics().used_heap_size > SMALL_HEAP_BYTES) === mayGrow) return
    mayGrow = !mayGrow
    setFlagsFromString(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`)
  }
  adapt()
  // V8 resizes the young generation in a collection, and may double it twice within a second.
  new PerformanceObserver(adapt).observe({ type: 'gc' })
}

/**
 * If a collection finds nearly all objects of one literal alive, V8 allocates the later ones in the old generation.
 * That happens whenever it falls into a batch of requests. Each request would then need a full collection to be freed,
 * along with all that it refers to.
 */
export function disablePretenuring(): void {
  if (isTestedNode() && !isChosenByOperator(PRETENURING_FLAG)) setFlagsFromString(`--no-${PRETENURING_FLAG}`)
}

export function isTestedNode(): boolean {
  return TESTED_NODE_MAJORS.includes(Number.parseInt(process.versions.node, 10))
}

function isChosenByOperator(flag: string): boolean {
  const flags = [...process.execArgv, ...(process.env.NODE_OPTIONS ?? '').split(' ')]
  return flags.some((given) => given.startsWith('--') && given.replaceAll('_', '-').includes(flag))
}
