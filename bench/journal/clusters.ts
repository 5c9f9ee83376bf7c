/** Compares the CPU time of two clusters, one with the journal and one without, which take turns with the same messages. */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { MeshmqBroker } from '../brokers/meshmq.ts'
import { loadSdk } from '../clients/meshmq.ts'
import { formatFigure, formatRuns, median, sleep } from '../stats/figures.ts'
import { meterThreads } from '../stats/system.ts'
import { correlationIdOf } from './replica.ts'

const RATIO_MAX = 1.05
const WARM_UP_ROUNDS = 4
const body = new Uint8Array(128)

/** With `pauseMs` the rate stays within the budget for ids, so that all of them are read. */
const loads = [
  { name: 'Batched, no ids', messages: 60_000, window: 1_000, hasIds: false },
  { name: 'Batched, correlation ids', messages: 60_000, window: 1_000, hasIds: true },
  { name: 'Batched, correlation ids, within the budget', messages: 6_000, window: 250, hasIds: true, pauseMs: 12 },
  { name: 'One at a time, no ids', messages: 250, window: 1, hasIds: false },
  { name: 'One at a time, correlation ids', messages: 250, window: 1, hasIds: true },
]

type Load = (typeof loads)[number]

export async function compareClusters(directory: string, port: number, reps: number) {
  const brokers: MeshmqBroker[] = []
  const clients = new AsyncDisposableStack()
  try {
    // Both start together. Otherwise the first would begin the rounds with the small heaps of idle nodes (ADR 101).
    const starts = [{}, { journalBytesMax: 0 }].map(async (options, i) => {
      const config = path.join(directory, `${i}.json`)
      writeFileSync(config, JSON.stringify(options))
      const place = { directory: path.join(directory, `${i}`), port: port + 10 * i, flags: ['--config', config] }
      brokers[i] = await MeshmqBroker.start({ ...place, build: undefined, on: 'leader', profile: [] })
      return await prepare(brokers[i], clients)
    })
    const runs = await Promise.all(starts)
    const rows = [['µs of all nodes for a message', 'With the journal', 'Without', 'Ratio in each round']]
    let isMet = true
    for (const load of loads) {
      const rounds: number[][] = []
      for (let round = -WARM_UP_ROUNDS; round < reps; round++) {
        // Each cluster is measured through both turns, so that the work that outlasts its own turn counts too.
        const meters = brokers.map(({ pids }) => meterThreads(pids))
        for (const run of round % 2 === 0 ? runs : runs.toReversed()) await run(load)
        if (round >= 0) rounds.push(meters.map((meter) => (1e6 * meter().total) / load.messages))
      }
      const ratios = rounds.map(([on, off]) => on! / off!)
      const medians = [0, 1].map((i) => formatFigure(median(rounds.map((round) => round[i]!))))
      rows.push([load.name, ...medians, formatRuns(ratios)])
      isMet &&= median(ratios) <= RATIO_MAX
    }
    return { rows, isMet }
  } finally {
    await clients.disposeAsync()
    await Promise.all(brokers.map((broker) => broker.stop()))
  }
}

/** Returns a function that publishes a load's messages, and resolves when all are handled. */
async function prepare(broker: MeshmqBroker, clients: AsyncDisposableStack): Promise<(load: Load) => Promise<void>> {
  // A follower would have to forward the messages, so both clusters have their client at the leader.
  const client = clients.use(await (await loadSdk()).connect({ servers: await broker.clientUrl() }))
  await broker.declare('orders', ['orders'], {})
  let [published, handled] = [0, 0]
  let onHandled = () => {}
  const handle = () => {
    if (++handled === published) onHandled()
  }
  await client.queue('orders').consume(handle, { prefetch: 2_000 })
  return async ({ messages, window, hasIds, pauseMs }) => {
    const publish = () => {
      const number = published++
      return client.publish('orders', body, hasIds ? { correlationId: correlationIdOf(number) } : undefined)
    }
    for (let sent = 0; sent < messages; sent += window) {
      await Promise.all(Array.from({ length: window }, publish))
      if (pauseMs !== undefined) await sleep(pauseMs)
    }
    if (handled < published) await new Promise<void>((resolve) => (onHandled = resolve))
  }
}
