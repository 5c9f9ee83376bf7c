/** The heap on runtimes that lack some of V8's functions. The packaging check runs Bun and Deno themselves. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const program = `
  import { syncBuiltinESMExports } from 'node:module'
  import v8 from 'node:v8'
  import vm from 'node:vm'
  v8.getHeapSpaceStatistics = v8.startHeapProfile = vm.measureMemory = () => {
    throw new Error('not implemented')
  }
  syncBuiltinESMExports()
  let collections = 0
  globalThis.gc = () => collections++
  const { ProcessHeap } = await import('./node/memory/process-heap.ts')
  const heap = new ProcessHeap()
  heap.collectSoon()
  heap.collectSoon()
  console.log(JSON.stringify({ hasSize: heap.usedBytes() > 0, collections }))`

it('is measured and collected by the remaining functions', async () => {
  const args = ['--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  expect(JSON.parse(stdout)).toEqual({ hasSize: true, collections: 2 })
})

it.each(['', 'v8.startHeapProfile()'])('is collected after %j, and the flags stay as they were', async (before) => {
  const program = `
    import v8 from 'node:v8'
    import { ProcessHeap } from './node/memory/process-heap.ts'
    const heap = new ProcessHeap()
    const garbage = new WeakRef({})
    await new Promise(setImmediate)
    ${before}
    const tag = v8.cachedDataVersionTag()
    heap.collectNow()
    console.log(JSON.stringify({ isFreed: !garbage.deref(), hasSameFlags: v8.cachedDataVersionTag() === tag }))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program])
  expect(JSON.parse(stdout)).toEqual({ isFreed: true, hasSameFlags: true })
})
