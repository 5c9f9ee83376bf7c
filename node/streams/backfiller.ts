/**
 * Backfills the stream groups whose cursors point into segment files. Only the leader does this: it reads a group's
 * next messages from disk, and proposes them as backfill frames (node/machine/apply/backfill.ts). What to propose
 * follows from the replicated state alone, so a new leader continues where the old leader stopped. Dead letters that
 * wait to be appended to a stream are copied in the same way.
 *
 * One backfill is in flight at a time, and the groups take turns. So backfills leave most of the log's throughput to
 * the clients. While no backfill is due, the leader checks the topics of sealed messages for groups that filter them
 * (topic-scan.ts).
 */

import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import {
  type BackfillPlan,
  byOrder,
  type CopyPlan,
  encodeBackfillFrame,
  encodeNodeCommand,
  envelopeDestination,
  isInSpans,
  type Machine,
  matchesAny,
  type StreamGroupsView,
  type StreamsView,
  spanAround,
} from '../machine/index.ts'
import type { GroupBackfiller } from '../replica/ports.ts'
import { isSkippedWhole, readDecoded } from './decoded-read.ts'
import { prefetchPartitions } from './prefetch.ts'
import type { SegmentRead, SegmentReader } from './segment-reader.ts'
import type { StalledGroups } from './stalled-groups.ts'
import { scanTopics } from './topic-scan.ts'

/** The most bytes that one backfill copies from a segment to a group's queue. A larger message is copied alone. */
const BACKFILL_BYTES_MAX = 512 * 1024
const BACKFILL_MESSAGES_MAX = 4_096
/** The most dead letters that are copied into a stream at once. Each needs a frame of its own. */
const BACKFILL_DEAD_LETTERS_MAX = 512
/** A backfill that has not taken effect after this many milliseconds is proposed again. */
const RETRY_MS = 1_000
/** How many stream groups are checked for a backfill in one event-loop turn. Each check may scan all partitions. */
const GROUPS_PER_TURN = 64

export interface BackfillerOptions {
  readonly clock: Clock
  readonly group: number
  readonly machine: {
    readonly bucket: Machine['bucket']
    readonly streamGroups: Pick<StreamGroupsView, 'ids' | 'planBackfill' | 'planScan' | 'cursorOf'>
    readonly streams: Pick<StreamsView, 'deadLetters' | 'planCopies'>
  }
  /**
   * Builds the frames that append waiting dead letters to a stream. Each dead letter in `plan` gets one frame, in
   * order, until the frames total `bytesMax`.
   */
  readonly copies: { framesOf(group: number, plan: CopyPlan, bytesMax: number): Promise<Uint8Array[]> }
  readonly reader: Pick<SegmentReader, 'read' | 'prefetch'>
  readonly stalled?: StalledGroups
  readonly space: { isShortFor(bytes: number): boolean }
  readonly propose: (frame: Uint8Array) => void
  readonly onFatal: (error: unknown) => void
}

export class Backfiller implements GroupBackfiller {
  readonly #options: BackfillerOptions
  /**
   * The ids of everything that waits for the backfiller, in FIFO order: stream groups that may need a backfill, and
   * streams that have dead letters to append.
   */
  readonly #due = new Set<number>()
  /**
   * The ids of the stream groups that may need a scan for sealed messages that their topic filter excludes
   * (topic-scan.ts), in FIFO order.
   */
  readonly #scansDue = new Set<number>()
  /** The ids of the stream groups that wait for a download from the bucket. */
  readonly #downloading = new Set<number>()
  #isLeading = false
  #isRunning = false
  #checked = 0
  /** Ends the wait for the proposed backfill if it was applied or has become obsolete. */
  #checkBackfill: (() => void) | undefined

  constructor(options: BackfillerOptions) {
    this.#options = options
  }

  start(): void {
    this.#isLeading = true
    this.check()
  }

  stop(): void {
    this.#isLeading = false
    this.#due.clear()
    this.#scansDue.clear()
    this.#options.stalled?.clear()
    this.#checkBackfill?.()
  }

  check(): void {
    const { machine, onFatal, stalled } = this.#options
    if (!this.#isLeading) return
    for (const id of [...machine.streamGroups.ids(), ...machine.streams.deadLetters.streamIds]) this.wake(id)
    // Also wake the stream groups that wait for the bucket. If such a group was deleted, waking it ends its tracking.
    for (const id of stalled?.ids() ?? []) this.wake(id)
    stalled?.check().catch(onFatal)
  }

  wake(id: number): void {
    if (!this.#isLeading) return
    this.#due.add(id)
    this.#checkBackfill?.()
    if (this.#isRunning) return
    this.#isRunning = true
    this.#run().catch((error: unknown) => this.#isLeading && this.#options.onFatal(error))
  }

  async #run(): Promise<void> {
    try {
      while (this.#due.size + this.#scansDue.size > 0) {
        const ids = this.#due.size > 0 ? this.#due : this.#scansDue
        const id = ids.values().next().value!
        ids.delete(id)
        await (ids === this.#due ? this.#serve(id) : this.#scan(id))
        if (++this.#checked % GROUPS_PER_TURN === 0)
          await new Promise<void>((resolve) => this.#options.clock.defer(resolve))
      }
    } finally {
      this.#isRunning = false
    }
  }

  async #serve(id: number): Promise<void> {
    const { machine, space, stalled } = this.#options
    const plan = machine.streamGroups.planBackfill(id)
    if (plan === undefined) this.#scansDue.add(id)
    const isUnread = plan !== undefined && !space.isShortFor(BACKFILL_BYTES_MAX) && !(await this.#backfill(plan))
    if (isUnread && plan.segment.object !== undefined && this.#isLeading) stalled?.add(id)
    else stalled?.delete(id)
    if (machine.streams.deadLetters.of(id) !== undefined) await this.#copyDeadLetters(id)
  }

  /**
   * Awaits a read of a segment. Resolves with undefined if a page is unavailable, or if this node is no longer the
   * leader. The periodic `check` retries the work later.
   */
  async #awaitRead<Result>(reading: Promise<Result>): Promise<Result | undefined> {
    const result = await reading.catch((error) => {
      if (!(error instanceof MeshError)) throw error
      return undefined
    })
    return this.#isLeading ? result : undefined
  }

  /**
   * Returns true if the stream group has to wait for a download from the bucket, and wakes the group when the download
   * ends. Other groups are backfilled meanwhile.
   */
  #waitsFor(id: number, download: Promise<void> | undefined): boolean {
    if (download !== undefined && !this.#downloading.has(id)) {
      this.#downloading.add(id)
      void download.then(() => {
        this.#downloading.delete(id)
        this.wake(id)
      })
    }
    return download !== undefined
  }

  async #scan(id: number): Promise<void> {
    const { group, machine, reader } = this.#options
    const plan = machine.streamGroups.planScan(id)
    if (plan?.segment.object && this.#waitsFor(id, reader.prefetch(plan.segment, plan.offset, BACKFILL_BYTES_MAX)))
      return
    const report = plan && (await this.#awaitRead(scanTopics(reader, plan)))
    if (plan === undefined || report === undefined) return
    await this.#propose([encodeNodeCommand(group, report)], () => {
      const next = machine.streamGroups.planScan(id)
      return next?.revision !== plan.revision || next.partition !== plan.partition || next.offset !== plan.offset
    })
  }

  /** Reads the planned messages and proposes them for the group. Resolves with false if they cannot be read yet. */
  async #backfill(plan: BackfillPlan): Promise<boolean> {
    const { group, machine, reader } = this.#options
    const { segment, offset, skipped } = plan
    const offsetsOf = () => machine.bucket.offsetsOfGroup(plan.queue)
    if (this.#waitsFor(plan.queue, prefetchPartitions(this.#options, plan, BACKFILL_BYTES_MAX, offsetsOf))) return false
    const limits = { bytesMax: BACKFILL_BYTES_MAX, countMax: BACKFILL_MESSAGES_MAX }
    const read = await this.#awaitRead(
      readDecoded(reader, { segment, offset, ...limits, keepsBatch: (range) => isSkippedWhole(range, skipped) }),
    )
    if (read === undefined) return false
    const { frames, next } = framesOf(group, plan, read)
    await this.#propose(frames, () => {
      const cursor = machine.streamGroups.cursorOf(plan.queue, plan.partition)
      return cursor?.revision !== plan.revision || cursor.offset >= next
    })
    return true
  }

  async #copyDeadLetters(id: number): Promise<void> {
    const { copies, group, machine, space } = this.#options
    if (space.isShortFor(BACKFILL_BYTES_MAX)) return
    const plan = machine.streams.planCopies(id, BACKFILL_DEAD_LETTERS_MAX)!
    const frames = await copies.framesOf(group, plan, BACKFILL_BYTES_MAX)
    const last = plan.letters[frames.length - 1]
    if (last === undefined || !this.#isLeading) return
    await this.#propose(frames, () => {
      const first = machine.streams.deadLetters.of(id)?.messages.first
      return first === undefined || byOrder(first, last) > 0
    })
  }

  /** Resolves when `isOver` reports that the frames have taken effect or are obsolete, or after `RETRY_MS`. */
  async #propose(frames: readonly Uint8Array[], isOver: () => boolean): Promise<void> {
    const { clock, propose, space } = this.#options
    // Check the free space again with the frames' real size: the disks may have filled up during the read, and one
    // message may be far larger than BACKFILL_BYTES_MAX.
    if (space.isShortFor(frames.reduce((sum, { length }) => sum + length, 0))) return
    for (const frame of frames) propose(frame)
    await new Promise<void>((resolve) => {
      const end = () => {
        cancel()
        this.#checkBackfill = undefined
        resolve()
      }
      const cancel = clock.setTimer(RETRY_MS, end)
      this.#checkBackfill = () => {
        if (!this.#isLeading || isOver()) end()
      }
    })
  }
}

/** In the result, `next` is the offset that the stream group's cursor will have after the last frame. */
function framesOf(group: number, plan: BackfillPlan, read: SegmentRead): { frames: Uint8Array[]; next: number } {
  const { queue, revision, partition, match, end, skipped } = plan
  const frames: Uint8Array[] = []
  let { from, offset: next, room } = plan
  const add = (backfilled?: Parameters<typeof encodeBackfillFrame>[2]) => {
    frames.push(encodeBackfillFrame(group, { queue, revision, partition, from, next, missed }, backfilled))
    ;[from, missed] = [next, 0]
  }
  if ('lostUntil' in read) next = Math.min(end, read.lostUntil)
  let missed = next - from
  for (const { offset, count, envelope, session, sequence, publishedMs, ...range } of 'ranges' in read
    ? read.ranges
    : []) {
    while (room > 0 && next < Math.min(end, offset + count)) {
      const before = next - offset
      const alike = Math.min(offset + count, end, spanAround(skipped, next)[1]) - next
      const isWanted = !range.isMarker && !isInSpans(skipped, next) && matchesAny(match, envelope.topic)
      const messages = isWanted ? range.messages!.slice(before, before + Math.min(room, alike)) : undefined
      next += messages?.length ?? alike
      if (messages === undefined) continue
      room -= messages.length
      const attributes = { key: envelope.key, priority: envelope.priority }
      add({
        session,
        sequence: sequence + before,
        publishedMs,
        destination: envelopeDestination(envelope),
        attributes,
        messages,
      })
    }
  }
  if (next > from) add()
  return { frames, next }
}
