/** A counter for each user. The empty user name is not counted, and a count of 0 takes no memory. */
export class Tally {
  readonly #counts = new Map<string, number>()

  of(user: string): number {
    return this.#counts.get(user) ?? 0
  }

  add(user: string, change: number): void {
    if (user === '') return
    const count = this.of(user) + change
    if (count === 0) this.#counts.delete(user)
    else this.#counts.set(user, count)
  }
}
