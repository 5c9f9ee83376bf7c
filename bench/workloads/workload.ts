/** Code that all workloads share: the cluster under test, a client to declare queues, and the measurement of a run. */
import { rmSync } from 'node:fs'
import type { Client, QueueOptions } from '../../client/index.ts'
import { type Broker, queueName } from '../brokers/broker.ts'
import type { BenchCluster } from '../brokers/cluster.ts'
import type { MeshmqBroker } from '../brokers/meshmq.ts'
import type { BenchOptions } from '../options.ts'
import { RoleProcess } from '../roles/role-process.ts'
import type { RoleName, Roles } from '../roles/roles.ts'
import { sleep } from '../stats/figures.ts'
import { diskFlushes, machineTime, meterCpu, type NodeCpu, withPeakBytes } from '../stats/system.ts'

export type Figures = Readonly<Record<string, number>>

/** A workload with one size or kind of messages, for every broker. */
export interface Workload {
  readonly name: string
  /** The figure by which brokers are compared. */
  readonly compared: string
  run(bench: BrokerBench): Promise<Figures>
  /** Sets the workload up for `--slices`. Absent if it cannot pause. */
  inSlices?(bench: BrokerBench): Promise<Slices>
}

/** A workload that runs only during its time slices. */
export interface Slices {
  take(): Promise<Figures>
  /** Reports a problem unless the broker holds every confirmed message. */
  check(): Promise<void>
}

/** One row of the results: a workload with one size or kind, and the figures of each run. */
export interface Row {
  readonly name: string
  readonly runs: readonly Figures[]
  /** Errors that make a run invalid: duplicates, failed publishes, messages left over or lost. */
  readonly problems: readonly string[]
  /** Further observations, printed on standard error. */
  readonly notes?: readonly string[]
}

export interface Measured<T> {
  readonly result: T
  /** The CPU time of the nodes, from before the run to SETTLING_MS after it. */
  readonly nodeCpu: NodeCpu
  /** The share of all cores that was busy during the run. */
  readonly busy: number
  readonly flushes: number
  /** The peak of the memory of all nodes together during the run. */
  readonly nodeBytes: number
}

/** After the last confirmation, followers still apply entries and the log is synced. That work belongs to the run. */
const SETTLING_MS = 1_500

export async function measure<T>(
  { pids, directory }: { readonly pids: readonly number[]; readonly directory: string },
  run: () => Promise<T>,
): Promise<Measured<T>> {
  const nodeCpu = meterCpu(pids)
  const before = { flushes: diskFlushes(directory), machine: machineTime() }
  const [result, nodeBytes] = await withPeakBytes(pids, run)
  const machine = machineTime()
  await sleep(SETTLING_MS)
  const idle = machine.idle - before.machine.idle
  return {
    result,
    nodeCpu: nodeCpu(),
    busy: 1 - idle / (machine.total - before.machine.total),
    flushes: diskFlushes(directory) - before.flushes,
    nodeBytes,
  }
}

/** Runs the roles against a broker, and measures them. */
export class BrokerBench {
  readonly options: BenchOptions
  readonly broker: Broker
  readonly problems: string[] = []
  readonly #running = new Set<RoleProcess<RoleName>>()
  #names = 0

  constructor(options: BenchOptions, broker: Broker) {
    this.options = options
    this.broker = broker
  }

  /** Returns a new topic, and this many new durable queues that are bound to it. */
  async declareQueues(count: number, settings: QueueOptions = {}): Promise<{ topic: string; queues: string[] }> {
    const topic = `bench.run${++this.#names}`
    const queues = Array.from({ length: count }, (_, i) => queueName(topic, i + 1))
    await this.broker.declare(topic, queues, settings)
    return { topic, queues }
  }

  /** Returns a new topic, and a new stream that keeps all messages. */
  async declareStream(): Promise<{ topic: string; stream: string }> {
    const topic = `bench.run${++this.#names}`
    const stream = queueName(topic, 1)
    await (this.broker.declareStream?.(stream) ?? this.broker.declare(topic, [stream], {}))
    return { topic, stream }
  }

  deleteQueues(queues: readonly string[]): Promise<void> {
    return this.broker.delete(queues)
  }

  messagesIn(queue: string): Promise<number> {
    return this.broker.messagesIn(queue)
  }

  /** Reports a problem unless the queue holds as many messages as were confirmed. */
  async checkStored(queue: string, confirmed: number): Promise<void> {
    const stored = await this.messagesIn(queue)
    if (stored !== confirmed) this.problem(`${confirmed} publishes were confirmed, the queue holds ${stored}`)
  }

  /** Starts a role in its own process; resolves when the role is connected. */
  async role<K extends RoleName>(name: K, params: Roles[K]['params']): Promise<RoleProcess<K>> {
    const role = new RoleProcess(name, params, this.options)
    this.#running.add(role as unknown as RoleProcess<RoleName>)
    await role.ready()
    return role
  }

  measure<T>(run: () => Promise<T>): Promise<Measured<T>> {
    return measure(this.broker, run)
  }

  problem(text: string): void {
    this.problems.push(text)
  }

  killRoles(): void {
    for (const role of this.#running) role.kill()
  }
}

/** Adds the cluster and an SDK client, for workloads that only meshmq can run. */
export class Bench extends BrokerBench {
  readonly cluster: BenchCluster
  readonly client: Client

  constructor(options: BenchOptions, broker: MeshmqBroker) {
    super(options, broker)
    this.cluster = broker.cluster
    this.client = broker.client
  }
}

/** Calls `run` on a broker that has just been started. Then stops the broker and removes its files. */
export async function runOn<B extends BrokerBench, T>(
  bench: B,
  run: (bench: B) => Promise<T>,
  stopped: AbortSignal,
): Promise<T> {
  try {
    return await runUntilStopped(bench, run, stopped)
  } finally {
    await removeBroker(bench.broker)
  }
}

export async function removeBroker(broker: Broker): Promise<void> {
  await broker.stop()
  rmSync(broker.directory, { recursive: true, force: true })
}

/** Calls `run`, and then ends the roles that it has started. Rejects as soon as the benchmark is stopped. */
export async function runUntilStopped<B extends BrokerBench, T>(
  bench: B,
  run: (bench: B) => Promise<T>,
  stopped: AbortSignal,
): Promise<T> {
  let interrupt = () => {}
  const interrupted = new Promise<never>((_, reject) => {
    interrupt = () => reject(stopped.reason)
  })
  stopped.addEventListener('abort', interrupt)
  try {
    stopped.throwIfAborted()
    return await Promise.race([run(bench), interrupted])
  } finally {
    stopped.removeEventListener('abort', interrupt)
    bench.killRoles()
  }
}
