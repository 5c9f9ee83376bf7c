/** Counters by name, mostly of what each user has toward its quotas. */
import { hasClaims, userNameOf } from '../../../wire/model/permissions/principal.ts'
import { isReceived, principalOf } from './received.ts'

/** A counter for each name. The empty name is not counted, and a count of 0 takes no memory. */
export class Tally {
  readonly #counts = new Map<string, number>()
  readonly #nameOf: (key: string) => string

  /** The keys for which `nameOf` returns the same name share a counter. */
  constructor(nameOf: (key: string) => string = String) {
    this.#nameOf = nameOf
  }

  of(key: string): number {
    return this.#counts.get(this.#nameOf(key)) ?? 0
  }

  add(key: string, change: number): void {
    if (key === '') return
    const name = this.#nameOf(key)
    const count = (this.#counts.get(name) ?? 0) + change
    if (count === 0) this.#counts.delete(name)
    else this.#counts.set(name, count)
  }

  /** The number of names whose count is not 0. */
  get size(): number {
    return this.#counts.size
  }

  [Symbol.iterator](): IterableIterator<[name: string, count: number]> {
    return this.#counts.entries()
  }
}

/** A counter for each user, which sums its principals. Each principal with claims also has a counter of its own. */
export class UserTally extends Tally {
  readonly byPrincipal = new Tally(principalOf)
  /** The part of `byPrincipal` that is not in the user's counter (received.ts). */
  readonly received = new Tally(principalOf)
  /** The sum of `received` for each user. */
  readonly receivedByUser = new Tally((key) => userNameOf(principalOf(key)))

  constructor() {
    super(userNameOf)
  }

  /** Adds all counts of the other tally. */
  addAll(other: UserTally): void {
    for (const [user, count] of other) super.add(user, count)
    for (const [principal, count] of other.byPrincipal) this.byPrincipal.add(principal, count)
    for (const [principal, count] of other.received) this.#addReceived(principal, count)
  }

  override add(key: string, change: number): void {
    if (isReceived(key)) this.#addReceived(key, change)
    else super.add(key, change)
    if (hasClaims(key)) this.byPrincipal.add(key, change)
  }

  #addReceived(key: string, change: number): void {
    this.received.add(key, change)
    this.receivedByUser.add(key, change)
  }
}

/**
 * One queue's or partition's share of a `Tally`, which keeps a sum for each name. When the queue or partition is
 * emptied, its whole share can be subtracted without visiting each message.
 */
export class Subtotal {
  readonly #total: Tally
  #own = new Tally()

  constructor(total: Tally) {
    this.#total = total
  }

  get size(): number {
    return this.#own.size
  }

  /** The sum of the user's principals. It visits all names. */
  of(user: string): number {
    let sum = 0
    for (const [name, count] of this.#own) if (userNameOf(name) === user) sum += count
    return sum
  }

  [Symbol.iterator](): IterableIterator<[name: string, count: number]> {
    return this.#own[Symbol.iterator]()
  }

  add(name: string, change: number): void {
    this.#own.add(name, change)
    this.#total.add(name, change)
  }

  /** Subtracts all counts of this subtotal from the total. Returns the number of names that it had counts for. */
  clear(): number {
    const own = this.#own
    for (const [name, count] of own) this.#total.add(name, -count)
    this.#own = new Tally()
    return own.size
  }
}
