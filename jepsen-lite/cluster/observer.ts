/**
 * Polls all nodes for leader, term and readiness. So it also records the state between two faults, and counts the
 * elections.
 */
import { performance } from 'node:perf_hooks'
import type { Admin, NodeStatus } from './admin.ts'

const POLL_MS = 200

/** A response that takes longer than this is ignored. */
const RESPONSE_TIMEOUT_MS = 500

export interface Watched {
  readonly id: string
  readonly admin: Admin
  readonly running: boolean
  readonly paused: boolean
}

/** The state of the cluster at one moment, as the nodes report it. */
export interface Sample {
  readonly leader: string | undefined
  /** The highest term that any node reported. */
  readonly term: number
  readonly ready: readonly string[]
  readonly running: readonly string[]
  readonly paused: readonly string[]
}

/** The responses of one node to a probe sent at `probedAtMs` (monotonic). */
export interface Probe {
  readonly id: string
  readonly probedAtMs: number
  readonly isReady: boolean
  readonly status: NodeStatus | undefined
}

export class Observer {
  readonly #nodes: readonly Watched[]
  readonly #watchers = new Set<(sample: Sample) => void>()
  readonly #onProbe: (probe: Probe) => void
  #firstTerm: number | undefined
  #term = 0
  #timer: NodeJS.Timeout | undefined
  #stopped = false

  constructor(nodes: readonly Watched[], onProbe: (probe: Probe) => void) {
    this.#nodes = nodes
    this.#onProbe = onProbe
  }

  /** The number of Raft terms that have begun since the first poll. */
  get elections(): number {
    return this.#term - (this.#firstTerm ?? this.#term)
  }

  start(): void {
    void this.#poll()
  }

  stop(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
  }

  watch(callback: (sample: Sample) => void): () => void {
    this.#watchers.add(callback)
    return () => this.#watchers.delete(callback)
  }

  /** Asks the nodes who their leader is. Undefined if the nodes that respond follow no running leader. */
  async leader(): Promise<string | undefined> {
    return this.#leaderOf(await this.#probe())
  }

  async #poll(): Promise<void> {
    const probes = await this.#probe()
    if (this.#stopped) return
    for (const probe of probes) this.#onProbe(probe)
    const terms = probes.flatMap(({ status }) => (status === undefined ? [] : [status.term]))
    this.#term = Math.max(this.#term, ...terms)
    if (terms.length > 0) this.#firstTerm ??= this.#term
    const idsOf = (nodes: readonly { readonly id: string }[]) => nodes.map(({ id }) => id)
    const sample: Sample = {
      leader: this.#leaderOf(probes),
      term: this.#term,
      ready: idsOf(probes.filter(({ isReady }) => isReady)),
      running: idsOf(this.#nodes.filter(({ running }) => running)),
      paused: idsOf(this.#nodes.filter(({ paused }) => paused)),
    }
    for (const watcher of this.#watchers) watcher(sample)
    this.#timer = setTimeout(() => void this.#poll(), POLL_MS)
  }

  /** Queries only nodes that can respond. Requests to a paused node would pile up in its socket. */
  #probe(): Promise<Probe[]> {
    const responsive = this.#nodes.filter(({ running, paused }) => running && !paused)
    return Promise.all(
      responsive.map(async ({ id, admin }) => {
        const probedAtMs = performance.now()
        const [isReady, status] = await Promise.all([
          admin.isReady(RESPONSE_TIMEOUT_MS),
          admin.status(RESPONSE_TIMEOUT_MS),
        ])
        return { id, probedAtMs, isReady, status }
      }),
    )
  }

  #leaderOf(probes: readonly Probe[]): string | undefined {
    const followers = new Map<string, { count: number; term: number }>()
    for (const { status } of probes) {
      if (status?.leader === undefined) continue
      const { count, term } = followers.get(status.leader) ?? { count: 0, term: 0 }
      followers.set(status.leader, { count: count + 1, term: Math.max(term, status.term) })
    }
    const ranked = [...followers].sort(([, a], [, b]) => b.count - a.count || b.term - a.term)
    return ranked.map(([id]) => id).find((id) => this.#nodes.some((node) => node.id === id && node.running))
  }
}
