/** Measures a load on several servers, which take turns round by round. So a slow period affects all of them equally. */
import { type BenchOptions, canRun } from '../options.ts'
import { cpuFigures, meterCpu, type NodeCpu, totalResidentBytes, withPeakBytes } from '../stats/system.ts'
import type { Figures, Row } from '../workloads/workload.ts'
import { type Server, type ServerKind, type StartPeer, startServers } from './servers.ts'

/** What a client has done in one phase of a round. */
export interface Work {
  /** The number of messages or calls. */
  readonly count: number
  readonly seconds: number
  /** Further totals. Each gets a column, divided by `count`. */
  readonly totals?: Figures
}

/** The same, with what it has cost the server. */
export interface Phase extends Work {
  readonly cpu: NodeCpu
  /** The peak of the memory of all nodes together. */
  readonly nodeBytes: number
  /** The same without the pages of files, such as the program's, which processes share. */
  readonly ownBytes: number
  readonly logEntries: number
}

export interface Load {
  readonly name: string
  /** True if a run is a single round, whatever `--secs` and `--warm-up` are. */
  readonly isLong?: boolean
  /** The peers that cannot run this load. */
  readonly without?: readonly string[]
  /** Runs one round, and resolves with its phases by name. `id` is new in each round, for the names of queues or keys. */
  round(server: Server, id: string): Promise<Readonly<Record<string, Phase>>>
}

export interface ProtocolWorkload {
  readonly protocol: ServerKind
  readonly startPeer: StartPeer
  readonly loads: readonly Load[]
}

export async function measurePhase(server: Server, run: () => Promise<Work>): Promise<Phase> {
  const logEntries = async () => (await server.logEntries?.()) ?? Number.NaN
  const entriesBefore = await logEntries()
  const cpu = meterCpu(server.pids)
  const [work, nodeBytes, ownBytes] = await withPeakBytes(server.pids, run)
  return { ...work, cpu: cpu(), nodeBytes, ownBytes, logEntries: (await logEntries()) - entriesBefore }
}

/**
 * Yields a row for each phase of each load and each server, as soon as the load has been measured. A load that fails
 * gets one row with the problem, and the other loads continue.
 */
export async function* measureInRounds(
  { protocol, startPeer, loads }: ProtocolWorkload,
  options: BenchOptions,
  stopped: AbortSignal,
): AsyncGenerator<Row> {
  const chosen = chooseLoads(loads, options)
  const servers = new Map<string, Server>()
  try {
    const peers = options.peers.filter((peer) => canRun(peer, protocol))
    await startServers(protocol, { ...options, peers }, startPeer, servers)
    const rounds = new Rounds([...servers.values()], stopped)
    for (const load of chosen) {
      const runs: Map<string, Figures[]>[] = []
      const names = [...servers.keys()].filter((name) => !load.without?.includes(name))
      const own = names.map((name) => servers.get(name)!)
      try {
        if (options.warmUpSeconds > 0) await rounds.run(load, options.warmUpSeconds, own)
        while (runs.length < options.reps) runs.push(await rounds.run(load, options.seconds, own))
      } catch (error) {
        stopped.throwIfAborted()
        yield { name: `${protocol} ${load.name} failed`, runs: [], problems: [String(error)] }
        continue
      }
      for (const phase of runs[0]!.keys()) {
        const name = [`${protocol} ${load.name}`, phase].filter((part) => part !== '').join(', ')
        for (const [i, server] of names.entries())
          yield { name: `${name}: ${server}`, runs: runs.map((run) => run.get(phase)![i]!), problems: [] }
      }
    }
    for (const [name, { startMs, pids }] of servers) {
      const figures = { 'start ms': startMs, 'node MB at the end': totalResidentBytes(pids) / 1e6 }
      yield { name: `${protocol}: ${name}`, runs: [figures], problems: [] }
    }
  } finally {
    await Promise.all(Array.from(servers.values(), (server) => server.stop()))
  }
}

/** The loads that `--only` selects. Throws if there is none. */
export function chooseLoads<T extends { readonly name: string }>(
  loads: readonly T[],
  { only }: BenchOptions,
): readonly T[] {
  // A text must begin at a word, so that SET does not select HSET.
  const isChosen = ({ name }: T) => only.some((text) => ` ${name.replaceAll(',', '')}`.includes(` ${text}`))
  const chosen = only.length === 0 ? loads : loads.filter(isChosen)
  if (chosen.length === 0) throw new Error(`--only matches none of: ${loads.map(({ name }) => name).join('; ')}`)
  return chosen
}

export class Rounds {
  readonly #servers: readonly Server[]
  readonly #stopped: AbortSignal
  #count = 0

  constructor(servers: readonly Server[], stopped: AbortSignal) {
    this.#servers = servers
    this.#stopped = stopped
  }

  /**
   * All servers do the same number of rounds, at least one, until they have had `seconds` each on average. Resolves
   * with the figures of each server, by phase.
   */
  async run(load: Load, seconds: number, servers = this.#servers): Promise<Map<string, Figures[]>> {
    const endMs = performance.now() + servers.length * 1000 * seconds
    const rounds = servers.map((): Readonly<Record<string, Phase>>[] => [])
    do {
      this.#count += 1
      for (let turn = 0; turn < servers.length; turn++) {
        this.#stopped.throwIfAborted()
        // A server may still be busy after its round, so the order rotates.
        const i = (this.#count + turn) % servers.length
        rounds[i]!.push(await load.round(servers[i]!, `round${this.#count}`))
      }
    } while (load.isLong !== true && performance.now() < endMs)
    const phases = Object.keys(rounds[0]![0]!)
    return new Map(phases.map((phase) => [phase, figuresOf(rounds.map((own) => own.map((round) => round[phase]!)))]))
  }
}

/** `byServer` has the rounds of one phase for each server. The first server is compared with the others. */
function figuresOf(byServer: readonly (readonly Phase[])[]): Figures[] {
  const sum = (rounds: readonly Phase[], of: (phase: Phase) => number) => rounds.reduce((all, it) => all + of(it), 0)
  const perItem = (rounds: readonly Phase[], of: (phase: Phase) => number) =>
    sum(rounds, of) / sum(rounds, ({ count }) => count)
  const rates = byServer.map((rounds) => 1 / perItem(rounds, ({ seconds }) => seconds))
  return byServer.map((rounds, i) => {
    const totals = Object.keys(rounds[0]!.totals ?? {})
    // The busiest node is that of each round, since a peer may choose another leader for each topic.
    const cpu = { total: sum(rounds, (it) => it.cpu.total), busiest: sum(rounds, (it) => it.cpu.busiest) }
    const count = sum(rounds, (it) => it.count)
    return {
      'per second': rates[i]!,
      'meshmq is': i === 0 ? Number.NaN : rates[0]! / rates[i]!,
      ...cpuFigures(cpu, count),
      'node MB': Math.max(...rounds.map(({ nodeBytes }) => nodeBytes)) / 1e6,
      'own MB': Math.max(...rounds.map(({ ownBytes }) => ownBytes)) / 1e6,
      'log entries': perItem(rounds, ({ logEntries }) => logEntries),
      ...Object.fromEntries(totals.map((name) => [name, perItem(rounds, (phase) => phase.totals![name]!)])),
    }
  })
}
