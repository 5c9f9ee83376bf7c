import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { growthPercent, hasMemoryToSpare, isTestedNode } from '../../node/cli/process/heap-headroom.ts'

const source = new URL('../../node/cli/process/heap-headroom.ts', import.meta.url).href

it('A small heap may grow by about 48 MiB, and V8 decides about a large one', () => {
  const percents = [12, 24, 48, 96, 225, 4_000].map((mebibytes) => growthPercent(mebibytes * 2 ** 20))
  expect(percents).toEqual([300, 200, 100, 50, 0, 0])
})

it.each([
  { version: '26.0.0', flags: [], isSet: true },
  { version: '28.0.0', flags: [], isSet: false },
  { version: '260.0.0', flags: [], isSet: false },
  { version: '26.0.0', flags: ['--heap-growing-percent=70'], isSet: false },
])('The V8 flag on Node $version with the flags $flags is set: $isSet', async ({ version, flags, isSet }) => {
  // The version tag includes a hash of V8's flags, so it shows whether one of them has changed.
  const program = `
    import { cachedDataVersionTag } from 'node:v8'
    import { keepHeapHeadroom } from '${source}'
    Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '${version}' } })
    const before = cachedDataVersionTag()
    keepHeapHeadroom()
    console.log(cachedDataVersionTag() !== before)`
  const args = [...flags, '--input-type=module', '--eval', program]
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe(`${isSet}\n`)
})

it('A process has memory to spare if 1 GiB is free, and if it could grow fourfold', () => {
  const has = (usedMib: number, limitMib: number) => hasMemoryToSpare(usedMib * 2 ** 20, limitMib * 2 ** 20)
  expect([has(50, 1024), has(500, 2048), has(520, 2048), has(1000, 4096)]).toEqual([false, true, false, true])
})

it.each([
  { budgetMib: 0, flags: [], isSet: isTestedNode() },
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
    const args = ['--max-old-space-size=2048', ...flags, '--input-type=module', '--eval', program]
    const output = await promisify(execFile)(process.execPath, args, { timeout: 120_000 })
    expect(output).toEqual({ stdout: `${isSet}\n`, stderr: '' })
  },
)

it.runIf(isTestedNode())('With memory to spare, buffers may grow by as much as the heap', async () => {
  // The buffers are never written, so they take no real memory.
  const program = `
    import { setImmediate } from 'node:timers/promises'
    import { keepBufferHeadroom, keepHeapHeadroom } from '${source}'
    keepHeapHeadroom()
    keepBufferHeadroom()
    const kept = []
    for (let i = 0; i < 3000; i++) {
      kept[i % 100] = new ArrayBuffer(2 ** 20)
      await setImmediate()
    }`
  const args = ['--max-old-space-size=4096', '--trace-gc', '--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  // The process collects about 5 times. With V8's own factor for buffers it collects about 25 times.
  expect(stdout.match(/Mark-Compact/g)!.length).toBeLessThan(15)
})

const youngGenerations = [
  { flags: [], isLimited: true },
  { flags: ['--max-semi-space-size=32'], isLimited: false },
]

it.each(isTestedNode() ? youngGenerations : [])(
  'The young generation is limited with $flags: $isLimited',
  async ({ flags, isLimited }) => {
    // Objects that survive make the young generation grow, unless V8 allocates them in the old one.
    const program = `
    import { setImmediate } from 'node:timers/promises'
    import { getHeapSpaceStatistics } from 'node:v8'
    import { limitYoungGeneration } from '${source}'
    limitYoungGeneration()
    let kept = []
    const sizes = []
    for (let turn = 0; turn < 400; turn++) {
      if (turn % 25 === 0) kept = []
      for (let i = 0; i < 20_000; i++) kept.push({ i })
      const young = getHeapSpaceStatistics().find((it) => it.space_name === 'new_space')
      sizes.push(young.space_used_size + young.space_available_size)
      await setImmediate()
    }
    // A semi-space has 16 or 32 MiB. Single readings are higher, so this takes the median.
    console.log(sizes.toSorted((a, b) => a - b)[sizes.length / 2] < 24 * 2 ** 20)`
    const heapFlags = [...flags, '--heap-growing-percent=300', '--no-allocation-site-pretenuring']
    const args = [...heapFlags, '--input-type=module', '--eval', program]
    const env = { ...process.env, NO_COLOR: '1' }
    expect((await promisify(execFile)(process.execPath, args, { env })).stdout).toBe(`${isLimited}\n`)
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
    const args = [...flags, ...v8, '--input-type=module', '--eval', program]
    const env = { ...process.env, NO_COLOR: '1' }
    expect((await promisify(execFile)(process.execPath, args, { env })).stdout).toBe(`${isYoung}\n`)
  },
)
