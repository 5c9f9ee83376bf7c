/**
 * The JavaScript heap of this thread, as V8 reports and collects it. Bun and Deno imitate only some of Node's functions
 * for that, and the others throw.
 */
import { constants, PerformanceObserver } from 'node:perf_hooks'
import v8, { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import { measureMemory, runInNewContext } from 'node:vm'
import { heapLimitBytes } from '../base/heap-limit.ts'
import { residentBytes } from '../base/resident-memory.ts'
import type { Heap } from './heap-watch.ts'

/** The elements of an array that is just too small for V8's space for large objects. */
const FILLER_LENGTH = 8_000
const FILLER_BYTES = 8 * FILLER_LENGTH
/** Keeps the compiler from removing the allocations. */
const fillers: unknown[] = []

/** Makes V8 collect the young generation, by filling the rest of it with garbage. That needs no flag. */
export function collectYoungGeneration(): void {
  const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')!
  for (let left = young.space_available_size; left > -FILLER_BYTES; left -= FILLER_BYTES) {
    fillers[0] = new Array(FILLER_LENGTH)
  }
  fillers[0] = undefined
}

let collector: NodeJS.GCFunction | undefined

/** Returns V8's function for a collection. Its flag is set only for the moment that it takes to get the function. */
export function loadCollector(): NodeJS.GCFunction {
  collector ??= globalThis.gc ?? runInNewContext('globalThis.gc')
  // Another thread may unset the flag in between.
  for (let tries = 0; collector === undefined && tries < 10; tries++) {
    setFlagsFromString('--expose-gc')
    collector = runInNewContext('globalThis.gc')
    setFlagsFromString('--no-expose-gc')
  }
  return collector!
}

export class ProcessHeap implements Heap {
  readonly limitBytes = heapLimitBytes()
  #isCollectionRequested = false

  usedBytes(): number {
    try {
      const old = getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith('new_'))
      return old.reduce((sum, { space_used_size }) => sum + space_used_size, 0)
    } catch {
      return getHeapStatistics().used_heap_size
    }
  }

  arrayBytes(): number {
    return getHeapStatistics().external_memory
  }

  /** The end of a heap profile collects without a flag. The process may belong to a service that embeds the node. */
  collectNow(): void {
    try {
      v8.startHeapProfile({ forceGC: true }).stop()
    } catch {
      // Another profile is running, or the runtime lacks that function, as Node 26.0 does.
      loadCollector()()
    }
  }

  /**
   * Requests an incremental garbage collection. `vm.measureMemory` is the only way to do that in Node.
   * A runtime without it gets a blocking collection.
   */
  collectSoon(): void {
    if (this.#isCollectionRequested) return
    this.#isCollectionRequested = true
    const done = () => {
      this.#isCollectionRequested = false
    }
    try {
      measureMemory().then(done, done)
    } catch {
      done()
      this.collectNow()
    }
  }

  observe(onCollected: (isFull: boolean) => void): () => void {
    const observer = new PerformanceObserver((list) => {
      const details = list.getEntries().map((entry) => entry.toJSON().detail as { kind: number })
      onCollected(details.some(({ kind }) => kind === constants.NODE_PERFORMANCE_GC_MAJOR))
    })
    observer.observe({ type: 'gc' })
    return () => observer.disconnect()
  }

  containerShare(): number {
    const limitBytes = process.constrainedMemory()
    return limitBytes ? residentBytes() / limitBytes : 0
  }
}
