/**
 * The nodes as Kafka's brokers. Every node serves every request, so leaders and coordinators only spread the clients.
 * They follow from the replicated state, and so all nodes name the same ones.
 */

import { createHash } from 'node:crypto'
import { MeshError } from '../../../wire/errors.ts'
import { STREAMS_VERSION } from '../../../wire/model/stream.ts'
import { every, pause, systemClock } from '../../base/clock.ts'
import { parseHostPort } from '../../config/address.ts'
import type { AdapterHost } from '../shared/adapter.ts'

const PROTOCOL = 'kafka'
/** How often a node checks that the cluster has its address, milliseconds. */
const POLL_MS = 100

export interface Broker {
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

export class Brokers {
  readonly #host: Pick<AdapterHost, 'cluster' | 'config' | 'replica'>
  #stopPolling = () => {}

  constructor(host: Pick<AdapterHost, 'cluster' | 'config' | 'replica'>) {
    this.#host = host
  }

  /** The brokers that run, by their numbers. It may be empty while this node starts. */
  get live(): Broker[] {
    const brokers = this.#host.cluster.endpoints(PROTOCOL).flatMap(({ number, address }) => {
      const parsed = parseHostPort(address)
      return parsed === undefined ? [] : [{ nodeId: number, ...parsed }]
    })
    return brokers.sort((a, b) => a.nodeId - b.nodeId)
  }

  /**
   * Returns whether a client that wants the broker for a subject may reach this node, since both have the same address.
   * That holds for all subjects while this node is not advertised.
   */
  ownSubjects(): (subject: string) => boolean {
    const { cluster, config } = this.#host
    const endpoints = cluster.endpoints(PROTOCOL)
    const own = endpoints.find(({ node }) => node === config.id)?.address
    const alike = new Set<number | undefined>(
      endpoints.flatMap(({ address, number }) => (address === own ? number : [])),
    )
    const { live } = this
    return (subject) => own === undefined || alike.has(brokerFor(live, subject)?.nodeId)
  }

  /** Resolves when there is a live broker. Rejects after an abort. */
  async registered(signal: AbortSignal): Promise<void> {
    while (this.live.length === 0) {
      if (signal.aborted) throw new MeshError('Closed', 'the connection has closed')
      await pause(systemClock, POLL_MS, signal)
    }
  }

  /** Advertises the address, and again whenever the cluster has taken this node for lost. */
  start(address: string): void {
    const { cluster, config, replica } = this.#host
    this.#stopPolling = every(systemClock, POLL_MS, () => {
      const isKnown = cluster.endpoints(PROTOCOL).some((each) => each.node === config.id && each.address === address)
      if (!isKnown && replica.version >= STREAMS_VERSION) cluster.advertise(PROTOCOL, address)
    })
  }

  /** Makes the other nodes name other leaders. */
  stop(): void {
    this.#stopPolling()
    if (this.#host.replica.version >= STREAMS_VERSION) this.#host.cluster.advertise(PROTOCOL, '')
  }
}

/** Chooses by rendezvous hashing, so the loss of a broker moves only what it had. */
export function brokerFor(brokers: readonly Broker[], subject: string): Broker | undefined {
  let [best, bestScore] = [undefined as Broker | undefined, -1]
  for (const broker of brokers) {
    const score = createHash('sha1').update(`${broker.nodeId} ${subject}`).digest().readUInt32BE()
    if (score > bestScore) [best, bestScore] = [broker, score]
  }
  return best
}
