/**
 * Returns the memory of an idle node to the system (docs/internals/adr/0101). That affects the whole process, so only
 * `meshmq start` does it.
 */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { collectWhenIdle } from '../../memory/idle-collection.ts'
import { loadCollector } from '../../memory/process-heap.ts'
import { isTestedNode } from './heap-headroom.ts'

const PROGRAM = `
  const { dlopen } = process.getBuiltinModule('node:ffi')
  dlopen(null, { malloc_trim: { arguments: ['uint64'], return: 'int32' } }).functions.malloc_trim(0n)`

export function returnMemoryWhenIdle(): void {
  if (isTestedNode()) collectWhenIdle(() => loadCollector()(), trimAllocator)
}

/**
 * Makes glibc return the free pages in the middle of its heap. By itself it returns only those at the end.
 *
 * Resolves with false where that is impossible: without glibc, and where Node lacks or forbids node:ffi. The call has a
 * thread of its own, so the node's thread loads no experimental module, and its log gets no warning about one.
 */
export async function trimAllocator(): Promise<boolean> {
  if (process.platform !== 'linux') return false
  try {
    const thread = new Worker(PROGRAM, { eval: true, execArgv: ['--no-warnings'] })
    thread.unref()
    await once(thread, 'exit')
    return true
  } catch {
    return false
  }
}
