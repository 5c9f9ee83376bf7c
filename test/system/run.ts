/**
 * One run for one seed: draws a cluster and its clients, injects faults, heals the cluster and checks the result.
 *
 * Everything in a run is a function of the seed.
 */
import type { NodeCore } from '../../node/core/core.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { fastDisk } from '../simulation/disk.ts'
import { type Failure, failureOf, type RunOptions, type RunResult } from '../simulation/result.ts'
import { Scheduler } from '../simulation/scheduler.ts'
import { Trace } from '../simulation/trace.ts'
import { Violation } from '../simulation/violation.ts'
import { Random } from '../support/random.ts'
import type { ActorContext, SteadySettings } from './actors.ts'
import { SimulatedClient } from './client.ts'
import { customersOf } from './customers/customers.ts'
import { type CustomerCounts, noCustomerCounts } from './customers/history.ts'
import { DISTANT_TIME_FACTOR, drawDistance, SERVES_AT_A_DISTANCE, writeAndRead } from './distance.ts'
import { drawFeatures, type Features } from './features.ts'
import type { CheckContext, FinalCheck } from './final-checks/context.ts'
import { runFinalCheck, runTrial } from './final-checks/index.ts'
import { type MemberCheckContext, runMemberCheck } from './final-checks/members.ts'
import { askEveryNode } from './final-checks/timelines.ts'
import { Ledger } from './ledger.ts'
import { MembershipWatch } from './membership-watch.ts'
import { Nemesis, type NemesisCounts } from './nemesis/nemesis.ts'
import { Network, normalConditions } from './network.ts'
import { EPOCH_MS, SimulatedNode, type World } from './node.ts'
import { Oracle } from './oracle.ts'
import { Pending } from './pending.ts'
import { type Installations, installations } from './programs.ts'
import { noServiceCounts, type ServiceCounts } from './services/history.ts'
import { servicesOf } from './services/services.ts'
import type { SideWorkload } from './side-workload.ts'
import { drawSwarm, type Swarm, withRareFaults } from './swarm.ts'
import { noTimelineCounts, type TimelineCounts, TimelineModel } from './timelines/model.ts'
import { type ActorClass, Workload } from './workload.ts'

/** The events of a run, summed over many runs to measure coverage. */
export interface RunCounts extends NemesisCounts, ServiceCounts, CustomerCounts, TimelineCounts {
  elections: number
  entries: number
  acked: number
  unknown: number
  refused: number
  deliveries: number
  redeliveries: number
  replies: number
  requestsFailed: number
  /** Confirmed calls that set a visibility timeout. */
  tunings: number
  /** Nodes that have served a write and a read at a steady delay. */
  distantReads: number
  statesCompared: number
  /** Runs that end with empty founders, and with a learner that hangs before its promotion. */
  lostFounders: number
  hungLearners: number
  dials: number
  bytesSent: number
  bytesLost: number
  diskBytesLost: number
  checkpoints: number
  installs: number
  repairs: number
  steps: number
  simulatedMs: number
}

/** A cluster without faults bootstraps, and its queues are declared, within this time. */
const bootstrapWithinMs = 10_000
/**
 * After all faults have ended, the cluster must recover within this time, and deliver and settle everything within the
 * same time again. The sum is less than the long session lease, so no session's expiry is waited for.
 */
const healedWithinMs = 25_000
/** The number of messages that a healed cluster must confirm, and how they are published. */
const pulses = 3
const pulse: SteadySettings = { everyMs: 400, bodyBytes: 8 }
/** A leader whose disk was full checks its free space again within this time, including clock skew. */
const diskPollMs = 1_200
const servedWithinMs = 10_000
/** A message that reached a client with another pattern waits for up to 10 s, and may then reach that client again. */
const backoffsOverWithinMs = 20_000
/** The faults go on for at most this much longer while an upgrade is under way. */
const raisedWithinMs = 12_000
const traceLinesOfFailure = 80
const checkEveryMs = 500

/** A further fault and a further check, for a guest. */
export interface Extension {
  /** Called when the faults begin. They end when `shared.isBusy` becomes false. */
  disturb(context: Pick<CheckContext, 'network' | 'nodes' | 'shared' | 'workload'>): void
  /** Runs on the healed cluster, before the other final checks. */
  readonly check: FinalCheck
  /** Replace the usual programs, and the drawn parameters. */
  readonly installations?: Installations
  readonly adjust?: (swarm: Swarm) => Swarm
  readonly features?: Features
  /** Called before the first node starts. The returned function is called at the end of the run. */
  readonly setUp?: (scheduler: Scheduler) => () => void
}

/** `guest` is a further client beside the usual workload. */
export async function runSeed(
  seed: number,
  options: RunOptions = {},
  guest?: ActorClass,
  extension?: Extension,
): Promise<RunResult<RunCounts>> {
  const run = new Run(seed, options, extension?.installations ?? (await installations()), guest, extension)
  return run.execute(extension)
}

class Run {
  readonly #seed: number
  readonly #swarm: Swarm
  readonly #features: Features
  /** A session's flush triggers a link's flush: two nested nextTicks, and one more for the promises that they start. */
  readonly #scheduler = new Scheduler(3)
  readonly #trace: Trace
  readonly #network: Network
  readonly #oracle: Oracle
  readonly #ledger: Ledger
  readonly #pending: Pending
  readonly #shared: ActorContext
  readonly #nodes: SimulatedNode[]
  readonly #nemesis: Nemesis
  readonly #workload: Workload
  readonly #side: SideWorkload | undefined
  readonly #random: Random
  readonly #memberCheck: Omit<MemberCheckContext, keyof CheckContext>
  #healedMs = 0
  #distantReads = 0
  /** The first error of the run. */
  #error: { readonly error: unknown } | undefined

  constructor(
    seed: number,
    { print }: RunOptions,
    installations: Installations,
    guest: ActorClass | undefined,
    extension: Extension | undefined,
  ) {
    const random = new Random(seed)
    this.#seed = seed
    this.#random = random
    const swarmRandom = random.fork()
    const drawn = drawSwarm(swarmRandom)
    this.#swarm = (extension?.adjust ?? withRareFaults)(drawn, swarmRandom)
    const swarm = this.#swarm
    if (print !== undefined) print(JSON.stringify(swarm))
    const scheduler = this.#scheduler
    this.#trace = new Trace(() => scheduler.now(), print)
    const trace = this.#trace
    const network = new Network(scheduler, random.fork(), trace)
    this.#network = network
    network.distance = drawDistance(seed)
    const ids = Array.from({ length: swarm.nodes }, (_, i) => `n${i + 1}`)
    this.#oracle = new Oracle()
    const members = new MembershipWatch(network, (leader) => {
      this.#nemesis.raised(this.#nodes.find(({ id }) => id === leader)!)
    })
    this.#pending = new Pending(scheduler)
    const isPlain = guest === undefined && extension === undefined
    this.#side = isPlain ? (servicesOf(seed) ?? customersOf(seed)) : undefined
    const world: World = {
      ids,
      installations,
      swarm,
      secret: this.#side?.hasLogins ? 'the-secret-of-a-simulated-cluster' : undefined,
      scheduler,
      network,
      oracle: this.#oracle,
      members,
      trace,
      onMoment: (node, moment) => this.#nemesis.atCriticalMoment(node, moment),
      onDiskFailure: (node) => this.#nemesis.replace(node, 'disk'),
      onOutdated: (node) => this.#nemesis.replace(node, 'release'),
      onFailure: this.#fail,
    }
    const { first = [] } = swarm.upgrade ?? {}
    this.#nodes = ids.map((id, i) => new SimulatedNode(id, world, random.fork(), first[i] ?? 'present'))
    const addNode = () => {
      const id = `n${ids.length + 1}`
      ids.push(id)
      const node = new SimulatedNode(id, world, this.#random.fork(), 'present')
      this.#nodes.push(node)
      return node
    }
    this.#memberCheck = { members, addNode, counts: { lostFounders: 0, hungLearners: 0 } }
    const workloadRandom = random.fork()
    const nemesisRandom = random.fork()
    this.#features = extension?.features ?? drawFeatures(random.fork())
    if (print !== undefined) print(JSON.stringify(this.#features))
    const wallMs = () => EPOCH_MS + scheduler.now()
    const areClocksRight = swarm.faults.every(({ kind }) => kind !== 'wallJump') && this.#features.trial !== 'clocks'
    this.#ledger = new Ledger(areClocksRight ? wallMs : undefined)
    this.#shared = {
      work: swarm.work,
      features: this.#features,
      wallMs,
      servers: ids,
      ledger: this.#ledger,
      pending: this.#pending,
      timelines: isPlain ? new TimelineModel(swarm.work.queues, areClocksRight) : undefined,
      areClocksRight,
      isUpgraded: () => this.#nodes.every(({ machineVersion }) => machineVersion === MACHINE_VERSION),
      isBusy: true,
      isCalm: false,
      holdMs: 0,
      rejectChance: swarm.work.rejectChance,
      guard: (action) => {
        try {
          action()
        } catch (error) {
          this.#fail(error)
        }
      },
    }
    this.#workload = new Workload({
      shared: this.#shared,
      network,
      random: workloadRandom,
      clockSkew: swarm.clockSkew,
      guest,
      side: this.#side,
    })
    const target = { swarm, scheduler, network, trace, random: nemesisRandom, nodes: this.#nodes }
    this.#nemesis = new Nemesis({ ...target, workload: this.#workload, members, addNode, onFailure: this.#fail })
  }

  readonly #fail = (error: unknown): void => {
    this.#error ??= { error }
  }

  async execute(extension: Extension | undefined): Promise<RunResult<RunCounts>> {
    let failure: Failure | undefined
    process.on('uncaughtException', this.#fail)
    process.on('unhandledRejection', this.#fail)
    const tearDown = extension?.setUp?.(this.#scheduler)
    try {
      await this.#execute(extension)
    } catch (error) {
      failure = failureOf(error, this.#trace, traceLinesOfFailure)
    } finally {
      tearDown?.()
      process.off('uncaughtException', this.#fail)
      process.off('unhandledRejection', this.#fail)
    }
    const { hash } = this.#trace
    return { seed: this.#seed, traceHash: hash, counts: this.#counts(), healedMs: this.#healedMs, failure }
  }

  async #execute(extension: Extension | undefined): Promise<void> {
    for (const node of this.#nodes) node.start()
    this.#workload.start()
    if (this.#swarm.bootstrapsFirst) {
      await this.#advance(bootstrapWithinMs, () => this.#workload.isBootstrapped)
      if (!this.#workload.isBootstrapped) throw new Violation('a cluster without faults bootstraps', this.#describe())
    }
    this.#nemesis.start()
    extension?.disturb({ network: this.#network, nodes: this.#nodes, shared: this.#shared, workload: this.#workload })
    const { elections } = this.#oracle
    await this.#advance(this.#swarm.faultMs)
    if (extension === undefined) await this.#prolongUntilRaise()
    const isFaultFree = this.#swarm.faults.length === 0 && this.#swarm.upgrade === undefined
    if (isFaultFree && this.#oracle.elections > elections) {
      throw new Violation('no election happens without need', this.#describe())
    }
    await this.#heal()
    if (this.#network.distance !== undefined) await this.#servesAtDistance()
    this.#checkResults()
    const context: CheckContext = {
      network: this.#network,
      trace: this.#trace,
      nodes: this.#nodes,
      random: this.#random.fork(),
      shared: this.#shared,
      workload: this.#workload,
      leader: () => this.#leader(),
      run: (ms, until) => this.#advance(ms, until),
      conclude: () => this.#conclude(),
    }
    await this.#side?.check({ ...context, swarm: this.#swarm })
    if (extension !== undefined) await extension.check(context)
    const { trial } = this.#features
    if (trial !== undefined) await runTrial(trial, context)
    await runFinalCheck(this.#swarm.finalCheck, context)
    if (this.#shared.timelines !== undefined) await askEveryNode(context)
    await runMemberCheck(this.#seed, { ...context, ...this.#memberCheck })
  }

  /** An upgrade often outlasts the fault phase, and its raise would then meet no fault. */
  async #prolongUntilRaise(): Promise<void> {
    const { heldMs = Number.POSITIVE_INFINITY } = this.#swarm.upgrade ?? {}
    if (heldMs === Number.POSITIVE_INFINITY) return
    const endMs = this.#scheduler.now() + raisedWithinMs
    await this.#advance(raisedWithinMs, () => this.#shared.isUpgraded() || this.#scheduler.now() >= endMs)
  }

  /** Waits until all pending work is done, and checks the ledger again. */
  async #conclude(): Promise<void> {
    await this.#finishWork()
    if (!this.#isDone()) throw new Violation('a healed cluster serves', this.#describe())
    this.#checkResults()
  }

  /** Lets time pass until all work is done. Only messages in backoff get more time than `servedWithinMs`. */
  async #finishWork(): Promise<void> {
    await this.#advance(servedWithinMs, () => this.#isDone())
    const queues = this.#ledger.queues.map((queue) => this.#leader()?.replica.machine.queues.stats(queue))
    if (queues.some((each) => each?.delayed) && queues.every((each) => each?.ready === 0 && each.unsettled === 0)) {
      await this.#advance(backoffsOverWithinMs, () => this.#isDone())
    }
  }

  /** Ends all faults. From here on the cluster must recover by itself, and finish its work. */
  async #heal(): Promise<void> {
    this.#trace.note('heal', '')
    this.#nemesis.stop()
    this.#network.conditions = normalConditions
    this.#shared.isBusy = false
    this.#shared.isCalm = true
    for (const node of this.#nodes) {
      node.disk.latency = fastDisk
      // `deliverAt` follows the clocks of a majority, so its messages would wait for as long as those are behind.
      if (this.#features.deliverAtChance > 0) node.catchUpClock()
      // The process is about to exit because of the failure. The restarted process finds a working disk.
      if (node.disk.isFailing) node.crash()
      node.start()
    }
    const began = this.#scheduler.now()
    await this.#advance(healedWithinMs, () => this.#workload.isBootstrapped)
    // A member that leaves and joins again waits ten seconds for its promotion alone.
    await this.#advance(2 * healedWithinMs, () => !this.#nemesis.isChangingMembers)
    await this.#advance(healedWithinMs, () => this.#isHealthy())
    const isOver = () => this.#isHealthy() && this.#isDone()
    let ready: number
    // A distant consumer needs two round trips for each message, so it gets time for as long as the backlog shrinks.
    do {
      ready = this.#readyMessages()
      await this.#advance(healedWithinMs, isOver)
    } while (!isOver() && this.#network.distance !== undefined && this.#readyMessages() < ready)
    this.#healedMs = this.#scheduler.now() - began
    if (!this.#isHealthy() || !this.#isDone()) {
      throw new Violation('all work finishes after the faults end', this.#describe())
    }
    await this.#servesAgain()
  }

  /** Checks that new messages are confirmed and delivered. */
  async #servesAgain(): Promise<void> {
    await this.#advance(diskPollMs)
    const { acked, unknown, refused } = this.#ledger
    const stopPublisher = this.#workload.startPublisher('pulse', pulse)
    await this.#advance(servedWithinMs, () => this.#ledger.acked >= acked + pulses)
    stopPublisher()
    await this.#finishWork()
    const failed = this.#ledger.unknown + this.#ledger.refused - unknown - refused
    if (this.#ledger.acked < acked + pulses || failed > 0 || !this.#isDone()) {
      throw new Violation('a healed cluster serves', this.#describe())
    }
  }

  /** Checks each node, and then ends the delays, since the final checks have time limits. */
  async #servesAtDistance(): Promise<void> {
    const waiting = new Set(this.#nodes.map(({ id }) => id))
    for (const id of waiting) {
      const process = new SimulatedClient(`probe-${id}`, this.#network, this.#random.fork(), 0)
      this.#side?.prepare(process)
      const done = () => {
        waiting.delete(id)
        this.#distantReads++
      }
      const fail = (error: unknown) => this.#fail(new Violation(SERVES_AT_A_DISTANCE, `${id}: ${error}`))
      process.clock.defer(() => void writeAndRead(process, id).then(done, fail))
    }
    await this.#advance(servedWithinMs, () => waiting.size === 0)
    if (waiting.size > 0) throw new Violation(SERVES_AT_A_DISTANCE, `${[...waiting]}: no answer, ${this.#describe()}`)
    this.#network.distance = undefined
    await this.#conclude()
  }

  /** Whether there is a leader, and every node is a voter that is not in doubt. */
  #isHealthy(): boolean {
    if (!this.#workload.isBootstrapped || !this.#nemesis.isDone) return false
    const leader = this.#leader()
    const { membership } = leader?.replica.driver.status() ?? {}
    if (membership === undefined || membership.votersOutgoing.length > 0) return false
    return this.#nodes.every((node) => {
      return node.core?.replica.driver.status().doubt === 0 && node.isAmong(membership.voters)
    })
  }

  #leader(): NodeCore | undefined {
    return this.#nodes.find(({ core }) => core?.replica.role.established)?.core
  }

  /** Whether all nodes have applied the whole log, no promise is pending, and every queue is empty. */
  #readyMessages(): number {
    const queues = this.#leader()?.replica.machine.queues
    return this.#ledger.queues.reduce((sum, queue) => sum + (queues?.stats(queue)?.ready ?? 0), 0)
  }

  #isDone(): boolean {
    const leader = this.#leader()
    if (this.#pending.size > 0 || leader === undefined) return false
    const { appliedIndex, lastIndex } = leader.replica.driver.status()
    if (appliedIndex !== lastIndex) return false
    if (!this.#nodes.every(({ core }) => core?.replica.driver.status().appliedIndex === appliedIndex)) return false
    return this.#ledger.queues.every((queue) => {
      const stats = leader.replica.machine.queues.stats(queue)
      const isUnlimited = stats?.maxLength === undefined
      return stats !== undefined && isUnlimited && stats.ready + stats.unsettled + stats.delayed === 0
    })
  }

  #checkResults(): void {
    this.#ledger.checkPublishes()
    for (const { id, core } of this.#nodes) {
      if (core === undefined) continue
      this.#oracle.compare(id, core.replica.machine)
      const { machine } = core.replica
      for (const queue of this.#ledger.queues) this.#ledger.checkStats(queue, machine.queues.stats(queue)!)
      this.#ledger.checkDeadLetters(machine.queues.deadLetters('meshmq.dead-letters'))
    }
  }

  #describe(): string {
    const nodes = this.#nodes.map(({ id, core }) => {
      const status = core === undefined ? 'down' : JSON.stringify(core.replica.driver.status())
      const queues = this.#ledger.queues.map((queue) => JSON.stringify(core?.replica.machine.queues.stats(queue)))
      return `${id} ${status}\n  ${queues.join('\n  ')}`
    })
    return `at ${Math.round(this.#scheduler.now())} ms, ${this.#pending.size} promises pending: ${this.#pending.describe()}\n${nodes.join('\n')}`
  }

  async #advance(ms: number, until?: () => boolean): Promise<void> {
    const stop = () => this.#error !== undefined || until?.() === true
    const factor = until !== undefined && this.#network.distance !== undefined ? DISTANT_TIME_FACTOR : 1
    await this.#scheduler.runUntil(this.#scheduler.now() + factor * ms, this.#checkStep, stop)
    if (this.#error !== undefined) throw this.#error.error
  }

  #checkedAt = 0

  readonly #checkStep = (): void => {
    for (const node of this.#nodes) node.observe()
    if (this.#scheduler.now() < this.#checkedAt + checkEveryMs) return
    this.#checkedAt = this.#scheduler.now()
    this.#pending.check()
  }

  #counts(): RunCounts {
    const { acked, unknown, refused, deliveries, redeliveries, replies, requestsFailed, tunings } = this.#ledger
    const { counts } = this.#network
    let diskBytesLost = 0
    let checkpoints = 0
    let installs = 0
    let repairs = 0
    for (const { disk, work } of this.#nodes) {
      diskBytesLost += disk.bytesLost
      checkpoints += work.checkpoints
      installs += work.installs
      repairs += work.repairs
    }
    return {
      elections: this.#oracle.elections,
      entries: this.#oracle.committedIndex,
      acked,
      unknown,
      refused,
      deliveries,
      redeliveries,
      replies,
      requestsFailed,
      ...noServiceCounts,
      ...noCustomerCounts,
      ...this.#side?.counts,
      ...(this.#shared.timelines?.counts ?? noTimelineCounts),
      tunings,
      distantReads: this.#distantReads,
      statesCompared: this.#oracle.statesCompared,
      ...this.#nemesis.counts,
      ...this.#memberCheck.counts,
      dials: counts.dials,
      bytesSent: counts.bytes,
      bytesLost: counts.bytesLost,
      diskBytesLost,
      checkpoints,
      installs,
      repairs,
      steps: this.#scheduler.steps,
      simulatedMs: this.#scheduler.now(),
    }
  }
}
