/**
 * Presents the nodes as Kafka brokers. Every node can serve every request, so partition leaders and coordinators only
 * serve to spread the clients over the nodes. They are derived from the replicated state, so all nodes name the same
 * ones.
 */

import { createHash } from 'node:crypto'
import { MeshError } from '../../../wire/errors.ts'
import type { Endpoint } from '../../../wire/model/endpoint.ts'
import { pause, systemClock } from '../../base/clock.ts'
import { parseHostPort } from '../../config/address.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { keepAdvertised } from '../shared/advertise.ts'

/** The name under which nodes advertise a port. A client is told the addresses of the port at which it has asked. */
export type KafkaPort = 'kafka' | 'kafkaExternal'

/** How often a request checks whether any broker has advertised its address, milliseconds. */
const POLL_MS = 100
/**
 * A stopping node appends this suffix to its advertised address, so that the cluster still knows which broker the node
 * belongs to.
 */
const STOPPED = ' stopped'

export interface Broker {
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

/** A member of the cluster that has advertised a Kafka address. Metadata lists it as a replica of every partition. */
export interface ReplicaNode {
  readonly node: string
  readonly nodeId: number
  readonly isLive: boolean
  readonly broker: Broker | undefined
}

export class Brokers {
  readonly #host: Pick<AdapterHost, 'cluster' | 'config' | 'publicFacts'>
  readonly #port: KafkaPort
  #address = ''
  #stopPolling = () => {}

  constructor(host: Pick<AdapterHost, 'cluster' | 'config' | 'publicFacts'>, port: KafkaPort) {
    this.#host = host
    this.#port = port
  }

  /**
   * The nodes that have advertised a Kafka address, each with its broker.
   *
   * Nodes with the same address count as one broker. Otherwise KafkaJS would merge their brokers, and silently drop the
   * records for all but one of them. The broker's id is the number of the node that advertised the address first, even
   * while that node is down. So a rolling restart changes no broker id.
   */
  get replicas(): ReplicaNode[] {
    const brokers = new Map<string, Broker>()
    const replicas = this.#endpoints().map(({ node, number: nodeId, address, isRunning }) => {
      const hostPort = address.replace(STOPPED, '')
      const [key, parsed] = [hostPort.toLowerCase(), parseHostPort(hostPort)]
      if (parsed !== undefined && !brokers.has(key)) brokers.set(key, { nodeId, ...parsed })
      return { node, nodeId, isLive: isRunning && address === hostPort, broker: brokers.get(key) }
    })
    return replicas.sort((a, b) => a.nodeId - b.nodeId)
  }

  /** A node has the same broker id at both ports: that of the first. */
  #endpoints(): Endpoint[] {
    const first = this.#host.cluster.endpoints('kafka')
    if (this.#port === 'kafka') return first
    return this.#host.cluster.endpoints(this.#port).flatMap((endpoint) => {
      const number = first.find(({ node }) => node === endpoint.node)?.number
      return number === undefined ? [] : [{ ...endpoint, number }]
    })
  }

  /** The brokers of the running nodes. The list may be empty while this node starts. */
  get live(): Broker[] {
    return [...new Set(this.replicas.flatMap(({ isLive, broker }) => (isLive && broker) || []))]
  }

  /**
   * Returns a predicate that tells whether this node's broker is responsible for a subject, such as a group id.
   * Subjects are distributed over the brokers in `live`. Until this node has advertised its address, the predicate is
   * always true.
   */
  ownSubjects(live: readonly Broker[] = this.live): (subject: string) => boolean {
    const own = this.replicas.find(({ node, isLive }) => isLive && node === this.#host.config.id)?.broker
    return (subject) => own === undefined || own.nodeId === brokerFor(live, subject)?.nodeId
  }

  async registered(signal: AbortSignal): Promise<void> {
    while (this.live.length === 0) {
      if (signal.aborted) throw new MeshError('Closed', 'the connection has closed')
      await pause(systemClock, POLL_MS, signal)
    }
  }

  start(address: string): void {
    this.#address = address
    this.#stopPolling = keepAdvertised(this.#host, this.#port, address)
  }

  /** Marks this node's address as stopped, so that the other nodes direct clients elsewhere. */
  stop(): void {
    this.#stopPolling()
    this.#host.cluster.advertise(this.#port, this.#address + STOPPED)
  }
}

/** With rendezvous hashing, the loss of a broker moves only that broker's subjects (partitions or groups). */
export function brokerFor(brokers: readonly Broker[], subject: string): Broker | undefined {
  if (brokers.length === 1) return brokers[0]
  let [best, bestScore] = [undefined as Broker | undefined, -1]
  for (const broker of brokers) {
    const score = createHash('sha1').update(`${broker.nodeId} ${subject}`).digest().readUInt32BE()
    if (score > bestScore) [best, bestScore] = [broker, score]
  }
  return best
}
