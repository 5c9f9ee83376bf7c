/**
 * `cells`: the CPU time and the written bytes of each node, when two tenants share one cluster and when each has its own.
 * Rates would show nothing about scaling, since all nodes share this machine's cores.
 */
import { readFileSync, rmSync } from 'node:fs'
import { MeshmqBroker } from './brokers/meshmq.ts'
import { optionsApart } from './brokers/programs.ts'
import { loadSdk } from './clients/meshmq.ts'
import type { BenchOptions } from './options.ts'
import { cpuSeconds } from './stats/system.ts'
import type { Row } from './workloads/workload.ts'

const TENANTS = 2
const MESSAGES = 1_000_000
const BODY = new Uint8Array(1_024)
/** Each tenant sends this many messages, and waits until its consumer has got them. */
const WINDOW = 1_000
const WARM_UP_SHARE = 0.4

type Figures = Record<string, number>

export async function* cellsRows(options: BenchOptions, stopped: AbortSignal): AsyncGenerator<Row> {
  const [one, two, shares]: [Figures[], Figures[], Figures[]] = [[], [], []]
  for (let run = 0; run < options.reps; run++) {
    const [shared, split] = [await measure(options, 1, stopped), await measure(options, TENANTS, stopped)]
    one.push(shared)
    two.push(split)
    shares.push(
      Object.fromEntries(
        Object.keys(shared).map((name) => [name.replace(/\S+$/, '%'), (100 * split[name]!) / shared[name]!]),
      ),
    )
  }
  yield { name: 'cells, one', runs: one, problems: [] }
  yield { name: 'cells, two', runs: two, problems: [] }
  yield { name: 'cells, two against one', runs: shares, problems: [] }
}

/** Returns the figures of the busiest leader and the busiest follower. */
async function measure(options: BenchOptions, count: number, stopped: AbortSignal): Promise<Figures> {
  const brokers: MeshmqBroker[] = []
  const work = async (messages: number) => {
    const tenants = Array.from({ length: TENANTS }, (_, i) =>
      runTenant(options, brokers[i % count]!, `tenant${i}`, messages / TENANTS, stopped),
    )
    for (const result of await Promise.allSettled(tenants)) if (result.status === 'rejected') throw result.reason
  }
  const leaderPids = () => Promise.all(brokers.map(async ({ cluster }) => cluster.pid(await cluster.leader())))
  try {
    for (let i = 0; i < count; i++) brokers.push(await MeshmqBroker.start(optionsApart(options, i)))
    const messages = options.messages ?? MESSAGES
    await work(WARM_UP_SHARE * messages)
    const leaders = await leaderPids()
    const before = brokers.flatMap(({ pids }) =>
      pids.map((pid) => ({ pid, seconds: cpuSeconds([pid]), bytes: writtenBytes(pid) })),
    )
    await work(messages)
    if (`${leaders}` !== `${await leaderPids()}`) throw new Error('a leader has changed during the run')
    const figures: Figures = {}
    for (const role of ['leader', 'follower']) {
      const nodes = before.filter(({ pid }) => leaders.includes(pid) === (role === 'leader'))
      figures[`${role} CPU s`] = Math.max(...nodes.map(({ pid, seconds }) => cpuSeconds([pid]) - seconds))
      figures[`${role} written MB`] = Math.max(...nodes.map(({ pid, bytes }) => writtenBytes(pid) - bytes)) / 1e6
    }
    return figures
  } finally {
    await Promise.all(brokers.map((broker) => broker.stop()))
    for (const { directory } of brokers) rmSync(directory, { recursive: true, force: true })
  }
}

async function runTenant(
  options: BenchOptions,
  broker: MeshmqBroker,
  name: string,
  messages: number,
  stopped: AbortSignal,
): Promise<void> {
  const client = await (await loadSdk(options.build)).connect({ servers: [await broker.clientUrl()] })
  try {
    let onMessage = () => {}
    await client.subscribe(name, () => onMessage(), { queue: name, prefetch: WINDOW })
    for (let sent = 0; sent < messages; sent += WINDOW) {
      stopped.throwIfAborted()
      let left = WINDOW
      const received = new Promise<void>((resolve) => {
        onMessage = () => void (--left === 0 && resolve())
      })
      await Promise.all([received, ...Array.from({ length: WINDOW }, () => client.publish(name, BODY))])
    }
    await client.drain()
  } finally {
    await client.close()
  }
}

/** The bytes that the process has sent to the disk. */
function writtenBytes(pid: number): number {
  return Number(/^write_bytes: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1])
}
