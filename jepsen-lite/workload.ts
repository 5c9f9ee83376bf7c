/**
 * Defines a workload: one file with its generator (`generator`), its client (`open`), and its checker (`check`), as in
 * Jepsen. To add a workload, write its file and add a line to workloads/index.ts.
 *
 * `generator` and `check` run in the runner. `open` runs in a worker process or a node's host, which a fault may kill.
 */
import type { Client, ConnectOptions } from '../client/index.ts'
import type { Completion, Event, Json, Operation } from './history.ts'
import type { Random } from './random.ts'

export interface Workload {
  readonly name: string
  /** A one-line description of the workload, which `--list` prints. */
  readonly about: string
  /** The number of processes at a time if `--concurrency` is not given. */
  readonly concurrency: number
  /** Operations per second of all processes together if `--rate` is not given; 0: as fast as possible. */
  readonly rate: number
  /**
   * The minimum number of successes per minute, by operation or consumer event, during the faults. A run with fewer is
   * inconclusive. The numbers are far below normal ones, even if there is no leader half of the time.
   */
  readonly minSuccesses: Readonly<Record<string, number>>
  /**
   * An operation that succeeds only if the cluster works. The quiet period after an episode of faults lasts until
   * this operation has begun and succeeded.
   */
  readonly livenessOperation: string
  /** Nemeses that cannot have any effect on this workload. A mix does not include them. */
  readonly immuneTo?: readonly string[]
  /** Whether the generator uses `drawShape`, so that the workload runs with `--sizes mixed`. */
  readonly hasMixedSizes?: boolean
  /** Whether the clients depend on sockets, so that they cannot use an embedded node's in-process connections. */
  readonly needsSockets?: boolean
  /** Whether the nodes need an object store. */
  readonly usesBucket?: boolean
  /** Node settings that the workload needs. The user's settings override them. */
  readonly nodeOptions?: Readonly<Record<string, Json>>
  /** Creates queues and bindings before the first fault. */
  setup(context: SetupContext): Promise<void>
  generator(context: GeneratorContext): OperationGenerator
  open(context: ClientContext): Promise<WorkloadClient>
  check(history: readonly Event[], context: CheckContext): CheckResult
}

export type AdapterName = 'amqp' | 'kafka' | 'sqs' | 'redis'

/**
 * Where the nodes listen for an adapter that the workload's `nodeOptions` enable. The URLs have a login if the cluster
 * needs one. Faults of links do not reach these addresses.
 */
export type AdapterUrls = Readonly<Partial<Record<AdapterName, readonly string[]>>>

export interface SetupContext {
  readonly client: Client
  readonly adapterUrls?: AdapterUrls
  readonly random: Random
  readonly concurrency: number
}

/**
 * What an operation records in place of a body: the size of the padding in bytes, and the form.
 *
 * `text`: an object with a string as padding. `bytes`: an object with a Uint8Array as padding. `binary`: a Uint8Array
 * with one line of JSON for the fields, followed by the padding.
 */
export type Shape = { readonly padding: number; readonly form: 'text' | 'bytes' | 'binary' }

export interface GeneratorContext {
  readonly random: Random
  readonly concurrency: number
  /** With `--sizes mixed`: draws the size and the form of a body, which replace the workload's own. */
  readonly drawShape?: () => Shape
}

/** Generates the operations. Only `random` decides, so that the same seed gives each slot the same operations. */
export interface OperationGenerator {
  /**
   * The next operation of this slot; undefined if there is none now. Slots count from 0, and a slot keeps its number
   * when its process retires.
   */
  next(slot: number): Operation | undefined
  /**
   * The operations by which a slot empties its queues after all faults are healed: the drain. Each is repeated until it
   * completes as ok.
   */
  drain(slot: number): readonly Operation[]
  /**
   * Whether this result of a drain operation proves that messages are lost. All slots then stop draining, since they
   * would wait forever.
   */
  endsDrain?(operation: Operation, completion: Completion): boolean
}

export interface ClientContext {
  /**
   * Where to connect: the addresses of the proxies. Each process needs a client of its own:
   * `connectClient(context)` (workloads/clients.ts).
   */
  readonly connectOptions: ConnectOptions
  /** The node that is embedded in this process, if there is one. */
  readonly node?: { connect(options: Omit<ConnectOptions, 'servers'>): Promise<Client> } | undefined
  readonly adapterUrls?: AdapterUrls
  readonly slot: number
  readonly process: number
  readonly concurrency: number
  /**
   * Records an event without an invocation, as `ok` of process `name`. Resolves when a kill of the worker can no longer
   * lose the event. So await it before you settle a message. Otherwise the message could be missing only in the
   * history.
   */
  readonly emit: (name: string, f: string, value: Json) => Promise<void>
}

export interface WorkloadClient {
  /**
   * Runs one operation. Never rejects because of an error from the cluster: see `completionOf` (workers/completion.ts).
   */
  invoke(operation: Operation): Promise<Completion>
  close(): Promise<void>
}

export interface CheckContext {
  readonly concurrency: number
  readonly nodes: number
}

export interface Anomaly {
  /** The kind of anomaly: `lost`, `duplicated`, `reordered`, … */
  readonly type: string
  /** Describes the anomaly in one sentence. */
  readonly message: string
  /** Indexes of the events that show the anomaly, for the report. */
  readonly events: readonly number[]
}

export interface CheckResult {
  /** `unknown` if the checker could not decide: it ran out of time, or there was nothing to check. */
  readonly valid: true | false | 'unknown'
  readonly anomalies: readonly Anomaly[]
  /** Counts for results.json and the report. */
  readonly counts: Readonly<Record<string, number>>
  /** Why the result is unknown. */
  readonly reason?: string
}
