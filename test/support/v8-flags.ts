/** V8's flags that save CPU time in the workers of vitest and of the simulators. */

/** A young generation of 64 MiB saves about a tenth of the CPU time of tests that compute. */
export const workerFlags = ['--min-semi-space-size=64', '--max-semi-space-size=64']

/**
 * For workers that run nodes. V8 collects the whole heap whenever buffers have grown by 64 MiB, which takes up to a
 * fifth of the CPU time of tests that move much data. Without helper threads it starts fewer such collections. The other
 * two flags avoid the collections of a heap that is idle or small.
 */
export const fewerCollections = ['--single-threaded-gc', '--no-memory-reducer', '--initial-old-space-size=512']
