/**
 * One node's data directory, across all restarts of its process: simulated files and a simulated store on one disk,
 * opened by the production code.
 *
 * simulated-files.ts and simulated-store.ts decide which data survives a crash.
 */
import { GROUP } from '../../node/core/core.ts'
import type { NodeStorage } from '../../node/storage/open-storage.ts'
import { NodeDisk } from '../simulation/disk.ts'
import type { NodeClock } from '../simulation/node-clock.ts'
import type { Scheduler } from '../simulation/scheduler.ts'
import { SimulatedStore } from '../simulation/simulated-store.ts'
import type { Random } from '../support/random.ts'
import type { Program } from './program.ts'

/** The process that opens the directory. */
export interface Opener {
  readonly program: Program
  readonly clock: NodeClock
  readonly wallNow: () => number
  readonly segmentBytes: number
  /** The cluster has no other member. */
  readonly alone: boolean
  readonly onFailure: (error: Error) => void
}

/** A copy of a data directory. */
export interface DirectoryImage {
  readonly files: ReadonlyMap<string, Uint8Array>
  readonly store: ReadonlyMap<string, Uint8Array>
  /** The number of incarnation ids that are taken. */
  readonly incarnations: number
}

export class DataDirectory extends NodeDisk {
  readonly #node: string
  #store: SimulatedStore
  #incarnations = 0
  /** True if the log was corrupted under a running process, and no later process has run recovery on it. */
  isCorrupt = false

  constructor(node: string, scheduler: Scheduler, random: Random, run: (callback: () => void) => void) {
    super(scheduler, random, run)
    this.#node = node
    this.#store = new SimulatedStore(this.space())
  }

  open({ program, clock, wallNow, segmentBytes, alone, onFailure }: Opener): Promise<NodeStorage> {
    this.isCorrupt = false
    return program.openStorage({
      files: this.files,
      dataDir: '/',
      openStore: () => this.#store.open(program),
      group: GROUP,
      alone,
      nodeId: this.#node,
      generateIncarnation: () => `${this.#node}-${++this.#incarnations}`,
      wallNow,
      clock,
      segmentBytes,
      onFailure,
    })
  }

  override crash(): number {
    this.#store.crash()
    return super.crash()
  }

  /** The next write fails, in the log or in the store. */
  failSomeWrite(): void {
    this.isFailing = true
    if (this.random.chance(0.8)) this.failNextWrite(this.random.pick(['EIO', 'ENOSPC']))
    else this.#store.failNextWrite()
  }

  /** Corrupts some bytes of the log while a process has it open. */
  corruptLive(): void {
    for (let left = 10; left > 0; left--) this.isCorrupt = this.corruptLog() || this.isCorrupt
  }

  /** Corrupts one written byte of the log. Returns false if none was found. */
  corruptLog(): boolean {
    const bytes = this.files.contents(this.random.pick(this.#segments()))
    for (let tries = 0; tries < 20; tries++) {
      const at = this.random.below(bytes.length)
      if (bytes[at] === 0) continue
      bytes[at] = bytes[at]! ^ (1 << this.random.below(8))
      return true
    }
    return false
  }

  /** Deletes a segment of the log. */
  loseSegment(): void {
    this.files.lose(this.random.pick(this.#segments()))
  }

  /** Corrupts a value of the store. */
  corruptStore(): void {
    this.#store.corrupt(this.random.pick([...this.#store.image().keys()]))
  }

  /** Deletes the store, but not the log. */
  loseStore(): void {
    this.#store.lose()
  }

  /** Makes the disk report no free space, or plenty again. */
  fill(isFull: boolean): void {
    this.files.free = isFull ? 0 : 1e12
  }

  override wipe(): void {
    super.wipe()
    this.#store = new SimulatedStore(this.space())
  }

  /** Copies the directory of a stopped node. */
  image(): DirectoryImage {
    return { files: this.files.image(), store: this.#store.image(), incarnations: this.#incarnations }
  }

  /** Replaces the directory of a stopped node with a copy. */
  load({ files, store, incarnations }: DirectoryImage): void {
    this.wipe()
    for (const [path, bytes] of files) this.files.setContents(path, bytes)
    this.#store.restore(store)
    this.#incarnations = incarnations
  }

  #segments(): string[] {
    return this.files.paths('/wal').filter((path) => path.endsWith('.wal'))
  }
}
