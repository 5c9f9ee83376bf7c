/**
 * Appends to the leader's log. The proposer collects the frames of one event-loop turn, from this node and from others,
 * and proposes them as timestamped entries (idea 1 of docs/internals/ARCHITECTURE.md). While many clients are active,
 * it batches the frames of several turns (proposal-hold.ts).
 *
 * The leader also drives machine time. Once a new leader has applied its no-op entry, machine time continues from its
 * last value and follows the leader's monotonic clock. So neither an outage nor a jump of the wall clock expires a
 * session. TTLs do count an outage, so the leader also reports the voters' clocks (node/machine/lifecycle/downtime.ts).
 *
 * When leadership ends, the proposer drops its frames. The routers send these frames again (router.ts).
 */

import type { Clock, RaftDriver } from '../../raft/index.ts'
import { FrameKind, viewOf } from '../../wire/frame.ts'
import { ATTEMPT_FLAGS, attemptOf, COMMANDS_MARK, DISK_FULL, FLAGS_AT } from '../../wire/frames/pipeline.ts'
import { onlyAcknowledges, onlyDeletes, readPublishFrame } from '../../wire/frames/publish.ts'
import { isPublishKind } from '../../wire/frames/publish-header.ts'
import { withoutValues } from '../../wire/frames/settle.ts'
import type { FreeSpace } from '../disk/free-space.ts'
import { encodeEntry, encodeNodeCommand, type Machine, refusePublishFrame } from '../machine/index.ts'
import type { FrameInbox } from '../peers/ports.ts'
import type { ClockBounds } from './cluster-clock.ts'
import { PendingCopies } from './pending-copies.ts'
import { ProposalHold } from './proposal-hold.ts'
import { TimerWatch } from './timer-watch.ts'
import { WaitingFrames } from './waiting-frames.ts'

export interface ProposerOptions {
  readonly clock: Clock
  /** The wall clock of the cluster, which may go back. */
  readonly wallNow: () => number
  /** Returns undefined while the clocks of no majority are known. */
  readonly clockBounds?: () => ClockBounds | undefined
  readonly group: number
  readonly driver: Pick<RaftDriver, 'propose' | 'canPropose'>
  /** The free disk space. While it is short, publishes are logged as rejected, without their bodies. */
  readonly space: Pick<FreeSpace, 'isShortFor'>
  readonly machine: Pick<Machine, 'appliedIndex'> & { readonly streams: Pick<Machine['streams'], 'extraCopyBytes'> }
  /** Whether this frame may be written although disk space is short. If the option is absent, no frame is exempt. */
  readonly usesReserve?: (frame: Uint8Array) => boolean
  /** Called when the cluster's clock was set back by `ms` milliseconds, so new messages get earlier timestamps. */
  readonly onClockSetBack?: (ms: number) => void
}

/**
 * If the cluster's clock goes back by at most this many milliseconds, timestamps stand still instead, so that they stay
 * in log order. Such small steps can come with each new leader or clock measurement, since the nodes' clocks differ a
 * little.
 */
const CLOCK_TOLERANCE_MS = 2_000

/** The leader reports the voters' clocks again when they have moved this far from machine time, in milliseconds. */
const CLOCK_DRIFT_MS_MAX = 500

/**
 * The maximum total size of the frames that wait to be proposed. Further frames are dropped, and their routers resend
 * them later. The value is about the default buffer size of several nodes' routers together.
 */
const WAITING_BYTES_MAX = 256 * 1024 * 1024

/**
 * The longest delay before frames that Raft has refused are proposed again, in milliseconds. Normally the next applied
 * entry triggers the retry. But no entry follows a failed leadership transfer, so a timer is needed too.
 */
const RETRY_MS = 100

/**
 * A reference point from which the leader computes machine time: it was `timeMs` when the monotonic clock read
 * `sinceMs`.
 */
interface TimeBase {
  readonly timeMs: number
  readonly sinceMs: number
}

export class Proposer implements FrameInbox {
  readonly #options: ProposerOptions
  #isLeading = false
  readonly #frames = new WaitingFrames()
  #copies = new PendingCopies()
  #scheduled = false
  /** Set once this node leads and has applied the first entry of its term. */
  #timeBase: TimeBase | undefined
  #isTimeHeld = false
  #wallMs = 0
  /** The cluster's clock minus machine time, in this leader's last report. */
  #reportedOffsetMs: number | undefined
  #mayOweReport = false
  #cancelRetry: (() => void) | undefined
  readonly #hold: ProposalHold
  readonly #timers: TimerWatch
  readonly #clockTimers: TimerWatch

  constructor(options: ProposerOptions) {
    this.#options = options
    const { clock, group, wallNow } = options
    const advance = () => this.gather(encodeNodeCommand(group, { type: 'advance' }))
    this.#hold = new ProposalHold(clock, () => this.retry())
    this.#timers = new TimerWatch(clock, () => this.#timeMs(this.#timeBase!), advance)
    this.#clockTimers = new TimerWatch(clock, wallNow, advance)
  }

  /** Called when this node becomes leader. Frames are accepted from now on, but are proposed only after `begin`. */
  lead(): void {
    this.#isLeading = true
  }

  /**
   * Starts proposing frames as entries. Called when the new leader has applied all entries of earlier terms, so that
   * machine time can continue from its last value.
   */
  begin(machine: Pick<Machine, 'timeMs' | 'wallMs'>): void {
    this.#timeBase = { timeMs: machine.timeMs, sinceMs: this.#options.clock.now() }
    this.#wallMs = machine.wallMs
    this.#reportedOffsetMs = undefined
    this.#mayOweReport = true
    this.#schedule()
  }

  /** Called when this node is not, or no longer, the leader. */
  end(): void {
    this.#isLeading = false
    this.#timeBase = undefined
    this.#frames.clear()
    this.#hold.end()
    this.#copies = new PendingCopies()
    this.#cancelRetry?.()
    this.#cancelRetry = undefined
    this.#timers.stop()
    this.#clockTimers.stop()
  }

  /**
   * Accepts a frame from the router of this node or of another node. The frame is dropped while this node does not lead
   * or too many bytes wait; the router sends it again.
   */
  gather(frame: Uint8Array): void {
    if (!this.#isLeading || this.#frames.bytes + frame.length > WAITING_BYTES_MAX) return
    const { clock, machine, space, usesReserve } = this.#options
    const copyBytes = isPublishKind(frame[0]) ? machine.streams.extraCopyBytes(frame) : 0
    const isShort =
      space.isShortFor(frame.length, copyBytes + this.#copies.bytesAbove(machine.appliedIndex)) &&
      usesReserve?.(frame) !== true
    if (!isShort) this.#copies.add(frame, copyBytes)
    this.#frames.add(isShort ? withoutBodies(frame) : frame, clock.now())
    this.#schedule()
  }

  /** Called after an entry is applied, because Raft may have capacity again, and delayed frames may be due. */
  retry(): void {
    if (!this.#frames.isEmpty) this.#schedule()
  }

  /**
   * Arranges for an entry to be proposed when the machine's next timer is due, since timers run only within entries.
   * `dueMs` is the machine time of the earliest timer, and `dueClockMs` the wall-clock time of the earliest scheduled
   * message. Called after every apply, so it must be cheap.
   */
  watchTimers(dueMs: number | undefined, dueClockMs?: number): void {
    if (this.#timeBase === undefined) return
    this.#timers.watch(dueMs)
    this.#clockTimers.watch(dueClockMs)
  }

  /** Takes a stall of the cluster out of machine time, like an outage. So locks, leases and sessions survive it. */
  skipStall(ms: number): void {
    if (this.#timeBase !== undefined) this.#timeBase = { ...this.#timeBase, sinceMs: this.#timeBase.sinceMs + ms }
  }

  /** Stops machine time while another node is still in the stall, since its clients cannot renew anything. */
  holdTime(isHeld: boolean): void {
    this.#timeBase &&= { timeMs: this.#timeMs(this.#timeBase), sinceMs: this.#options.clock.now() }
    this.#isTimeHeld = isHeld
  }

  /** Re-arms the wall-clock timer, and reports the clocks, in case they have jumped. Call about once a second. */
  checkClock(): void {
    this.#clockTimers.rearm()
    this.#mayOweReport = true
    if (this.#timeBase !== undefined) this.#reportClocks()
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.#options.clock.defer(() => {
      this.#scheduled = false
      this.#flush()
    })
  }

  #flush(): void {
    if (this.#timeBase === undefined) return
    // A new leader's report comes first, so that no frame finds a key that has expired during the outage.
    if (this.#mayOweReport && !this.#reportClocks()) return this.#retryLater()
    if (this.#hold.holds(this.#frames.bytes, this.#options.machine.appliedIndex)) return
    this.#frames.drain((frames, bytes) => this.#propose(frames, bytes), this.#options.clock.now())
    if (!this.#frames.isEmpty) this.#retryLater()
  }

  /**
   * Proposes the frames as one timestamped log entry. Returns false if Raft accepts no entry now, because too many
   * bytes are not committed yet or the leadership is uncertain.
   */
  #propose(frames: readonly Uint8Array[], bytes: number): boolean {
    // Check Raft's capacity first, to avoid copying the frames into an entry that Raft would refuse.
    if (!this.#options.driver.canPropose(bytes)) return false
    const clockMs = this.#options.wallNow()
    this.#followClock(clockMs)
    const timeMs = this.#timeMs(this.#timeBase!)
    const wallMs = this.#wallMs
    const entry = encodeEntry({ timeMs, wallMs, clockMs }, frames)
    const proposed = this.#options.driver.propose(entry)
    if (proposed === undefined) return false
    this.#copies.proposed(frames, proposed.index)
    this.#hold.proposed(proposed.index, frames.length)
    return true
  }

  /** Proposes a report of the voters' clocks if one is due. Returns false if Raft accepts no entry now. */
  #reportClocks(): boolean {
    const bounds = this.#options.clockBounds?.()
    const offsetMs = bounds && bounds.latestMs - this.#timeMs(this.#timeBase!)
    const isNewLeader = this.#reportedOffsetMs === undefined
    if (offsetMs !== undefined && (isNewLeader || Math.abs(offsetMs - this.#reportedOffsetMs!) > CLOCK_DRIFT_MS_MAX)) {
      const frame = encodeNodeCommand(this.#options.group, { type: 'clocksRead', ...bounds!, isNewLeader })
      if (!this.#propose([frame], frame.length)) return false
      this.#reportedOffsetMs = offsetMs
    }
    this.#mayOweReport = false
    return true
  }

  #followClock(clockMs: number): void {
    const behindMs = this.#wallMs - clockMs
    if (behindMs > 0) {
      if (behindMs <= CLOCK_TOLERANCE_MS) return
      this.#options.onClockSetBack?.(behindMs)
    }
    this.#wallMs = clockMs
  }

  #retryLater(): void {
    this.#cancelRetry ??= this.#options.clock.setTimer(RETRY_MS, () => {
      this.#cancelRetry = undefined
      this.retry()
    })
  }

  /** The present machine time. Undefined unless this node leads. */
  get timeMs(): number | undefined {
    return this.#timeBase && this.#timeMs(this.#timeBase)
  }

  #timeMs(base: TimeBase): number {
    if (this.#isTimeHeld) return base.timeMs
    return base.timeMs + (this.#options.clock.now() - base.sinceMs)
  }
}

/**
 * Returns the frame to propose in place of `frame` while disk space is short. A publish is replaced by its rejection. A
 * settle frame is stripped of job values, such as results. Other frames are unchanged: they either free space, like
 * detaches and deletes, or create only objects that the machine's limits bound.
 */
function withoutBodies(frame: Uint8Array): Uint8Array {
  if (frame[0] === FrameKind.settle) return withoutValues(frame)
  if (frame[0] === FrameKind.pipeline && onlyAcknowledges(viewOf(frame), 0)) return markedAsDiskFull(frame)
  if (!isPublishKind(frame[0]) || onlyAcknowledges(viewOf(frame), 0)) return frame
  const read = readPublishFrame(frame, viewOf(frame), 0, frame.length)
  return read !== undefined && onlyDeletes(read) ? frame : refusePublishFrame(frame, 'DiskFull')
}

/** The maximum size of the Redis commands in a frame while disk space is short. The scripts of job frameworks fit. */
const COMMAND_BYTES_MAX = 64 * 1024

/**
 * Sets the "disk full" flag in a frame of Redis commands. The state machine then decides which commands to refuse,
 * since a script may also free space.
 */
function markedAsDiskFull(frame: Uint8Array): Uint8Array {
  const section = readPublishFrame(frame, viewOf(frame), 0, frame.length)?.pipeline
  if (section?.[0] !== COMMANDS_MARK || section.length <= FLAGS_AT) return frame
  if (section.length > COMMAND_BYTES_MAX) return refusePublishFrame(frame, 'DiskFull')
  const marked = new Uint8Array(frame)
  marked[section.byteOffset - frame.byteOffset + FLAGS_AT] = ATTEMPT_FLAGS[attemptOf(section)] | DISK_FULL
  return marked
}
