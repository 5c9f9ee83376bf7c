import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { IdleCollections } from '../../node/cli/process/idle-collection.ts'

const source = new URL('../../node/memory/process-heap.ts', import.meta.url).href
const MIB = 1024 * 1024

/** Each character is a period: `#` is busy and `.` is idle. The result has a `c` for each collection. */
function collections(periods: string, heapBytes = 20 * MIB, bufferBytes = 40 * MIB): string {
  const idle = new IdleCollections()
  return periods.replace(/./g, (period) =>
    idle.isDue(period === '#' ? 0.5 : 0.01, heapBytes, bufferBytes) ? 'c' : period,
  )
}

it('A node collects a few times after each load, and never during one', () => {
  expect(collections('..##.#......#.')).toBe('..##c#ccc...#c')
})

it('A node does not stop for a large heap', () => {
  expect(collections('#....', 65 * MIB)).toBe('#....')
})

it('A node keeps its optimized code after a load that has left few buffers', () => {
  expect(collections('#....', 20 * MIB, 15 * MIB)).toBe('#....')
})

it('A node completes its collections after the first one has freed the buffers', () => {
  const idle = new IdleCollections()
  idle.isDue(0.5, 20 * MIB, 40 * MIB)
  expect([40, 1, 1, 1].map((buffers) => idle.isDue(0.01, 20 * MIB, buffers * MIB))).toEqual([true, true, true, false])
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
