import { execFile } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { describe, expect, it, onTestFinished } from 'vitest'
import { v8Options } from '../../bench/guard/allocations.ts'
import { charactersRun, codeRunOptions } from '../../bench/guard/code-run.ts'
import { CODE, compare, growthIn, MEMORY } from '../../bench/guard/compare.ts'
import { realDiskFolder } from '../support/place.ts'

const WRITES = 'socket writes'
const baseline = { node: 20, workloads: { publish: { [CODE]: 100, [MEMORY]: 1000, [WRITES]: 10, timers: 0 } } }

function verdicts(counts: Record<string, number>, node = 20, workload = 'publish') {
  return compare(baseline, { node, workloads: { [workload]: counts } }).map(({ verdict }) => verdict)
}

describe('the guard on the costs per message', () => {
  it('accepts differences within the tolerance', () => {
    expect(verdicts({ [CODE]: 102, [MEMORY]: 1049, [WRITES]: 10, timers: 0 })).toEqual(['same', 'same', 'same', 'same'])
  })

  it('reports figures above the baseline, also above a baseline of 0, and figures below it', () => {
    expect(verdicts({ [CODE]: 104, [MEMORY]: 1051, [WRITES]: 11, timers: 0.001 })).toEqual([
      'more',
      'more',
      'more',
      'more',
    ])
    expect(verdicts({ [CODE]: 96, [MEMORY]: 949, [WRITES]: 9 })).toEqual(['less', 'less', 'less'])
  })

  it('compares neither code nor memory on another version of Node', () => {
    expect(verdicts({ [CODE]: 200, [MEMORY]: 2000, [WRITES]: 11 }, 22)).toEqual(['other node', 'other node', 'more'])
  })

  it('reports a workload or a figure that the baseline does not have', () => {
    expect(verdicts({ [WRITES]: 10 }, 20, 'request')).toEqual(['unknown'])
    expect(verdicts({ 'disk writes': 0 })).toEqual(['unknown'])
  })

  it('reports a figure that grows with the size of its workload, also from 0', () => {
    const small = { [CODE]: 100, [MEMORY]: 100, [WRITES]: 0, timers: 0 }
    const large = { [CODE]: 150, [MEMORY]: 151, [WRITES]: 1, timers: 0 }
    const smallerOf = (name: string) => (name === 'large' ? 'small' : undefined)
    expect(growthIn({ small, large }, smallerOf)).toEqual([
      'large: 151 bytes of memory, but 100 at the smaller size',
      'large: 1 socket writes, but 0 at the smaller size',
    ])
    expect(growthIn({ large }, smallerOf)).toEqual([])
  })

  it('counts each character of a file as often as the innermost block around it ran', () => {
    const range = (startOffset: number, endOffset: number, count: number) => ({ startOffset, endOffset, count })
    // A file of 100 characters ran once. It begins with a function that ran 7 times. Another one ran 3 times, with a
    // loop, and the last one never.
    const functions = [[range(0, 5, 7)], [range(0, 100, 1)], [range(10, 40, 3), range(20, 30, 50)], [range(60, 80, 0)]]
    expect(charactersRun(functions)).toEqual([5 * 7, 45 * 1, 20 * 3 + 10 * 50, 0])
  })
})

it('the count of executed code includes every call of a function that is hot enough to be optimized', async () => {
  const folder = realDiskFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = path.join(folder, 'hot.mjs')
  const hot = `const twice = (n) => 2 * n
    export function run() { let sum = 0; for (let i = 0; i < 1_000; i++) sum += twice(i); return sum }`
  writeFileSync(file, hot)
  const program = `import { CodeRun } from '${new URL('../../bench/guard/code-run.ts', import.meta.url)}'
    const code = new CodeRun()
    await code.start()
    const { run } = await import('${pathToFileURL(file)}')
    for (let i = 0; i < 3_000; i++) run()
    await code.reset()
    run()
    process.stdout.write(String((await code.take()).find(({ name }) => name === 'twice')?.calls))`
  const main = path.join(folder, 'main.mjs')
  writeFileSync(main, program)
  const args = [...v8Options, ...codeRunOptions, main]
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('1000')
})

describe('the count of allocated bytes', () => {
  /** Runs the code in a process with the guard's options for V8. */
  async function allocatedBy(code: string): Promise<number> {
    const program = `import { allocatedBytes } from '${new URL('../../bench/guard/allocations.ts', import.meta.url)}'
      import { setImmediate } from 'node:timers/promises'
      const body = Buffer.alloc(2 ** 20)
      process.stdout.write(String(await allocatedBytes(async () => { ${code} })))`
    const args = [...v8Options, '--expose-gc', '--input-type=module', '--eval', program]
    return Number((await promisify(execFile)(process.execPath, args)).stdout)
  }

  it('includes the copy of a buffer, and not a view', async () => {
    expect((await allocatedBy('Buffer.from(body); body.subarray(1)')) / 2 ** 20).toBeCloseTo(1, 0)
  })

  it('fails after a garbage collection, also if that was many event-loop turns before the end', async () => {
    const counted = allocatedBy('gc(); for (let i = 0; i < 10; i++) await setImmediate()')
    await expect(counted).rejects.toThrow('V8 collected garbage')
  })
})

it('stopped time fires no timer and moves no clock, however long the work takes', async () => {
  const program = `import { stopTime } from '${new URL('../../bench/guard/stop-time.ts', import.meta.url)}'
    import { systemClock } from '${new URL('../../node/base/clock.ts', import.meta.url)}'
    const realTimeout = setTimeout
    stopTime()
    const [nowMs, wallMs] = [systemClock.now(), Date.now()]
    let fired = 0
    systemClock.setTimer(1, () => fired++)
    setInterval(() => fired++, 1)
    realTimeout(() => {
      console.log([fired, systemClock.now() - nowMs, Date.now() - wallMs].join(" "))
      process.exit()
    }, 5)`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program])
  expect(stdout.trim()).toBe('0 0 0')
})
