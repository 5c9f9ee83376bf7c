/** Validates topic names, and caches the valid ones, since most applications publish to a few topics many times. */
const CACHED_NAMES_MAX = 1024

export class TopicCheckCache {
  readonly #known = new Set<string>()
  readonly #check: (name: string) => void

  /** `check` throws MeshError Validation for a name that is not allowed. */
  constructor(check: (name: string) => void) {
    this.#check = check
  }

  check(name: string): void {
    if (this.#known.has(name)) return
    this.#check(name)
    if (this.#known.size >= CACHED_NAMES_MAX) this.#known.clear()
    this.#known.add(name)
  }
}
