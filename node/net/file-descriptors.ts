/**
 * Tracks the file descriptors of the process against their limit. Each client uses one. The log, the store, peer
 * sockets and health probes need some too, and without them a node can confirm nothing. So new clients are rejected,
 * and go to other nodes, while a reserve is still free.
 *
 * The count covers the whole process, so it is also correct for an embedded node.
 */
import { readFileSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import type { Clock } from '../../raft/index.ts'
import { atMostEvery } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'

/**
 * Descriptors that are reserved for the node. The log, its readers and LevelDB open some twenty files at a time, and
 * each peer takes four sockets.
 */
const RESERVE = 64
/** The largest fraction of the descriptor limit that is withheld from clients. It matters only if the limit is low. */
const RESERVE_SHARE = 1 / 4
/** The assumed number of open descriptors besides the accepted sockets, if the system does not report them. */
const OTHERS_UNKNOWN = 48
/**
 * How often the open file descriptors are recounted at most, milliseconds. In between, only the number of accepted
 * sockets is kept up to date.
 */
const COUNT_MS = 1_000
const LOG_INTERVAL_MS = 60_000

/** The maximum number of descriptors that this process may have open; undefined when no limit is known. */
export function descriptorLimit(): number | undefined {
  try {
    const limits = readFileSync('/proc/self/limits', 'utf8')
    return toLimit(/^Max open files +(\S+)/m.exec(limits)?.[1])
  } catch {
    // The system is not Linux or has no /proc, so the limit is read from Node's diagnostic report.
    return limitOfReport()
  }
}

/** Reads the limit of open files from Node's diagnostic report, which has it on every Unix. */
function limitOfReport(): number | undefined {
  const { report } = process
  // Without `excludeNetwork`, the report looks up the names of all connected hosts, and waits for them. The cast is
  // needed because only later versions of Node have that field in their types.
  const settings = report as typeof report & { excludeNetwork?: boolean }
  const { excludeNetwork } = settings
  try {
    settings.excludeNetwork = true
    const { userLimits } = report.getReport() as { userLimits?: { open_files?: { soft?: unknown } } }
    return toLimit(userLimits?.open_files?.soft)
  } finally {
    if (excludeNetwork !== undefined) settings.excludeNetwork = excludeNetwork
  }
}

function toLimit(value: unknown): number | undefined {
  const limit = Number(value)
  return Number.isSafeInteger(limit) && limit > 0 ? limit : undefined
}

/**
 * Counts the open file descriptors of this process. Returns undefined if the system does not report them, or if no
 * descriptor is left to list them.
 */
export async function openDescriptors(): Promise<number | undefined> {
  const directory = process.platform === 'linux' ? '/proc/self/fd' : '/dev/fd'
  try {
    // One of the listed descriptors is the one that reads this directory.
    return (await readdir(directory)).length - 1
  } catch {
    return undefined
  }
}

export interface FileDescriptorsOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly connectionsMax: number
  /** The maximum number of file descriptors that the process may have open. Undefined if no limit is known. */
  readonly limit: number | undefined
  /** Resolves with the number of open file descriptors, or with undefined if they cannot be counted. */
  readonly count: () => Promise<number | undefined>
  /** Sockets that this node's server has accepted and that are open. */
  readonly sockets: () => number
  /** Called after each count of the open descriptors, with the number of sockets that the server may now have open. */
  readonly onCounted: (socketsMax: number) => void
}

export class FileDescriptors {
  readonly #options: FileDescriptorsOptions
  readonly #reserve: number
  /** Open descriptors that do not belong to accepted sockets. */
  #others = OTHERS_UNKNOWN
  #countedMs = Number.NEGATIVE_INFINITY
  #isCounting = false
  readonly #logFull: () => void

  constructor(options: FileDescriptorsOptions) {
    this.#options = options
    const { clock, limit, logger, sockets } = options
    this.#logFull = atMostEvery(clock, LOG_INTERVAL_MS, () =>
      logger.warn('rejecting new clients: close to the limit of open files', { limit, sockets: sockets() }),
    )
    this.#reserve = Math.min(RESERVE, Math.floor((options.limit ?? Number.POSITIVE_INFINITY) * RESERVE_SHARE))
  }

  /** How many sockets may be open before clients are rejected. */
  get #capacity(): number {
    const { limit } = this.#options
    return limit === undefined ? Number.POSITIVE_INFINITY : Math.max(0, limit - this.#others - this.#reserve)
  }

  async start(): Promise<void> {
    await this.#count()
    const { connectionsMax, limit, logger } = this.#options
    if (this.#capacity >= connectionsMax) return
    const advice = 'raise the limit (ulimit -n, LimitNOFILE of systemd) or lower connectionsMax'
    logger.warn(`the limit of open files allows fewer clients than connectionsMax: ${advice}`, {
      limit,
      connectionsMax,
      clientsMax: this.#capacity,
    })
  }

  /** Whether there is capacity for one more client, whose socket is already open. */
  hasCapacity(): boolean {
    const { clock, limit, sockets } = this.#options
    if (limit === undefined) return true
    if (clock.now() - this.#countedMs >= COUNT_MS) void this.#count()
    if (sockets() <= this.#capacity) return true
    this.#logFull()
    return false
  }

  async #count(): Promise<void> {
    if (this.#isCounting) return
    this.#isCounting = true
    const { clock, count, onCounted, sockets } = this.#options
    const open = await count()
    this.#isCounting = false
    this.#countedMs = clock.now()
    if (open !== undefined) this.#others = Math.max(0, open - sockets())
    // Let the server also use half of the reserved descriptors, for peers, health probes and clients that it redirects
    // to other nodes. The other half is kept for files.
    onCounted(this.#capacity + Math.ceil(this.#reserve / 2))
  }
}
