/** The heap on runtimes that lack some of V8's functions. The packaging check runs Bun and Deno themselves. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const program = `
  import { syncBuiltinESMExports } from 'node:module'
  import v8 from 'node:v8'
  import vm from 'node:vm'
  v8.getHeapSpaceStatistics = vm.measureMemory = () => {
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
