/**
 * Runs one workload in its own process, and prints its costs per message as JSON. The second argument selects `code`,
 * or `memory` and the other counters. Counting code changes the memory use, so the two need separate processes.
 */
import { setImmediate } from 'node:timers/promises'
import { allocatedBytes } from './allocations.ts'
import { CodeRun, type FunctionRun } from './code-run.ts'
import { CODE, MEMORY } from './compare.ts'
import { stopTime } from './stop-time.ts'
import type { Counts } from './workloads/workload.ts'

/** The count of code needs no warm-up, so a tenth of the messages gives the same result. */
const CODE_MESSAGES_DIVISOR = 10

async function load(name: string) {
  stopTime()
  const { workloads } = await import('./workloads/index.ts')
  return workloads[name]!
}

async function countMemory(name: string): Promise<Counts> {
  const { messages, extraWarmUps = 0, start } = await load(name)
  const work = await start()
  for (let i = 0; i < extraWarmUps; i++) await work.prepare(messages)()
  // Otherwise the buffers of the setup count toward the 32 MiB after which V8 collects garbage.
  globalThis.gc!()
  await work.prepare(messages)()
  const run = work.prepare(messages)
  await setImmediate()
  const countsBefore = work.counts?.() ?? {}
  const bytes = await allocatedBytes(run)
  const countsAfter = work.counts?.() ?? {}
  const counts = Object.entries(countsAfter).map(([unit, count]) => [unit, each(count - countsBefore[unit]!, messages)])
  return { [MEMORY]: each(bytes, messages), ...Object.fromEntries(counts) }
}

/** The functions that ran, for each message. */
async function findFunctions(name: string): Promise<FunctionRun[]> {
  const code = new CodeRun()
  await code.start()
  const workload = await load(name)
  const messages = workload.messages / CODE_MESSAGES_DIVISOR
  const work = await workload.start()
  await work.prepare(messages)()
  const run = work.prepare(messages)
  await code.reset()
  await run()
  const functions = await code.take()
  return functions.map((one) => ({ ...one, calls: one.calls / messages, characters: one.characters / messages }))
}

async function countCode(name: string): Promise<Counts> {
  const functions = await findFunctions(name)
  return {
    [CODE]: each(
      functions.reduce((sum, { characters }) => sum + characters, 0),
      1,
    ),
  }
}

function each(count: number, messages: number): number {
  return Number((count / messages).toPrecision(5))
}

const counters = { code: countCode, memory: countMemory, where: findFunctions }
const [, , name, what] = process.argv
counters[what as keyof typeof counters](name!).then(
  (result) => process.stdout.write(JSON.stringify(result), () => process.exit()),
  // For an uncaught error, Node would print the line of the minified bundle.
  (error: Error) => process.stderr.write(`${error.stack}\n`, () => process.exit(1)),
)
