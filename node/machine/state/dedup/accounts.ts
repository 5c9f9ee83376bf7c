/**
 * Counts the stored dedup ids by user and by queue, for quotas and limits. Each id points to a counter, its *account*.
 * So the ids of a deleted queue are invalidated (*released*) in one step, however many there are.
 */
import { Tally } from '../../base/tally.ts'

/**
 * Counts the dedup ids of one user for one queue, to which the messages were sent by name. The user's ids for all other
 * destinations share one account.
 */
export interface DedupAccount {
  /** The user whose quota these dedup ids count against. Empty if there is none. */
  readonly user: string
  /** The id of the queue or stream to which the messages were sent by name, or 0 for all other destinations. */
  readonly queue: number
  ids: number
  characters: number
  /**
   * Infinity while this account's dedup ids are valid. Once they are released (invalidated before their expiry), the
   * serial number of that release, by which a snapshot of the ids tells whether the release came before it.
   */
  releasedAt: number
}

export class DedupAccounts {
  readonly idsByUser = new Tally()
  readonly charactersByUser = new Tally()
  /** The number and total length of the dedup ids that were invalidated before their expiry, but still take memory. */
  readonly released = { ids: 0, characters: 0 }
  /** The number and total length of the dedup ids that jobs hold (job-ids.ts). The tallies by user include them. */
  readonly held = { ids: 0, characters: 0 }
  /**
   * The counters of stored dedup ids, for quotas and limits, by queue id and then by user. A counter is removed when it
   * reaches 0, or when its ids are invalidated because the queue was deleted or purged.
   */
  readonly #open = new Map<number, Map<string, DedupAccount>>()
  #releases = 0

  /** How often dedup ids have been released (invalidated early). A snapshot notes it to ignore later releases. */
  get releases(): number {
    return this.#releases
  }

  /**
   * Returns the account that counts the user's dedup ids for the queue, and creates it if needed. The caller must then
   * add the new id with `count`. An id without a user and a queue needs no account.
   */
  open(user: string, queue: number): DedupAccount | undefined {
    if (user === '' && queue === 0) return undefined
    const known = this.#open.get(queue)?.get(user)
    if (known !== undefined) return known
    const account = { user, queue, ids: 0, characters: 0, releasedAt: Number.POSITIVE_INFINITY }
    this.#open.set(queue, (this.#open.get(queue) ?? new Map<string, DedupAccount>()).set(user, account))
    return account
  }

  /**
   * Adds a number of dedup ids and their length to the account and to its user's totals. Negative numbers remove ids.
   */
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
   * Invalidates all dedup ids of a queue or stream that was deleted or purged, so that they count toward no limit. It
   * takes one step for each user who has ids there.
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
   * Invalidates one dedup id, by moving it from its account to a new account that is marked as released. Returns the
   * new account. It keeps the user's name, since snapshots from before the release may still read it.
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
