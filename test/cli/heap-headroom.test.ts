import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { growthPercent, hasMemoryToSpare } from '../../node/cli/process/heap-headroom.ts'
import { typeScriptFlags } from '../support/typescript-flags.ts'

const source = new URL('../../node/cli/process/heap-headroom.ts', import.meta.url).href

it('A small heap may grow by about 48 MiB, and V8 decides about a large one', () => {
  const percents = [12, 24, 48, 96, 225, 4_000].map((mebibytes) => growthPercent(mebibytes * 2 ** 20))
  expect(percents).toEqual([300, 200, 100, 50, 0, 0])
})

it.each([
  { version: '20.19.0', flags: [], isSet: true },
  { version: '24.1.0', flags: [], isSet: true },
  { version: '22.12.0', flags: [], isSet: false },
  { version: '26.0.0', flags: [], isSet: false },
  { version: '200.0.0', flags: [], isSet: false },
  { version: '20.19.0', flags: ['--heap-growing-percent=70'], isSet: false },
])('The V8 flag on Node $version with the flags $flags is set: $isSet', async ({ version, flags, isSet }) => {
  // The version tag includes a hash of V8's flags, so it shows whether one of them has changed.
  const program = `
    import { cachedDataVersionTag } from 'node:v8'
    import { keepHeapHeadroom } from '${source}'
    Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '${version}' } })
    const before = cachedDataVersionTag()
    keepHeapHeadroom()
    console.log(cachedDataVersionTag() !== before)`
  const args = [...flags, ...typeScriptFlags, '--input-type=module', '--eval', program]
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe(`${isSet}\n`)
})

it('A process has memory to spare if 1 GiB is free, and if it could grow fourfold', () => {
  const has = (usedMib: number, limitMib: number) => hasMemoryToSpare(usedMib * 2 ** 20, limitMib * 2 ** 20)
  expect([has(50, 1024), has(500, 2048), has(520, 2048), has(1000, 4096)]).toEqual([false, true, false, true])
})

it.each([
  { budgetMib: 0, flags: [], isSet: process.versions.node.startsWith('24.') },
  { budgetMib: 512, flags: [], isSet: false },
  { budgetMib: 0, flags: ['--max-old-space-size=512'], isSet: false },
])(
  'The flag for buffers with a budget of $budgetMib MiB and $flags is set: $isSet',
  async ({ budgetMib, flags, isSet }) => {
    // The large buffer is never written, so it takes no real memory. The program ends when the flag has been cleared.
    const program = `
    import { setTimeout } from 'node:timers/promises'
    import { cachedDataVersionTag } from 'node:v8'
    import { keepBufferHeadroom } from '${source}'
    const before = cachedDataVersionTag()
    keepBufferHeadroom(${budgetMib} * 2 ** 20)
    console.log(cachedDataVersionTag() !== before)
    globalThis.large = new ArrayBuffer(2 ** 30)
    while (cachedDataVersionTag() !== before) await setTimeout(50)`
    const args = ['--max-old-space-size=2048', ...flags, ...typeScriptFlags, '--input-type=module', '--eval', program]
    const output = await promisify(execFile)(process.execPath, args, { timeout: 120_000 })
    expect(output).toEqual({ stdout: `${isSet}\n`, stderr: '' })
  },
)

const youngGenerations = [
  { flags: [], isLimited: true },
  { flags: ['--max-semi-space-size=64'], isLimited: false },
]

// Only Node 24 has this limit. `npm run test:other-node` runs the test there.
it.each(process.versions.node.startsWith('24.') ? youngGenerations : [])(
  'The young generation and its buffers are limited with $flags: $isLimited',
  async ({ flags, isLimited }) => {
    // The large buffer keeps V8 from collecting the whole heap. Objects that survive make the young generation grow.
    const program = `
    import { setImmediate } from 'node:timers/promises'
    import { getHeapSpaceStatistics } from 'node:v8'
    import { limitYoungGeneration } from '${source}'
    limitYoungGeneration()
    let [kept, youngBytes, bufferBytes] = [[], 0, 0]
    for (let turn = 0; turn < 400; turn++) {
      if (turn % 25 === 0) kept = []
      for (let i = 0; i < 20_000; i++) kept.push({ i })
      youngBytes = Math.max(youngBytes, getHeapSpaceStatistics().find((it) => it.space_name === 'new_space').space_size)
      await setImmediate()
    }
    globalThis.large = new ArrayBuffer(2 ** 28)
    gc()
    for (let i = 0; i < 1_000; i++) {
      Buffer.allocUnsafeSlow(2 ** 19)
      bufferBytes = Math.max(bufferBytes, process.memoryUsage().arrayBuffers - large.byteLength)
    }
    console.log(youngBytes <= 32 * 2 ** 20, bufferBytes < 100 * 2 ** 20)`
    const headroom = ['--external-memory-accounted-in-global-limit', '--heap-growing-percent=300', '--expose-gc']
    const args = [...flags, ...headroom, ...typeScriptFlags, '--input-type=module', '--eval', program]
    const env = { ...process.env, NO_COLOR: '1' }
    expect((await promisify(execFile)(process.execPath, args, { env })).stdout).toBe(`${isLimited} ${isLimited}\n`)
  },
)

it.each([
  { flags: [], isYoung: true },
  { flags: ['--allocation-site-pretenuring'], isYoung: false },
])(
  'After a batch has survived a collection, new objects are young with $flags: $isYoung',
  async ({ flags, isYoung }) => {
    const program = `
    import { disablePretenuring } from '${source}'
    disablePretenuring()
    const make = (i) => ({ i })
    const batch = []
    for (let i = 0; i < 500_000; i++) batch.push(make(i))
    eval('%PrepareFunctionForOptimization(make); make(0); %OptimizeFunctionOnNextCall(make)')
    console.log(eval('%InYoungGeneration(make(0))'))`
    const v8 = ['--allow-natives-syntax', '--min-semi-space-size=1', '--max-semi-space-size=1']
    const args = [...flags, ...v8, ...typeScriptFlags, '--input-type=module', '--eval', program]
    const env = { ...process.env, NO_COLOR: '1' }
    expect((await promisify(execFile)(process.execPath, args, { env })).stdout).toBe(`${isYoung}\n`)
  },
)
