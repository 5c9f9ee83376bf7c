/**
 * Copies the older messages of streams from the Raft log into segment files. A partition's newest messages, its *tail*,
 * are only in the log. A *seal* is the state machine's instruction to move the oldest of them into a segment file,
 * which is written in checksummed pages (page.ts).
 *
 * Publisher confirms never wait for the sealer. A checkpoint that refers to a seal's pages becomes durable only after
 * the seal is written. Until then the log keeps the messages, and a replay seals them again.
 *
 * The sealer works in short passes, oldest seals first. The files that readers wait for join the next pass, so a read
 * does not wait for the whole backlog of a slow disk. The seals of one file are always written in order.
 *
 * The sealer waits only briefly for other nodes, and stops waiting when an installed checkpoint replaces the state.
 * Pages that it cannot produce are left to the repair in page-store.ts. It waits indefinitely for disk space, while the
 * node keeps applying entries that may free some.
 */
import { releaseBuffer } from '../../wire/collections/buffer-pool.ts'
import { MeshError } from '../../wire/errors.ts'
import { pause } from '../base/clock.ts'
import { nextTurn } from '../base/time-slice.ts'
import type { Seal, StreamSegment } from '../machine/index.ts'
import type { PageRange } from './page.ts'
import type { PageStore } from './page-store.ts'
import { PeerEntries, type PeerEntriesOptions } from './peer-entries.ts'
import { type SealSource, sealPages } from './seal-pages.ts'

/** The node stops applying entries while the unwritten seals exceed one of these limits. */
const WAITING_BYTES_MAX = 256 * 1024 * 1024
const WAITING_RANGES_MAX = 500_000
/**
 * While the disk is full, the node stops applying entries only when the unwritten seals exceed this many ranges. The
 * limit is higher than usual, so that the node can still apply an entry that deletes a stream.
 */
const STALLED_RANGES_MAX = 4 * WAITING_RANGES_MAX
/**
 * The sealer takes seals for about this many segment files in one pass, which keeps readers' waits short: each new file
 * costs two syncs. It may take more, since the seals of one log entry stay together.
 */
const PASS_FILES = 8
/** The interval at which a write is retried while the disk is full, milliseconds. */
const SPACE_RETRY_MS = 1_000

export interface SealerOptions extends Omit<SealSource, 'clock' | 'peers'>, Omit<PeerEntriesOptions, 'signal'> {
  readonly pages: Pick<PageStore, 'put' | 'has' | 'markWritten' | 'writtenOf'>
  /**
   * Called when seals were finished or the disk turned out to be full, so that a paused node may apply entries again.
   */
  readonly onProgress: () => void
  readonly onStallEnded: () => void
  readonly onFatal: (error: unknown) => void
}

/** Seals are numbered from 0 in order of arrival, so that a checkpoint can wait for all earlier seals. */
type NumberedSeal = Seal & { readonly number: number }

export class Sealer {
  readonly #options: SealerOptions
  #waiting: NumberedSeal[] = []
  #writing: readonly Seal[] = []
  /** Settles when the seals that are being written now are finished. Undefined while the sealer is idle. */
  #pass: Promise<void> | undefined
  /** Aborts the writing of the current seals when the node stops or installs a checkpoint. */
  #interrupt = new AbortController()
  /**
   * Callbacks that wake the reads waiting for unwritten pages. They run when a pass of the sealer ends or the disk is
   * full.
   */
  readonly #readers: (() => void)[] = []
  /** The segment files that reads are waiting for. Their seals skip the queue, and are written in the next pass. */
  readonly #wanted = new Set<string>()
  #isStalled = false
  #bytes = 0
  #ranges = 0
  #added = 0
  /** The number of the oldest seal that may still be unwritten. All seals with lower numbers are written. */
  #done = 0
  #isStopped = false

  constructor(options: SealerOptions) {
    this.#options = options
  }

  /** The size of the seals that are not written yet. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether the sealer is waiting for disk space. */
  get isStalled(): boolean {
    return this.#isStalled
  }

  get isBehind(): boolean {
    if (this.#isStalled) return this.#ranges > STALLED_RANGES_MAX
    return this.#bytes > WAITING_BYTES_MAX || this.#ranges > WAITING_RANGES_MAX
  }

  add(seal: Seal): void {
    this.#options.pages.markWritten(seal.segment.name, 0)
    this.#waiting.push({ ...seal, number: this.#added++ })
    this.#count(seal, 1)
    this.#start()
  }

  /** Returns a function that tells whether all seals that were added before this call are written. */
  barrier(): () => boolean {
    const added = this.#added
    return () => this.#done >= added
  }

  /** Whether one of the file's pages below `end` is still to be written. */
  isPending(name: string, end: number): boolean {
    return this.#pass !== undefined && this.#options.pages.writtenOf(name) < end && this.#hasSealOf(name)
  }

  /** Resolves when all pages of the segment are written or queued for repair. Rejects while the disk is full. */
  async reach({ name, pages }: StreamSegment): Promise<void> {
    while (this.isPending(name, pages)) {
      if (this.#isStalled) throw new MeshError('Overloaded', `this node has no disk space to write the segment ${name}`)
      this.#wanted.add(name)
      await new Promise<void>((resolve) => this.#readers.push(resolve))
    }
  }

  /**
   * Drops all seals. Call it when an installed checkpoint has replaced the state: the install has fetched all pages
   * that the new state needs.
   */
  clear(): void {
    this.#finish(this.#waiting.splice(0))
    this.#writing = []
    this.#interrupt.abort()
  }

  stop(): void {
    this.#isStopped = true
    this.#writing = []
    this.#interrupt.abort()
  }

  #hasSealOf(name: string): boolean {
    const isOfFile = ({ segment }: Seal) => segment.name === name
    return this.#writing.some(isOfFile) || this.#waiting.some(isOfFile)
  }

  #start(): void {
    if (this.#pass !== undefined || this.#waiting.length === 0 || this.#isStopped) return
    this.#pass = this.#run()
      .catch((error: unknown) => {
        if (!this.#isStopped) this.#options.onFatal(error)
        this.stop()
      })
      .finally(() => {
        this.#pass = undefined
        this.#start()
        this.#wakeReaders()
      })
  }

  async #run(): Promise<void> {
    const { clock, pages } = this.#options
    // Wait one event-loop turn, so that the other seals of the same log entry are written together with this one.
    await nextTurn(clock)
    if (this.#isStopped) return
    const seals = this.#dequeuePass()
    // Skip files that no longer exist: on a full disk, the file of a deleted segment is removed at once.
    const needed = seals.filter(({ segment }) => pages.has(segment.name))
    const segments = new Map(needed.map(({ segment }) => [segment.name, segment]))
    this.#writing = seals
    this.#interrupt = new AbortController()
    const { signal } = this.#interrupt
    const peers = new PeerEntries({ ...this.#options, signal })
    const onWrongSize: SealSource['onWrongSize'] = (seal, range) => {
      if (!signal.aborted) this.#options.onWrongSize?.(seal, range)
    }
    for await (const range of sealPages(needed, { ...this.#options, peers, onWrongSize })) {
      if (signal.aborted) break
      await this.#put(segments.get(range.name)!, range, signal)
      if (range.bytes !== undefined) releaseBuffer(range.bytes)
    }
    if (this.#isStopped) return
    for (const { name, pages: count } of segments.values()) {
      if (!signal.aborted && pages.has(name)) pages.markWritten(name, count)
    }
    this.#writing = []
    this.#finish(seals)
  }

  /** The seals that one entry caused stay in the same pass, because they often read the same log entries. */
  #dequeuePass(): Seal[] {
    const files = new Set<string>()
    let [count, index] = [0, 0]
    for (const { segment } of this.#waiting) {
      if (files.size >= PASS_FILES && segment.index !== index) break
      files.add(segment.name)
      index = segment.index
      count++
    }
    const oldest = this.#waiting.splice(0, count)
    if (this.#wanted.size === 0) return oldest
    const isWanted = ({ segment }: Seal) => this.#wanted.has(segment.name)
    const wanted = this.#waiting.filter(isWanted)
    this.#waiting = this.#waiting.filter((seal) => !isWanted(seal))
    return [...oldest, ...wanted]
  }

  async #put(segment: StreamSegment, range: PageRange, signal: AbortSignal): Promise<void> {
    const { clock, onProgress, onStallEnded, pages } = this.#options
    while (!signal.aborted && !(await pages.put(segment, range, this.#bytes))) {
      this.#isStalled = true
      this.#wakeReaders()
      onProgress()
      await pause(clock, SPACE_RETRY_MS, signal)
    }
    if (!this.#isStalled) return
    this.#isStalled = false
    onStallEnded()
  }

  #wakeReaders(): void {
    this.#wanted.clear()
    for (const wake of this.#readers.splice(0)) wake()
  }

  #finish(seals: readonly Seal[]): void {
    for (const seal of seals) this.#count(seal, -1)
    this.#done = this.#waiting[0]?.number ?? this.#added
    this.#options.onProgress()
  }

  #count({ ranges }: Seal, change: 1 | -1): void {
    this.#bytes += change * ranges.recordBytes
    this.#ranges += change * ranges.ranges
  }
}
