/** The state of one run: what its seed has drawn, the clusters, the stores, the links, and the operator's backups. */
import type { StreamOptions } from '../../../client/index.ts'
import type { Random } from '../../support/random.ts'
import type { DirectoryImage } from '../data-directory.ts'
import type { Distance } from '../network.ts'
import type { NodeGroupSetup } from '../node-group.ts'
import type { Program } from '../program.ts'
import { Ledger } from './ledger.ts'
import { Simulation, SUCCEEDS } from './simulation.ts'
import { Site, type Trust } from './site.ts'
import { Stores } from './stores.ts'

/** Production offloads this stream. */
export const ORDERS = 'orders'
/** In some runs, this stream and `ORDERS` are both bound to `TOPIC`. */
export const AUDIT = 'audit'
export const TOPIC = 'shop.paid'
/** A compacted topic in which each message has a key of its own. */
export const TABLE = 'table'

export type Role = 'production' | 'offsite'

export interface Copy {
  /** A backup file, or the directories of a cold copy. */
  readonly content: Buffer | readonly DirectoryImage[]
  readonly ledgers: Map<string, Ledger>
  readonly trust: Trust | undefined
  /** In simulated time. Infinite if the copy needs no object. */
  readonly validUntilMs: number
}

/** A link as the procedures see it. link.ts implements it. */
export interface OperatedLink {
  readonly stream: string
  readonly source: Site
  readonly destination: Site
  /** True once a stream of the link was created again, or its source has gone back to a copy. */
  mayStop: boolean
  /** While this is true, the link has no runner. */
  isPaused: boolean
  crash(): void
  settle(): Promise<void>
  reset(isStopped: boolean): Promise<void>
}

function drawSettings(random: Random) {
  const hasLinks = random.chance(0.45)
  // An object has several blocks only if its segment exceeds 256 KiB.
  const isLarge = !hasLinks && random.chance(0.3)
  return {
    hasLinks,
    isLarge,
    isBound: hasLinks && random.chance(0.35),
    nodes: random.pick([1, 3]),
    segmentBytes: isLarge ? 400_000 : 16_384,
    messageBytes: isLarge ? 50_000 : 2_500,
    deleteAfterMs: random.pick([16_000, 24_000]),
    faultEveryMs: random.pick([4_000, 15_000, undefined]),
  }
}

export class World extends Simulation {
  readonly settings = drawSettings(this.random)
  readonly stores = new Stores(this)
  /** For the changes of users. */
  readonly trustRandom = this.noise.fork()
  /** The sites that have not been dismantled. */
  readonly sites = new Set<Site>()
  production!: Site
  offsite!: Site
  readonly links: OperatedLink[] = []
  /** The backups and cold copies of production. */
  copies: Copy[] = []
  /** The messages that a reset has asked a link to copy a second time. */
  readonly mayRepeat = new Set<number>()
  /** The publishers that are at work. */
  traffic: Promise<unknown> = Promise.resolve()
  /** Resolves when the last fault has ended. */
  fault = Promise.resolve()
  /** While this is true, no fault begins. */
  isCalm = false
  messages = 0
  /** The number of messages when a site last deleted `ORDERS`. Timelines still name that stream for these. */
  messagesAtDeletion = 0
  program!: Program
  /** The steady delays between the nodes of each site. */
  distance: Distance | undefined
  #sites = 0

  addSite(role: string, setup: NodeGroupSetup): Site {
    const joins = { secret: 'the-secret-of-a-simulated-cluster', vanishedAfterMs: 3_000 }
    const options = { program: this.program, checkpointBytes: 16 * this.settings.messageBytes, ...joins, ...setup }
    const site = new Site(`${role}${++this.#sites}`, this, this.stores, options)
    site.localBytes = this.random.pick([0, 0, 3, 1_000]) * this.settings.segmentBytes
    site.configure('real')
    site.network.distance = this.distance
    this.sites.add(site)
    return site
  }

  dismantle(site: Site): void {
    site.isRunning = false
    for (const node of site.nodes) node.crash()
    void site.client?.close().catch(() => {})
    this.sites.delete(site)
  }

  async declare(site: Site, name: string): Promise<void> {
    const { isBound, segmentBytes } = this.settings
    const options: StreamOptions = {
      retention: 'forever',
      segmentBytes,
      offload: name === ORDERS && site !== this.offsite,
      bind: isBound ? [TOPIC] : [],
    }
    await this.retry(SUCCEEDS, async () => {
      if (name !== TABLE) return site.client.stream(name).declare(options)
      const configs = { 'cleanup.policy': 'compact,delete', 'retention.ms': '-1' }
      await site.adapters().kafka.use((client) => client.createTopic(name, 1, configs))
      await site.client.stream(name).stats({ consistent: true })
    })
    site.ledgers.set(name, new Ledger())
  }

  /** Runs steps for which the manual demands that all nodes are up. */
  async calmly<T>(site: Site, steps: () => Promise<T>): Promise<T> {
    this.isCalm = true
    await this.fault
    await site.caughtUp()
    const result = await steps()
    this.isCalm = false
    return result
  }
}
