/**
 * Connects the pure Raft core to storage, network, clock and state machine. Once per event-loop turn it writes, sends,
 * applies, and reports back to the core.
 *
 * raft/base/ready.ts defines which messages must wait for which writes. Several writes may be in flight. Storage
 * completes them in order, and the messages that wait for them are sent in the same order.
 *
 * The driver makes no consensus decisions, and creates no promise per message. After a failed write or a broken
 * invariant it stops and calls `onFatal` once (trap 21).
 */
import { invariant } from './base/invariant.ts'
import type { Message } from './base/message.ts'
import { RAFT_DEFAULTS, type RaftOptions } from './base/options.ts'
import type { Clock, LogStorage, SnapshotMark, StateMachine, Transport } from './base/ports.ts'
import type { LoadRequest, PersistToken, Ready } from './base/ready.ts'
import type { Entry, LogIndex, NodeId } from './base/types.ts'
import { PendingReads, ReadUnavailable } from './pending-reads.ts'
import { type Proposed, Raft } from './raft.ts'
import type { ChangeRejection, MembershipChange } from './roles/membership-change.ts'
import { ExpectedStalls } from './stalls.ts'
import type { RaftStatus } from './status.ts'
import { Ticker } from './ticker.ts'

const TICK_MS = 10

/**
 * The longest delay of the driver's tick timer, as a fraction of the shortest election timeout. A stall of the process
 * advances Raft's clock by at most this delay. So after any stall, a live leader's heartbeat still has the rest of the
 * election timeout to arrive (trap 46).
 */
const TIMER_FRACTION = 1 / 3

/** After a long entry, a peer counts as blocked while it has been silent for more than this many heartbeats. */
const STALLED_HEARTBEATS = 2

/** The most data applied in one event-loop turn, so that other work is not starved. */
const APPLY_BYTES_MAX = 1024 * 1024

/** After this time, no further entry is applied in the same event-loop turn, since a few bytes can cause much work. */
const APPLY_MS_MAX = 25

/**
 * The most outgoing messages that wait for one disk sync. Beyond it the oldest are dropped, as a network might drop
 * them. The limit is needed because a leader sends an append with each heartbeat, and a disk may stall for days.
 */
const HELD_MESSAGES_MAX = 1_000

export interface RaftDriverOptions extends Omit<RaftOptions, 'recovered'> {
  readonly storage: LogStorage
  readonly transport: Transport
  readonly clock: Clock
  readonly machine: StateMachine
  /**
   * Called at most once, with the error of storage or an InvariantError. The driver has stopped, and the process should
   * stop too.
   */
  readonly onFatal: (error: unknown) => void
  readonly tickMs?: number
  readonly applyBytesMax?: number
}

/** A write that storage has not confirmed yet, and the messages that wait for it. */
interface Write {
  readonly token: PersistToken
  messages: readonly Message[]
}

export class RaftDriver {
  readonly #core: Raft
  readonly #storage: LogStorage
  readonly #transport: Transport
  readonly #clock: Clock
  readonly #machine: StateMachine
  readonly #onFatal: (error: unknown) => void
  readonly #applyBytesMax: number
  readonly #pendingReads: PendingReads
  readonly #ticker: Ticker
  readonly #stalls: ExpectedStalls
  readonly #timerTicksMax: number
  readonly #electionTicks: number
  readonly #stalledTicks: number
  /** The writes in flight, in the order in which storage will confirm them. */
  readonly #writes: Write[] = []
  /** The driver must apply entries up to this index. After a checkpoint install, the applied index may be higher. */
  #committedIndex: LogIndex = 0
  #isPeerStalled = false
  /** True while committed entries are read back from storage. Nothing else is applied meanwhile. */
  #isReading = false
  /**
   * Counts the installed checkpoints. If one is installed while committed entries are being read from storage, these
   * entries are obsolete and are not applied.
   */
  #installs = 0
  #isFlushDue = false
  /**
   * Set when this node has just applied an entry that another member's clients wait for. The commit index must then be
   * sent at once.
   */
  #isAwaited = false
  #isStopped = false

  constructor(options: RaftDriverOptions) {
    this.#core = new Raft({ ...options, recovered: options.storage.recovered() })
    this.#storage = options.storage
    this.#transport = options.transport
    this.#clock = options.clock
    this.#machine = options.machine
    this.#onFatal = options.onFatal
    this.#applyBytesMax = options.applyBytesMax ?? APPLY_BYTES_MAX
    this.#pendingReads = new PendingReads(Math.floor(options.random() * 2 ** 48))
    this.#stalls = new ExpectedStalls(options.clock, options.machine, this.#core.status().lastIndex)
    const tickMs = options.tickMs ?? TICK_MS
    const { electionTicks, heartbeatTicks } = { ...RAFT_DEFAULTS, ...options.tuning }
    this.#electionTicks = electionTicks
    this.#stalledTicks = STALLED_HEARTBEATS * heartbeatTicks
    this.#timerTicksMax = Math.max(1, Math.floor(electionTicks * TIMER_FRACTION))
    this.#ticker = new Ticker(options.clock, tickMs, (ticks) => this.#tick(ticks))
  }

  /** The state machine is not called before this. */
  start(): void {
    this.#ticker.start()
    this.#markDirty()
  }

  /** Ends all activity at once and rejects pending reads. Writes in flight may still reach the disk. */
  stop(): void {
    this.#isStopped = true
    this.#ticker.stop()
    this.#pendingReads.rejectAll('the node has stopped')
  }

  receive(message: Message): void {
    this.#run(() => this.#core.step(message))
  }

  /**
   * Appends a command to the leader's log (see Raft.propose). It returns no promise: to learn whether the command was
   * committed, the host compares the returned term and index with the entries that it applies (trap 47).
   */
  propose(data: Uint8Array): Proposed | undefined {
    return this.#run(() => this.#core.propose(data))
  }

  canPropose(bytes: number): boolean {
    return !this.#isStopped && this.#core.canPropose(bytes)
  }

  /** See Raft.changeMembership. */
  changeMembership(change: MembershipChange): Proposed | ChangeRejection {
    return this.#run(() => this.#core.changeMembership(change)) ?? 'notLeader'
  }

  /** Returns false if no transfer was begun. See Raft.transferLeadership. */
  transferLeadership(to?: NodeId): boolean {
    return this.#run(() => this.#core.transferLeadership(to)) ?? false
  }

  /** Reports external proof that this node has lost synced state. See Raft.reportDataLoss. */
  reportDataLoss(reason: string): void {
    this.#run(() => this.#core.reportDataLoss(reason))
  }

  /** Call this when the mark of possible data loss that `onDataLoss` requested is durable. `doubt` is its number. */
  beginDoubt(doubt: number): void {
    this.#run(() => this.#core.beginDoubt(doubt))
  }

  /** Sends the commit index to this peer at once, because its clients wait for it. Call it from within apply(). */
  expediteCommit(id: NodeId): void {
    this.#isAwaited = true
    this.#core.expediteCommit(id)
  }

  /** Continues to apply committed entries. Call it when `StateMachine.isPaused` has become false. */
  resume(): void {
    this.#markDirty()
  }

  peerDown(id: NodeId): void {
    this.#stalls.peerDown(id)
    this.#run(() => this.#core.peerDown(id))
  }

  peerUp(id: NodeId): void {
    this.#run(() => this.#core.peerUp(id))
  }

  /**
   * Resolves once everything that was committed anywhere before this call is applied here. The result is the index that
   * had to be applied for this. Rejects with ReadUnavailable after `timeoutMs`, or when the driver stops.
   */
  readIndex(timeoutMs: number): Promise<LogIndex> {
    if (this.#isStopped) return Promise.reject(new ReadUnavailable('the node has stopped'))
    return new Promise((resolve, reject) => {
      this.#run(() => this.#pendingReads.add({ resolve, reject, deadlineMs: this.#clock.now() + timeoutMs }))
    })
  }

  /** The entry `index` must be applied, and not compacted yet. */
  mark(index: LogIndex): SnapshotMark {
    return this.#core.mark(index)
  }

  /**
   * Call it when a checkpoint is durable. From then on, lagging peers are offered this checkpoint. The log must be
   * synced up to the checkpoint's index (status().persistedIndex), so that no checkpoint is ever ahead of its log.
   */
  checkpointed(mark: SnapshotMark): void {
    this.#run(() => this.#core.checkpointed(mark))
  }

  /**
   * Compacts the log up to `throughIndex`, which must not be above the index of the newest checkpoint. Storage may then
   * drop these entries.
   */
  compact(throughIndex: LogIndex): void {
    this.#run(() => this.#core.compact(throughIndex))
  }

  /**
   * Installs an offered checkpoint that is synced locally, with everything that it refers to. Returns true after
   * calling `restore`, which replaces the state machine; the log continues after the mark. Returns false, without
   * calling `restore`, if the log already holds the mark's entry or is past it: normal replication then continues. Must
   * not be called from within apply().
   */
  installed(mark: SnapshotMark, restore: () => void): boolean {
    const isInstalled = this.#run(() => {
      if (!this.#core.installed(mark)) return false
      this.#installs++
      this.#isReading = false
      restore()
      return true
    })
    return isInstalled === true
  }

  /** Lets the entry cache shrink if its readers no longer lag. Call it about once a second. */
  shrinkCache(): void {
    this.#core.shrinkCache()
  }

  /** Returns an entry from memory. Undefined if the entry is only in storage, or nowhere. */
  entry(index: LogIndex): Entry | undefined {
    return this.#core.entry(index)
  }

  /**
   * Reads consecutive entries from `from` on, from memory or storage: at least one, and as many more as fit into
   * `bytesMax` of data. Returns none if `from` is compacted. Read only applied entries, since entries above the commit
   * index may be replaced later. A rejection is fatal, and is reported to `onFatal` too.
   */
  async readEntries(from: LogIndex, bytesMax: number): Promise<Entry[]> {
    const cached = this.#core.entriesFrom(from, bytesMax)
    if (cached !== undefined) return cached
    try {
      return await this.#storage.read(from, bytesMax)
    } catch (error) {
      this.#fail(error)
      throw error
    }
  }

  /** Whether peers may be blocked by a long entry, so that their silence is no sign of a failure. */
  get excusesSilence(): boolean {
    return this.#stalls.excusesSilence(this.#core.appliedIndex)
  }

  /** The peers that have answered this leader within an election timeout. None if this member does not lead. */
  responsivePeers(): NodeId[] {
    return this.#core.peersHeardWithin(this.#electionTicks)
  }

  status(): RaftStatus {
    return this.#core.status()
  }

  /**
   * Runs `action` on the Raft core. The core first gets the ticks that have elapsed, and its output is processed later.
   * An exception stops the driver. Returns undefined after an exception, or if the driver had already stopped.
   */
  #run<T>(action: () => T): T | undefined {
    if (this.#isStopped) return undefined
    try {
      if (this.#stalls.mayExcuse) {
        this.#stalls.expire(this.#core.appliedIndex)
        if (this.#stalls.mayExcuse) this.#core.excuseSilence()
      }
      const ticks = this.#ticker.count()
      if (ticks > 0) this.#core.tick(ticks)
      const result = action()
      this.#markDirty()
      return result
    } catch (error) {
      this.#fail(error)
      return undefined
    }
  }

  readonly #fail = (error: unknown): void => {
    if (this.#isStopped) return
    this.stop()
    this.#onFatal(error)
  }

  #markDirty(): void {
    if (this.#isFlushDue || this.#isStopped) return
    this.#isFlushDue = true
    this.#clock.defer(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false
    if (this.#isStopped) return
    try {
      const requestId = this.#pendingReads.takeRequest()
      if (requestId !== undefined) this.#core.readIndex(requestId)
      this.#process(this.#core.ready())
      this.#apply()
      if (this.#isAwaited) {
        // Send the commit index now, so that the clients of other members need not wait for the next event-loop turn.
        this.#isAwaited = false
        this.#process(this.#core.ready())
      }
      if (this.#stalls.mayExcuse || this.#isPeerStalled) this.#reportPeerStall()
      if (this.#core.hasReady()) this.#markDirty()
      const dueTicks = this.#pendingReads.isWaiting ? 1 : this.#core.dueTicks
      if (dueTicks < Number.POSITIVE_INFINITY) this.#ticker.wakeIn(Math.min(dueTicks, this.#timerTicksMax))
    } catch (error) {
      this.#fail(error)
    }
  }

  #reportPeerStall(): void {
    const core = this.#core
    const isStalled =
      this.excusesSilence &&
      core.isLeader &&
      this.#stalls.isPeerStalled(core.appliedIndex, core.peersHeardWithin(this.#stalledTicks))
    if (isStalled === this.#isPeerStalled) return
    this.#isPeerStalled = isStalled
    this.#machine.onPeerStall?.(isStalled)
  }

  #tick(ticks: number): void {
    this.#run(() => {
      this.#core.tick(ticks)
      // A read that waits for a stalled member does not time out meanwhile.
      this.#pendingReads.tick(this.excusesSilence ? Number.NEGATIVE_INFINITY : this.#clock.now())
    })
  }

  #process(ready: Ready): void {
    for (const message of ready.messages) this.#transport.send(message)
    this.#write(ready)
    for (const load of ready.loads) this.#load(load)
    for (const result of ready.reads) this.#pendingReads.handleResult(result)
    if (ready.committed !== undefined) {
      this.#committedIndex = ready.committed.last
      this.#stalls.committed(ready.committed.last)
    }
    if (ready.leadership !== undefined) this.#machine.onRoleChange(ready.leadership)
    if (ready.install !== undefined) this.#machine.onInstall(ready.install)
    if (ready.trusted > 0) this.#machine.onTrusted(ready.trusted)
    if (ready.dataLoss !== undefined) this.#machine.onDataLoss(ready.dataLoss)
  }

  #write({ reset, hardState, entries, token, messagesAfterSync }: Ready): void {
    for (const entry of entries) this.#stalls.appended(entry, this.#core.isLeader)
    if (token !== undefined) {
      this.#writes.push({ token, messages: messagesAfterSync })
      const hasBatch = hardState !== undefined || entries.length > 0
      // If a write consists of a log reset and an append, wait only for the append. Storage completes calls in order,
      // so the reset is synced when the append is.
      if (reset !== undefined) this.#storage.reset(reset).then(hasBatch ? undefined : this.#onWritten, this.#fail)
      const batch = hardState === undefined ? { entries } : { hardState, entries }
      if (hasBatch) this.#storage.append(batch).then(this.#onWritten, this.#fail)
      return
    }
    const last = this.#writes.at(-1)
    if (last === undefined) for (const message of messagesAfterSync) this.#transport.send(message)
    else if (messagesAfterSync.length > 0)
      last.messages = [...last.messages, ...messagesAfterSync].slice(-HELD_MESSAGES_MAX)
  }

  /** One function serves all writes, since storage confirms them in order. */
  readonly #onWritten = (): void => {
    this.#run(() => {
      const write = this.#writes.shift()!
      for (const message of write.messages) this.#transport.send(message)
      this.#core.persisted(write.token)
    })
  }

  #load(request: LoadRequest): void {
    const onRead = (entries: Entry[]) => this.#run(() => this.#core.loaded(request, entries))
    this.#storage.read(request.from, request.bytesMax).then(onRead, this.#fail)
  }

  /** Applies committed entries, with limits on data and time per event-loop turn. */
  #apply(): void {
    if (this.#isReading) return
    const last = this.#committedIndex
    let bytes = 0
    let deadlineMs: number | undefined
    while (this.#core.appliedIndex < last && !this.#isStopped && this.#machine.isPaused !== true) {
      if (bytes >= this.#applyBytesMax) {
        this.#markDirty()
        break
      }
      const entry = this.#core.entry(this.#core.appliedIndex + 1)
      if (entry === undefined) {
        this.#readBack(last)
        break
      }
      if (this.#stalls.postponeIfSlow(entry)) {
        this.#endTurn()
        break
      }
      deadlineMs ??= this.#clock.now() + APPLY_MS_MAX
      this.#applyEntry(entry)
      bytes += entry.data.length
      if (this.#clock.now() >= deadlineMs) {
        this.#endTurn()
        break
      }
    }
    this.#pendingReads.applied(this.#core.appliedIndex)
  }

  /**
   * Stops applying entries for this event-loop turn, so that the transport can send. A leader sends heartbeats now,
   * because its heartbeat timer would need several more turns, each of which may be slow.
   */
  #endTurn(): void {
    if (this.#isStopped) return
    this.#core.contactPeers()
    this.#process(this.#core.ready())
    this.#markDirty()
  }

  #applyEntry(entry: Entry): void {
    const startMs = this.#stalls.isLong(entry.index) ? this.#clock.now() : undefined
    this.#machine.apply(entry)
    this.#core.applied(entry.index)
    if (startMs === undefined) return
    this.#stalls.appliedLong(this.#clock.now() - startMs, this.#core.peersHeardWithin(this.#electionTicks))
  }

  /**
   * Reads committed entries back from storage and applies them. `last` is the commit index at the start of the read.
   * Later entries are not applied, since they were uncommitted then and may have been replaced.
   */
  #readBack(last: LogIndex): void {
    this.#isReading = true
    const installs = this.#installs
    let from = this.#core.appliedIndex + 1
    const onRead = (entries: Entry[]): void =>
      this.#run(() => {
        // A checkpoint was installed during the read. It reflects these entries already, and the log may have dropped
        // them.
        if (installs !== this.#installs) return
        this.#isReading = false
        invariant(
          entries[0]?.index === from,
          () => `storage read ${entries[0]?.index} for ${from}, which is to be applied`,
        )
        const deadlineMs = this.#clock.now() + APPLY_MS_MAX
        for (const [i, entry] of entries.entries()) {
          // The state machine may have paused during the read from storage, or while applying the previous entry. The
          // remaining entries are read again when it resumes.
          if (entry.index > last || this.#isStopped || this.#machine.isPaused === true) return
          if (this.#stalls.postponeIfSlow(entry) || (i > 0 && this.#clock.now() >= deadlineMs)) {
            this.#pendingReads.applied(this.#core.appliedIndex)
            this.#isReading = true
            from = entry.index
            this.#endTurn()
            return this.#clock.defer(() => onRead(entries.slice(i)))
          }
          this.#applyEntry(entry)
        }
      })
    this.#storage.read(from, this.#applyBytesMax).then(onRead, this.#fail)
  }
}
