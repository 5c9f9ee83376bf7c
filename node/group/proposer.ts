/**
 * The leader's way into the log. The proposer gathers the frames of one turn of the event loop, its own clients' and
 * those of other nodes, makes entries of them, stamps the entries with time and proposes them (idea 1 of
 * docs/ARCHITECTURE.md).
 *
 * The leader also keeps the machine's time. It starts at the time that the machine had reached when the leader's own
 * no-op was applied, and goes on with the monotonic clock. So neither an outage nor a jump of the wall clock expires a
 * session.
 *
 * When leadership ends, the proposer drops its frames. The routers that hold them send them again (router.ts).
 */
import type { Clock, RaftDriver } from '../../raft/index.ts'
import { FrameKind, viewOf } from '../../wire/frame.ts'
import { onlyAcknowledges } from '../../wire/frames/publish.ts'
import type { FreeSpace } from '../disk/free-space.ts'
import { encodeEntry, encodeNodeCommand, type Machine, refusePublishFrame, rulesOf } from '../machine/index.ts'
import type { FrameInbox } from '../peers/ports.ts'
import { TimerWatch } from './timer-watch.ts'
import { WaitingFrames } from './waiting-frames.ts'

export interface ProposerOptions {
  readonly clock: Clock
  /** The wall clock of the cluster, which may go back. */
  readonly wallNow: () => number
  readonly group: number
  readonly driver: Pick<RaftDriver, 'propose' | 'takes'>
  /** While space is short, publishes go into the log as refused ones, without their bodies. */
  readonly space: Pick<FreeSpace, 'isShortFor'>
  /** Called when timestamps go back by this many milliseconds. */
  readonly onClockSetBack?: (ms: number) => void
}

/**
 * The clocks of nodes differ a little, so the cluster's clock may go back a little with each new leader or measurement.
 * Timestamps stand still for up to this many milliseconds then, and so keep the order of the log.
 */
const CLOCK_TOLERANCE_MS = 2_000

/** Most bytes of frames that wait for the log. The routers of several nodes hold as much by default. */
const WAITING_BYTES_MAX = 256 * 1024 * 1024

/**
 * Frames that the log refused are proposed again after this pause at the latest, milliseconds. A hand-over of
 * leadership that fails applies no entry that would tell.
 */
const RETRY_PAUSE_MS = 100

/** The machine's time was `timeMs` when the monotonic clock stood at `sinceMs`. */
interface TimeBase {
  readonly timeMs: number
  readonly sinceMs: number
}

export class Proposer implements FrameInbox {
  readonly #options: ProposerOptions
  #isLeading = false
  readonly #frames = new WaitingFrames()
  #scheduled = false
  /** Set while this node leads and has applied its no-op. */
  #timeBase: TimeBase | undefined
  #machine: Pick<Machine, 'version'> | undefined
  #wallMs = 0
  #cancelRetry: (() => void) | undefined
  readonly #timers: TimerWatch
  readonly #clockTimers: TimerWatch

  constructor(options: ProposerOptions) {
    this.#options = options
    const { clock, group, wallNow } = options
    const advance = () => this.gather(encodeNodeCommand(group, { type: 'advance' }))
    this.#timers = new TimerWatch(clock, () => this.#timeMs(this.#timeBase!), advance)
    this.#clockTimers = new TimerWatch(clock, wallNow, advance)
  }

  /** This node leads. Frames are taken from now on, and wait for `begin`. */
  lead(): void {
    this.#isLeading = true
  }

  /** The machine has caught up. Frames become entries from now on. */
  begin(machine: Pick<Machine, 'timeMs' | 'wallMs' | 'version'>): void {
    this.#machine = machine
    this.#timeBase = { timeMs: machine.timeMs, sinceMs: this.#options.clock.now() }
    this.#wallMs = machine.wallMs
    this.#schedule()
  }

  /** This node does not lead, or no longer. */
  end(): void {
    this.#isLeading = false
    this.#timeBase = undefined
    this.#frames.clear()
    this.#cancelRetry?.()
    this.#cancelRetry = undefined
    this.#machine = undefined
    this.#timers.stop()
    this.#clockTimers.stop()
  }

  /**
   * Takes a frame of this node's router or of another node's. The frame is dropped while this node does not lead or too
   * many bytes wait; the router sends it again.
   */
  gather(frame: Uint8Array): void {
    if (!this.#isLeading || this.#frames.bytes + frame.length > WAITING_BYTES_MAX) return
    const admitted = this.#options.space.isShortFor(frame.length) ? withoutBodies(frame) : frame
    this.#frames.add(admitted, this.#options.clock.now())
    this.#schedule()
  }

  /** Entries were committed, so the log may have room again. */
  retry(): void {
    if (!this.#frames.isEmpty) this.#schedule()
  }

  /**
   * Lets the machine's timers run: `dueMs` is the machine time of the earliest one, and `dueClockMs` the wall-clock time
   * of the earliest scheduled message. Called after every apply, so it is cheap.
   */
  watchTimers(dueMs: number | undefined, dueClockMs?: number): void {
    if (this.#machine === undefined) return
    this.#timers.watch(dueMs)
    this.#clockTimers.watch(dueClockMs)
  }

  /** The wall clock may have jumped. To be called every second or so. */
  lookAtClock(): void {
    this.#clockTimers.look()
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
    this.#frames.drain((frames, bytes) => this.#propose(frames, bytes), this.#options.clock.now())
    if (!this.#frames.isEmpty) this.#retryLater()
  }

  /** Returns false if the log takes nothing now: too many bytes are not committed yet, or the leadership is in doubt. */
  #propose(frames: readonly Uint8Array[], bytes: number): boolean {
    // Frames are not copied into an entry that the log would refuse.
    if (!this.#options.driver.takes(bytes)) return false
    const clockMs = this.#options.wallNow()
    this.#followClock(clockMs)
    const timeMs = this.#timeMs(this.#timeBase!)
    const wallMs = this.#wallMs
    // The first release would not find the frames of an entry that has this stamp, too.
    const isClockKnown = rulesOf(this.#machine!.version).hasClock
    const entry = encodeEntry({ timeMs, wallMs, clockMs: isClockKnown ? clockMs : wallMs }, frames)
    return this.#options.driver.propose(entry) !== undefined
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
    this.#cancelRetry ??= this.#options.clock.setTimer(RETRY_PAUSE_MS, () => {
      this.#cancelRetry = undefined
      this.retry()
    })
  }

  #timeMs(base: TimeBase): number {
    return base.timeMs + (this.#options.clock.now() - base.sinceMs)
  }
}

/**
 * Refuses only what takes space. Settles, detaches and deletes make room. Other control commands are small, and the
 * machine's limits bound what they create.
 */
function withoutBodies(frame: Uint8Array): Uint8Array {
  if (frame[0] !== FrameKind.publish || onlyAcknowledges(viewOf(frame), 0)) return frame
  return refusePublishFrame(frame, 'DiskFull')
}
