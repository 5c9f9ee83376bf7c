/**
 * A cluster of real processes. Each node is `meshmq start` of the packed package, with its own port and directory, and
 * can be killed like any process. Tests only reach a node over its socket.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { NodeOptions } from '../../node/index.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { agreedLeader, agreedState, HTTP_POLL_MS, isReady, requestUpgrade, statusOf } from '../support/admin.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder, SMALL_SEGMENT_BYTES } from '../support/place.ts'
import { packedBin } from './packed.ts'

/** Options for every node, except those that the cluster sets. */
export type SharedOptions = Omit<NodeOptions, 'id' | 'listen' | 'dataDir' | 'cluster'> & {
  /** The size of the process's old generation. Default: that of Node. */
  readonly heapMib?: number
}

/** The length of the end of a node's output that is kept for a failure's report. */
const OUTPUT_BYTES_MAX = 64 * 1024
const READY_MS = 90_000
/** A stop that takes longer than this hangs. */
const STOP_MS_MAX = 90_000
/** While a node loads its program, traffic is this many times slower (`ProcessCluster.pause`). */
const LOADING_SLOWDOWN = 10
const TEST_OPTIONS: SharedOptions = { logger: 'info', segmentBytes: SMALL_SEGMENT_BYTES }
/** Gives nodes log segments of the product's default size, instead of small ones. */
export const DEFAULT_SEGMENTS: SharedOptions = { segmentBytes: undefined }

const movableClock = new URL('./movable-clock.js', import.meta.url).href

export class NodeProcess {
  readonly id: string
  readonly url: string
  readonly #config: string
  /** The program that `start` runs: that of the packed package, or of a release. */
  bin: string | undefined
  heapMib: number | undefined
  #child: ChildProcess | undefined
  #output = ''
  #hasPrinted = false
  /** Describes an exit of the process that no test caused. */
  #unexpectedExit: string | undefined

  constructor(id: string, url: string, config: string) {
    this.id = id
    this.url = url
    this.#config = config
  }

  get output(): string {
    return this.#output
  }

  get unexpectedExit(): string | undefined {
    return this.#unexpectedExit
  }

  get running(): boolean {
    return this.#child !== undefined
  }

  /** Whether the process has started and has not printed its first line yet, which it does when it listens. */
  get isLoading(): boolean {
    return this.running && !this.#hasPrinted
  }

  get pid(): number {
    if (this.#child?.pid === undefined) throw new Error(`${this.id} does not run`)
    return this.#child.pid
  }

  start(): void {
    if (this.#child !== undefined) throw new Error(`${this.id} runs already`)
    const heap = this.heapMib === undefined ? [] : [`--max-old-space-size=${this.heapMib}`]
    const args = [...heap, '--import', movableClock, this.bin ?? packedBin(), 'start', '--config', this.#config]
    // The developer's variables must not configure the node. Some, such as NODE_EXTRA_CA_CERTS, also slow its start.
    const env = { PATH: process.env.PATH }
    // The IPC channel closes when the parent is gone, so an aborted test leaves no node behind.
    const child = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
    this.#child = child
    this.#hasPrinted = false
    for (const stream of [child.stdout, child.stderr]) {
      stream!.setEncoding('utf8').on('data', (text: string) => {
        if (this.#child === child) this.#hasPrinted = true
        this.#output = (this.#output + text).slice(-OUTPUT_BYTES_MAX)
      })
    }
    child.once('exit', (code, signal) => {
      // `kill` and `stop` clear `#child` before they end the process.
      if (this.#child === child) this.#unexpectedExit = `${this.id} ended by itself: ${signal ?? `exit code ${code}`}`
    })
  }

  /** Sends SIGKILL. Resolves when the process is gone. */
  async kill(): Promise<void> {
    await this.#end('SIGKILL')
  }

  /** Sends SIGTERM. Resolves with the exit code, or with null if the process had to be killed. */
  stop(): Promise<number | null> {
    return this.#end('SIGTERM')
  }

  /** Resolves when the process has ended by itself, as the test expects. */
  async gone(): Promise<void> {
    const child = this.#child
    this.#child = undefined
    if (child !== undefined && child.exitCode === null && child.signalCode === null) await once(child, 'exit')
  }

  /** Sets the wall clock of this process. */
  setClock(clockAheadMs: number): void {
    this.#child?.send({ clockAheadMs })
  }

  /** Stops the process by SIGSTOP. It keeps its sockets, and data sent to it waits. */
  freeze(): void {
    process.kill(this.pid, 'SIGSTOP')
  }

  thaw(): void {
    process.kill(this.pid, 'SIGCONT')
  }

  async #end(signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    const child = this.#child
    if (child === undefined) return null
    this.#child = undefined
    if (child.exitCode !== null || child.signalCode !== null) return child.exitCode
    const exit = once(child, 'exit')
    child.kill(signal)
    const tooLate = setTimeout(() => child.kill('SIGKILL'), STOP_MS_MAX)
    const [code] = (await exit) as [number | null]
    clearTimeout(tooLate)
    return code
  }
}

export class ProcessCluster {
  readonly nodes: readonly NodeProcess[]
  readonly #folder: string

  /** Resolves when all nodes are ready. An array has the options of each node. */
  static async start(options: SharedOptions | SharedOptions[] = {}, count = 3, bin?: string): Promise<ProcessCluster> {
    const byNode = Array.isArray(options) ? options : Array.from({ length: count }, () => options)
    const cluster = new ProcessCluster(realDiskFolder(), await freePorts(count), byNode)
    for (const node of cluster.nodes) {
      node.bin = bin
      node.start()
    }
    try {
      await cluster.ready()
    } catch (error) {
      await cluster.stop().catch(() => {})
      throw error
    }
    return cluster
  }

  private constructor(folder: string, ports: readonly number[], options: readonly SharedOptions[]) {
    this.#folder = folder
    const scheme = options[0]!.tls === undefined ? 'ws' : 'wss'
    const members = ports.map((port, i) => [`n${i + 1}`, `${scheme}://127.0.0.1:${port}`] as const)
    this.nodes = members.map(([id, url], i) => {
      const config = path.join(folder, `${id}.json`)
      const own = {
        id,
        listen: new URL(url).host,
        dataDir: path.join(folder, id),
        cluster: Object.fromEntries(members),
      }
      const { heapMib, ...given } = options[i]!
      writeFileSync(config, JSON.stringify({ ...TEST_OPTIONS, ...given, ...own }))
      return Object.assign(new NodeProcess(id, url, config), { heapMib })
    })
  }

  get urls(): string[] {
    return this.nodes.map(({ url }) => url)
  }

  get running(): NodeProcess[] {
    return this.nodes.filter((node) => node.running)
  }

  node(id: string): NodeProcess {
    const found = this.nodes.find((node) => node.id === id)
    if (found === undefined) throw new Error(`no node ${id}`)
    return found
  }

  /** Resolves when every running node is ready. */
  async ready(): Promise<void> {
    const what = `${this.running.map(({ id }) => id).join(', ')} are ready`
    const isSettled = async () => {
      if (this.nodes.some(({ unexpectedExit }) => unexpectedExit !== undefined)) return true
      return (await Promise.all(this.running.map(({ url }) => isReady(url)))).every(Boolean)
    }
    await eventually(isSettled, { withinMs: READY_MS, what, pollMs: HTTP_POLL_MS })
    this.#throwUnexpectedExit()
  }

  /**
   * The pause between two steps of a test's traffic. It is longer while a node loads its program: the cluster does not
   * change in that time, and traffic would take CPU time from the node. Nodes stop and catch up at the full rate.
   */
  async pause(ms: number): Promise<void> {
    await delay(ms)
    for (let i = 1; i < LOADING_SLOWDOWN && this.nodes.some(({ isLoading }) => isLoading); i++) await delay(ms)
  }

  /** Stops the node gracefully, and starts it with the program of a release, or else with the packed package. */
  async restart(node: NodeProcess, bin?: string): Promise<void> {
    const code = await node.stop()
    if (code !== 0) throw new Error(`${node.id} did not stop gracefully (${code})`)
    node.bin = bin
    node.start()
    await this.ready()
  }

  /** Finalizes an upgrade. Resolves when the newest machine version is in force on all nodes. */
  async upgrade(): Promise<void> {
    await eventually(async () => (await requestUpgrade((await this.leader()).url)).ok, { what: 'the cluster upgrades' })
    for (const { id, url } of this.nodes) {
      await eventually(async () => (await statusOf(url)).machine.version === MACHINE_VERSION, {
        what: `the new rules hold on ${id}`,
      })
    }
  }

  /** The node that all running nodes follow. */
  async leader(): Promise<NodeProcess> {
    return this.node(await agreedLeader(this.running.map(({ url }) => url)))
  }

  /** The state hash that all running nodes share once they are quiet. */
  agreedState(): Promise<string> {
    return agreedState(this.running.map(({ url }) => url))
  }

  report(): string {
    return this.nodes.map(({ id, output }) => `--- ${id}\n${output}`).join('\n')
  }

  /** Ends all nodes and removes their data. Rejects if a node ended by itself before, or does not stop gracefully. */
  async stop(): Promise<void> {
    try {
      // A failed test may have left frozen nodes. The others ignore SIGCONT.
      for (const node of this.running) node.thaw()
      const codes = await Promise.all(this.nodes.map((node) => (node.running ? node.stop() : 0)))
      this.#throwUnexpectedExit()
      const bad = this.nodes.filter((_, i) => codes[i] !== 0).map(({ id }) => id)
      if (bad.length > 0) throw new Error(`${bad.join(', ')} did not stop gracefully (${codes})\n${this.report()}`)
    } finally {
      for (const node of this.nodes) await node.kill()
      rmSync(this.#folder, { recursive: true, force: true })
    }
  }

  #throwUnexpectedExit(): void {
    const exits = this.nodes.map(({ unexpectedExit }) => unexpectedExit).filter((each) => each !== undefined)
    if (exits.length > 0) throw new Error(`${exits.join('; ')}\n${this.report()}`)
  }
}
