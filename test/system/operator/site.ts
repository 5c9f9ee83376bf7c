/** One cluster with its own network, its clients, and the ledgers of its streams. A restore or a copy makes a new site. */
import type { Client } from '../../../client/index.ts'
import { type Machine, type OffloadedSegment, PAGE_BYTES } from '../../../node/machine/index.ts'
import { CERTIFICATE_ISSUER, type Identity } from '../../../wire/model/trust.ts'
import { SimulatedClient } from '../client.ts'
import { EPOCH_MS, type SimulatedNode } from '../node.ts'
import { NodeGroup, type NodeGroupSetup } from '../node-group.ts'
import { connectionsOf } from '../protocols/connections.ts'
import type { Ledger } from './ledger.ts'
import { type Simulation, SUCCEEDS } from './simulation.ts'
import type { Endpoint, Stores } from './stores.ts'

export const OPERATOR = 'operator'
/** The sorted trust rules of each user. */
export type Trust = Readonly<Record<string, readonly string[]>>

export class Site extends NodeGroup {
  readonly name: string
  ledgers = new Map<string, Ledger>()
  /** Undefined if the cluster has no users. */
  trust: Trust | undefined
  /** The names of the segments whose last intact copy the simulation may have destroyed. */
  readonly destroyed = new Set<string>()
  /** The folder that the cluster must keep. Null once it has had a twin, or was rolled back. */
  folder: string | null | undefined
  localBytes = 0
  /** Faults hit a site, and its crashed nodes start again, only while this is true. */
  isRunning = false
  /** The client of the operator and of the publishers. */
  client!: Client
  readonly #simulation: Simulation
  readonly #stores: Stores
  #clients = 0

  constructor(name: string, simulation: Simulation, stores: Stores, setup: NodeGroupSetup) {
    super(simulation.scheduler, simulation.random.fork(), simulation.nodeTrace, setup)
    this.name = name
    this.#simulation = simulation
    this.#stores = stores
    simulation.failures.push(this.failures)
  }

  /** The endpoint and `localBytes` take effect at the next start. */
  configure(endpoint: Endpoint, nodes = this.nodes): void {
    for (const node of nodes) {
      const name = `${this.name}/${node.id}`
      node.bucket = {
        open: (clock, bucket) => this.#stores.open(endpoint, bucket, name, clock),
        localBytes: this.localBytes,
      }
    }
  }

  async start(): Promise<void> {
    this.#simulation.trace.note('start', this.name)
    this.isRunning = true
    for (const node of this.nodes) node.start()
    await this.caughtUp()
    this.client ??= await this.connect(this.process())
  }

  async stop(nodes = this.nodes): Promise<void> {
    this.#simulation.trace.note('stop', this.name, nodes.map(({ id }) => id).join())
    this.isRunning = false
    await Promise.all(nodes.map((node) => node.stop()))
    // A node that is starting or paused ignores the signal.
    for (const node of nodes) node.crash()
  }

  async restart(nodes = this.nodes): Promise<void> {
    await this.stop(nodes)
    await this.start()
  }

  caughtUp(): Promise<void> {
    return this.#simulation.until(SUCCEEDS, () => !this.areCaughtUp() && `the nodes of ${this.name} do not catch up`)
  }

  /** `claims` are those of the process's certificate. */
  process(claims: Identity['claims'] = { cn: OPERATOR }): SimulatedClient {
    const process = new SimulatedClient(`c${++this.#clients}`, this.network, this.random.fork(), 0)
    if (this.trust !== undefined)
      process.host.certificate = { issuer: CERTIFICATE_ISSUER, claims, expiresAtMs: 2 * EPOCH_MS }
    return process
  }

  connect(process: SimulatedClient, nodes = this.nodes): Promise<Client> {
    const options = { servers: nodes.map(({ id }) => id), reconnect: { initialMs: 100, maxMs: 1_000 } }
    return this.#simulation.retry(SUCCEEDS, () => process.connect(options))
  }

  /** Connections for Kafka and Redis. */
  adapters(nodes = this.nodes): ReturnType<typeof connectionsOf> {
    return connectionsOf(this.process(), () => this.random.pick(nodes).id)
  }

  /** The leader's state of the bucket. */
  async bucket(): Promise<Machine['bucket']> {
    await this.#simulation.until(SUCCEEDS, () => this.leader === undefined && `${this.name} has no leader`)
    return this.leader.core!.replica.machine.bucket
  }

  async offloaded(): Promise<OffloadedSegment[]> {
    return (await this.bucket()).offloaded()
  }

  /** Whether a node has the whole segment on its disk, and is not about to remove it. */
  keeps({ name, pages, object }: OffloadedSegment): boolean {
    const path = `/streams/${name}`
    const has = ({ disk: { files } }: SimulatedNode) =>
      files.paths('/streams').includes(path) && files.contents(path).length >= pages * PAGE_BYTES
    return this.nodes.some(has) && !this.#stores.wasJustRead(object.key)
  }

  /** The warnings of the readiness probes that match. */
  alarms(pattern: RegExp, nodes = this.nodes): string[] {
    return nodes.flatMap(({ core }) => core?.report.ready().warnings ?? []).filter((text) => pattern.test(text))
  }
}
