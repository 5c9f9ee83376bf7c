/** Caches the timestamps of log entries. An entry is read once, since its timestamp never changes. */
import type { Clock } from '../../../raft/index.ts'
import { viewOf } from '../../../wire/frame.ts'
import { entryTimeMs, entryWallMs } from '../../machine/index.ts'
import type { BodyReader } from '../../replica/body-reader.ts'

const KNOWN_MAX = 10_000
/** How long a query for the ages of messages waits for log entries to be read, in milliseconds. */
const WAIT_MS = 250

export interface EntryTime {
  readonly wallMs: number
  /** The machine time of the log entry, which does not depend on any wall clock. */
  readonly timeMs: number
}

export class EntryTimes {
  readonly #bodies: BodyReader
  readonly #clock: Clock
  /** The cached timestamps of log entries, by log index, least recently used first. */
  readonly #known = new Map<number, EntryTime>()
  readonly #reading = new Set<number>()

  constructor(bodies: BodyReader, clock: Clock) {
    this.#bodies = bodies
    this.#clock = clock
  }

  /** Returns the timestamps of the entries by log index. Entries that cannot be read within `WAIT_MS` are left out. */
  async of(indexes: readonly number[]): Promise<ReadonlyMap<number, EntryTime>> {
    const missing = indexes.filter((index) => !this.#known.has(index))
    if (missing.length > 0) await this.#soon(Promise.all(missing.map((index) => this.#read(index))))
    const times = new Map<number, EntryTime>()
    for (const index of indexes) {
      const time = this.#known.get(index)
      if (time === undefined) continue
      times.set(index, time)
      this.#remember(index, time)
    }
    return times
  }

  /** Does not read the log, which may no longer have the entry. */
  knownOr(index: number, estimate: EntryTime): EntryTime {
    const time = this.#known.get(index) ?? estimate
    this.#remember(index, time)
    return time
  }

  async #read(index: number): Promise<void> {
    // Start no second read of a log entry while one is pending, since fetching it from another node may be slow.
    if (this.#reading.has(index)) return
    this.#reading.add(index)
    const entry = await this.#bodies.entryAt(index)
    this.#reading.delete(index)
    if (entry === undefined) return
    const view = viewOf(entry.data)
    this.#remember(index, { wallMs: entryWallMs(view), timeMs: entryTimeMs(view) })
  }

  #remember(index: number, time: EntryTime): void {
    this.#known.delete(index)
    this.#known.set(index, time)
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
