/**
 * The JavaScript heap of this thread, as V8 reports and collects it. Bun and Deno imitate only some of Node's functions
 * for that, and the others throw.
 */
import { totalmem } from 'node:os'
import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'
import { measureMemory, runInNewContext } from 'node:vm'
import { resourceLimits } from 'node:worker_threads'
import type { Heap } from './heap-watch.ts'

const MIB = 1024 * 1024
/** The part of V8's `heap_size_limit` that belongs to the young generation, by default or on this worker thread. */
const YOUNG_BYTES = (resourceLimits?.maxYoungGenerationSizeMb ?? 96) * MIB

let collector: NodeJS.GCFunction | undefined

/** Returns V8's function for a collection, without making it a global of the program. */
export function loadCollector(): NodeJS.GCFunction {
  if (globalThis.gc !== undefined) return globalThis.gc
  if (collector === undefined) setFlagsFromString('--expose-gc')
  collector ??= runInNewContext('gc') as NodeJS.GCFunction
  return collector
}

/** The size of the old generation at which V8 aborts the process. */
export function heapLimitBytes(): number {
  // Bun's engine has no such limit, and reports a multiple of its present size.
  if (process.versions.bun !== undefined) return totalmem()
  const flags = [process.env.NODE_OPTIONS ?? '', ...process.execArgv].join(' ')
  const chosenMib = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0)
  const { heap_size_limit: totalBytes } = getHeapStatistics()
  // On a host with little memory, V8's young generation is smaller than `YOUNG_BYTES`. So subtract at most a quarter.
  const estimate = Math.max(totalBytes - YOUNG_BYTES, 0.75 * totalBytes)
  // The flag also overrides the `resourceLimits` of a worker thread, but only if the process was started with it.
  return chosenMib > 0 && chosenMib * MIB < totalBytes ? chosenMib * MIB : estimate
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

  collectNow(): void {
    loadCollector()()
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
    return limitBytes ? process.memoryUsage.rss() / limitBytes : 0
  }
}
