/**
 * A cluster of real node processes, on a network whose links can be broken. Nemeses inject faults here and read their
 * effects. This class knows the nodes only from outside: by the CLI, HTTP and signals.
 */

import type { ChildProcess } from 'node:child_process'
import { performance } from 'node:perf_hooks'
import { askHost } from '../hosts/requests.ts'
import type {
  EndFileFault,
  ExpectedEnd,
  FaultTarget,
  FileFault,
  HostAnswer,
  HostRequest,
  LaunchNeeds,
  OwnEndings,
  Totals,
} from '../nemesis.ts'
import { builtModule } from '../own-files.ts'
import type { Random } from '../random.ts'
import type { AdapterUrls } from '../workload.ts'
import { forEachAdapter } from './adapters.ts'
import { Admin } from './admin.ts'
import { type Agreement, agreement } from './agreement.ts'
import { Balancer } from './balancer.ts'
import { type CommandResult, runCommand } from './command.ts'
import { DamageBudget } from './damage-budget.ts'
import { requireRealDisk } from './disk-check.ts'
import { NodeLaunch } from './launch.ts'
import { addressesFrom, type NodePlan, writeConfig } from './layout.ts'
import { NamespaceNetwork } from './namespaces/network.ts'
import type { Network, NetworkLinks } from './network.ts'
import type { NetworkKind } from './networks.ts'
import { type ExitAnomaly, NodeProcess } from './node-process.ts'
import { MemoryObjectStore } from './object-store.ts'
import { Observer, type Probe, type Sample } from './observer.ts'
import { CLIENTS } from './proxy/links.ts'
import { ProxyNetwork } from './proxy/proxy-network.ts'

export interface ClusterOptions {
  readonly nodes: number
  /** The folder for all files of the run; `data/n1` holds a node's data, `n1.log` its output. */
  readonly folder: string
  /** The CLI's JavaScript file. */
  readonly bin: string
  /** The kind of network that connects the nodes. Default: proxies. */
  readonly network?: NetworkKind['name']
  /** The first port for the proxy network; the others follow it. Default: any free ports. */
  readonly basePort?: number | undefined
  /** Whether `adapterUrls` lead through proxies. */
  readonly hasAdapterProxies?: boolean
  /** Whether the SDK's clients and the CLI get only the address of a balancer. It needs proxies. */
  readonly hasBalancer?: boolean | undefined
  /** Whether each node runs in a service (hosts/host.ts), and not as `meshmq start`. */
  readonly embedded?: boolean | undefined
  readonly launch?: LaunchNeeds
  /** Users' own settings, merged into the configuration of each node. */
  readonly nodeOptions?: Readonly<Record<string, unknown>>
  readonly random: Random
}

/** A node that exited without a fault that explains it, or that kept running when it should have exited. */
export interface Crash {
  readonly type: ExitAnomaly
  readonly node: string
  readonly ending: string
  /** The last lines of the node's output. */
  readonly output: string
}

/** Time limit for bootstrapping the cluster. */
const START_MS = 60_000

const POLL_MS = 50
const RESPONSE_TIMEOUT_MS = 1_000
/** Time limit for a response with the state hash. */
const HASH_MS = 10_000

interface Member extends NodePlan {
  readonly launch: NodeLaunch
  readonly process: NodeProcess
  readonly admin: Admin
}

export class Cluster implements FaultTarget {
  readonly nodes: readonly string[]
  readonly links: NetworkLinks
  readonly objectStore: MemoryObjectStore | undefined
  /** The URLs at which clients reach the nodes. Network faults affect them. */
  readonly clientUrls: readonly string[]
  readonly folder: string
  /**
   * Kills a worker process of the run. Resolves with the number of processes in the history that the worker served. The
   * owner of the workers sets this function.
   */
  onWorkerKill: (random: number) => Promise<number> = async () => 0
  readonly #network: Network
  readonly #bin: string
  readonly #nodeOptions: Readonly<Record<string, unknown>>
  readonly #token: string | undefined
  readonly #members: ReadonlyMap<string, Member>
  readonly #observer: Observer
  readonly #damageBudget: DamageBudget
  readonly #crashes: Crash[] = []
  #balancer: Balancer | undefined
  /** Kills the nodes when this process exits. Running nodes would exit by themselves, but paused nodes cannot. */
  readonly #atExit = () => this.close()
  readonly #counts = { kills: 0, stops: 0, starts: 0, pauses: 0 }

  /** Starts a cluster, and resolves when all nodes are ready. After a failure, only the run's folder remains. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    requireRealDisk(options.folder)
    const network = await openNetwork(options)
    const objectStore = options.launch?.objectStore ? await MemoryObjectStore.start() : undefined
    let cluster: Cluster | undefined
    try {
      cluster = new Cluster(options, network, objectStore)
      await cluster.#begin()
      return cluster
    } catch (error) {
      const failed = cluster ?? network
      failed.close()
      await objectStore?.close()
      throw error
    }
  }

  private constructor(options: ClusterOptions, network: Network, objectStore: MemoryObjectStore | undefined) {
    const { bin, folder, launch: needs = {}, random } = options
    const { layout, links } = network
    const bucket = objectStore && { bucket: objectStore.nodeOption(folder) }
    const nodeOptions = { ...network.nodeOptions, ...bucket, ...needs.nodeOptions, ...options.nodeOptions }
    this.#network = network
    this.links = links
    this.objectStore = objectStore
    this.#bin = bin
    this.#nodeOptions = nodeOptions
    this.#token = tokenOf(nodeOptions)
    this.folder = folder
    this.nodes = layout.nodes.map(({ id }) => id)
    this.clientUrls = Object.values(addressesFrom(CLIENTS, layout))
    this.#damageBudget = new DamageBudget(this.nodes.length)
    const members = layout.nodes.map((plan): Member => {
      writeConfig(plan, layout, nodeOptions)
      const launch = new NodeLaunch(plan, needs, random.fork(`files of ${plan.id}`))
      const process = new NodeProcess({
        ...plan,
        bin: options.embedded ? builtModule('hosts/host') : bin,
        nodeArgs: launch.nodeArgs,
        env: launch.env,
        runBy: network.commandFor(plan.id),
        onStart: () => launch.starting(),
        onAnomaly: (type, ending, output) => this.#crashes.push({ type, node: plan.id, ending, output }),
        onExit: () => network.nodeEnded(plan.id),
      })
      return { ...plan, launch, process, admin: new Admin(plan.url, this.#token) }
    })
    this.#members = new Map(members.map((member) => [member.id, member]))
    const watched = members.map(({ id, admin, process }) => ({
      id,
      admin,
      get running() {
        return process.running
      },
      get paused() {
        return process.paused
      },
    }))
    this.#observer = new Observer(watched, (probe) => this.#onProbe(probe))
  }

  /** The options with which an SDK client connects to this cluster. */
  get connectOptions(): { readonly servers: readonly string[]; readonly token?: string } {
    return {
      servers: this.#balancer === undefined ? this.clientUrls : [this.#balancer.url],
      ...(this.#token !== undefined && { token: this.#token }),
    }
  }

  get adapterUrls(): AdapterUrls {
    // A token can stand in place of a password, with any name.
    const login = this.#token === undefined ? '' : `guest:${encodeURIComponent(this.#token)}@`
    const members = [...this.#members.values()]
    return forEachAdapter(({ name }) =>
      members.map((each) => `${name}://${login}${(each.adapterProxies ?? each.adapters)[name]}`),
    )
  }

  get crashes(): readonly Crash[] {
    return this.#crashes
  }

  /** Counts what has happened to the cluster since its start: kills, pauses, elections, dropped bytes and so on. */
  evidence(): Totals {
    const { bytesDropped, bytesDelayed, socketsReset } = this.links
    return { ...this.#counts, elections: this.#observer.elections, bytesDropped, bytesDelayed, socketsReset }
  }

  /** Calls `callback` with the cluster's state about five times a second. Returns a function that unsubscribes it. */
  watch(callback: (sample: Sample) => void): () => void {
    return this.#observer.watch(callback)
  }

  leader(): Promise<string | undefined> {
    return this.#observer.leader()
  }

  isRunning(node: string): boolean {
    return this.#member(node).process.running
  }

  processOf(node: string): ChildProcess | undefined {
    return this.#member(node).process.child
  }

  askHost(node: string, request: HostRequest): Promise<HostAnswer | undefined> {
    return askHost(this.processOf(node), request)
  }

  configureToJoin(node: string): void {
    const { layout } = this.#network
    const join = Object.values(addressesFrom(node, layout))
    writeConfig(this.#member(node), layout, { ...this.#nodeOptions, join, voter: true })
  }

  async isVoter(node: string): Promise<boolean> {
    return (await this.#member(node).admin.status(RESPONSE_TIMEOUT_MS))?.member === 'voter'
  }

  async kill(node: string): Promise<boolean> {
    const ran = await this.#member(node).process.kill()
    if (ran) this.#counts.kills++
    return ran
  }

  async cutPower(node: string): Promise<Totals | undefined> {
    const { launch } = this.#member(node)
    if (!launch.hasShim) return undefined
    if (!this.#damageBudget.markPowerFailure(node)) return this.whileDown(node, async () => ({ sparedPowerCuts: 1 }))
    return this.whileDown(node, async () => launch.rollBack()).finally(() => this.healed(node))
  }

  async whileDown<T>(node: string, work: () => Promise<T>): Promise<T> {
    return this.#member(node).process.whileDown((ran) => {
      if (ran) this.#counts.kills++
      return work()
    })
  }

  expectEnd(node: string, endings: OwnEndings): ExpectedEnd {
    return this.#member(node).process.expectEnd(endings)
  }

  mustEnd(node: string): Promise<void> {
    return this.#member(node).process.mustEnd()
  }

  async start(node: string): Promise<void> {
    if (await this.#member(node).process.start()) this.#counts.starts++
  }

  async stop(node: string): Promise<void> {
    if (await this.#member(node).process.stop()) this.#counts.stops++
  }

  pause(node: string): void {
    const { process } = this.#member(node)
    if (process.running) this.#counts.pauses++
    process.pause()
  }

  resume(node: string): void {
    this.#member(node).process.resume()
  }

  async ready(node: string, withinMs: number): Promise<boolean> {
    const { admin } = this.#member(node)
    return eventually(withinMs, () => admin.isReady(RESPONSE_TIMEOUT_MS))
  }

  /**
   * Runs a command of the CLI. Without a balancer the leader comes first in the list of servers, so that faults of links
   * do not hold the command up.
   */
  async cli(args: readonly string[]): Promise<CommandResult> {
    const leader = await this.leader()
    const responsive = [...this.#members.values()].filter(({ process }) => process.running && !process.paused)
    const servers = responsive.sort((a, b) => Number(b.id === leader) - Number(a.id === leader)).map(({ url }) => url)
    return runCommand(this.#bin, args, {
      MESHMQ_SERVERS: this.#balancer?.url ?? servers.join(','),
      ...(this.#token !== undefined && { MESHMQ_TOKEN: this.#token }),
    })
  }

  dataDir(node: string): string {
    return this.#member(node).dataDir
  }

  markDamaged(node: string): boolean {
    return this.#damageBudget.markDamaged(node)
  }

  healed(node: string): void {
    this.#damageBudget.faultEnded(node, performance.now())
  }

  breakFiles(node: string, fault: FileFault): Promise<EndFileFault> {
    const { launch, process } = this.#member(node)
    return launch.breakFiles(process.child, fault)
  }

  metric(node: string, name: string): Promise<number | undefined> {
    return this.#member(node).admin.metric(name, RESPONSE_TIMEOUT_MS)
  }

  timeOf(node: string): Promise<number | undefined> {
    return this.#member(node).admin.time(RESPONSE_TIMEOUT_MS)
  }

  async clock(node: string, offsetMs: number, rate: number): Promise<void> {
    this.#member(node).launch.setClock(offsetMs, rate)
  }

  killWorker(random: number): Promise<number> {
    return this.onWorkerKill(random)
  }

  /**
   * Ends all faults: cleans the links, resumes, starts and awaits all nodes. Resolves with an error text if some nodes
   * are not ready after `withinMs`.
   */
  async heal(withinMs: number): Promise<string | undefined> {
    await this.links.heal()
    for (const { launch, process } of this.#members.values()) {
      while (process.paused) process.resume()
      await launch.heal(process.child)
    }
    await Promise.all(this.nodes.map((node) => this.start(node)))
    const ready = await Promise.all([...this.#members.values()].map((member) => readyUnlessEnded(member, withinMs)))
    const late = this.nodes.filter((_, i) => !ready[i])
    return late.length === 0 ? undefined : `ended, or not ready within ${withinMs} ms: ${late.join(', ')}`
  }

  /** Whether all nodes reach the same state while no client changes it. Gives up if a node has ended. */
  agree(withinMs: number): Promise<Agreement> {
    const query = async () => {
      const entries = [...this.#members.values()].map(
        async ({ id, admin }) => [id, await admin.status(HASH_MS, { stateHash: true })] as const,
      )
      return new Map(await Promise.all(entries))
    }
    const hasOneEnded = () => [...this.#members.values()].some(({ process }) => !process.running)
    return agreement(query, withinMs, hasOneEnded)
  }

  /** Stops all nodes, gracefully where possible. */
  async shutDown(): Promise<void> {
    this.#observer.stop()
    await this.links.heal()
    for (const { process } of this.#members.values()) while (process.paused) process.resume()
    await Promise.all(this.nodes.map((node) => this.stop(node)))
    this.close()
    await Promise.all([...this.#members.values()].map(({ launch }) => launch.close()))
  }

  /** Kills all nodes at once. */
  close(): void {
    process.off('exit', this.#atExit)
    void this.objectStore?.close()
    this.#observer.stop()
    for (const { launch, process } of this.#members.values()) {
      process.abandon()
      void launch.close()
    }
    this.#balancer?.close()
    this.#network.close()
  }

  async #begin(): Promise<void> {
    process.once('exit', this.#atExit)
    for (const { launch } of this.#members.values()) await launch.prepare()
    await Promise.all(this.nodes.map((node) => this.start(node)))
    const ready = await eventually(START_MS, async () => {
      if (this.#crashes.length > 0) return true
      const results = await Promise.all(
        [...this.#members.values()].map(({ admin }) => admin.isReady(RESPONSE_TIMEOUT_MS)),
      )
      return results.every(Boolean) && this.#network.isOpen
    })
    const [crash] = this.#crashes
    if (crash !== undefined) throw new Error(`${crash.node} ${crash.ending}\n${crash.output}`)
    if (!ready) throw new Error(`the cluster is not ready within ${START_MS} ms\n${this.#tails()}`)
    await this.#openBalancer()
    this.#observer.start()
  }

  /** The balancer reaches the nodes through the clients' links, and the observer does its health checks. */
  async #openBalancer(): Promise<void> {
    const { balancerPort } = this.#network.layout
    if (balancerPort === undefined) return
    const balancer = await Balancer.open(this.clientUrls, balancerPort)
    this.#balancer = balancer
    this.watch(({ ready }) => balancer.setHealthy((index) => ready.includes(this.nodes[index]!)))
  }

  #tails(): string {
    return [...this.#members.values()].map(({ process }) => process.tail()).join('\n')
  }

  #onProbe({ id, probedAtMs, isReady, status }: Probe): void {
    const isRecovered = isReady && status?.doubt === 0 && status.missingBodies === 0 && status.member === 'voter'
    if (isRecovered) this.#damageBudget.recovered(id, probedAtMs)
  }

  #member(node: string): Member {
    const member = this.#members.get(node)
    if (member === undefined) throw new Error(`no node ${node}`)
    return member
  }
}

function openNetwork(options: ClusterOptions): Promise<Network> {
  const { network, folder, nodes, basePort, hasAdapterProxies, hasBalancer, random } = options
  if (network === 'namespaces') return NamespaceNetwork.open({ folder, nodes })
  return ProxyNetwork.open({ folder, nodes, basePort, hasAdapterProxies, hasBalancer, random: random.fork('links') })
}

/** Waits until the node is ready. Stops waiting if the node has exited, since it will not be restarted. */
async function readyUnlessEnded({ admin, process }: Member, withinMs: number): Promise<boolean> {
  let isReady = false
  await eventually(withinMs, async () => {
    isReady = await admin.isReady(RESPONSE_TIMEOUT_MS)
    return isReady || !process.running
  })
  return isReady
}

/** The first of the configured client tokens, if there are any. */
function tokenOf({ tokens }: Readonly<Record<string, unknown>>): string | undefined {
  const [token] = typeof tokens === 'string' ? tokens.split(',') : Array.isArray(tokens) ? tokens : []
  return typeof token === 'string' ? token.trim() : undefined
}

async function eventually(withinMs: number, check: () => Promise<boolean>): Promise<boolean> {
  const deadlineMs = performance.now() + withinMs
  for (;;) {
    if (await check()) return true
    if (performance.now() >= deadlineMs) return false
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}
