/**
 * When frames that wait for their effect are sent again: after the first look that finds them unmoved, then after two
 * more looks, four, and so on up to `LOOKS_MAX`. Large frames wait longer from the beginning, since they take longer on
 * their way. So a slow cluster does not become slower by getting everything again.
 */

const LOOKS_MAX = 16
/** A look more for so many bytes. */
const BYTES_PER_LOOK = 4 * 1024 * 1024

export class ResendPace {
  #head: Uint8Array | undefined
  #pause = 1
  /** Looks until the head is sent again. */
  #left = 1

  /**
   * Called at each look with the frame that is first in line, and with the last one if that would be sent too. Returns
   * true when they are to be sent again now.
   */
  isDue(head: Uint8Array | undefined, last = head): boolean {
    if (head !== this.#head) {
      this.reset()
      this.#head = head
      this.#left += Math.floor(((head?.length ?? 0) + (last?.length ?? 0)) / BYTES_PER_LOOK)
      return false
    }
    if (head === undefined || --this.#left > 0) return false
    this.#pause = Math.min(2 * this.#pause, LOOKS_MAX)
    this.#left = this.#pause
    return true
  }

  /** Everything was just sent again, so the wait begins anew. */
  reset(): void {
    this.#head = undefined
    this.#pause = 1
    this.#left = 1
  }
}
