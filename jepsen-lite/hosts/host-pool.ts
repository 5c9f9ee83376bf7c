/**
 * Runs the clients in the services that embed the nodes. Each client slot belongs to one node's host. The cluster starts
 * and ends these processes, so while a host is down, its slots cannot open a client.
 */
import type { ChildProcess } from 'node:child_process'
import type { RunCluster } from '../run/run-cluster.ts'
import { type ClientPool, hangingIn, type OpenProcess } from '../workers/pool.ts'
import { type WorkerOptions, WorkerProcess } from '../workers/worker-process.ts'

type Hosts = Pick<RunCluster, 'nodes' | 'processOf'>

export class HostPool implements ClientPool {
  readonly #cluster: Hosts
  readonly #options: WorkerOptions
  /** Every process of a host that has had a client. */
  readonly #hosts = new Map<ChildProcess, WorkerProcess>()

  constructor(cluster: Hosts, options: WorkerOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  /** The cluster judges the exits of hosts. */
  get failures(): readonly string[] {
    return [...this.#hosts.values()].flatMap(({ thrown }) => thrown ?? [])
  }

  async open(slot: number, process: number): Promise<OpenProcess> {
    const { nodes } = this.#cluster
    const node = nodes[slot % nodes.length]!
    const child = this.#cluster.processOf(node)
    if (child === undefined) throw new Error(`${node} is down`)
    const host = this.#hosts.getOrInsertComputed(child, () => new WorkerProcess(this.#options, child))
    await host.open(process, slot)
    return {
      get isAlive() {
        return host.isAlive
      },
      invoke: (operation) => host.invoke(process, operation),
      close: () => host.close(process),
    }
  }

  async kill(): Promise<number> {
    throw new Error('the clients of a host cannot be killed without its node')
  }

  hanging(withinMs: number): Promise<readonly string[]> {
    return hangingIn(() => [...this.#hosts.values()], withinMs)
  }

  /** The hosts go on, since their nodes have yet to be compared. */
  async stop(): Promise<void> {}
}
