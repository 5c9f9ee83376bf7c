/**
 * Checkpoints of a simulated member: it creates them, compacts its log up to them, and installs those of peers. The
 * state of the machine is one hash here, so the store and the transfer between hosts are plain values. The simulator
 * chooses when they become durable, and which steps a crash interrupts. Log, compaction, recovery and driver are the
 * production code.
 *
 * This file checks nothing: the oracle observes resets and applied states at the ports.
 */
import { findMismatch } from '../../node/storage/start/reconcile.ts'
import { nothingRemoved, type SegmentManifest, withRemoved } from '../../node/storage/store/segment-manifest.ts'
import type { Wal, WalOptions } from '../../node/storage/wal.ts'
import type { GroupId, InstallOffer, LogIndex, LogStorage, NodeId, RaftDriver, SnapshotMark } from '../../raft/index.ts'
import type { NodeClock } from '../simulation/node-clock.ts'
import type { Random } from '../support/random.ts'

export interface SimulatedCheckpoint {
  readonly mark: SnapshotMark
  readonly stateHash: number
  readonly origin: 'local' | 'installed'
}

/** A member's checkpoint store. Writes are atomic and never fail. */
export class CheckpointDisk {
  current: SimulatedCheckpoint | undefined
  #removed = nothingRemoved

  /** Stores the checkpoint unless a newer one is stored. Returns true if it is now the current one. */
  put(checkpoint: SimulatedCheckpoint): boolean {
    if (checkpoint.mark.index <= (this.current?.mark.index ?? 0)) return false
    this.current = checkpoint
    return true
  }

  wipe(): void {
    this.current = undefined
    this.#removed = nothingRemoved
  }

  /** Returns a function that puts the store back into its present state. */
  backUp(): () => void {
    const [current, removed] = [this.current, this.#removed]
    return () => {
      this.current = current
      this.#removed = removed
    }
  }

  /** The options that the log takes from the store at startup. */
  walOptions(group: GroupId): Pick<WalOptions, 'manifest' | 'checkpoint'> {
    const read = () => this.#removed
    const manifest: SegmentManifest = {
      get value() {
        return read()
      },
      remove: async (sequences) => {
        this.#removed = withRemoved(this.#removed, sequences)
      },
    }
    const { current } = this
    return current === undefined ? { manifest } : { manifest, checkpoint: { group, mark: current.mark } }
  }

  /** Reconciles log and checkpoint, as a node does at startup: a crash may have interrupted an install. */
  async meet(log: LogStorage): Promise<void> {
    const misfit = findMismatch(log.recovered(), this.current)
    if (misfit?.forgets === true) throw new Error(`a simulated disk lost data: ${misfit.what}`)
    if (misfit !== undefined) await log.reset(misfit.base)
  }
}

export interface CheckpointingOptions {
  readonly group: GroupId
  readonly clock: NodeClock
  readonly random: Random
  /** Mean interval between two checkpoints of this member. */
  readonly everyMs: number
  readonly disk: CheckpointDisk
  readonly driver: RaftDriver
  readonly wal: Wal
  /** Returns the machine's current state. */
  readonly state: () => { readonly applied: LogIndex; readonly stateHash: number }
  /** Replaces the machine's state. */
  readonly restore: (checkpoint: SimulatedCheckpoint) => void
  /** Returns the checkpoint that can be fetched from a peer. */
  readonly offeredBy: (peer: NodeId) => SimulatedCheckpoint | undefined
  readonly onFatal: (error: unknown) => void
  readonly note: (what: string, index: LogIndex) => void
}

const nothingKept = { has: () => false, size: 0, [Symbol.iterator]: () => [][Symbol.iterator]() }

export class Checkpointing {
  readonly #options: CheckpointingOptions
  #isFetching = false
  #isStopped = false

  constructor(options: CheckpointingOptions) {
    this.#options = options
    if (options.everyMs > 0) this.#wait()
  }

  /** Starts no further work. Called before a graceful shutdown. */
  stop(): void {
    this.#isStopped = true
  }

  #after(ms: number, action: () => void): void {
    this.#options.clock.setTimer(ms, () => {
      if (!this.#isStopped) action()
    })
  }

  #wait(): void {
    const { random, everyMs } = this.#options
    this.#after(random.exponential(everyMs), () => {
      this.#snapshot()
      this.#wait()
    })
  }

  /** Captures the state now and makes it durable later. The machine continues to apply entries meanwhile. */
  #snapshot(): void {
    const { random, driver, state } = this.#options
    const { applied, stateHash } = state()
    if (applied < driver.status().firstIndex) return
    const mark = driver.mark(applied)
    this.#after(random.between(0, 100), () => this.#commit({ mark, stateHash, origin: 'local' }))
  }

  #commit(checkpoint: SimulatedCheckpoint): void {
    const { disk, driver, random, note } = this.#options
    const { mark } = checkpoint
    // No checkpoint is ever ahead of the synced log.
    if (driver.status().persistedIndex < mark.index || !disk.put(checkpoint)) return
    note('checkpoint', mark.index)
    driver.checkpointed(mark)
    this.#forget(random.chance(0.7) ? mark.index : mark.index - random.below(20))
  }

  #forget(index: LogIndex): void {
    const { random, driver, wal, group, onFatal } = this.#options
    driver.compact(index)
    const { firstIndex } = driver.status()
    const plan = { group, firstIndex, live: nothingKept }
    // The log's files are deleted later, after a random delay.
    this.#after(random.between(0, 200), () => void wal.compact(plan).catch(onFatal))
  }

  /** Handles an offer of a checkpoint. The leader repeats its offers; only one install runs at a time. */
  offer({ from, mark }: InstallOffer): void {
    if (this.#isFetching) return
    const { random, offeredBy } = this.#options
    this.#isFetching = true
    this.#after(random.between(1, 400), () => {
      const fetched = offeredBy(from.id)
      // The peer has created a newer checkpoint meanwhile, and will offer that one.
      if (fetched?.mark.index !== mark.index) this.#isFetching = false
      else this.#keep({ ...fetched, origin: 'installed' })
    })
  }

  /** Stores the checkpoint, then resets the log. The delay between the two lets a crash interrupt the install. */
  #keep(checkpoint: SimulatedCheckpoint): void {
    const { random, disk, driver, restore, note } = this.#options
    disk.put(checkpoint)
    this.#after(random.pick([0, 20]), () => {
      this.#isFetching = false
      if (driver.installed(checkpoint.mark, () => restore(checkpoint))) note('install', checkpoint.mark.index)
    })
  }
}
