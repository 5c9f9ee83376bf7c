/**
 * Cleans the partitions of compacted streams (ADR 50). Only the leader does this. What is due follows
 * from the replicated state, so a new leader repeats the pass that the old leader did not finish.
 */
import type { Clock } from '../../../raft/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { pause } from '../../base/clock.ts'
import { nextTurn, TimeSlice } from '../../base/time-slice.ts'
import type { Logger } from '../../logging/logger.ts'
import {
  type CleanerStep,
  type CleaningView,
  encodeNodeCommand,
  type StreamSegment,
  type StreamsView,
} from '../../machine/index.ts'
import type { SealSource } from '../seal-pages.ts'
import { gapIndexSteps } from './gap-scan.ts'
import { migrationSteps } from './migration.ts'
import { Pass } from './pass.ts'
import type { SegmentSource } from './rewrite-pages.ts'
import { cleanerSettingsOf, dueWork } from './schedule.ts'

/** How many times the cleaner proposes a command before it gives up, and how long each attempt waits. */
const ATTEMPTS_MAX = 4
const ATTEMPT_MS = 2_500
const POLL_MS_MAX = 100
/** The bounds of the exponential backoff after the cleaning of a partition has failed. */
const BACKOFF_MS_MIN = 1_000
const BACKOFF_MS_MAX = 300_000
/** After a round over all partitions, the cleaner rests as long as the round took, but at most this long. */
const REST_MS_MAX = 15_000
/**
 * The most cleaning passes that run at once. A pass over a small partition mostly waits for its log commands. Only one
 * of the passes may be over a large partition.
 */
const PASSES_MAX = 8
const SMALL_BYTES_MAX = 1024 * 1024
const SMALL_DIRTY_OFFSETS_MAX = 20_000
/**
 * The cleaner may write a segment up to this size even into the reserved disk space, so that cleaning can free space on
 * full disks.
 */
const RESERVE_BYTES_MAX = 16 * 1024 * 1024

export interface CleanerOptions extends SegmentSource, Pick<SealSource, 'entries'> {
  readonly clock: Clock
  readonly random: () => number
  readonly logger: Pick<Logger, 'warn'>
  readonly group: number
  readonly machine: { readonly streams: Pick<StreamsView, 'cleanable' | 'everCleaned'> }
  /** Returns the current machine time. The state's own time does not advance while the cluster is idle. */
  readonly timeMs: () => number
  /** Resolves when this node has written the segment. */
  readonly reach: (segment: StreamSegment) => Promise<void>
  readonly space: { isShortFor(bytes: number): boolean; fitsInSegments(bytes: number): Promise<boolean> }
  readonly propose: (frame: Uint8Array) => void
  readonly onFatal: (error: unknown) => void
}

interface Failure {
  readonly backoffMs: number
  readonly untilMs: number
}

export class Cleaner {
  readonly #options: CleanerOptions
  /** The partitions whose last pass has failed, by the id of their stream and their number. */
  #failures = new Map<string, Failure>()
  #leading: AbortController | undefined
  #isRunning = false
  #restUntilMs = 0
  #passes = 0

  constructor(options: CleanerOptions) {
    this.#options = options
  }

  get counts(): { readonly passes: number; readonly uncleanable: number } {
    return { passes: this.#passes, uncleanable: this.#failures.size }
  }

  start(): void {
    this.#leading = new AbortController()
  }

  stop(): void {
    this.#leading?.abort()
    this.#leading = undefined
    this.#failures.clear()
  }

  check(): void {
    const { clock, onFatal } = this.#options
    const [signal, startMs] = [this.#leading?.signal, clock.now()]
    if (signal === undefined || this.#isRunning || startMs < this.#restUntilMs) return
    this.#isRunning = true
    void this.#round(signal)
      .catch((error: unknown) => signal.aborted || onFatal(error))
      .finally(() => {
        this.#isRunning = false
        this.#restUntilMs = clock.now() + Math.min(REST_MS_MAX, clock.now() - startMs)
      })
  }

  async #round(signal: AbortSignal): Promise<void> {
    const { clock, machine, timeMs, onFatal } = this.#options
    const failures = new Map<string, Failure>()
    const running = new Set<Promise<unknown>>()
    const slice = new TimeSlice(clock)
    let [config, settings] = ['', cleanerSettingsOf('')]
    for (const view of machine.streams.cleanable()) {
      if (view.stream.config !== config)
        [config, settings] = [view.stream.config, cleanerSettingsOf(view.stream.config)]
      const isScheduled = view.cleaning.isActive && view.partition.unmigrated === undefined
      const due = isScheduled ? dueWork(view, settings, timeMs()) : undefined
      if (due === undefined || (due.pass ?? due.closeAt) !== undefined) {
        const key = `${view.stream.id} ${view.number}`
        const attempt = this.#attempt(view, this.#stepsOf(view, due, signal), this.#failures.get(key), signal)
          .then(
            (failure) => failure && failures.set(key, failure),
            (error: unknown) => signal.aborted || onFatal(error),
          )
          .finally(() => running.delete(attempt))
        running.add(attempt)
        if (!isSmall(view)) await attempt
        else if (running.size === PASSES_MAX) await Promise.race(running)
      }
      if (slice.isOver) {
        await nextTurn(clock)
        slice.begin()
      }
      if (signal.aborted) break
    }
    await Promise.all(running)
    if (!signal.aborted) this.#failures = failures
  }

  /**
   * Yields the commands that clean a partition. Normally they compact it. If compaction has been turned off, they build
   * the index of its offset gaps. If the partition has an older format, they migrate it.
   */
  async *#stepsOf(
    view: CleaningView,
    due: ReturnType<typeof dueWork> | undefined,
    signal: AbortSignal,
  ): AsyncGenerator<CleanerStep> {
    const { clock, entries, reader } = this.#options
    if (!view.cleaning.isActive) return yield* gapIndexSteps({ clock, reader }, view)
    if (due === undefined) return yield* migrationSteps(view, entries)
    if (due.closeAt !== undefined) yield { type: 'closeSegment', end: due.closeAt }
    if (due.pass === undefined) return
    const read: typeof reader.read = (...wanted) => {
      signal.throwIfAborted()
      return reader.read(...wanted)
    }
    yield* new Pass({ clock, reader: { read } }, view, due.pass).steps()
    this.#passes++
  }

  /** Runs the cleaning steps, unless the partition is in a backoff. Resolves with its current failure, if any. */
  async #attempt(
    view: CleaningView,
    steps: AsyncIterable<CleanerStep>,
    last: Failure | undefined,
    signal: AbortSignal,
  ): Promise<Failure | undefined> {
    const { clock, logger } = this.#options
    if (last !== undefined && clock.now() < last.untilMs) return last
    try {
      await this.#run(view, steps, signal)
      return undefined
    } catch (error) {
      if (!(error instanceof MeshError) || signal.aborted) throw error
      if (this.#revisionOf(view) === undefined) return undefined
      logger.warn('a partition of a compacted topic cannot be cleaned', {
        stream: view.stream.name,
        partition: view.number,
        reason: error.message,
      })
      const backoffMs = last === undefined ? BACKOFF_MS_MIN : Math.min(BACKOFF_MS_MAX, 2 * last.backoffMs)
      return { backoffMs, untilMs: clock.now() + backoffMs }
    }
  }

  /** Proposes the steps one by one, and stops at the first one that does not take effect. */
  async #run(view: CleaningView, steps: AsyncIterable<CleanerStep>, signal: AbortSignal): Promise<void> {
    const { group, random, reach } = this.#options
    const target = { stream: view.stream.name, streamId: view.stream.id, partition: view.number }
    let { revision } = view.cleaning
    for await (const step of steps) {
      if (!(await this.#hasSpace(bytesWrittenBy(step))))
        throw new MeshError('DiskFull', 'the disks have no room for a new segment')
      if (signal.aborted) return
      // The command sets the partition's revision to a random number. That number later shows whether this command was
      // applied, rather than a delayed earlier command.
      const nextRevision = Math.floor(random() * 2 ** 48)
      await this.#apply(
        view,
        revision,
        encodeNodeCommand(group, { ...step, ...target, revision, nextRevision }),
        signal,
      )
      if (signal.aborted || this.#revisionOf(view) !== nextRevision) return
      revision = nextRevision
      const written = 'first' in step ? view.partition.segmentAt(step.first) : undefined
      if (written !== undefined) await reach(written)
    }
  }

  /**
   * Proposes a cleaner command, and retries until the partition's revision changes. Retries are needed because the
   * state machine skips the command if its log entry has exceeded the work budget.
   */
  async #apply(view: CleaningView, revision: number, frame: Uint8Array, signal: AbortSignal): Promise<void> {
    const { clock, propose } = this.#options
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      propose(frame)
      const deadlineMs = clock.now() + ATTEMPT_MS
      for (let ms = 1; clock.now() < deadlineMs; ms *= 2) {
        await pause(clock, Math.min(ms, POLL_MS_MAX), signal)
        if (signal.aborted || this.#revisionOf(view) !== revision) return
      }
    }
    throw new MeshError('Overloaded', 'a command of the cleaner has not taken effect')
  }

  async #hasSpace(bytes: number): Promise<boolean> {
    const { space } = this.#options
    return (
      bytes === 0 || !space.isShortFor(bytes) || (bytes <= RESERVE_BYTES_MAX && (await space.fitsInSegments(bytes)))
    )
  }

  /**
   * Returns the version number of the partition's cleaning state, which changes with each applied cleaner command.
   * Undefined if the stream was deleted.
   */
  #revisionOf({ stream, number }: CleaningView): number | undefined {
    const current = this.#options.machine.streams.everCleaned(stream.name, number)
    return current?.stream === stream ? current.cleaning.revision : undefined
  }
}

function isSmall({ partition, cleaning }: CleaningView): boolean {
  return partition.bytes <= SMALL_BYTES_MAX && partition.stable - cleaning.cleanedTo <= SMALL_DIRTY_OFFSETS_MAX
}

function bytesWrittenBy(step: CleanerStep): number {
  if (step.type === 'migrateRows') return step.rows.reduce((sum, [bytes]) => sum + bytes, 0)
  return step.type === 'rewriteSegments' ? step.recordBytes : 0
}
