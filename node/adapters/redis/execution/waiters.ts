/**
 * The blocked commands of a node, called waiters. A waiter is woken when the replica has a message for it, and then
 * runs its command again. Waiters that compete for the same messages are woken in the order in which they blocked, and
 * only as many as there are messages.
 *
 * A list must not expire while a pop is blocked on it. The state machine normally ensures that by recording blocked
 * pops. Where it has no such record, as at its limit on them, one of the blocked pops runs again at intervals, since
 * each pop counts as a use of its lists.
 */
import { TIMER_MS_MAX } from '../../../../wire/limits.ts'
import { backgroundClock, nextTick } from '../../../base/clock.ts'
import { WRITE_BYTES, type WriteScheduler } from '../../../base/write-scheduler.ts'
import type { Args } from '../../../redis-keyspace/base/arguments.ts'
import type { RedisServices } from '../../shared/redis.ts'
import type { SessionView } from '../../shared/session-view.ts'

/**
 * The interval at which all blocked commands are checked. Polling is needed because four events cause no notification:
 * the node installs a checkpoint, a user loses a permission, a stream in memory is removed, or a key's name is taken by
 * a queue or stream that Redis cannot use.
 */
const CHECK_MS = 1_000
/**
 * To keep its queue from expiring, a blocked pop runs again this many times per `expiresMs`. The runs are at least
 * `RENEWAL_MS_MIN` apart.
 */
const RENEWALS_PER_EXPIRY = 3
const RENEWAL_MS_MIN = 20

export const BLOCKING_KEYS_MAX = 1_024

/** The value of `Blocked.competition` for blocking list pops. All pops on a list compete for the same elements. */
export const POP = 'pop'

/** The answer of a blocking command that has found nothing and wants to wait. */
export class Blocked {
  declare readonly names: readonly string[]
  /** How long the command may wait, milliseconds. 0 means no limit. */
  declare readonly timeoutMs: number
  /**
   * Identifies the blocked commands that compete for a key's messages: among commands with the same value, each message
   * wakes only one. Undefined if every blocked command gets every message, as with XREAD.
   */
  declare readonly competition: string | undefined
  /** Returns how many blocked commands like this one the key has messages for now. */
  declare readonly available: (name: string) => number
  /** The arguments with which the blocked command runs again when it is woken. */
  declare readonly args: Args

  constructor(fields: Blocked) {
    Object.assign(this, fields)
  }
}

export interface Waiter {
  /** Resolves when the command should run again. The waiter keeps its place in the queue while the command runs. */
  next(blocked: Blocked): Promise<void>
  /** Whether the command was last woken for a push that was not yet applied (`Waiters.expect`). */
  readonly isEarly: boolean
  /** Resolves the pending promise of `next` at once, which ends the wait of the blocked command. */
  wake(): void
  end(): void
}

interface Waiting {
  blocked: Blocked
  readonly view: SessionView
  /** Wakes the blocked command by resolving the promise of `next`. Undefined while the command is running. */
  wake: (() => void) | undefined
  isEarly: boolean
  /** True while the wake-up waits for a turn with room. */
  isDue?: boolean
}

/** Blocked commands that compete for the messages of one key, oldest first. One that does not compete is alone. */
interface Line {
  readonly name: string
  readonly waiting: Set<Waiting>
}

/** The blocked commands that wait for one list or stream. */
interface Watched {
  /** By `Blocked.competition`, or by the command itself if it has none. */
  readonly lines: Map<string | Waiting, Line>
  readonly unwatch: () => void
  renewal?: { readonly expiresMs: number; readonly cancel: () => void } | undefined
}

export class Waiters {
  readonly #redis: Pick<RedisServices, 'watch'>
  readonly #writes: WriteScheduler
  readonly #byName = new Map<string, Watched>()
  /** The keys that have changed, and the lines in which a command has blocked again or ended. */
  readonly #changed = new Set<string | Line>()
  #cancelCheck = () => {}
  #size = 0

  constructor(redis: Pick<RedisServices, 'watch'>, writes: WriteScheduler) {
    this.#redis = redis
    this.#writes = writes
  }

  get size(): number {
    return this.#size
  }

  /** The waiter is also woken if its session may no longer use one of the keys, so that its command gets the error. */
  add(first: Blocked, view: SessionView): Waiter {
    const { names } = first
    const waiting: Waiting = { blocked: first, view, wake: undefined, isEarly: false }
    if (this.#size++ === 0) this.#checkLater()
    const competition = first.competition ?? waiting
    const lines = [...new Set(names)].map((name) => this.#join(name, competition, waiting))
    return {
      next: (blocked) =>
        new Promise((resolve) => {
          waiting.blocked = blocked
          waiting.wake = resolve
          waiting.isEarly = false
          for (const line of lines) this.#note(line)
        }),
      get isEarly() {
        return waiting.isEarly
      },
      wake: () => wake(waiting),
      end: () => {
        if (--this.#size === 0) this.#cancelCheck()
        for (const line of lines) this.#leave(line, competition, waiting)
      },
    }
  }

  /**
   * Wakes the oldest blocked pop of a list to which this node is about to push. The pop's frame follows that of the push,
   * and usually shares its commit. If the push fails, the pop finds nothing and blocks again. Younger pops are not woken,
   * since one of them could get an element after the oldest has found none.
   */
  expect(name: string): void {
    const watched = this.#byName.get(name)
    const waiting = watched && popperOf(watched)
    if (waiting?.wake === undefined) return
    waiting.isEarly = true
    wake(waiting)
  }

  #join(name: string, competition: string | Waiting, waiting: Waiting): Line {
    const known = this.#byName.get(name) ?? {
      lines: new Map<string | Waiting, Line>(),
      unwatch: this.#redis.watch(name, () => this.#note(name)),
    }
    const line = known.lines.get(competition) ?? { name, waiting: new Set() }
    this.#byName.set(name, known)
    known.lines.set(competition, line)
    line.waiting.add(waiting)
    return line
  }

  #leave(line: Line, competition: string | Waiting, waiting: Waiting): void {
    if (!line.waiting.delete(waiting)) return
    if (line.waiting.size > 0) return this.#note(line)
    const { name } = line
    const known = this.#byName.get(name)!
    known.lines.delete(competition)
    if (known.lines.size > 0) return
    known.unwatch()
    known.renewal?.cancel()
    this.#byName.delete(name)
  }

  #checkLater(): void {
    this.#cancelCheck = backgroundClock.setTimer(CHECK_MS, () => {
      for (const [name, { lines }] of this.#byName) {
        for (const waiting of [...lines.values()].flatMap((line) => [...line.waiting])) {
          if (!waiting.view.may('read', name) || waiting.view.whyUnusable(name) !== undefined) wake(waiting)
        }
        this.#note(name)
      }
      this.#checkLater()
    })
  }

  #note(changed: string | Line): void {
    if (this.#changed.size === 0) nextTick(() => this.#wakeAll())
    this.#changed.add(changed)
  }

  #wakeAll(): void {
    const linesOf = (changed: string | Line) =>
      typeof changed === 'string' ? [...(this.#byName.get(changed)?.lines.values() ?? [])] : [changed]
    const lines = new Set([...this.#changed].flatMap(linesOf))
    this.#changed.clear()
    for (const line of lines) {
      const { name } = line
      /** How many more blocked commands of the line this key can serve. */
      let left: number | undefined
      for (const waiting of line.waiting) {
        left ??= waiting.blocked.available(name)
        if (left-- <= 0) break
        if (waiting.blocked.competition !== undefined) wake(waiting)
        else this.#wakeInTurn(waiting)
      }
      const watched = this.#byName.get(name)
      if (watched?.lines.get(POP) === line) this.#renewLater(name, watched)
    }
  }

  /** One write wakes all commands that do not compete, so they are spread over event-loop turns. */
  #wakeInTurn(waiting: Waiting): void {
    if (waiting.isDue || waiting.wake === undefined) return
    waiting.isDue = true
    this.#writes.whenRoom(() => {
      waiting.isDue = false
      this.#writes.spend(WRITE_BYTES)
      wake(waiting)
    })
  }

  #renewLater(name: string, watched: Watched): void {
    const expiresMs = popperOf(watched)?.view.describeKey(name)?.expiresMs
    if (expiresMs === watched.renewal?.expiresMs) return
    watched.renewal?.cancel()
    watched.renewal = undefined
    if (expiresMs === undefined) return
    const delayMs = Math.min(Math.max(RENEWAL_MS_MIN, expiresMs / RENEWALS_PER_EXPIRY), TIMER_MS_MAX)
    const cancel = backgroundClock.setTimer(delayMs, () => {
      watched.renewal = undefined
      // Wake a blocked pop, so that its list does not expire. The timer is set again when that pop blocks again or
      // ends.
      const waiting = popperOf(watched)
      if (waiting !== undefined) wake(waiting)
    })
    watched.renewal = { expiresMs, cancel }
  }
}

function popperOf({ lines }: Watched): Waiting | undefined {
  return lines.get(POP)?.waiting.values().next().value
}

function wake(waiting: Waiting): void {
  waiting.wake?.()
  waiting.wake = undefined
}
