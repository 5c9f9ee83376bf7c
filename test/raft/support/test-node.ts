/**
 * One member, as a test controls it: a core, its disk, and the entries that it has applied since its start. The disk
 * keeps synced data apart from data that was only written, so a crash loses exactly the unsynced data.
 *
 * The state machine is the list of applied entries. So a checkpoint is a copy of this list, and an install can be
 * checked entry by entry, as if each had been applied.
 */
import {
  type Entry,
  EntryType,
  type HardState,
  type InstallOffer,
  type LoadRequest,
  type LogIndex,
  type Member,
  type NodeId,
  Raft,
  type RaftOptions,
  type RaftStatus,
  type Ready,
  type RoleChange,
  type SnapshotMark,
  type Term,
} from '../../../raft/index.ts'
import { appendTruncating, type Base, NO_BASE, NO_HARD_STATE, recoveredLog, textOf } from './entries.ts'

/** A state machine's state at a mark. */
export interface TestCheckpoint {
  readonly mark: SnapshotMark
  readonly state: readonly Entry[]
}

/** Doubt numbers increase, like boot ids. */
let doubtsSoFar = 0

export class TestNode {
  readonly id: NodeId
  incarnation: string
  core: Raft
  /** The data that a crash leaves. */
  hardState = NO_HARD_STATE
  base = NO_BASE
  /** The entries after `base`. */
  readonly log: Entry[] = []
  /** Everything that was ever synced, under any incarnation, whether the disk still has it or not. */
  readonly everSynced = new Set<string>()
  /** Not 0 if the disk has lost synced data, and the leader has not ended the doubt yet. */
  doubt = 0
  /** How often the core got proof of a data loss. */
  dataLossReports = 0
  /** Whether the directory has belonged to a cluster. This is kept in a store of its own. */
  isBootstrapped = false
  /** Durable, in a store of its own. */
  checkpoint: TestCheckpoint | undefined
  /** Written but not synced. */
  readonly unsynced: Ready[] = []
  /** While true, syncs do not complete: a slow disk. */
  isDiskHeld = false
  isUp = true
  /** While true, reads of storage wait for Cluster.load(). */
  isReadHeld = false
  loads: LoadRequest[] = []
  /** The newest offer of a checkpoint since the start. */
  offer: InstallOffer | undefined
  /** The state machine: every entry, whether applied here or installed with a checkpoint. */
  applied: Entry[] = []
  reads: { requestId: number; index: LogIndex }[] = []
  roles: RoleChange[] = []
  readonly #options: Omit<RaftOptions, 'recovered' | 'incarnation'>

  constructor(options: Omit<RaftOptions, 'recovered'>, log: readonly Entry[], hardState: HardState) {
    this.#options = options
    this.id = options.id
    this.incarnation = options.incarnation
    this.hardState = hardState
    this.log.push(...log)
    this.noteSynced(log)
    this.core = this.#open()
  }

  #open(): Raft {
    const { checkpoint, doubt, incarnation } = this
    const recovered = recoveredLog(this.hardState, this.log, this.base)
    const options: RaftOptions = { ...this.#options, incarnation, recovered, doubt, bootstrapped: this.isBootstrapped }
    return new Raft(checkpoint === undefined ? options : { ...options, checkpoint: checkpoint.mark })
  }

  get status(): RaftStatus {
    return this.core.status()
  }

  /** One tick, which must do nothing if the core said that nothing was due. */
  tick(): void {
    const isIdle = this.core.dueTicks > 1 && !this.core.hasReady()
    this.core.tick()
    if (isIdle && this.core.hasReady()) throw new Error(`${this.id} did something at a tick for which nothing was due`)
  }

  crash(): void {
    this.isUp = false
    this.unsynced.length = 0
  }

  restart(): void {
    this.isUp = true
    this.#reconcileCheckpoint()
    this.applied = [...(this.checkpoint?.state ?? [])]
    this.reads = []
    this.roles = []
    this.loads = []
    this.offer = undefined
    this.core = this.#open()
  }

  /**
   * Does what storage does at a start. If the log lacks the entry of an installed checkpoint, the log is an older one
   * and is dropped.
   */
  #reconcileCheckpoint(): void {
    const mark = this.checkpoint?.mark
    if (mark === undefined || this.holds(mark.index, mark.term)) return
    this.base = { index: mark.index, term: mark.term }
    this.log.length = 0
  }

  /** Whether a crash would leave this entry, or a checkpoint that reflects it. */
  holds(index: LogIndex, term: Term): boolean {
    return index < this.base.index || this.durableTermAt(index) === term
  }

  durableTermAt(index: LogIndex): Term | undefined {
    return index === this.base.index ? this.base.term : this.log[index - this.base.index - 1]?.term
  }

  /** Empties the directory and initialises it again. */
  wipe(incarnation: string): void {
    this.crash()
    this.incarnation = incarnation
    this.hardState = NO_HARD_STATE
    this.base = NO_BASE
    this.checkpoint = undefined
    this.log.length = 0
    this.doubt = 0
    this.isBootstrapped = false
  }

  /**
   * Crashes the node. The disk loses the synced entries after `lastIndex`, and the terms and votes that it had recorded
   * since.
   */
  loseData(lastIndex: LogIndex): void {
    this.crash()
    this.log.length = Math.min(this.log.length, Math.max(0, lastIndex - this.base.index))
    this.hardState = { term: this.log.at(-1)?.term ?? this.base.term, vote: '', commit: 0 }
    this.doubt = ++doubtsSoFar
  }

  /**
   * Returns a function that puts the directory back into its present state while the node is down, like a restored
   * backup.
   */
  backUp(): () => void {
    const { hardState, base, checkpoint, doubt } = this
    const log = [...this.log]
    return () => {
      this.crash()
      this.hardState = hardState
      this.base = base
      this.checkpoint = checkpoint
      this.doubt = doubt
      this.log.splice(0, this.log.length, ...log)
    }
  }

  /** The core got proof of a data loss. The new doubt is durable at once. */
  beginDoubt(): void {
    this.dataLossReports++
    this.doubt = ++doubtsSoFar
    this.core.beginDoubt(this.doubt)
  }

  noteSynced(entries: readonly Entry[]): void {
    for (const { index, term } of entries) this.everSynced.add(`${this.incarnation} ${index} ${term}`)
  }

  hasSynced({ incarnation }: Member, { index, term }: Entry): boolean {
    return this.everSynced.has(`${incarnation} ${index} ${term}`)
  }

  /** Everything that was written, synced or not, as reads of storage see it. */
  get written(): readonly Entry[] {
    return this.writtenLog.log
  }

  get writtenLog(): { readonly base: Base; readonly log: readonly Entry[] } {
    let { base } = this
    const log = [...this.log]
    for (const ready of this.unsynced) base = putReady(log, base, ready)
    return { base, log }
  }

  get appliedTexts(): string[] {
    return this.applied.filter((entry) => entry.type === EntryType.command).map(textOf)
  }
}

/** Carries out the write of a Ready. Returns the base after which the log then continues. */
export function putReady(log: Entry[], base: Base, { reset, entries }: Ready): Base {
  if (reset !== undefined) log.length = 0
  appendTruncating(log, entries, reset ?? base)
  return reset ?? base
}
