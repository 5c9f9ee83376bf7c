/** Bounds the look-ups that run at once, so that the many clients of one user leave turns for the others. */
import { Semaphore } from '../storage/log/semaphore.ts'

/** Each running look-up holds a block and its matches in memory. The others wait. */
const LOOK_UPS_MAX = 4
const LOOK_UPS_PER_USER_MAX = 2

export class Turns {
  readonly #all = new Semaphore(LOOK_UPS_MAX)
  /** The users with look-ups that run or wait. */
  readonly #users = new Map<string, { readonly turns: Semaphore; lookUps: number }>()

  async run<T>(user: string, lookUp: () => Promise<T>): Promise<T> {
    const own = this.#users.getOrInsertComputed(user, () => ({
      turns: new Semaphore(LOOK_UPS_PER_USER_MAX),
      lookUps: 0,
    }))
    own.lookUps++
    try {
      return await own.turns.run(() => this.#all.run(lookUp))
    } finally {
      if (--own.lookUps === 0) this.#users.delete(user)
    }
  }
}
