/**
 * The store port in memory, with the failures of a disk: latency, crashes, corrupt values, the loss of the whole store,
 * and failed writes.
 *
 * It gives only the port's guarantee: a change that resolved survives every crash, and a change in flight survives
 * completely or not at all.
 *
 * Time and randomness are passed in, so that one seed gives one history.
 */
import { IdentityError, StorageFailedError } from '../../node/storage/errors.ts'
import { DamagedValueError, type Store, type StoreChange } from '../../node/storage/store/store.ts'
import type { SimulatedDisk } from './simulated-files.ts'

interface Write {
  readonly change: StoreChange
}

/** The error classes that the store throws. Each program recognizes only its own classes. */
export interface StoreErrors {
  readonly DamagedValueError: typeof DamagedValueError
  readonly IdentityError: typeof IdentityError
  readonly StorageFailedError: typeof StorageFailedError
}

const presentErrors: StoreErrors = { DamagedValueError, IdentityError, StorageFailedError }

/** The disk under a store. It outlives the processes that open it. */
export class SimulatedStore {
  readonly #disk: SimulatedDisk
  #values = new Map<string, Uint8Array>()
  readonly #corrupt = new Set<string>()
  readonly #inFlight = new Set<Write>()
  /** Increases at a crash. Operations from an earlier epoch never complete. */
  #epoch = 0
  #isOpen = false
  #isFailing = false
  #failNext = false
  #cannotOpen = false
  #last: Promise<unknown> = Promise.resolve()
  #errors = presentErrors
  /** The number of changes that were applied. */
  writes = 0

  constructor(disk: SimulatedDisk) {
    this.#disk = disk
  }

  /** Like `LevelStore.open`, this fails while the store is open. */
  open(errors = presentErrors): Promise<Store> {
    return this.#perform(() => {
      if (this.#isOpen) throw new errors.IdentityError('DirectoryInUse', 'the simulated store is open')
      if (this.#cannotOpen) throw new errors.IdentityError('StoreDamaged', 'the simulated store is damaged')
      this.#errors = errors
      this.#isOpen = true
      this.#isFailing = false
      return this.#handle()
    })
  }

  /** Simulates a power failure. */
  crash(): void {
    this.#epoch++
    this.#isOpen = false
    this.#failNext = false
    this.#last = Promise.resolve()
    // Changes are applied in order, so a prefix of those in flight survives.
    for (const write of this.#inFlight) {
      if (this.#disk.random.chance(0.5)) break
      this.#apply(write.change)
    }
    this.#inFlight.clear()
  }

  /** Corrupts the value of a key, until it is overwritten. */
  corrupt(key: string): void {
    if (!this.#values.has(key)) throw new Error(`there is no value of '${key}' to corrupt`)
    this.#corrupt.add(key)
  }

  /** Deletes the whole store. */
  lose(): void {
    this.#values.clear()
    this.#corrupt.clear()
    this.#cannotOpen = false
  }

  /** Makes every later `open` fail. */
  damage(): void {
    this.#cannotOpen = true
  }

  /** Makes the next write fail, applied or not, and every later one of that process. */
  failNextWrite(): void {
    this.#failNext = true
  }

  /** A copy, such as a backup. */
  image(): ReadonlyMap<string, Uint8Array> {
    return new Map(this.#values)
  }

  restore(image: ReadonlyMap<string, Uint8Array>): void {
    this.lose()
    this.#values = new Map(image)
  }

  has(key: string): boolean {
    return this.#values.has(key)
  }

  #handle(): Store {
    const epoch = this.#epoch
    const alive = <T>(work: () => Promise<T>): Promise<T> => (epoch === this.#epoch ? work() : new Promise(() => {}))
    return {
      get: (key) =>
        alive(() =>
          this.#perform(() => {
            this.#throwIfUnusable()
            if (this.#corrupt.has(key)) throw new this.#errors.DamagedValueError(key, 'the simulated store')
            return this.#values.get(key)?.slice()
          }),
        ),
      keys: (prefix) =>
        alive(() =>
          this.#perform(() => {
            this.#throwIfUnusable()
            return [...this.#values.keys()].filter((key) => key.startsWith(prefix)).sort()
          }),
        ),
      write: (change) => alive(() => this.#write(change)),
      close: () =>
        alive(() =>
          this.#perform(() => {
            this.#isOpen = false
          }),
        ),
    }
  }

  #write(change: StoreChange): Promise<void> {
    // A copy at once, so that later changes by the caller are not written.
    const write = {
      change: { ...change, puts: (change.puts ?? []).map(([key, value]) => [key, value.slice()] as const) },
    }
    this.#inFlight.add(write)
    return this.#perform(() => {
      this.#inFlight.delete(write)
      this.#throwIfUnusable()
      this.#isFailing = this.#failNext
      this.#failNext = false
      if (!this.#isFailing || this.#disk.random.chance(0.5)) this.#apply(write.change)
      this.#throwIfUnusable()
    })
  }

  #apply({ puts = [], deletes = [] }: StoreChange): void {
    this.writes++
    for (const [key, value] of puts) {
      this.#values.set(key, value)
      this.#corrupt.delete(key)
    }
    for (const key of deletes) {
      this.#values.delete(key)
      this.#corrupt.delete(key)
    }
  }

  #throwIfUnusable(): void {
    if (!this.#isFailing && this.#isOpen) return
    throw new this.#errors.StorageFailedError('simulated: the store failed or is closed')
  }

  /** Runs operations in the order of the calls, one at a time, as in production. */
  #perform<T>(effect: () => T): Promise<T> {
    const epoch = this.#epoch
    const [low, high] = this.#disk.latencyMs ?? [0.05, 0.5]
    const turn = this.#last.then(
      () =>
        new Promise<T>((resolve, reject) => {
          if (epoch !== this.#epoch) return
          this.#disk.schedule(this.#disk.random.between(low, high), () => {
            if (epoch !== this.#epoch) return
            try {
              resolve(effect())
            } catch (error) {
              reject(error)
            }
          })
        }),
    )
    this.#last = turn.catch(() => {})
    return turn
  }
}
