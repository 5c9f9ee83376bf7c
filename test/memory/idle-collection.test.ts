// @needs processes
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { IdleCollections } from '../../node/memory/idle-collection.ts'

const source = new URL('../../node/memory/process-heap.ts', import.meta.url).href
const MIB = 1024 * 1024

/**
 * Each character is a period: `#` is a load that leaves `grownBytes`, and `.` is idle. The result has a `c` for each
 * collection, which frees all that has grown.
 */
function collections(periods: string, heapBytes = 20 * MIB, grownBytes = 40 * MIB): string {
  const idle = new IdleCollections()
  let heldBytes = 60 * MIB
  return periods.replace(/./g, (period) => {
    if (period === '#') heldBytes += grownBytes
    if (!idle.isDue(period === '#' ? 0.5 : 0.01, heapBytes, heldBytes)) return period
    heldBytes = 30 * MIB
    return 'c'
  })
}

it('A node collects a few times after its start and after each load, and never during one', () => {
  expect(collections('......##.#......#.')).toBe('cccc..##c#cccc..#c')
})

it('A node does not stop for a large heap', () => {
  expect(collections('#....', 65 * MIB)).toBe('#....')
})

it('A node keeps its optimized code after light loads, until they have left enough garbage together', () => {
  expect(collections('.....#..#..#.', 20 * MIB, 7 * MIB)).toBe('cccc.#..#..#c')
})

it('The collector frees buffers, and the program gets no global for it', async () => {
  const program = `
    import { loadCollector } from '${source}'
    const buffer = new WeakRef(new ArrayBuffer(1000))
    await new Promise(setImmediate)
    loadCollector()()
    console.log(buffer.deref(), typeof gc)`
  const args = ['--input-type=module', '--eval', program]
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('undefined undefined\n')
})

// Windows has no such limit.
it.skipIf(process.platform === 'win32')('The resident size is known while no file descriptor is free', async () => {
  const program = `
    import { openSync } from 'node:fs'
    import { residentBytes } from '${new URL('../../node/base/resident-memory.ts', import.meta.url)}'
    console.log(residentBytes() > 0)
    try {
      for (let i = 0; i < 64; i++) openSync('/dev/null', 'r')
    } catch ({ code }) {
      console.log(code, residentBytes() > 0)
    }`
  const args = ['-c', 'ulimit -n 64 && exec "$0" --input-type=module --eval "$1"', process.execPath, program]
  expect((await promisify(execFile)('sh', args, { env: { NO_COLOR: '1' } })).stdout).toBe('true\nEMFILE true\n')
})

it("A node's code does not load undici", async () => {
  const program = `
    await import('${new URL('../../node/server.ts', import.meta.url)}')
    await import('${new URL('../../node/adapters/sqs/adapter.ts', import.meta.url)}')
    console.log(process.moduleLoadList.filter((name) => /NativeModule http$|undici/.test(name)).join())`
  const args = ['--input-type=module', '--eval', program]
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('NativeModule http\n')
})

const hasGlibc = 'glibcVersionRuntime' in (process.report.getReport() as { header: object }).header

it.runIf(hasGlibc)('Freed buffers below a live one go back to the system, without a warning', async () => {
  const program = `
    import { loadCollector } from '${source}'
    import { trimAllocator } from '${new URL('../../node/cli/process/return-memory.ts', import.meta.url)}'
    const alive = setInterval(() => {}, 1000)
    const buffers = Array.from({ length: 4096 }, () => Buffer.alloc(32768, 1))
    globalThis.kept = buffers.filter((_, i) => i % 256 === 255)
    buffers.length = 0
    loadCollector()()
    // The second collection waits until the buffers of the first are freed.
    loadCollector()()
    const before = process.memoryUsage.rss()
    console.log(await trimAllocator(), before - process.memoryUsage.rss() > 64 * ${MIB})
    clearInterval(alive)`
  const args = ['--input-type=module', '--eval', program]
  expect(await promisify(execFile)(process.execPath, args)).toEqual({ stdout: 'true true\n', stderr: '' })
})
