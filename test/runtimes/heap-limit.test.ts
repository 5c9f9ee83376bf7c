/** Compares the limit that a node counts with the one at which V8 runs out of memory. */
import { spawn } from 'node:child_process'
import { text } from 'node:stream/consumers'
import { expect, it } from 'vitest'

const MIB = 1024 * 1024
const source = new URL('../../node/base/heap-limit.ts', import.meta.url).href

/** Node's diagnostics print V8's limit when the heap is nearly full. Arrays of holes fill it quickly. */
const fill = `import('${source}').then(({ heapLimitBytes }) => {
  process.getBuiltinModule('node:fs').writeSync(1, String(heapLimitBytes()))
  process.getBuiltinModule('node:v8').setHeapSnapshotNearHeapLimit(1)
  for (const kept = []; ; ) kept.push(new Array(250_000))
})`

async function limitsOf(program: string, flags: string, options = '') {
  const env = { NODE_OPTIONS: options, NODE_DEBUG_NATIVE: 'diagnostics' }
  // The snapshot that follows the message cannot be written there.
  const args = [...flags.split(' ').filter(Boolean), `--diagnostic-dir=${import.meta.filename}`, '--eval', program]
  const child = spawn(process.execPath, args, { env })
  const counted = text(child.stdout)
  let [log, real] = ['', undefined as string | undefined]
  for await (const chunk of child.stderr) {
    log += chunk
    real = /initial_limit=(\d+)\n/.exec(log)?.[1]
    if (real !== undefined) break
  }
  child.kill('SIGKILL')
  expect(real, log).toBeDefined()
  return { counted: Number(await counted) / MIB, real: Number(real) / MIB }
}

const percent =
  (100 * 40 * MIB) / Math.min(process.getBuiltinModule('node:os').totalmem(), process.constrainedMemory() || Infinity)

it.each([
  ['--max-old-space-size=40', '--max-old-space-size=60'],
  ['', '"--max_old_space_size=40" --max-semi-space-size=64'],
  [`--max-old-space-size-percentage ${percent.toFixed(4)} --max-old-space-size=30`, ''],
  ['--max-semi-space-size=3', `--max-old-space-size-percentage=${percent.toFixed(4)}`],
  ['--max-heap-size=70', ''],
  ['-max-heap-size=70 --max-semi-space-size=5', ''],
])('counts the real heap with the flags %j and NODE_OPTIONS %j', async (flags, options) => {
  const { counted, real } = await limitsOf(fill, flags, options)
  expect(counted).toBe(real)
})

it.each(['', '--max-semi-space-size=32', '--max-heap-size=70'])(
  'counts the real heap of a worker thread with the flags %j',
  async (flags) => {
    const limits = '{ maxOldGenerationSizeMb: 40, maxYoungGenerationSizeMb: 40 }'
    const program = `new (require('node:worker_threads').Worker)(${JSON.stringify(fill)}, { eval: true, resourceLimits: ${limits} })`
    const { counted, real } = await limitsOf(program, flags)
    expect(counted).toBe(real)
  },
)

it("counts V8's default without flags, also if the program has changed NODE_OPTIONS", async () => {
  const program = `
    const { heapLimitBytes } = await import('${source}')
    const worker = new (await import('node:worker_threads')).Worker('', { eval: true })
    await new Promise((resolve) => worker.once('online', resolve))
    const limits = [worker.resourceLimits.maxOldGenerationSizeMb * ${MIB}, heapLimitBytes()]
    process.env.NODE_OPTIONS = ['old', 'semi'].map((space) => '--max-' + space + '-space-size=99999').join(' ')
    console.log(JSON.stringify([...limits, heapLimitBytes()]))`
  const { stdout } = spawn(process.execPath, ['--input-type=module', '--eval', program], { env: {} })
  const [real, ...counted] = JSON.parse(await text(stdout))
  expect(counted).toEqual([real, real])
})
