/** Caches the timestamps of log entries. An entry is read once, since its timestamp never changes. */
import type { Clock } from '../../../raft/index.ts'
import { viewOf } from '../../../wire/frame.ts'
import type { Bodies } from '../../group/body-reader.ts'
import { entryWallMs } from '../../machine/index.ts'

const KNOWN_MAX = 10_000
/** The longest wait for entries that are read from disk, milliseconds. */
const WAIT_MS = 250

export class EntryTimes {
  readonly #bodies: Bodies
  readonly #clock: Clock
  /** By log index, least recently used first. */
  readonly #known = new Map<number, number>()
  readonly #reading = new Set<number>()

  constructor(bodies: Bodies, clock: Clock) {
    this.#bodies = bodies
    this.#clock = clock
  }

  /** The wall-clock times of the entries, milliseconds. Those that cannot be read soon are missing. */
  async of(indexes: readonly number[]): Promise<ReadonlyMap<number, number>> {
    const missing = indexes.filter((index) => !this.#known.has(index))
    if (missing.length > 0) await this.#soon(Promise.all(missing.map((index) => this.#read(index))))
    const times = new Map<number, number>()
    for (const index of indexes) {
      const wallMs = this.#known.get(index)
      if (wallMs === undefined) continue
      times.set(index, wallMs)
      this.#remember(index, wallMs)
    }
    return times
  }

  async #read(index: number): Promise<void> {
    // Fetching an entry from another node may be slow, so only one read per entry is pending.
    if (this.#reading.has(index)) return
    this.#reading.add(index)
    const entry = await this.#bodies.entryAt(index)
    this.#reading.delete(index)
    if (entry !== undefined) this.#remember(index, entryWallMs(viewOf(entry.data)))
  }

  #remember(index: number, wallMs: number): void {
    this.#known.delete(index)
    this.#known.set(index, wallMs)
    if (this.#known.size <= KNOWN_MAX) return
    for (const oldest of this.#known.keys()) {
      this.#known.delete(oldest)
      return
    }
  }

  #soon(reading: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#clock.setTimer(WAIT_MS, resolve)
      void reading.then(() => {
        cancel()
        resolve()
      })
    })
  }
}
