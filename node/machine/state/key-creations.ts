/**
 * Remembers when Redis keys were created, so that WATCH notices a key that was created and deleted again. The key
 * itself may leave no trace. The hash and the size of a generation belong to the machine version.
 *
 * The names are kept in two generations. When the newer one is full, the older one is dropped as a whole, which takes
 * constant time. So no creation is missed, and a false conflict needs a whole generation of other names during the
 * WATCH, however many keys are watched.
 */

const GENERATION_NAMES = 65_536
/** No name has this hash. Its row has the index of the newest creation that was dropped. */
const DROPPED = 0

/** A hash of 52 bits. With 32, one of 100,000 watched names would often collide with a created one. */
export function wideHashOf(name: string): number {
  let low = 0x811c9dc5
  let high = 0
  for (let i = 0; i < name.length; i++) {
    low = Math.imul(low ^ name.charCodeAt(i), 0x01000193)
    high = Math.imul(high ^ (high >>> 15) ^ low, 0x9e3779b1)
  }
  return (high >>> 12) * 2 ** 32 + (low >>> 0) + 1
}

export class KeyCreations {
  readonly #generationNames: number
  /** A generation maps the hash of a name to the log index of its last creation. */
  #newer = new Map<number, number>()
  #older = new Map<number, number>()
  /** The indexes of the newest creation in the older generation, and of the newest one that was dropped. */
  #olderIndex = 0
  #droppedIndex = 0

  constructor(generationNames = GENERATION_NAMES) {
    this.#generationNames = generationNames
  }

  add(hash: number, index: number): void {
    if (hash === DROPPED) this.#droppedIndex = index
    else if (this.#newer.set(hash, index).size === this.#generationNames) {
      this.#droppedIndex = this.#olderIndex
      this.#olderIndex = index
      this.#older = this.#newer
      this.#newer = new Map()
    }
  }

  /** Whether an entry after the one at `index` may have created the key. */
  mayHaveCreated(name: string, index: number): boolean {
    const hash = wideHashOf(name)
    return (this.#newer.get(hash) ?? this.#older.get(hash) ?? this.#droppedIndex) > index
  }

  /** Adding these rows in their order gives an equal table. */
  *rows(): Generator<{ hash: number; index: number }> {
    for (const generation of [this.#older, this.#newer]) for (const [hash, index] of generation) yield { hash, index }
    if (this.#droppedIndex > 0) yield { hash: DROPPED, index: this.#droppedIndex }
  }
}
