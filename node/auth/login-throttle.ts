/**
 * Checks passwords one at a time, and throttles password guessing.
 *
 * After a few failures of one user from one address, further attempts of that pair are delayed by a backoff of up to
 * two seconds. An attacker cannot lock a user out, because other addresses are not delayed. Addresses are served round
 * robin, so that many attempts from one do not delay the others.
 *
 * Concurrent attempts with the same password count as one guess and share one check. So all workers on a host can log
 * in at once.
 *
 * Tokens and tickets are not throttled: they cannot be guessed, and applications must reconnect at once after a
 * restart.
 */
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'

/** The backoff begins after this many failed logins of a user from one address. Earlier ones may be typing errors. */
const FREE_FAILURES = 3
const BACKOFF_MS = 100
const BACKOFF_MS_MAX = 2_000
const FORGET_MS = 15 * 60_000
/** The maximum number of pairs of a user and an address that are remembered. */
const GUESSERS_MAX = 10_000
/**
 * How many different passwords may wait to be checked. The first limit is for one user at one address, and the second
 * for all users at one address.
 */
const WAITING_PER_GUESSER_MAX = 4
const WAITING_PER_ADDRESS_MAX = 256
/** The maximum number of concurrent logins with the same user, address and password, which share one password check. */
const ATTEMPTS_PER_GUESS_MAX = 10_000

interface Guess {
  readonly isRight: Promise<boolean>
  attempts: number
}

interface Guesser {
  failures: number
  /** The queued password checks of this user and address, by the fingerprint of the password. */
  readonly waiting: Map<unknown, Guess>
  /** The time before which no further password of this user and address is checked. */
  untilMs: number
}

interface QueueLimits {
  /** How many checks of one address may be queued. */
  readonly waitingMax: number
  readonly runningMax: number
  /**
   * While the oldest check of an address has waited longer than this, its newest runs first. Otherwise, in a long queue,
   * each check would run only after its client has given up.
   */
  readonly staleMs: number
}

const PASSWORD_LIMITS: QueueLimits = {
  waitingMax: WAITING_PER_ADDRESS_MAX,
  runningMax: 1,
  staleMs: Number.POSITIVE_INFINITY,
}

interface QueuedWork {
  readonly run: () => Promise<unknown>
  readonly sinceMs: number
}

export class LoginThrottle {
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>
  /** The failed and queued logins of each pair of a user and an address, least recently used first. */
  readonly #guessers = new Map<string, Guesser>()
  readonly #queues = new Map<string, QueuedWork[]>()
  readonly #limits: QueueLimits
  #running = 0

  constructor(clock: Pick<Clock, 'now' | 'setTimer'>, limits = PASSWORD_LIMITS) {
    this.#clock = clock
    this.#limits = limits
  }

  /**
   * Runs the password `check` of a login after any backoff, and resolves with its result. Concurrent attempts of this
   * user and address with the same `fingerprint`, which identifies the password, share one check. Rejects with
   * MeshError Overloaded if too many attempts are queued.
   */
  async attempt(
    user: string,
    address: string,
    check: () => Promise<boolean>,
    fingerprint: unknown = Symbol(),
  ): Promise<boolean> {
    const guesser = this.#guesser(`${address} ${user}`)
    const { waiting } = guesser
    const known = waiting.get(fingerprint)
    // When too many logins are waiting, reject this login even if it could share the queued check of the same password.
    // Otherwise an attacker could test at no cost whether a guess equals the password of a waiting login.
    if (waiting.size >= WAITING_PER_GUESSER_MAX || known?.attempts === ATTEMPTS_PER_GUESS_MAX) {
      throw tooMany(`of the user '${user}' from this address`)
    }
    if (known !== undefined) {
      // Apply the address's limit even to an attempt that shares a queued check. Otherwise getting past the limit would
      // reveal that another login with the same password is waiting.
      this.#checkCapacity(address)
      known.attempts++
      return known.isRight
    }
    const isRight = this.#check(guesser, address, check).finally(() => waiting.delete(fingerprint))
    waiting.set(fingerprint, { isRight, attempts: 1 })
    return isRight
  }

  async #check(guesser: Guesser, address: string, check: () => Promise<boolean>): Promise<boolean> {
    const waitMs = guesser.untilMs - this.#clock.now()
    if (waitMs > 0) await new Promise<void>((resolve) => void this.#clock.setTimer(waitMs, resolve))
    const isRight = await this.enqueue(address, check)
    if (isRight) guesser.failures = 0
    else this.#failed(guesser)
    return isRight
  }

  #checkCapacity(address: string): void {
    if ((this.#queues.get(address)?.length ?? 0) >= this.#limits.waitingMax) throw tooMany('from this address')
  }

  #guesser(key: string): Guesser {
    const known = this.#guessers.get(key)
    const isOld = known !== undefined && known.waiting.size === 0 && this.#clock.now() - known.untilMs > FORGET_MS
    const guesser = known === undefined || isOld ? { failures: 0, waiting: new Map(), untilMs: 0 } : known
    this.#guessers.delete(key)
    this.#guessers.set(key, guesser)
    if (this.#guessers.size > GUESSERS_MAX) this.#guessers.delete(this.#guessers.keys().next().value!)
    return guesser
  }

  #failed(guesser: Guesser): void {
    guesser.failures++
    const more = guesser.failures - FREE_FAILURES
    const backoffMs = more < 0 ? 0 : Math.min(BACKOFF_MS_MAX, BACKOFF_MS * 2 ** more)
    guesser.untilMs = this.#clock.now() + backoffMs
  }

  /** Queues expensive work, such as a hash. Rejects with Overloaded if the queue is full. */
  enqueue<T>(address: string, work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#checkCapacity(address)
      this.#queues
        .getOrInsert(address, [])
        .push({ run: () => work().then(resolve, reject), sinceMs: this.#clock.now() })
      if (this.#running < this.#limits.runningMax) void this.#drain()
    })
  }

  async #drain(): Promise<void> {
    this.#running++
    for (let next = this.#next(); next !== undefined; next = this.#next()) await next.run()
    this.#running--
  }

  /** Takes the next queued work. Addresses are served round robin: the one that is served moves to the end. */
  #next(): QueuedWork | undefined {
    for (const [address, queue] of this.#queues) {
      const work = this.#clock.now() - queue[0]!.sinceMs > this.#limits.staleMs ? queue.pop() : queue.shift()
      this.#queues.delete(address)
      if (queue.length > 0) this.#queues.set(address, queue)
      return work
    }
    return undefined
  }
}

function tooMany(which: string): MeshError {
  return new MeshError('Overloaded', `too many logins ${which} are waiting`)
}
