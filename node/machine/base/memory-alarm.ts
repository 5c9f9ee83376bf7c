/**
 * The cluster's memory alarm (ADR 61). Nodes measure their heaps, and report a level through the log. The highest
 * level decides what the machine refuses and what it slows down.
 */
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'

/**
 * The most unacked deliveries that a consumer may hold during a memory alarm. A consumer that already holds more keeps
 * them.
 */
const WINDOW = 1_000
/**
 * During a critical memory alarm, this many unacked deliveries are divided among all consumers. Each consumer may still
 * hold at least `WINDOW_MIN`.
 */
const CRITICAL_WINDOWS = 20_000
const WINDOW_MIN = 10

/**
 * During a memory alarm, publishes, refills of stream groups and moves add messages only to queues that are shorter
 * than this.
 */
export const REFILLED_LENGTH_MAX = 1_000

/** How many more sessions, and how many more consumers, are admitted once the alarm's level is critical. */
export const CRITICAL_RESERVE = 200

/** How many more Redis keys job workers may create once the alarm's level is critical. */
export const REDIS_KEYS_RESERVE = 2_000

/**
 * During a memory alarm, a user's Redis writes are still accepted for this many milliseconds after the user has popped
 * an element.
 */
const POP_VALID_MS = 10_000

export class MemoryAlarm {
  /** The level of each node that has raised the alarm. Only lifecycle/memory-alarm.ts changes it. */
  readonly nodes = new Map<string, Exclude<MemoryLevel, 'none'>>()
  /** The cluster's alarm level, which is the highest level of any node. */
  level: MemoryLevel = 'none'
  /** The machine time at which the alarm reached its current level. 0 if there is no alarm. */
  changedMs = 0
  /**
   * The limits on sessions, consumers and Redis keys during a critical memory alarm. At other times they are infinite.
   */
  sessionsMax = Number.POSITIVE_INFINITY
  consumersMax = Number.POSITIVE_INFINITY
  redisKeysMax = Number.POSITIVE_INFINITY
  /** The memory that Redis commands have added since the level became critical. 0 at the other levels. */
  residentGrowth = 0
  /** For each queue id, the number of failed deliveries minus that of acknowledged ones during this alarm. */
  readonly failures = new Map<number, number>()
  /** The machine time of each user's last Redis pop or group read, oldest first. */
  readonly popsMs = new Map<string, number>()

  get isRaised(): boolean {
    return this.level !== 'none'
  }

  setNode(node: string, level: MemoryLevel): void {
    if (level === 'none') this.nodes.delete(node)
    else this.nodes.set(node, level)
    this.level = this.nodes.size === 0 ? 'none' : [...this.nodes.values()].includes('critical') ? 'critical' : 'high'
  }

  /**
   * How many unacked deliveries a consumer may hold from now on. A consumer that already holds more than the alarm
   * allows may keep that number.
   */
  windowFor(prefetch: number, held: number, consumers: number): number {
    if (this.level === 'none') return prefetch
    const share = this.level === 'critical' ? Math.floor(CRITICAL_WINDOWS / consumers) : WINDOW
    return Math.min(prefetch, Math.max(held, WINDOW_MIN, Math.min(WINDOW, share)))
  }

  /**
   * Records that a user has popped from a Redis key, which lets the user write for a while during a memory alarm. Pops
   * are recorded even without an alarm, since an alarm may begin between the pop and the writes.
   */
  recordPop(user: string, timeMs: number): void {
    this.popsMs.delete(user)
    for (const [other, poppedMs] of this.popsMs) {
      if (poppedMs + POP_VALID_MS > timeMs) break
      this.popsMs.delete(other)
    }
    this.popsMs.set(user, timeMs)
  }

  hasJustPopped(user: string, timeMs: number): boolean {
    return (this.popsMs.get(user) ?? Number.NEGATIVE_INFINITY) + POP_VALID_MS > timeMs
  }

  /** The error for a call that is refused during a memory alarm. Each protocol reports it like a full disk. */
  get rejection(): { readonly code: 'DiskFull'; readonly message: string } {
    const nodes = [...this.nodes.keys()].sort().join(', ')
    return { code: 'DiskFull', message: `the cluster is low on memory (on ${nodes}): consume or purge messages first` }
  }
}
