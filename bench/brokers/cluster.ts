/** Starts `meshmq start` processes of the built package on 127.0.0.1, as an operator would. */
import { type ChildProcess, spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { closeSync, mkdirSync, openSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import type { NodeStatus } from '../../node/admin/index.ts'
import { refuseUsedPorts } from '../../node/cli/local/dev-ports.ts'
import { readBuild } from '../build.ts'
import type { BenchOptions } from '../options.ts'
import { sleep } from '../stats/figures.ts'

const READY_TIMEOUT_MS = 60_000
const STOP_TIMEOUT_MS = 20_000
const RESPONSE_TIMEOUT_MS = 10_000
/** With these arguments, a signal makes a node collect its garbage and send the size of its heap. */
const HEAP_REPORT_ARGS = [
  '--expose-gc',
  "--import=data:text/javascript,process.on('SIGUSR2',()=>{gc();gc();process.send(process.memoryUsage())})",
]

/** The options that a cluster and its client processes need. */
export type ClusterOptions = Pick<BenchOptions, 'build' | 'directory' | 'on' | 'port' | 'profile'> & {
  /** The nodes also listen for this protocol. Default: none. */
  readonly protocol?: 'kafka' | 'sqs' | 'redis'
  /** Further flags of `meshmq start`. */
  readonly flags?: readonly string[]
  /** Further flags that differ between the nodes. */
  readonly flagsOf?: (node: number) => readonly string[]
  /** Enables `liveMemory`. */
  readonly reportsHeap?: boolean
}

export class BenchCluster {
  /** WebSocket URL of each node. */
  readonly urls: readonly string[]
  /** Where each node listens for AMQP. */
  readonly amqpUrls: readonly string[]
  /** The host and port at which each node listens for the `protocol` of the options. Empty without one. */
  readonly protocolServers: readonly string[]
  readonly directory: string
  readonly #options: ClusterOptions
  readonly #processes: (ChildProcess | undefined)[] = []

  /**
   * Starts an empty cluster; resolves when all nodes are ready. Files of an earlier cluster in the directory are
   * removed.
   */
  static async start(options: ClusterOptions, nodes = 3): Promise<BenchCluster> {
    const cluster = new BenchCluster(options, nodes)
    await refuseUsedPorts({ port: options.port, nodes: 2 * nodes + cluster.protocolServers.length })
    rmSync(cluster.directory, { recursive: true, force: true })
    mkdirSync(cluster.directory, { recursive: true })
    for (let i = 0; i < nodes; i++) cluster.startNode(i)
    try {
      await cluster.ready()
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  private constructor(options: ClusterOptions, nodes: number) {
    this.#options = options
    this.directory = path.join(options.directory, 'cluster')
    this.urls = Array.from({ length: nodes }, (_, i) => `ws://127.0.0.1:${options.port + i}`)
    this.amqpUrls = this.urls.map((_, i) => `amqp://127.0.0.1:${options.port + nodes + i}`)
    this.protocolServers =
      options.protocol === undefined ? [] : this.urls.map((_, i) => `127.0.0.1:${options.port + 2 * nodes + i}`)
  }

  /** The process ids of the running nodes. */
  get pids(): number[] {
    return this.#processes.flatMap((node) => (node?.pid === undefined ? [] : [node.pid]))
  }

  /** The process id of a node, if it runs. */
  pid(i: number): number | undefined {
    return this.#processes[i]?.pid
  }

  startNode(i: number): void {
    const id = nodeId(i)
    const log = openSync(path.join(this.directory, `${id}.log`), 'a')
    const profiled = this.#options.profile.includes(id)
    const nodeArgs = profiled ? profileArgs(this.#options, id) : []
    const location = ['--listen', new URL(this.urls[i]!).host, '--data', path.join(this.directory, id)]
    const amqp = ['--amqp', new URL(this.amqpUrls[i]!).host]
    const members = this.urls.map((url, k) => `${nodeId(k)}=${url}`).join(',')
    const child = spawn(
      (this.#options.build !== undefined && process.env.BENCH_BUILD_NODE) || process.execPath,
      [
        ...nodeArgs,
        ...(this.#options.reportsHeap ? HEAP_REPORT_ARGS : []),
        readBuild(this.#options.build).program,
        'start',
        '--id',
        id,
        ...location,
        '--cluster',
        members,
        ...amqp,
        ...(this.#options.protocol === undefined ? [] : [`--${this.#options.protocol}`, this.protocolServers[i]!]),
        ...(this.#options.flags ?? []),
        ...(this.#options.flagsOf?.(i) ?? []),
        '--log-level',
        'warn',
      ],
      // A node exits when the IPC channel closes, so it does not outlive a crashed benchmark.
      { stdio: ['ignore', log, log, 'ipc'] },
    )
    closeSync(log)
    this.#processes[i] = child
    child.once('exit', () => {
      if (this.#processes[i] === child) this.#processes[i] = undefined
    })
  }

  /** Resolves when the process is gone. */
  async kill(i: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#processes[i]
    if (child === undefined) throw new Error(`${nodeId(i)} does not run`)
    const gone = once(child, 'exit')
    child.kill(signal)
    await gone
  }

  /** The memory of a node after a garbage collection. Needs the option `reportsHeap`. */
  async liveMemory(i: number): Promise<NodeJS.MemoryUsage> {
    const child = this.#processes[i]!
    child.kill('SIGUSR2')
    for await (const [message] of on(child, 'message', { close: ['exit'] })) if (message.heapUsed) return message
    throw new Error(`${nodeId(i)} has ended`)
  }

  lastLogLine(i: number): string {
    const log = readFileSync(path.join(this.directory, `${nodeId(i)}.log`), 'utf8')
    return log.trimEnd().split('\n').at(-1)!
  }

  /** Resolves when every node serves clients. */
  async ready(): Promise<void> {
    const deadline = performance.now() + READY_TIMEOUT_MS
    for (let i = 0; i < this.urls.length; i++) {
      for (;;) {
        if (this.#processes[i] === undefined)
          throw new Error(`${nodeId(i)} ended: see ${this.directory}/${nodeId(i)}.log`)
        if (await this.isReady(i)) break
        if (performance.now() > deadline) throw new Error(`${nodeId(i)} is not ready after ${READY_TIMEOUT_MS} ms`)
        await sleep(50)
      }
    }
  }

  /** True if the node serves clients. */
  async isReady(i: number): Promise<boolean> {
    return (await this.#get(i, '/readyz')) !== undefined
  }

  /** The text of /metrics. Undefined while the node does not respond. */
  async metrics(i: number): Promise<string | undefined> {
    return (await this.#get(i, '/metrics'))?.text().catch(() => undefined)
  }

  /** Undefined while the node does not respond. */
  async status(i: number, options = { stateHash: false }): Promise<NodeStatus | undefined> {
    const where = `/status?stateHash=${Number(options.stateHash)}`
    return (await this.#get(i, where))?.json() as Promise<NodeStatus | undefined>
  }

  async #get(i: number, where: string): Promise<Response | undefined> {
    const url = new URL(where, this.urls[i]!.replace(/^ws/, 'http'))
    const response = await fetch(url, { signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) }).catch(() => undefined)
    return response?.ok ? response : undefined
  }

  /** The index of the leader. */
  async leader(): Promise<number> {
    const deadline = performance.now() + READY_TIMEOUT_MS
    while (performance.now() < deadline) {
      for (let i = 0; i < this.urls.length; i++) if ((await this.status(i))?.role === 'leader') return i
      await sleep(50)
    }
    throw new Error('the cluster has no leader')
  }

  /** The URL for the clients, chosen by --on. */
  async clientUrl(): Promise<string> {
    const leader = await this.leader()
    return this.urls[this.#options.on === 'leader' ? leader : (leader + 1) % this.urls.length]!
  }

  async stop(): Promise<void> {
    await Promise.all(
      this.#processes.map(async (child) => {
        if (child === undefined) return
        const gone = once(child, 'exit')
        child.kill('SIGTERM')
        const timer = setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS)
        await gone
        clearTimeout(timer)
      }),
    )
  }
}

export function nodeId(i: number): string {
  return `n${i + 1}`
}

/** Each node or role gets its own folder, since the names of the profile files only contain the process id. */
export function profileArgs(options: ClusterOptions, nodeOrRole: string): string[] {
  return ['--cpu-prof', `--cpu-prof-dir=${path.join(options.directory, 'profiles', nodeOrRole)}`]
}
