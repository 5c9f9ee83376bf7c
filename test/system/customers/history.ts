/** What the shop and its customers have done in a run. */
export const ORDERS = 'orders'
export const DOMAIN = 'customers.example'
export const CUSTOMERS = ['ann', 'bob'] as const
export const MESSAGES_PER_SECOND = 20
/** The keys of a cart that are never deleted, and the one that is. */
export const LASTING_KEYS = ['a', 'b', 'c'] as const
export const DELETED_KEY = 'd'

export const cartOf = (customer: string) => `carts.${customer}`

/** The body of a job. It tells the handler what to do. */
export interface Order {
  readonly name: string
  /** The handler reports progress this often, and takes `stepMs` after each report. */
  readonly steps: number
  readonly stepMs: number
  /** The handler throws in so many attempts. */
  readonly failures: number
  /** The handler goes on only when the watcher has seen its report. */
  readonly waitsForWatcher?: boolean
}

/** A job's progress or result. `report` counts all reports of the run. */
export interface Report {
  readonly name: string
  readonly report: number
}

export const noCustomerCounts = {
  jobsWatched: 0,
  jobsWatchedToFailure: 0,
  progressSeen: 0,
  foreignWatchesRefused: 0,
  cartsCurrent: 0,
  emptyCartsCurrent: 0,
  /** Sends that failed with `Overloaded`, because the rate quota held them back. */
  sendsHeldBack: 0,
}
export type CustomerCounts = typeof noCustomerCounts

export class History {
  readonly counts = { ...noCustomerCounts }
  /** Whether the customers' user, the queue and the stores exist. */
  isOpen = false
  reports = 0
  /** The id of each customer's last confirmed job. */
  readonly lastJobs = new Map<string, string>()
  /** The names of the orders whose handler has started, and of those that were certainly not sent. */
  readonly started = new Set<string>()
  readonly refused = new Set<string>()
  /** The reports that a watcher has seen. */
  readonly seen = new Set<number>()
  /** For each customer, the last confirmed revision of each lasting key. */
  readonly revisions = new Map<string, Map<string, number>>(CUSTOMERS.map((customer) => [customer, new Map()]))
}
