/** Counts the bytes that code allocates: on V8's heap, and outside of it for the contents of buffers. */
import { PerformanceObserver } from 'node:perf_hooks'
import { setImmediate } from 'node:timers/promises'

/** V8 compiles deterministically, and has so much memory that it collects no garbage for its heap. */
export const v8Options = [
  '--predictable',
  '--expose-gc',
  '--hash-seed=1',
  '--random-seed=1',
  '--min-semi-space-size=1024',
  '--max-semi-space-size=1024',
  '--initial-old-space-size=2048',
]

function bytesInUse(): number {
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** The process needs `v8Options`. Throws if V8 collected garbage meanwhile, since the count would be too low. */
export async function allocatedBytes(run: () => void | Promise<void>): Promise<number> {
  let collections = 0
  const observer = new PerformanceObserver((list) => {
    collections += list.getEntries().length
  })
  observer.observe({ entryTypes: ['gc'] })
  const before = bytesInUse()
  await run()
  const bytes = bytesInUse() - before
  // Node records a collection in a later event-loop turn, and calls the observer after that.
  await setImmediate()
  collections += observer.takeRecords().length
  observer.disconnect()
  if (collections > 0) throw new Error(`V8 collected garbage ${collections} times, so that memory cannot be counted`)
  return bytes
}
