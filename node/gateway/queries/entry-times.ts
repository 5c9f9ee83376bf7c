/** Knows when log entries were made. An entry is read once, since its time never changes. */
import type { Clock } from '../../../raft/index.ts'
import { viewOf } from '../../../wire/frame.ts'
import type { Bodies } from '../../group/body-reader.ts'
import { entryWallMs } from '../../machine/index.ts'

const KNOWN_MAX = 10_000
/** Nobody waits longer than this for entries that come from the disk, milliseconds. */
const WAIT_MS = 250

export class EntryTimes {
  readonly #bodies: Bodies
  readonly #clock: Clock
  /** By log index. The one that was asked for last comes last. */
  readonly #known = new Map<number, number>()
  readonly #asked = new Set<number>()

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
    // An entry that another node has to send may take long. One wait for it is enough.
    if (this.#asked.has(index)) return
    this.#asked.add(index)
    const entry = await this.#bodies.entryAt(index)
    this.#asked.delete(index)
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
