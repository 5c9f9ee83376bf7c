/** `features`: the server's CPU time for one operation of each feature, on a small and a large input. */
import { type BenchOptions, buildOf } from '../options.ts'
import { chooseLoads, type Load, Rounds } from '../protocols/rounds.ts'
import { type Server, startPeer, startServers } from '../protocols/servers.ts'
import { meterThreads } from '../stats/system.ts'
import type { Figures, Row } from '../workloads/workload.ts'
import { amqp } from './amqp.ts'
import { cli } from './cli.ts'
import type { Feature, Interface } from './feature.ts'
import { http } from './http.ts'
import { kafka } from './kafka.ts'
import { redis } from './redis.ts'
import { type OpenScope, openScope, type Step } from './scope.ts'
import { sdk } from './sdk.ts'
import { sqs } from './sqs.ts'

const interfaces: readonly Interface[] = [sdk, amqp, redis, kafka, sqs, http, cli]

/** A server's turn lasts at least one step, and at least this long. */
const TURN_MS = 50

interface Chosen {
  readonly name: string
  readonly through: Interface
  readonly feature: Feature
  readonly sizes: readonly number[]
}

/** The figures of each run, by the name of the server. */
type Runs = ReadonlyMap<string, readonly Figures[]>

export async function* featureRows(options: BenchOptions, stopped: AbortSignal): AsyncGenerator<Row> {
  const all = interfaces.flatMap((through) =>
    through.features.map((feature): Chosen => {
      const [name, input] = feature
      const sizes = input.sizes.map((size) => Math.min(size, options.backlog ?? size))
      const text = input.text(sizes.map((size) => size.toLocaleString('en-US')).join(' or '))
      return { name: `${through.name}: ${name}, ${text}`, through, feature, sizes }
    }),
  )
  const chosen = chooseLoads(all, options)
  for (const through of new Set(chosen.map((each) => each.through))) {
    const peers = options.peers.filter((name) => name === through.peer?.name || buildOf(name) !== undefined)
    const servers = new Map<string, Server>()
    try {
      await startServers(through.kind, { ...options, peers }, through.peer?.start ?? startPeer, servers)
      for (const each of chosen) if (each.through === through) yield await rowOf(each, servers, options, stopped)
    } finally {
      await Promise.all(Array.from(servers.values(), (server) => server.stop()))
    }
  }
}

async function rowOf(
  chosen: Chosen,
  servers: Map<string, Server>,
  options: BenchOptions,
  stopped: AbortSignal,
): Promise<Row> {
  const name = `features ${chosen.name}`
  const notes = new Set<string>()
  try {
    const small = await measure(chosen, chosen.sizes[0]!, servers, notes, options, stopped)
    const large = await measure(chosen, chosen.sizes[1]!, servers, notes, options, stopped)
    const runs = small.get('meshmq')!.map((_, run) => figuresOf(small, large, run, [...servers.keys()]))
    return { name, runs, notes: [...notes], problems: [] }
  } catch (error) {
    stopped.throwIfAborted()
    return { name: `${name} failed`, runs: [], problems: [String(error)] }
  }
}

async function measure(
  { through, feature }: Chosen,
  size: number,
  servers: Map<string, Server>,
  notes: Set<string>,
  { warmUpSeconds, seconds, reps }: BenchOptions,
  stopped: AbortSignal,
): Promise<Runs> {
  const opened: OpenScope[] = []
  const turns = new Map<Server, { readonly name: string; readonly step: Step }>()
  try {
    for (const [name, server] of servers) {
      const prepare = name === through.peer?.name ? through.peer.prepareOf(feature) : feature[2]
      if (prepare === undefined) continue
      const own = openScope(server, size, stopped)
      opened.push(own)
      try {
        const step = await own.guard(() => prepare(own.scope))
        await own.guard(step)
        turns.set(server, { name, step: () => own.guard(step) })
      } catch (error) {
        // An earlier release may lack the feature.
        if (buildOf(name) === undefined) throw new Error(`${name}: ${error}`)
        notes.add(`${name} is left out: ${error}`)
      }
    }
    const units = feature[1].isWork ? size : 1
    const load = loadOf((server) => turns.get(server)!.step, units, Math.min(TURN_MS, 1_000 * seconds))
    const rounds = new Rounds([...turns.keys()], stopped)
    if (warmUpSeconds > 0) await rounds.run(load, warmUpSeconds)
    const runs: Figures[][] = []
    while (runs.length < reps) runs.push((await rounds.run(load, seconds)).get('')!)
    return new Map(Array.from(turns.values(), ({ name }, i) => [name, runs.map((run) => run[i]!)]))
  } finally {
    await Promise.all(opened.map((own) => own.close()))
  }
}

function loadOf(stepOf: (server: Server) => Step, units: number, turnMs: number): Load {
  return {
    name: '',
    async round(server) {
      const [meter, startMs] = [meterThreads(server.pids), performance.now()]
      let count = 0
      do count += units * (await stepOf(server)())
      while (performance.now() < startMs + turnMs)
      const seconds = (performance.now() - startMs) / 1_000
      return {
        '': { count, seconds, cpu: meter(), nodeBytes: Number.NaN, ownBytes: Number.NaN, logEntries: Number.NaN },
      }
    },
  }
}

/** All ratios are of CPU times, so that a higher one is worse. The first server is compared with the others. */
function figuresOf(small: Runs, large: Runs, run: number, [own, ...others]: readonly string[]): Figures {
  const cpu = (runs: Runs, name = own!) => runs.get(name)?.[run]?.['busiest CPU s/M'] ?? Number.NaN
  const ratios = others.flatMap((name) =>
    Object.entries({ small, large }).map(([size, runs]) => [
      `${size} / ${buildOf(name) ?? 'peer'}`,
      cpu(runs) / cpu(runs, name),
    ]),
  )
  return {
    'small µs': cpu(small),
    'large µs': cpu(large),
    'large / small': cpu(large) / cpu(small),
    ...Object.fromEntries(ratios),
    'large, elapsed µs': 1e6 / large.get(own!)![run]!['per second']!,
  }
}
