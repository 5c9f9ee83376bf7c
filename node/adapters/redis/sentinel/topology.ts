/**
 * Presents the cluster as a set of sentinels. The master is the Redis port of the Raft leader, and each node's sentinel
 * port is a sentinel. There are no replicas, since clients would expect them to be read-only.
 */
import type { Endpoint } from '../../../../wire/model/endpoint.ts'
import { systemClock } from '../../../base/clock.ts'
import { type HostPort, parseHostPort } from '../../../config/address.ts'
import type { AdapterHost } from '../../shared/adapter.ts'

/** The protocols under which the nodes advertise their two ports. */
export const [DATA_PROTOCOL, SENTINEL_PROTOCOL] = ['redis', 'redis-sentinel']
/** How long a reply waits for a leader. That is enough for an election, and the client has other sentinels to ask. */
const HOLD_MS = 1_000
const HOLD_POLL_MS = 10

export interface Instance extends Endpoint, HostPort {}

type Host = Pick<AdapterHost, 'cluster' | 'config'>

export class Topology {
  readonly #host: Host
  readonly #stopping: AbortSignal
  /** When this node began the last check of its leadership that a majority has confirmed. */
  #confirmedMs = Number.NEGATIVE_INFINITY
  #isConfirming = false
  #last: Instance | undefined
  /** When this node first found that it has no master. */
  #missingSinceMs: number | undefined

  constructor(host: Host, stopping: AbortSignal) {
    this.#host = host
    this.#stopping = stopping
  }

  /** Returns the leader's Redis port, as far as this node knows. Records it, or since when there has been none. */
  refreshMaster(): Instance | undefined {
    const { leader } = this.#host.cluster
    const master = this.#instances(DATA_PROTOCOL).find(({ node, isRunning }) => isRunning && node === leader)
    this.#last = master ?? this.#last
    this.#missingSinceMs = master === undefined ? (this.#missingSinceMs ?? systemClock.now()) : undefined
    return master
  }

  /** The last master that `refreshMaster` found. */
  get lastMaster(): Instance | undefined {
    return this.#last
  }

  /** The sentinels of the other members, including those that are down. Nodes with the same address count once. */
  get others(): Instance[] {
    const all = this.#instances(SENTINEL_PROTOCOL)
    const own = all.find(({ node }) => node === this.#host.config.id)?.address
    return [...new Map(all.filter(({ address }) => address !== own).map((each) => [each.address, each])).values()]
  }

  /**
   * Resolves with the master that a client may be told, or with undefined if there is none within `HOLD_MS`. A node that
   * has had none for long is probably cut off, and does not wait.
   */
  async findMaster(): Promise<Instance | undefined> {
    const recentMs = systemClock.now() - this.#host.config.heartbeatMs
    // Count polls instead of time, so that a stall of this process does not use up the wait.
    for (let polls = HOLD_MS / HOLD_POLL_MS; polls >= 0 && !this.#stopping.aborted; polls--) {
      const master = this.refreshMaster()
      if (master !== undefined && (master.node !== this.#host.config.id || this.#checkLeadership(recentMs)))
        return master
      if (systemClock.now() - (this.#missingSinceMs ?? Infinity) > this.#host.config.leaderlessCloseMs) break
      await nextPoll()
    }
    return undefined
  }

  /**
   * Whether a majority has confirmed this node as the leader since then. If not, asks for a confirmation. A leader that was
   * paused or cut off does not know yet that it has been replaced.
   */
  #checkLeadership(sinceMs: number): boolean {
    if (this.#confirmedMs >= sinceMs) return true
    if (!this.#isConfirming) {
      this.#isConfirming = true
      const startedMs = systemClock.now()
      void this.#host.cluster
        .catchUp()
        .then(() => {
          this.#confirmedMs = startedMs
        })
        .catch(() => {})
        .finally(() => {
          this.#isConfirming = false
        })
    }
    return false
  }

  #instances(protocol: string): Instance[] {
    return this.#host.cluster.endpoints(protocol).flatMap((endpoint) => {
      const parsed = parseHostPort(endpoint.address)
      return parsed === undefined ? [] : { ...endpoint, ...parsed }
    })
  }
}

/**
 * Resolves when a stopping leader has handed over its leadership. A client that lost its connection sooner would be told
 * the same master again, and some clients try only once.
 */
export async function untilHandedOver({ cluster, config }: Host): Promise<void> {
  const hasOthers = cluster.endpoints(DATA_PROTOCOL).some(({ node, isRunning }) => isRunning && node !== config.id)
  if (cluster.leader !== config.id || !hasOthers) return
  const deadlineMs = systemClock.now() + config.electionTimeoutMs
  while ((cluster.leader ?? config.id) === config.id && systemClock.now() < deadlineMs) await nextPoll()
}

function nextPoll(): Promise<void> {
  return new Promise((resolve) => void systemClock.setTimer(HOLD_POLL_MS, resolve))
}
