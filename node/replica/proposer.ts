/**
 * Appends to the leader's log. The proposer batches the frames of one event-loop turn, from its own clients and from
 * other nodes, into entries, timestamps the entries and proposes them (idea 1 of docs/internals/ARCHITECTURE.md). While
 * many clients are active, it batches the frames of several turns (proposal-hold.ts).
 *
 * The leader also drives machine time. It starts from the machine's time when the leader's no-op was applied, and
 * advances with the monotonic clock. So neither an outage nor a jump of the wall clock expires a session.
 *
 * When leadership ends, the proposer drops its frames. The routers that hold them send them again (router.ts).
 */

import type { Clock, RaftDriver } from '../../raft/index.ts'
import { FrameKind, viewOf } from '../../wire/frame.ts'
import { COMMANDS_MARK, DISK_FULL_AT } from '../../wire/frames/pipeline.ts'
import { onlyAcknowledges, onlyDeletes, readPublishFrame } from '../../wire/frames/publish.ts'
import { isPublishKind } from '../../wire/frames/publish-header.ts'
import { withoutValues } from '../../wire/frames/settle.ts'
import type { FreeSpace } from '../disk/free-space.ts'
import { encodeEntry, encodeNodeCommand, type Machine, refusePublishFrame, rulesOf } from '../machine/index.ts'
import type { FrameInbox } from '../peers/ports.ts'
import { PendingCopies } from './pending-copies.ts'
import { ProposalHold } from './proposal-hold.ts'
import { TimerWatch } from './timer-watch.ts'
import { WaitingFrames } from './waiting-frames.ts'

export interface ProposerOptions {
  readonly clock: Clock
  /** The wall clock of the cluster, which may go back. */
  readonly wallNow: () => number
  readonly group: number
  readonly driver: Pick<RaftDriver, 'propose' | 'canPropose'>
  /** The free disk space. While it is short, publishes are logged as rejected, without their bodies. */
  readonly space: Pick<FreeSpace, 'isShortFor'>
  readonly machine: Pick<Machine, 'appliedIndex'> & { readonly streams: Pick<Machine['streams'], 'extraCopyBytes'> }
  /** Whether this frame may be written although disk space is short. Default: none may. */
  readonly usesReserve?: (frame: Uint8Array) => boolean
  /** Called when the cluster's clock was set back by `ms` milliseconds, so new messages get earlier timestamps. */
  readonly onClockSetBack?: (ms: number) => void
}

/**
 * The clocks of nodes differ a little, so the cluster's clock may go back a little with each new leader or measurement.
 * If it goes back by up to this many milliseconds, timestamps are held constant, so that they keep the order of the
 * log.
 */
const CLOCK_TOLERANCE_MS = 2_000

/**
 * The maximum total size of the frames that wait to be proposed; further frames are dropped, and resent later. By
 * default, the routers of several nodes together hold about as much.
 */
const WAITING_BYTES_MAX = 256 * 1024 * 1024

/**
 * Frames that the log rejected are proposed again after this delay at the latest, milliseconds. The timer is needed
 * because a failed leadership transfer applies no entry that would trigger a retry.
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
  /**
   * The base from which the leader computes machine time. Set while this node leads and has applied its no-op entry.
   */
  #timeBase: TimeBase | undefined
  #machine: Pick<Machine, 'version'> | undefined
  #wallMs = 0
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
  begin(machine: Pick<Machine, 'timeMs' | 'wallMs' | 'version'>): void {
    this.#machine = machine
    this.#timeBase = { timeMs: machine.timeMs, sinceMs: this.#options.clock.now() }
    this.#wallMs = machine.wallMs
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
    this.#machine = undefined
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

  /**
   * Schedules another attempt to propose the waiting frames. Called after an entry is applied, which may free capacity
   * in the log or end a hold.
   */
  retry(): void {
    if (!this.#frames.isEmpty) this.#schedule()
  }

  /**
   * Arranges for an entry to be proposed when the machine's next timer is due, since timers run only within entries.
   * `dueMs` is the machine time of the earliest timer, and `dueClockMs` the wall-clock time of the earliest scheduled
   * message. Called after every apply, so it must be cheap.
   */
  watchTimers(dueMs: number | undefined, dueClockMs?: number): void {
    if (this.#machine === undefined) return
    this.#timers.watch(dueMs)
    this.#clockTimers.watch(dueClockMs)
  }

  /** Re-arms the wall-clock timer in case the clock has jumped. Call about once a second. */
  checkClock(): void {
    this.#clockTimers.rearm()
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
    if (this.#timeBase === undefined || this.#hold.holds(this.#frames.bytes, this.#options.machine.appliedIndex)) return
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
    // Write a separate `clockMs` only if the machine version supports it, since release 0.1.0 cannot parse it.
    const isClockKnown = rulesOf(this.#machine!.version).hasClock
    const entry = encodeEntry({ timeMs, wallMs, clockMs: isClockKnown ? clockMs : wallMs }, frames)
    const proposed = this.#options.driver.propose(entry)
    if (proposed === undefined) return false
    this.#copies.proposed(frames, proposed.index)
    this.#hold.proposed(proposed.index, frames.length)
    return true
  }

  #followClock(clockMs: number): void {
    const behindMs = this.#wallMs - clockMs
    if (behindMs > 0) {
      if (behindMs <= CLOCK_TOLERANCE_MS || !rulesOf(this.#machine!.version).followsClockBack) return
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
    return base.timeMs + (this.#options.clock.now() - base.sinceMs)
  }
}

/**
 * Returns the frame to propose in place of `frame` while disk space is short. A publish is replaced by its rejection,
 * and a settle frame loses the job values that it reports. Other frames pass: detaches and deletes free space, and the
 * machine's limits bound what the other control commands create.
 */
function withoutBodies(frame: Uint8Array): Uint8Array {
  if (frame[0] === FrameKind.settle) return withoutValues(frame)
  if (frame[0] === FrameKind.pipeline && onlyAcknowledges(viewOf(frame), 0)) return markedAsDiskFull(frame)
  if (!isPublishKind(frame[0]) || onlyAcknowledges(viewOf(frame), 0)) return frame
  const read = readPublishFrame(frame, viewOf(frame), 0, frame.length)
  return read !== undefined && onlyDeletes(read) ? frame : refusePublishFrame(frame, 'DiskFull')
}

/** The size limit of a frame's Redis commands while disk space is short. It suffices for job frameworks' scripts. */
const COMMAND_BYTES_MAX = 64 * 1024

/** Flags Redis commands as sent on a full disk. The machine decides which to refuse, as a script may free space. */
function markedAsDiskFull(frame: Uint8Array): Uint8Array {
  const section = readPublishFrame(frame, viewOf(frame), 0, frame.length)?.pipeline
  if (section?.[0] !== COMMANDS_MARK || section.length <= DISK_FULL_AT) return frame
  if (section.length > COMMAND_BYTES_MAX) return refusePublishFrame(frame, 'DiskFull')
  const marked = new Uint8Array(frame)
  marked[section.byteOffset - frame.byteOffset + DISK_FULL_AT] = 1
  return marked
}
