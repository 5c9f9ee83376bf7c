/**
 * Defines a nemesis: one file that generates faults. The seed alone determines each fault, before the run begins.
 * Runtime state, such as the leader, is looked up when the fault begins. To add a nemesis, write its file and add a
 * line to nemeses/index.ts.
 */
import type { ConnectOptions } from '../client/index.ts'
import type { Json } from './history.ts'
import type { Random } from './random.ts'

export interface Nemesis {
  readonly name: string
  /** A one-line description of the nemesis, which `--list` prints. */
  readonly about: string
  /** Why the nemesis cannot run on this machine (no root, no libfaketime); undefined if it can. */
  unavailable?(): Promise<string | undefined>
  /** The link impairments that the nemesis uses, since not every network supports all of them. */
  readonly impairments?: readonly Impairment['type'][]
  /** Whether the nemesis needs nodes that are embedded in hosts. */
  readonly needsHosts?: boolean
  /** Why the nemesis does not run with embedded nodes; undefined if it does. */
  readonly notWithHosts?: string
  /** How node processes must be started so that the fault can reach them. */
  readonly launch?: LaunchNeeds
  draw(random: Random, nodes: readonly string[]): Fault
  /**
   * Checks the summed counters of the nemesis's faults in a run. Returns why the faults had no real effect, or
   * undefined if they had an effect.
   */
  checkEffect(done: Totals): string | undefined
}

export interface LaunchNeeds {
  /** Load the file shim (files/shim). */
  readonly shim?: boolean
  /** Give the nodes an object store. A nemesis that needs one runs only with a workload that uses it. */
  readonly objectStore?: boolean
  /** Let libfaketime control the node's clock. */
  readonly fakeClock?: boolean
  /** Put the data directory on its own small file system of this many bytes. This needs root. */
  readonly smallDisk?: number
  /** The sizes of the nodes' heaps, in the order of the numbers in their names. Further nodes begin again with the first. */
  readonly heapsMib?: readonly number[]
  /** Node settings that let the fault take effect even in a short run. The user's settings override them. */
  readonly nodeOptions?: Readonly<Record<string, Json>>
}

/** The effects of faults, by counter name: `kills`, `bytesDropped`, `rolledBackBytes`, … */
export type Totals = Readonly<Record<string, number>>

export interface Fault {
  /**
   * The name in the history, the progress and the report, for example `partition leader | n1,n2`. It can use only
   * information that is known before the fault begins.
   */
  readonly name: string
  /** How long the fault lasts, in milliseconds. 0: it is over as soon as it has begun. */
  readonly holdMs: number
  /** Resolves with the effects, as a description for the history and as counters. */
  begin(target: FaultTarget): Promise<FaultReport>
  /** Undoes the fault. Called once, even if `begin` failed half-way. */
  end(target: FaultTarget): Promise<FaultReport>
}

export interface FaultReport {
  readonly what: string
  readonly done: Totals
}

/**
 * The operations on the cluster that faults use. Faults of several nemeses overlap, so each call is safe in any state,
 * and reports its effect.
 */
export interface FaultTarget {
  /** All nodes that were ever started, members or not, sorted by name. */
  readonly nodes: readonly string[]
  /** The node that most running nodes follow; undefined when there is none. */
  leader(): Promise<string | undefined>
  isRunning(node: string): boolean
  /**
   * Sends SIGKILL. Resolves with true if the node ran. Unsynced writes survive, since the machine keeps its page cache.
   */
  kill(node: string): Promise<boolean>
  /**
   * Simulates a power failure: kills the node and rolls back its unsynced data (files/roll-back.ts), also that of
   * earlier processes. This works on a node that is down, too. Resolves with the counters when the files are rolled
   * back; with undefined if the node has no shim. The node is only killed if a torn log, together with the damage of other
   * nodes, would leave no majority.
   */
  cutPower(node: string): Promise<Totals | undefined>
  /** Kills the node if it runs, then works on its files. A start by another fault waits until the work is done. */
  whileDown<T>(node: string, work: () => Promise<T>): Promise<T>
  /**
   * Allows the node to exit in one of these ways until `over` is called, also after a restart. Any other exit is an
   * anomaly.
   */
  expectEnd(node: string, endings: OwnEndings): ExpectedEnd
  /**
   * A write or a sync of the log has failed in the node's present process, so the node must exit at once.
   * Resolves when it is gone. A node that keeps running is an anomaly of the run, and is killed. Time in which the node
   * is paused does not count.
   */
  mustEnd(node: string): Promise<void>
  /** Starts the node if it does not run. Does not wait until it is ready. */
  start(node: string): Promise<void>
  /** Sends SIGTERM to the node, and waits until it has exited. */
  stop(node: string): Promise<void>
  /**
   * Pauses the node with SIGSTOP. Pauses of several faults are counted: the node runs again when the last one has
   * ended.
   */
  pause(node: string): void
  resume(node: string): void
  /** Resolves with true when the node is ready (by its /readyz), or with false after `withinMs`. */
  ready(node: string, withinMs: number): Promise<boolean>
  readonly links: Links
  /** Options for the SDK's `connect`. */
  readonly connectOptions: Pick<ConnectOptions, 'servers' | 'token'>
  /** The object store, into which faults can be injected. Undefined unless the workload uses a bucket. */
  readonly objectStore?: FaultyStore | undefined
  /** Runs `meshmq ARGS` against a running node, with the same CLI that users have. */
  cli(args: readonly string[]): Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }>
  dataDir(node: string): string
  /**
   * Adds a node to the minority whose disks may be damaged. Returns false if that would leave less than a majority
   * undamaged; then the fault must do nothing. Nodes that have not recovered from a power failure count as damaged. The
   * node leaves the minority when it is ready again after `healed`.
   */
  markDamaged(node: string): boolean
  healed(node: string): void
  /**
   * Begins a fault of the node's files (files/shim-faults.ts). It lasts until it is ended or the node's process is
   * gone. Faults of one node add up. A paused or blocked process gets the fault when it resumes. If the node is down or
   * has no shim, nothing happens.
   */
  breakFiles(node: string, fault: FileFault): Promise<EndFileFault>
  /** The value of a metric; undefined if the node does not respond or has no such metric. */
  metric(node: string, name: string): Promise<number | undefined>
  /** The node's wall clock in milliseconds since 1970, exact to the second; undefined if the node does not respond. */
  timeOf(node: string): Promise<number | undefined>
  /** Sets the offset (in milliseconds) and the rate of the node's fake clock. */
  clock(node: string, offsetMs: number, rate: number): Promise<void>
  /**
   * Kills a worker process with its clients and consumers. Resolves with the number of processes in the history that
   * this ended.
   */
  killWorker(random: number): Promise<number>
  /**
   * Sends a request to the service that embeds the node. A paused or blocked host answers when it runs again. Resolves
   * with undefined if the host is down, or ends before it answers.
   */
  askHost(node: string, request: HostRequest): Promise<HostAnswer | undefined>
  /** From its next start on, the node has the options `join` and `voter`. */
  configureToJoin(node: string): void
  /** Whether the node responds, and knows itself as a voter. */
  isVoter(node: string): Promise<boolean>
}

export type HostRequest =
  /** The host answers, and then blocks its event loop. */
  | { readonly type: 'block'; readonly ms: number }
  /** The host keeps this much garbage in its heap until it ends. */
  | { readonly type: 'leak'; readonly bytes: number }
  /** The host calls `leave()`. */
  | { readonly type: 'leave' }

export interface HostAnswer {
  /** The bytes by which a leak has grown. */
  readonly bytes?: number
  /** Why the node has not left. */
  readonly error?: string
}

/** With `truncated uploads`, the store confirms an upload, and keeps only half of it. */
export const STORE_FAULTS = ['down', 'slow', '403', '404', '503', 'truncated responses', 'truncated uploads'] as const
export type StoreFault = (typeof STORE_FAULTS)[number]

export interface FaultyStore {
  fault: StoreFault | undefined
  /** The number of requests that have arrived during a fault. */
  readonly faultyRequests: number
}

/** The ways in which a node may exit without being stopped or killed. */
export interface OwnEndings {
  /** The node may exit with status 1 after an error message with one of these codes (`meshmq: NoSpace: …`). */
  readonly codes: readonly string[]
  /** Signals for crashes in native code, which print no error code. */
  readonly signals?: readonly NodeJS.Signals[]
}

export interface ExpectedEnd {
  /** How often the node has exited in one of the expected ways. */
  readonly count: number
  /** Stops expecting the exit, so that any further exit of the node is an anomaly. */
  over(): void
  /** Stops expecting the exit after the node's next restart. The fault may still end the running process. */
  overAfterThisProcess(): void
}

/** A fault of the files that the shim handles: the log's files and the `boot` file. */
export type FileFault =
  /** Syncs and synced writes take `ms` longer, plus a random time of up to `jitterMs`. */
  | { readonly type: 'slow'; readonly ms: number; readonly jitterMs: number }
  /**
   * The next call fails with EIO, or all from now on. A failed `write` writes nothing. A failed `sync` leaves the data
   * written, but perhaps not on the disk.
   */
  | { readonly type: 'fail'; readonly on: 'write' | 'sync'; readonly times: 'once' | 'always' }
  /**
   * The disk has this many bytes left. Files that would need more get ENOSPC, and statfs reports this value.
   */
  | { readonly type: 'full'; readonly freeBytes: number }
  /** No fault: only counts the writes and syncs that fail in the operating system itself. */
  | { readonly type: 'watch' }

/**
 * Ends the fault and resolves with its own effects (files/shim-faults.ts); with undefined if the process in which it
 * began is gone. Rejects if the shim does not answer. Further calls return the same result.
 */
export type EndFileFault = () => Promise<Totals | undefined>

/** All directed links: between nodes, and from the clients to each node. */
export interface Links {
  /** The name of the clients' side. All other names are node names. */
  readonly clients: 'clients'
  /**
   * Impairs all bytes that flow from → to, on sockets opened by either side. Impairments of one direction add up. Once
   * the impairment is active, returns a function that ends it and reports its own effect.
   */
  impair(from: string, to: string, impairment: Impairment): EndImpairment | Promise<EndImpairment>
  /** Bytes that impairments have dropped or reset since the run began. */
  readonly bytesDropped: number
  /** Bytes that impairments have delayed for a relevant time. */
  readonly bytesDelayed: number
}

/** Ends a network impairment and returns its effect. Further calls return the same result. */
export type EndImpairment = () => ImpairmentEffect | Promise<ImpairmentEffect>

/**
 * The effect of one impairment until its end. If several are active in one direction, each counts the bytes that
 * arrived while it was active.
 */
export interface ImpairmentEffect {
  readonly bytesDropped: number
  readonly bytesDelayed: number
  readonly socketsReset: number
}

export type Impairment =
  /**
   * Bytes vanish without a TCP error. A proxy cannot deliver lost bytes later, so it resets the socket when the
   * impairment ends.
   */
  | { readonly type: 'blackhole' }
  /** Open sockets are reset, and so are new ones. */
  | { readonly type: 'reset' }
  /** Open sockets are reset and new connections refused, as by a firewall: the other end seems to be dead. */
  | { readonly type: 'refuse' }
  /** Each chunk of data is delayed by `ms` with some jitter. The order of chunks is kept. */
  | { readonly type: 'delay'; readonly ms: number; readonly jitterMs: number }
  /** Nothing passes while the impairment is active. Afterwards all data passes. */
  | { readonly type: 'stall' }
  | { readonly type: 'rate'; readonly bytesPerSecond: number }

/** Impairments that end sockets. */
export const resetting: ReadonlySet<Impairment['type']> = new Set(['reset', 'refuse'])
