/**
 * The time in which the cluster had no leader. Machine time stands still then, but TTLs must not. So expiry times are
 * stored on clocks that are ahead of machine time by the downtime, and an outage rewrites no key and no message.
 * lifecycle/downtime.ts has the rules.
 */

export class Downtime {
  /** How far the clock of keys and store values is ahead of machine time. Each backlog has that of its messages. */
  keysMs = 0
  /** The cluster's clock minus machine time, at most, as the leader has last reported it. Infinity before any report. */
  clockOffsetMs = Number.POSITIVE_INFINITY
  /**
   * The earlier values of `clockOffsetMs` that were higher than all later ones, the highest first. Each counts until the
   * machine time `untilMs`.
   */
  higherOffsets: { readonly offsetMs: number; readonly untilMs: number }[] = []
  /** True from a restore until the first report of the new cluster. */
  isRestored = false

  /** The machine time at which the value of a key expires. */
  expiryOf(row: { readonly expiresMs: number }): number
  expiryOf(row: { readonly expiresMs: number } | undefined): number | undefined
  expiryOf(row: { readonly expiresMs: number } | undefined): number | undefined {
    return row && Math.max(0, row.expiresMs - this.keysMs)
  }
}
