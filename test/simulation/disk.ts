/**
 * One node's disk, across all restarts of its process: simulated files with a latency that faults can change.
 * simulated-files.ts decides which data survives a crash.
 */
import type { Random } from '../support/random.ts'
import type { Scheduler } from './scheduler.ts'
import { type SimulatedDisk, SimulatedFiles } from './simulated-files.ts'

export interface DiskLatency {
  /** One synced write takes this long. */
  readonly syncMs: readonly [low: number, high: number]
  readonly stallChance: number
  readonly stallMs: number
}

export const fastDisk: DiskLatency = { syncMs: [0.1, 0.4], stallChance: 0, stallMs: 0 }

export class NodeDisk {
  latency: DiskLatency = fastDisk
  /** Extra latency while a fault slows the disk down. */
  slownessMs = 0
  bytesLost = 0
  /** True once a write failure is injected. A crash clears it: the restarted process finds a working disk. */
  isFailing = false
  protected readonly random: Random
  readonly #scheduler: Scheduler
  readonly #run: (callback: () => void) => void
  #files: SimulatedFiles

  /** `run` calls back inside the process that uses the disk: later if it is paused, never if it is dead. */
  constructor(scheduler: Scheduler, random: Random, run: (callback: () => void) => void) {
    this.#scheduler = scheduler
    this.random = random
    this.#run = run
    this.#files = new SimulatedFiles(this.space())
  }

  get files(): SimulatedFiles {
    return this.#files
  }

  /** Simulates a power failure. Returns the number of bytes of writes in flight that were lost. */
  crash(): number {
    const { counts } = this.#files
    const before = counts.bytesLost
    this.isFailing = false
    this.#files.clearFailures()
    this.#files.crash()
    const lost = counts.bytesLost - before
    this.bytesLost += lost
    return lost
  }

  /** Makes the next write of a file fail, perhaps after a partial write. */
  failNextWrite(code: 'EIO' | 'ENOSPC'): void {
    this.isFailing = true
    this.#files.failNext('write', code)
  }

  /** Deletes all data, as on a new machine. */
  wipe(): void {
    this.isFailing = false
    this.#files = new SimulatedFiles(this.space())
  }

  /** A new backing device with the latency of this disk. */
  protected space(): SimulatedDisk {
    return {
      schedule: (_, callback) => {
        this.#scheduler.after(this.#delay(), () => this.#run(callback))
      },
      random: this.random.fork(),
    }
  }

  #delay(): number {
    const { syncMs, stallChance, stallMs } = this.latency
    const stall = stallChance > 0 && this.random.chance(stallChance) ? this.random.fraction() * stallMs : 0
    return this.random.between(syncMs[0], syncMs[1]) + this.slownessMs * this.random.fraction() + stall
  }
}
