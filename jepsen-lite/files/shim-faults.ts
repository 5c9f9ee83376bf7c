/**
 * Simulates a faulty disk for the file shim: slow, failing or full. Several faults may be active at a time, and each
 * begins and ends on its own. Each counts its own effects, so that a run can tell whether the fault had any.
 *
 * This class does not know the calls of `fs`. shim-descriptors.ts and shim-names.ts consult it at each call.
 */
import type { FileFault } from '../nemesis.ts'

/** A command to the shim. The sender chooses the `id`, a new one for each fault. `clear` ends all faults. */
export type ShimCommand =
  | { readonly type: 'begin'; readonly id: number; readonly fault: FileFault }
  | { readonly type: 'end'; readonly id: number }
  | { readonly type: 'clear' }

/** The effects of one fault. `refused` counts real failures of the system while the fault was active. */
export type FaultCounters = Record<
  'slowSyncs' | 'failedWrites' | 'failedSyncs' | 'writesWithoutRoom' | 'spaceDenied' | 'refused',
  number
>

const none: FaultCounters = {
  slowSyncs: 0,
  failedWrites: 0,
  failedSyncs: 0,
  writesWithoutRoom: 0,
  spaceDenied: 0,
  refused: 0,
}

interface ActiveFault {
  readonly fault: FileFault
  readonly counters: FaultCounters
  /** For a full disk: the bytes that are left. */
  freeBytes: number
  /**
   * True if the fault has ended: it was set to fail one call and did, or all faults were cleared. Its counters can
   * still be read.
   */
  isSpent: boolean
}

export class ShimFaults {
  readonly #held = new Map<number, ActiveFault>()

  /** Runs a command. For `end`, returns the effects of the fault. */
  take(command: ShimCommand): FaultCounters {
    if (command.type === 'begin') this.#begin(command.id, command.fault)
    if (command.type === 'clear') for (const held of this.#held.values()) held.isSpent = true
    if (command.type !== 'end') return { ...none }
    const ended = this.#held.get(command.id)
    this.#held.delete(command.id)
    return ended?.counters ?? { ...none }
  }

  /**
   * Called before a write that makes its file longer by `growth` bytes. Returns the error that the write must fail
   * with; then nothing is written. With `mayWait`, the node may wait for disk space instead of stopping.
   */
  beforeWrite(growth: number, mayWait: boolean): NodeJS.ErrnoException | undefined {
    const failing = this.#failing('write')
    if (failing !== undefined) {
      failing.counters.failedWrites++
      return failure('EIO', 'write')
    }
    return this.beforeGrowth(growth, mayWait)
  }

  /** Like `beforeWrite`, but only a full disk makes it fail. A write that is set to fail is meant to stop the node. */
  beforeGrowth(growth: number, mayWait: boolean): NodeJS.ErrnoException | undefined {
    const full = this.#active.filter(({ freeBytes }) => growth > freeBytes)
    for (const { counters } of full) counters[mayWait ? 'spaceDenied' : 'writesWithoutRoom']++
    if (full.length > 0) return failure('ENOSPC', 'write')
    for (const held of this.#active) held.freeBytes -= growth
    return undefined
  }

  /**
   * Called before a sync, or a synced write. Returns the error that it must fail with. The data may then be on the disk
   * or not.
   */
  beforeSync(): NodeJS.ErrnoException | undefined {
    const failing = this.#failing('sync')
    if (failing === undefined) return undefined
    failing.counters.failedSyncs++
    return failure('EIO', 'fsync')
  }

  /** Calls `done` now, or later if the disk is slow. Until then the data does not count as synced. */
  afterSync(done: () => void): void {
    let [isSlow, delayMs] = [false, 0]
    for (const { fault, counters } of this.#active) {
      if (fault.type !== 'slow') continue
      counters.slowSyncs++
      isSlow = true
      // The delay does not follow the seed. The node's own timing does not either.
      delayMs += fault.ms + Math.random() * fault.jitterMs
    }
    if (isSlow) setTimeout(done, delayMs)
    else done()
  }

  removed(bytes: number): void {
    for (const held of this.#active) held.freeBytes += bytes
  }

  /** Returns the free space to report: the real free `bytes`, or less while a full disk is simulated. */
  free(bytes: number): number {
    const full = this.#active.filter(({ freeBytes }) => freeBytes < bytes)
    for (const { counters } of full) counters.spaceDenied++
    return Math.min(bytes, ...full.map(({ freeBytes }) => freeBytes))
  }

  /** Called when a write or a sync has failed in the operating system itself. */
  refused(): void {
    for (const { counters } of this.#active) counters.refused++
  }

  #begin(id: number, fault: FileFault): void {
    const freeBytes = fault.type === 'full' ? fault.freeBytes : Number.POSITIVE_INFINITY
    this.#held.set(id, { fault, counters: { ...none }, freeBytes, isSpent: false })
  }

  get #active(): ActiveFault[] {
    return [...this.#held.values()].filter(({ isSpent }) => !isSpent)
  }

  #failing(on: 'write' | 'sync'): ActiveFault | undefined {
    const failing = this.#active.find(({ fault }) => fault.type === 'fail' && fault.on === on)
    if (failing?.fault.type === 'fail' && failing.fault.times === 'once') failing.isSpent = true
    return failing
  }
}

function failure(code: 'EIO' | 'ENOSPC', syscall: string): NodeJS.ErrnoException {
  const text = code === 'EIO' ? 'i/o error' : 'no space left on device'
  return Object.assign(new Error(`${code}: ${text}, ${syscall}`), { code, syscall, errno: code === 'EIO' ? -5 : -28 })
}
