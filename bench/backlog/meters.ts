/** Measures live memory, and the turns in which the queue machine would block a node's event loop. */
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { cpuMs } from '../machine-driver.ts'

setFlagsFromString('--expose-gc')
const collectGarbage: () => void = runInNewContext('gc')

export interface Memory {
  readonly heap: number
  /** The bytes of typed arrays, which are outside the JavaScript heap. */
  readonly buffers: number
}

/**
 * Collects garbage until nothing more is freed. The first collections keep objects that earlier event-loop turns
 * still refer to.
 */
export async function liveMemory(): Promise<Memory> {
  for (let least = { heap: Number.POSITIVE_INFINITY, buffers: 0 }; ;) {
    await setImmediate()
    collectGarbage()
    const { heapUsed: heap, arrayBuffers: buffers } = process.memoryUsage()
    if (heap + buffers > least.heap + least.buffers - 10_000) return { heap, buffers }
    least = { heap, buffers }
  }
}

/**
 * Records the total and the longest duration of turns. A turn counts with the process's CPU time or with the elapsed
 * time, whichever is less: the first leaves out other processes, and the second the garbage collector's threads.
 */
export class Turns {
  totalMs = 0
  longestMs = 0

  run<T>(turn: () => T): T {
    const [startCpuMs, startMs] = [cpuMs(), performance.now()]
    const result = turn()
    const tookMs = Math.min(performance.now() - startMs, cpuMs() - startCpuMs)
    this.totalMs += tookMs
    this.longestMs = Math.max(this.longestMs, tookMs)
    return result
  }

  /** Runs each step of a generator as a turn. */
  runSteps<T>(steps: Iterator<unknown, T>): T {
    for (;;) {
      const step = this.run(() => steps.next())
      if (step.done) return step.value
    }
  }
}
