/**
 * One run, from the start of a cluster to the verdict: start, setup, operations under faults, heal, drain, agreement,
 * check. If a step fails, the recorded history is still checked, and the verdict names the steps that were not reached.
 */
import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { connect } from '../../client/index.ts'
import { Application } from '../application/application.ts'
import { environmentOf } from '../application/environment.ts'
import { undecodables } from '../check/deliveries.ts'
import { HostPool } from '../hosts/host-pool.ts'
import type { LaunchNeeds } from '../nemesis.ts'
import type { RunOptions } from '../options.ts'
import { ownModule } from '../own-files.ts'
import { type Random, seeded } from '../random.ts'
import { type ClientPool, WorkerPool } from '../workers/pool.ts'
import type { WorkerOptions } from '../workers/worker-process.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import { closeClients } from './closing.ts'
import { countsOf, shortfallsOf } from './coverage.ts'
import { Faults, type Outage } from './faults.ts'
import { HistoryFile } from './history-file.ts'
import { largeBodiesOf, MixedSizes } from './mixed-sizes.ts'
import { Pacing } from './pacing.ts'
import { Progress, type Terminal } from './progress.ts'
import { Recorder } from './recorder.ts'
import { awaitRecovery, RECOVERY_MS_MAX, type RecoveryOptions } from './recovery.ts'
import type { PhaseName, PhaseWindow, RunResult, WatchSample } from './result.ts'
import type { ClusterNeeds, ClusterSeen, RunCluster } from './run-cluster.ts'
import { planSchedule, type ScheduledFault } from './schedule.ts'
import { Slots } from './slots.ts'
import { effectsOf, verdictOf } from './verdict.ts'
import { versionsOf } from './versions.ts'

export interface RunHooks {
  /** An existing folder for the data and logs of the nodes, and for the history. */
  readonly folder: string
  readonly terminal: Terminal
  /** Ends operations and faults early. The later phases follow as usual. */
  readonly stopped: AbortSignal
  readonly startCluster: (needs: ClusterNeeds) => Promise<RunCluster>
  /** The file from which workers load the workload (its `workloads`). */
  readonly workloadModule: string
}

/** Clients' operations time out early, so that an outage shows as many failed operations, not as one. */
const CLIENT_MS = { connectTimeoutMs: 5_000, publishTimeoutMs: 5_000, requestTimeoutMs: 5_000 }
const RECONNECT = { initialMs: 50, maxMs: 1_000 }
const WORKERS_MAX = 4
const OPEN_MS = 30_000
/**
 * Every promise of the SDK settles by its deadline, which is a few seconds in a run. An operation that takes longer
 * than this is hung.
 */
const HANGS_MS = 60_000
/** How long SDK calls that are still open at the end of the drain may take before they count as hung. */
const SETTLE_MS = 30_000
const HEAL_MS = 60_000
const DRAIN_MS = 120_000
const AGREE_MS = 60_000

export function runTest(options: RunOptions, hooks: RunHooks): Promise<RunResult> {
  return new Run(options, hooks).run()
}

class Run {
  readonly #options: RunOptions
  readonly #hooks: RunHooks
  readonly #random: Random
  readonly #beganAt = new Date()
  readonly #beganNs = process.hrtime.bigint()
  readonly #historyFile: HistoryFile
  readonly #recorder: Recorder
  readonly #phases: PhaseWindow[] = []
  readonly #watch: WatchSample[] = []
  readonly #anomalies: Anomaly[] = []
  readonly #shortcomings: string[] = []
  readonly #progress: Progress
  #phase: PhaseName = 'start'
  #faultsBeganNs = 0
  #faultsEndedNs = 0
  #schedule: readonly ScheduledFault[] = []
  #faults: Faults | undefined
  #outage: Outage | undefined
  #cluster: RunCluster | undefined
  #application: Application | undefined
  /** The result of the user's check, once it has run. */
  #checked: CheckResult | undefined
  /** Ends the run early: after Ctrl-C, or when a user's command fails before any fault. */
  readonly #ended = new AbortController()

  constructor(options: RunOptions, hooks: RunHooks) {
    this.#options = options
    this.#hooks = hooks
    this.#random = seeded(options.settings.seed)
    const file = new HistoryFile(path.join(hooks.folder, 'history.jsonl'))
    this.#historyFile = file
    this.#recorder = new Recorder(
      () => this.#nowNs(),
      (event) => file.add(event),
    )
    this.#progress = new Progress(hooks.terminal, () => this.#state())
    if (hooks.stopped.aborted) this.#ended.abort()
    hooks.stopped.addEventListener('abort', () => this.#ended.abort())
  }

  async run(): Promise<RunResult> {
    const { settings } = this.#options
    const versions = await versionsOf(settings.bin)
    this.#progress.start()
    try {
      const cluster = await this.#during('start', () => this.#hooks.startCluster(this.#needs()))
      this.#cluster = cluster
      await this.#withCluster(cluster)
      await cluster
        .shutDown()
        .catch((error) => this.#shortcomings.push(`the nodes could not be stopped: ${textOf(error)}`))
      const verdict = await this.#during('check', async () => this.#verdict(cluster))
      return {
        settings,
        versions,
        startedAt: this.#beganAt.toISOString(),
        verdict,
        history: this.#recorder.events,
        schedule: this.#schedule.map(({ fault: _, ...planned }) => planned),
        faults: this.#faults?.windows ?? [],
        phases: this.#phases,
        watch: this.#watch,
        evidence: cluster.evidence(),
        nodes: cluster.nodes,
        commands: this.#application?.records,
      }
    } finally {
      this.#progress.stop()
      await this.#historyFile.end()
    }
  }

  /**
   * Runs the test's phases on the started cluster. Never rejects: an error is recorded, and makes the run inconclusive.
   */
  async #withCluster(cluster: RunCluster): Promise<void> {
    const unwatch = cluster.watch((seen) => this.#recordSample(seen))
    try {
      const pool = await this.#during('setup', () => this.#setUp(cluster))
      cluster.onWorkerKill = (random) => this.#application?.kill() ?? pool.kill(random)
      try {
        await this.#operate(cluster, pool)
        await this.#checkApplication()
      } finally {
        await this.#application?.stop()
        await pool.stop()
        for (const failure of pool.failures) this.#add('thrown', failure)
      }
      await this.#during('agree', () => this.#agree(cluster))
    } catch (error) {
      this.#shortcomings.push(`the run failed in phase ${this.#phase}: ${textOf(error)}`)
    } finally {
      unwatch()
    }
  }

  async #setUp(cluster: RunCluster): Promise<ClientPool> {
    const { workload, settings } = this.#options
    const { concurrency } = settings
    const { adapterUrls } = cluster
    const connectOptions = { ...cluster.connectOptions, ...CLIENT_MS, reconnect: RECONNECT }
    const client = await connect({ ...connectOptions, connectTimeoutMs: OPEN_MS })
    try {
      await workload.setup({ client, adapterUrls, random: this.#random.fork('setup'), concurrency })
    } finally {
      await client.close()
    }
    const { workloadModule } = this.#hooks
    const module = settings.application ? ownModule('application/probe') : workloadModule
    const clients: WorkerOptions = {
      begin: { type: 'begin', module, workload: workload.name, connectOptions, adapterUrls, concurrency },
      emitted: (name, f, value, at) => this.#recorder.emit(name, f, value, at - Number(this.#beganNs)),
    }
    if (settings.embedded) return new HostPool(cluster, clients)
    return WorkerPool.start({ workers: Math.min(concurrency, WORKERS_MAX), ...clients })
  }

  #startApplication(cluster: RunCluster): void {
    const { application } = this.#options.settings
    if (application === undefined) return
    const { folder } = this.#hooks
    const directory = path.join(folder, 'application')
    mkdirSync(directory)
    const onFailure = (what: string) => {
      const hasMetFault = this.#faults!.active.length + this.#faults!.windows.length > 0
      if (hasMetFault || this.#ended.signal.aborted) return
      this.#shortcomings.push(`${what} before any fault`)
      this.#ended.abort()
    }
    const env = environmentOf(cluster, directory)
    this.#application = new Application({ ...application, folder, env, now: () => this.#nowNs(), onFailure })
  }

  /** After an early end, or with a cluster that has not healed, the check would fail for no fault of the application. */
  async #checkApplication(): Promise<void> {
    const { signal } = this.#ended
    if (this.#application === undefined || signal.aborted || this.#shortcomings.length > 0) return
    this.#checked = await this.#during('check', () => this.#application!.check(signal))
  }

  async #operate(cluster: RunCluster, pool: ClientPool): Promise<void> {
    const { workload, nemeses, settings } = this.#options
    const { concurrency, rate, seconds, sizes } = settings
    const now = () => this.#nowNs() / 1e6
    const mixed = new MixedSizes(this.#random.fork('sizes'), seconds, now)
    const shapes = sizes === 'mixed' ? { drawShape: () => mixed.draw() } : {}
    const slots = new Slots({
      concurrency,
      generator: workload.generator({ random: this.#random.fork('operations'), concurrency, ...shapes }),
      pacing: new Pacing(rate, concurrency, this.#random.fork('pacing')),
      recorder: this.#recorder,
      open: (slot, process) => pool.open(slot, process),
      hangsMs: HANGS_MS,
      now,
    })
    this.#schedule = planSchedule(this.#random.fork('schedule'), nemeses, cluster.nodes, seconds * 1000)
    const faults = new Faults(this.#schedule, cluster, this.#recorder, () => this.#nowNs())
    this.#faults = faults
    try {
      await slots.open(OPEN_MS)
      this.#startApplication(cluster)
      slots.start()
      try {
        await this.#during('faults', () => this.#underFaults(faults))
        await this.#during('heal', () => this.#heal(cluster))
      } finally {
        await slots.stop()
      }
      if (this.#application !== undefined && this.#ended.signal.aborted) return
      await this.#during('drain', () => this.#drain(slots, pool))
    } finally {
      for (const hung of slots.hung) this.#add('hung', hung)
    }
  }

  async #drain(slots: Slots, pool: ClientPool): Promise<void> {
    const undrained = await slots.drain(DRAIN_MS)
    if (undrained > 0) this.#shortcomings.push(`${undrained} slots were not drained within ${DRAIN_MS} ms`)
    for (const call of await closeClients(slots, pool, SETTLE_MS)) {
      this.#add('hung', `${call} had not ended ${SETTLE_MS} ms after the drain`)
    }
  }

  /** Runs until the time is up, all faults are over, and the cluster has recovered. */
  async #underFaults(faults: Faults): Promise<void> {
    const { settings, workload } = this.#options
    const { stopped } = this.#hooks
    const recovery: RecoveryOptions = {
      history: this.#recorder.events,
      operation: workload.livenessOperation,
      timeoutMs: RECOVERY_MS_MAX,
      now: () => this.#nowNs(),
    }
    this.#faultsBeganNs = this.#nowNs()
    this.#outage = await faults.run(this.#ended.signal, {
      durationMs: settings.seconds * 1000,
      recover: (signal) => awaitRecovery(recovery, signal),
    })
    if (stopped.aborted) this.#shortcomings.push('the run was ended early')
    this.#faultsEndedNs = this.#nowNs()
  }

  async #heal(cluster: RunCluster): Promise<void> {
    const unhealed = await cluster.heal(HEAL_MS)
    if (unhealed !== undefined) this.#shortcomings.push(`the cluster did not heal within ${HEAL_MS} ms: ${unhealed}`)
  }

  async #agree(cluster: RunCluster): Promise<void> {
    const agreement = await cluster.agree(AGREE_MS)
    if (agreement.ok) return
    if (agreement.diverged) this.#add('diverged', agreement.what)
    else this.#shortcomings.push(`the nodes did not reach the same state: ${agreement.what}`)
  }

  #verdict(cluster: RunCluster) {
    for (const { type, node, ending, output } of cluster.crashes) {
      this.#add(type, `${node} ${ending}: ${output.trim().split('\n').slice(-3).join(' | ')}`)
    }
    const { workload, nemeses, settings } = this.#options
    const faults = this.#faults?.windows ?? []
    const history = this.#recorder.events
    const operated = { history, workload, from: this.#faultsBeganNs, to: this.#faultsEndedNs, faults }
    const large = settings.sizes === 'mixed' ? largeBodiesOf(history) : undefined
    if (large?.largeBodies === 0) this.#shortcomings.push('no large body was delivered')
    return verdictOf({
      check: this.#check(cluster),
      anomalies: [...undecodables(history), ...this.#anomalies],
      counts: { ...countsOf(history), ...large },
      bite: effectsOf(nemeses, faults),
      faults,
      outage: this.#outage && { ...this.#outage, operation: workload.livenessOperation },
      shortcomings: [...this.#shortcomings, ...shortfallsOf(operated)],
    })
  }

  /** If the checker throws, the result is unknown. */
  #check(cluster: RunCluster): CheckResult {
    const { workload, settings } = this.#options
    const { events } = this.#recorder
    try {
      return this.#checked ?? workload.check(events, { concurrency: settings.concurrency, nodes: cluster.nodes.length })
    } catch (error) {
      return { valid: 'unknown', anomalies: [], counts: {}, reason: textOf(error) }
    }
  }

  #needs(): ClusterNeeds {
    const { workload, nemeses, settings } = this.#options
    const { nodes, bin, network, port, balancer, embedded, application } = settings
    const launch = {
      ...launchOf(nemeses.map((nemesis) => nemesis.launch ?? {})),
      ...(workload.usesBucket && { objectStore: true }),
    }
    const nodeOptions = {
      ...launch.nodeOptions,
      ...workload.nodeOptions,
      ...this.#options.fileOptions,
      ...settings.nodeOptions,
    }
    const { folder } = this.#hooks
    const place = { folder, network, basePort: port, hasAdapterProxies: application !== undefined }
    return {
      nodes,
      bin,
      hasBalancer: balancer,
      embedded,
      ...place,
      launch,
      nodeOptions,
      random: this.#random.fork('cluster'),
    }
  }

  async #during<T>(phase: PhaseName, work: () => Promise<T>): Promise<T> {
    this.#phase = phase
    this.#progress.phase()
    const from = this.#nowNs()
    try {
      return await work()
    } finally {
      this.#phases.push({ name: phase, from, to: this.#nowNs() })
    }
  }

  #recordSample({ leader, term, ready }: ClusterSeen): void {
    this.#watch.push({ time: this.#nowNs(), leader, term, ready: [...ready] })
  }

  #add(type: string, message: string): void {
    this.#anomalies.push({ type, message, events: [] })
  }

  #state() {
    const { settings } = this.#options
    const beganNs = this.#faultsBeganNs === 0 ? this.#nowNs() : this.#faultsBeganNs
    return {
      phase: this.#phase,
      secondsLeft: Math.max(0, settings.seconds - (this.#nowNs() - beganNs) / 1e9),
      operations: this.#recorder.completed,
      ok: this.#recorder.succeeded,
      faults: this.#faults?.active ?? [],
      leader: this.#watch.at(-1)?.leader,
      elections: this.#cluster?.evidence().elections ?? 0,
    }
  }

  #nowNs(): number {
    return Number(process.hrtime.bigint() - this.#beganNs)
  }
}

/**
 * The combined needs of all nemeses. The smallest disk counts, since on a larger one the fault that needs it would have
 * no effect.
 */
function launchOf(needs: readonly LaunchNeeds[]): LaunchNeeds {
  const disks = needs.flatMap(({ smallDisk }) => (smallDisk === undefined ? [] : [smallDisk]))
  const heapsMib = needs.find((each) => each.heapsMib !== undefined)?.heapsMib
  return {
    shim: needs.some(({ shim }) => shim === true),
    fakeClock: needs.some(({ fakeClock }) => fakeClock === true),
    ...(heapsMib && { heapsMib }),
    ...(disks.length === 0 ? {} : { smallDisk: Math.min(...disks) }),
    nodeOptions: Object.assign({}, ...needs.map(({ nodeOptions }) => nodeOptions)),
  }
}

function textOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
