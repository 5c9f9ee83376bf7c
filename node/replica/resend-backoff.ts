/**
 * Exponential backoff for resending frames to the leader, so that retransmissions do not overload a slow cluster. It
 * counts the router's periodic checks: a frame that was not applied is resent after one check without progress, then
 * after two more, four, and so on up to `CHECKS_MAX`. Large frames start with a longer wait, since they take longer to
 * transmit.
 */

const CHECKS_MAX = 16
/**
 * Large frames take longer to arrive. For each multiple of this size, the first resend is delayed by one more of the
 * router's periodic checks.
 */
const BYTES_PER_CHECK = 4 * 1024 * 1024

export class ResendBackoff {
  #head: Uint8Array | undefined
  #backoff = 1
  /** The number of checks that are left until the oldest frame is resent. */
  #left = 1

  /**
   * Returns whether pending frames should be resent now. The router calls this at each periodic check. `head` is the
   * oldest pending frame. `last` is the newest, if the router would resend that frame too.
   */
  isDue(head: Uint8Array | undefined, last = head): boolean {
    if (head !== this.#head) {
      this.reset()
      this.#head = head
      this.#left += Math.floor(((head?.length ?? 0) + (last?.length ?? 0)) / BYTES_PER_CHECK)
      return false
    }
    if (head === undefined || --this.#left > 0) return false
    this.#backoff = Math.min(2 * this.#backoff, CHECKS_MAX)
    this.#left = this.#backoff
    return true
  }

  /** Restarts the backoff after everything was resent. */
  reset(): void {
    this.#head = undefined
    this.#backoff = 1
    this.#left = 1
  }
}
