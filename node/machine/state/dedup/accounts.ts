/**
 * Counts the stored dedup ids by user and by queue, for quotas and limits. Each id points to a counter, its *account*.
 * So the ids of a deleted queue are invalidated (*released*) in one step, however many there are.
 */
import { UserTally } from '../../base/tally.ts'

/**
 * Counts the dedup ids of the messages that one user has sent directly to one queue. The user's messages to topics and
 * exchanges share one further account.
 */
export interface DedupAccount {
  /** The user whose quota these dedup ids count against. Empty if there is none. */
  readonly user: string
  /** The id of the queue or stream to which the messages were sent by name, or 0 for all other destinations. */
  readonly queue: number
  ids: number
  characters: number
  /**
   * Infinity while this account's dedup ids are valid. If the ids are invalidated early, this becomes the serial number
   * of that invalidation. A snapshot uses the number to ignore invalidations that happened after it was taken.
   */
  releasedAt: number
}

export class DedupAccounts {
  readonly idsByUser = new UserTally()
  readonly charactersByUser = new UserTally()
  /** The number and total length of the dedup ids that were invalidated before their expiry, but still take memory. */
  readonly released = { ids: 0, characters: 0 }
  /**
   * The count and total length of the dedup ids of unique and debounced jobs (job-ids.ts). The per-user counters
   * include these ids.
   */
  readonly held = { ids: 0, characters: 0 }
  /**
   * The counters of stored dedup ids, for quotas and limits, by queue id and then by user. A counter is removed when it
   * reaches 0, or when its ids are invalidated because the queue was deleted or purged.
   */
  readonly #open = new Map<number, Map<string, DedupAccount>>()
  #releases = 0

  /**
   * Counts the early invalidations of dedup ids. A snapshot saves this count, so that it can ignore later
   * invalidations.
   */
  get releases(): number {
    return this.#releases
  }

  /**
   * Returns the counter (account) of the user's dedup ids in the queue, and creates it if needed. The caller must then
   * add the new id with `count`. An id that has neither a user nor a queue needs no account.
   */
  open(user: string, queue: number): DedupAccount | undefined {
    if (user === '' && queue === 0) return undefined
    const known = this.#open.get(queue)?.get(user)
    if (known !== undefined) return known
    const account = { user, queue, ids: 0, characters: 0, releasedAt: Number.POSITIVE_INFINITY }
    this.#open.set(queue, (this.#open.get(queue) ?? new Map<string, DedupAccount>()).set(user, account))
    return account
  }

  /** Adds dedup ids to the account and to its user's totals. Negative values subtract. */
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
   * Invalidates all dedup ids of a deleted or purged queue or stream, so that they no longer count toward limits. The
   * work is one step per user, not per id.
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
   * Invalidates one dedup id. The id moves from its counter (account) to a new account that is marked as invalid, and
   * that account is returned. The new account keeps the user's name, because an earlier snapshot may still read the
   * name.
   */
  releaseOne(account: DedupAccount, characters: number): DedupAccount {
    const released = { ...account, ids: 0, characters: 0, releasedAt: ++this.#releases }
    this.count(account, -1, -characters)
    this.count(released, 1, characters)
    return released
  }
}

/** The dummy counter for dedup ids that are already invalid when a checkpoint restores them. No limit includes it. */
export const RELEASED: DedupAccount = { user: '', queue: 0, ids: 0, characters: 0, releasedAt: 0 }

export function isReleased({ releasedAt }: DedupAccount): boolean {
  return releasedAt !== Number.POSITIVE_INFINITY
}
