/**
 * The size of this thread's old generation, at which V8 aborts. V8 reports only the sum of both generations, so the
 * rest follows from the flags and from the thread's own limits.
 */
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { resourceLimits } from 'node:worker_threads'

const MIB = 1024 * 1024
const FLAG = /(?<!\S)--?(max-(?:old-space-size-percentage|old-space-size|semi-space-size|heap-size))[= ]+([\d.]+)/g
/** The young generation has two semi-spaces, and a space of the same size for large objects. */
const YOUNG_SPACES = 3

/** The values of Node's flags that size the heap, by name. They apply to all threads, and the last one of a name wins. */
export function heapFlags(): Readonly<Record<string, number>> {
  const given = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ').replaceAll('"', '').replaceAll('_', '-')
  return Object.fromEntries(given.matchAll(FLAG).map(([, name, value]) => [name, Number(value)]))
}

export function heapLimitBytes(): number {
  // Bun's engine has no such limit, and reports a multiple of its present size.
  if (process.versions.bun !== undefined) return totalmem()
  const flags = heapFlags()
  const totalMib = getHeapStatistics().heap_size_limit / MIB
  const candidates = [
    flags['max-old-space-size-percentage'] ? 0 : (flags['max-old-space-size'] ?? 0),
    totalMib - youngMib(flags),
    totalMib - youngMib({}),
  ]
  // A flag that contradicts V8's sum is not in force: the program has put it into NODE_OPTIONS after its start.
  return Math.floor(MIB * (candidates.find((mib) => mib > 0 && mib < totalMib) ?? totalMib))
}

function youngMib(flags: Readonly<Record<string, number>>): number {
  const threadMib = (resourceLimits?.maxYoungGenerationSizeMb ?? 0) / YOUNG_SPACES
  const memoryMib = Math.min(totalmem(), process.constrainedMemory() || totalmem()) / MIB
  const semiSpaceMib =
    flags['max-semi-space-size'] ||
    (flags['max-heap-size'] ? semiSpaceMibOf(flags['max-heap-size']) : threadMib || semiSpaceMibOf(memoryMib / 4))
  return YOUNG_SPACES * 2 ** Math.ceil(Math.log2(semiSpaceMib))
}

/** V8's own choice for a heap of this size. test/runtimes/heap-limit.test.ts compares it with the real one. */
function semiSpaceMibOf(heapMib: number): number {
  return Math.min(32, Math.max(2, heapMib / 32))
}
