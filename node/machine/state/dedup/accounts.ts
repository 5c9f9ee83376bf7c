/**
 * Counts the stored dedup ids by user and by queue. Each id points to its account, so the ids of a deleted queue are
 * released in one step, however many there are.
 */
import { Tally } from '../../base/tally.ts'

/**
 * Counts the dedup ids of one user for one queue, to which the messages were sent by name. The user's ids for all other
 * destinations share one account.
 */
export interface DedupAccount {
  /** The user whose quota these dedup ids count against. Empty if there is none. */
  readonly user: string
  /** The id of the queue to which the messages were sent by name, or 0 for all other destinations. */
  readonly queue: number
  ids: number
  characters: number
  /**
   * The serial number of the release that freed this account's dedup ids, or infinity while they are valid. A snapshot
   * of the ids compares it to tell whether the release came before the snapshot.
   */
  releasedAt: number
}

export class DedupAccounts {
  readonly idsByUser = new Tally()
  readonly charactersByUser = new Tally()
  /** The ids that are released, but whose rows still take memory. */
  readonly released = { ids: 0, characters: 0 }
  /** Accounts that have ids and are not released, by queue and user. */
  readonly #open = new Map<number, Map<string, DedupAccount>>()
  #releases = 0

  /** The serial number of the last release. */
  get releases(): number {
    return this.#releases
  }

  /** Returns the account for a new id, which the caller must `count`. An id without a user and a queue needs none. */
  open(user: string, queue: number): DedupAccount | undefined {
    if (user === '' && queue === 0) return undefined
    const known = this.#open.get(queue)?.get(user)
    if (known !== undefined) return known
    const account = { user, queue, ids: 0, characters: 0, releasedAt: Number.POSITIVE_INFINITY }
    this.#open.set(queue, (this.#open.get(queue) ?? new Map<string, DedupAccount>()).set(user, account))
    return account
  }

  /** Counts added ids, or removed ids if the numbers are negative. */
  count(account: DedupAccount, ids: number, characters: number): void {
    if (isReleased(account)) {
      this.released.ids += ids
      this.released.characters += characters
      return
    }
    const { user, queue } = account
    account.ids += ids
    account.characters += characters
    this.idsByUser.add(user, ids)
    this.charactersByUser.add(user, characters)
    if (account.ids > 0) return
    const ofQueue = this.#open.get(queue)!
    ofQueue.delete(user)
    if (ofQueue.size === 0) this.#open.delete(queue)
  }

  /**
   * Releases the ids of the queue, so that they count for no limit. It takes one step for each user who has ids there.
   */
  release(queue: number): void {
    for (const account of this.#open.get(queue)?.values() ?? []) {
      const { ids, characters } = account
      this.count(account, -ids, -characters)
      account.releasedAt = ++this.#releases
      this.count(account, ids, characters)
    }
  }

  /**
   * Releases one id of the account, and returns a new, released account for that id. The new account keeps the user,
   * since earlier captures may still read it.
   */
  releaseOne(account: DedupAccount, characters: number): DedupAccount {
    const released = { ...account, ids: 0, characters: 0, releasedAt: ++this.#releases }
    this.count(account, -1, -characters)
    this.count(released, 1, characters)
    return released
  }
}

/** The account for dedup ids that a checkpoint restores as already released. They count toward no limit or quota. */
export const RELEASED: DedupAccount = { user: '', queue: 0, ids: 0, characters: 0, releasedAt: 0 }

export function isReleased({ releasedAt }: DedupAccount): boolean {
  return releasedAt !== Number.POSITIVE_INFINITY
}
