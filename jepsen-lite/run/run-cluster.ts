/** The functions of the cluster that a run uses, besides those for faults. */

import type { ChildProcess } from 'node:child_process'
import type { NetworkKind } from '../cluster/networks.ts'
import type { FaultTarget, LaunchNeeds, Totals } from '../nemesis.ts'
import type { Random } from '../random.ts'
import type { SentConnectOptions } from '../workers/protocol.ts'
import type { AdapterUrls } from '../workload.ts'

export interface RunCluster extends FaultTarget {
  /** The options with which clients connect. Network faults affect these addresses. */
  readonly connectOptions: SentConnectOptions
  readonly adapterUrls: AdapterUrls
  /**
   * Nodes that exited without a fault as the reason (`crashed`), or that kept running when they should have exited
   * (`survived`).
   */
  readonly crashes: readonly Crash[]
  /** The callback through which a fault kills a worker process. */
  onWorkerKill: (random: number) => Promise<number>
  /** The node's process, while it runs. */
  processOf(node: string): ChildProcess | undefined
  /** Calls `listener` several times a second with the state that the nodes report. Returns an unsubscribe function. */
  watch(listener: (seen: ClusterSeen) => void): () => void
  /** Totals since the start from links, processes and nodes: `elections`, `bytesDropped`, … */
  evidence(): Totals
  /**
   * Ends all link faults, starts all nodes and waits until they are ready. Resolves with an error text if that fails.
   */
  heal(withinMs: number): Promise<string | undefined>
  /**
   * Whether all members reach the same applied index and state. `diverged`: two have the same index but different
   * states.
   */
  agree(withinMs: number): Promise<Agreement>
  /** Stops all nodes, gracefully where possible. */
  shutDown(): Promise<void>
}

export interface Crash {
  readonly type: 'crashed' | 'survived'
  readonly node: string
  readonly ending: string
  readonly output: string
}

export interface ClusterSeen {
  readonly leader?: string | undefined
  readonly term: number
  readonly ready: readonly string[]
}

export type Agreement =
  | { readonly ok: true; readonly index: number; readonly hash: string }
  | { readonly ok: false; readonly what: string; readonly diverged: boolean }

export interface ClusterNeeds {
  readonly nodes: number
  /** The folder for the data and logs of the nodes. */
  readonly folder: string
  readonly bin: string
  readonly network: NetworkKind['name']
  readonly basePort: number | undefined
  readonly hasAdapterProxies: boolean
  readonly hasBalancer: boolean | undefined
  readonly embedded: boolean | undefined
  readonly launch: LaunchNeeds
  readonly nodeOptions: Readonly<Record<string, unknown>>
  readonly random: Random
}
