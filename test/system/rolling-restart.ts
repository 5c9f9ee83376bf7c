/**
 * A graceful rolling restart in the system simulator, with no other fault. Each node stops as soon as the one before is
 * ready again, while clients publish, query, and send each other requests. Some handlers and streams outlast several
 * restarts.
 */
import { sleep } from '../../client/base/timeouts.ts'
import type { Client } from '../../client/index.ts'
import { Random } from '../support/random.ts'
import { calmCluster } from './calm-cluster.ts'
import { SimulatedClient } from './client.ts'

const ROUNDS = 2
const CHUNKS = 20

export interface RollingRestart {
  readonly failures: string[]
  /** The number of successful calls of each kind. */
  readonly calls: Record<string, number>
  /** The slowest call of each kind, in simulated milliseconds. A request counts without the time of its handler. */
  readonly slowestMs: Record<string, number>
}

export interface RollingRestartOptions {
  /** Leaves out streams and `requestAll`. */
  readonly isPlain?: boolean
  readonly print?: (line: string) => void
}

export async function runRollingRestart(
  seed: number,
  { isPlain = false, print }: RollingRestartOptions = {},
): Promise<RollingRestart> {
  const random = new Random(seed)
  const { scheduler, network, ids, nodes, failures, step, areReady } = await calmCluster(
    random,
    () => ({ delayMs: [0.05, random.pick([0.5, 5])], spikeChance: random.pick([0, 0.02]), spikeMs: 30 }),
    print,
  )
  const result: RollingRestart = { failures, calls: {}, slowestMs: {} }

  let open = 0
  function note(what: string, call: Promise<unknown>, handlerMs = 0): void {
    const sinceMs = scheduler.now() + handlerMs
    open++
    const succeeded = () => {
      result.calls[what] = (result.calls[what] ?? 0) + 1
      result.slowestMs[what] = Math.max(result.slowestMs[what] ?? 0, scheduler.now() - sinceMs)
    }
    void call.then(succeeded, (error) => result.failures.push(`${what}: ${error}`)).finally(() => open--)
  }

  let isBusy = false
  async function work(index: number): Promise<void> {
    const process = new SimulatedClient(`c${index}`, network, random.fork(), 0)
    const client: Client = await process.connect({ servers: ids })
    await client.subscribe(`own.${index}`, () => {}, { queue: `own-${index}` })
    await client.respond(`echo.${index}`, ({ body }) => {
      return new Promise((resolve) => process.clock.setTimer(body as number, () => resolve(body)))
    })
    if (!isPlain) {
      await client.respond('all', ({ body }) => sleep(process.clock, body as number).then(() => index))
      await client.respond(`count.${index}`, async function* ({ body }) {
        for (let i = 0; i < CHUNKS; i++) yield await sleep(process.clock, (body as number) / CHUNKS).then(() => i)
      })
    }
    const tick = () => {
      process.clock.setTimer(random.exponential(5), tick)
      if (!isBusy) return
      const handlerMs = random.below(random.pick([5, 100, 1_000]))
      note('request', client.request(`echo.${random.below(ids.length)}`, handlerMs), handlerMs)
      if (random.chance(0.05)) note('publish', client.publish(`own.${random.below(ids.length)}`, 0))
      if (random.chance(0.02)) note('query', client.queue(`own-${index}`).stats({ consistent: true }))
      if (isPlain) return
      if (random.chance(0.1))
        note('stream', readWhole(client, `count.${random.below(ids.length)}`, handlerMs), handlerMs)
      if (random.chance(0.1)) note('requestAll', askAll(client, ids.length, handlerMs), handlerMs)
    }
    tick()
  }

  const areCallsOver = () => open === 0
  await step(0, () => nodes.map((node) => node.start()), areReady)
  await step(0, () => ids.map((_, index) => note('connect', work(index))), areCallsOver)
  isBusy = true
  for (let round = 0; round < ROUNDS; round++) {
    for (const node of nodes) {
      await step(
        0,
        () => note('stop', node.stop()),
        () => !node.isUp,
      )
      await step(random.between(0, 100), () => node.start(), areReady)
    }
  }
  await step(0, () => (isBusy = false), areCallsOver)
  return result
}

async function readWhole(client: Client, topic: string, handlerMs: number): Promise<void> {
  const got: unknown[] = []
  for await (const { body } of client.requestStream(topic, handlerMs)) got.push(body)
  if (got.length !== CHUNKS || got.some((body, i) => body !== i)) throw new Error(`the chunks were ${got}`)
}

async function askAll(client: Client, responders: number, handlerMs: number): Promise<void> {
  const results = await client.requestAll('all', handlerMs)
  const got = results.map((each) => (each.status === 'fulfilled' ? each.value.body : each.reason)).sort()
  if (got.length !== responders || got.some((body, i) => body !== i)) throw new Error(`the results were ${got}`)
}
