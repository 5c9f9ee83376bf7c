/** V8's flags that save CPU time in the workers of vitest and of the simulators. */
import process from 'node:process'

/** A young generation of 64 MiB instead of 16 MiB saves about a tenth of the CPU time of tests that compute. */
const largeYoungGeneration = ['--min-semi-space-size=64', '--max-semi-space-size=64']

/**
 * Tests run much code for a short time, and V8's optimizing compiler would take a third of their CPU time. With this
 * flag a function must run about eight times as long before it is optimized. Node 22 no longer has the flag.
 */
const lateOptimization = process.versions.node.startsWith('20.') ? ['--interrupt-budget=500000'] : []

export const workerFlags = [...largeYoungGeneration, ...lateOptimization]

/**
 * For workers that run nodes. V8 collects the whole heap whenever buffers have grown by 64 MiB, which takes up to a
 * fifth of the CPU time of tests that move much data. Without helper threads it starts fewer such collections. The other
 * two flags avoid the collections of a heap that is idle or small.
 */
export const fewerCollections = ['--single-threaded-gc', '--no-memory-reducer', '--initial-old-space-size=512']
