/**
 * Coordinates the segment files of a node: sealing, reading, repair, installs and removal (docs/internals/STORAGE.md).
 *
 * Invariants:
 * 1. A checkpoint becomes durable only when every page that it refers to is synced here, or is queued for repair.
 * 2. A file is removed only if neither the state machine nor a checkpoint in use refers to it. A checkpoint is in use
 *    if it is durable, is being made or installed, or is pinned by a peer or a backup. An unfinished reply pins its
 *    files too.
 * 3. No file is removed before this process has made or installed a checkpoint. Until then the node may have lost the
 *    state that refers to the file. A full disk is an exception to this and to invariant 2 (`#reclaim`).
 * 4. No checkpoint is made while the size of a sealed range differs from the size that the state machine expects. That
 *    is a bug, which would hit all nodes. The log then keeps the messages for a corrected release, and the node keeps
 *    running.
 * 5. The segments that a rewrite has replaced stay as long as a log replay may need them, even on a full disk, unless
 *    the stream no longer has their offsets.
 * 6. The file of an offloaded segment is evicted only when all checkpoints in use refer to its object (`evictable`).
 */

import { decodeMembership, type InstallOffer, type LogIndex, type Membership } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import { PIN_MS } from '../checkpointing/install-source.ts'
import { otherMembers } from '../checkpointing/lost-entries.ts'
import type { SegmentKeeper } from '../checkpointing/ports.ts'
import {
  type BucketIdentity,
  isOffloaded,
  isSegmentName,
  type Machine,
  type OffloadedSegment,
  PAGE_BYTES,
  RECORD_HEADER_BYTES,
  type Rewrite,
  type Seal,
  type StreamRange,
  type StreamSegment,
} from '../machine/index.ts'
import { FETCH_PAGES_MAX, type FetchAnswer, type PagesQuery } from '../peers/fetch-codec.ts'
import type { SealWriter } from '../replica/ports.ts'
import { Rewriter } from './cleaning/rewriter.ts'
import { InstallEvictor, type InstallEvictorOptions } from './install-evictor.ts'
import { PageStore, type PageStoreOptions, PULLS_MAX } from './page-store.ts'
import { type ScrubberOptions, scrub } from './scrubber.ts'
import { Sealer, type SealerOptions } from './sealer.ts'
import { SegmentReader } from './segment-reader.ts'

/** How often segment files that no checkpoint, backup or reply needs any more are deleted, milliseconds. */
const SWEEP_MS = 30_000
/** How long a member may take to report its missing pages, in peer timeouts. The query is sent twice meanwhile. */
const ANSWER_TIMEOUTS = 1.5
/**
 * The disk space that a checkpoint install needs for log entries, in addition to the space for stream segments. The
 * value is the size limit of all unsealed stream messages.
 */
const INSTALL_LOG_BYTES = 256 * 1024 * 1024
/** An install copies this many pages of a segment in one step, so that a single segment keeps all pulls busy. */
const COPY_PAGES = PULLS_MAX * FETCH_PAGES_MAX

export interface StreamSegmentsOptions
  extends Omit<PageStoreOptions, 'others' | 'signal' | 'isHeldBack' | 'isReplaced' | 'reclaim' | 'offloaded'>,
    Pick<ScrubberOptions, 'log'>,
    Pick<InstallEvictorOptions, 'verifyObject'>,
    Pick<SealerOptions, 'entries' | 'onProgress' | 'onStallEnded'> {
  readonly own: string
  readonly random: () => number
  readonly machine: Pick<Machine, 'streams' | 'bucket' | 'appliedIndex'>
  readonly membership: () => Membership | undefined
  /**
   * The segments whose files must not be deleted yet. A file may be needed by the durable checkpoint, by a checkpoint
   * install on this node or a peer, by a running backup, or by an unfinished Redis reply.
   */
  readonly pinned: () => readonly StreamSegment[]
  /** The segments that running backups are reading. Their files are kept even when the disk is full. */
  readonly backedUp: () => Iterable<StreamSegment>
  readonly isInstalling: () => boolean
  /** Whether this node has caught up with a leader since its start. */
  readonly hasCaughtUp: () => boolean
}

interface StagedCheckpoint {
  readonly index: LogIndex
  readonly segments: readonly StreamSegment[]
  readonly offloaded: readonly OffloadedSegment[]
  readonly bucket: BucketIdentity | undefined
}

export class StreamSegments implements SealWriter, SegmentKeeper {
  readonly pages: PageStore
  readonly reader: SegmentReader
  readonly #options: StreamSegmentsOptions
  readonly #sealer: Sealer
  readonly #rewriter: Rewriter
  readonly #evictor: InstallEvictor
  /** The segments that the cleaner has replaced with rewritten ones, and whose files are not removed yet. */
  #replaced: StreamSegment[] = []
  readonly #stop = new AbortController()
  /** The segments that checkpoints in progress refer to. Their files must not be removed meanwhile. */
  readonly #held = new Set<readonly StreamSegment[]>()
  /**
   * The checkpoint that this node last began to install. Its files survive a failed attempt, so the
   * next attempt has less to fetch.
   */
  #staged: StagedCheckpoint | undefined
  /**
   * The seals that failed because the size of their messages differed from the size that the state machine expected,
   * which is a bug. Maps the file name to the seal's first page.
   */
  readonly #wrongSizes = new Map<string, number>()
  /**
   * The total page count of all segments at the last call of `takeFreedBytes`, which reports the decrease since then.
   */
  #pages: number
  /**
   * The offloaded segments of the checkpoint that is being installed, by name. Only segments that had a local file when
   * an attempt to install began are included.
   */
  #stagedObjects = new Map<string, OffloadedSegment>()
  #isFindingCopies = false
  #maySweep = false
  #isListed = false
  #stopSweeping: (() => void) | undefined

  /** Create this object before any entry is applied, while the machine has the state of the durable checkpoint. */
  constructor(options: StreamSegmentsOptions) {
    const { machine, membership } = options
    const others = () => otherMembers(membership(), options.own)
    const onFatal = this.#onFatal
    this.#options = options
    const [isHeldBack, reclaim] = [this.#isHeldBack, () => this.#reclaim()]
    const isReplaced = (name: string) => this.#replaced.some((each) => each.name === name)
    this.pages = new PageStore({
      ...options,
      others,
      isHeldBack,
      isReplaced,
      offloaded: (segment) => this.#offloaded(segment.name) ?? (isOffloaded(segment) ? segment : undefined),
      reclaim,
      signal: this.#stop.signal,
      onFatal,
    })
    const [isAlone, onWrongSize] = [() => others().length === 0, this.#onWrongSize]
    const onLost = ({ segment }: Seal) => this.pages.markLostRanges(segment.name)
    this.#sealer = new Sealer({ ...options, pages: this.pages, others, isAlone, onWrongSize, onLost, onFatal })
    this.reader = new SegmentReader(this.pages, (segment) => this.reach(segment))
    this.#rewriter = new Rewriter({
      ...options,
      pages: this.pages,
      reader: this.reader,
      others,
      isCurrent: ({ name }) => machine.streams.segments().some((each) => each.name === name),
      onWrongSize: (segment) =>
        this.#onWrongSize({ before: { ...segment, pages: 0 } }, { index: segment.index, offset: segment.first }),
      onSourceLost: ({ sources, segment }) =>
        options.logger.error('a cleaned segment cannot be written, so this node makes no checkpoints', {
          files: sources.map(({ name }) => name).join(' '),
          nextOffset: segment.next,
        }),
      onFatal,
    })
    this.#evictor = new InstallEvictor({ ...options, pages: this.pages, onFatal })
    this.#pages = machine.streams.totals.pages
    for (const { name, pages, object } of machine.streams.segments())
      if (object === undefined) this.pages.markWritten(name, pages)
  }

  #offloaded(name: string): OffloadedSegment | undefined {
    const segment = this.#options.machine.bucket.segment(name)
    return isOffloaded(segment) ? segment : this.#ahead && this.#stagedObjects.get(name)
  }

  /** False until this process knows which offloaded segments have local files. */
  get knowsLocalCopies(): boolean {
    return !this.#isFindingCopies
  }

  /**
   * Returns the offloaded segments whose local files may be deleted because no checkpoint needs them (invariant 6 at
   * the top of this file).
   *
   * On a full disk, the checkpoints are ignored, and only the files of running backups are kept. The reason is that the
   * next checkpoint may itself be waiting for space. This is safe: after a crash, log replay marks the segments as
   * offloaded again before the node serves a reader or reports a page as lost.
   */
  evictable(
    segments: readonly OffloadedSegment[],
    isDiskFull: boolean,
  ): { readonly allowed: OffloadedSegment[]; readonly needsCheckpoint: boolean } {
    const { backedUp, pinned } = this.#options
    const wanted = new Set(segments.map(({ name }) => name))
    const [withObject, without] = [new Set<string>(), new Set<string>()]
    for (const { name, object } of isDiskFull ? backedUp() : pinned()) {
      if (wanted.has(name)) (object === undefined ? without : withObject).add(name)
    }
    if (isDiskFull) return { allowed: segments.filter(({ name }) => !without.has(name)), needsCheckpoint: false }
    for (const held of this.#held) for (const { name, object } of held) if (object === undefined) without.add(name)
    const allowed = segments.filter(({ name }) => withObject.has(name) && !without.has(name))
    return { allowed, needsCheckpoint: withObject.size < wanted.size }
  }

  /** Ignores errors after the stop: the files are closed then, so calls in progress are expected to fail. */
  readonly #onFatal = (error: unknown): void => {
    if (!this.#stop.signal.aborted) this.#options.onFatal(error)
  }

  readonly #onWrongSize = (
    { before: { name, pages } }: Pick<Seal, 'before'>,
    { index, offset }: Pick<StreamRange, 'index' | 'offset'>,
  ): void => {
    if (this.#wrongSizes.has(name)) return
    this.#wrongSizes.set(name, pages)
    const what = 'messages of a stream have another size than was counted, which is a bug: checkpoints are held back'
    this.#options.logger.error(what, { name, index, offset })
  }

  readonly #isHeldBack = (name: string, end: number): boolean => end > (this.#wrongSizes.get(name) ?? end)

  /**
   * Whether checkpoints must wait because a seal cannot be written. Either the disk is full, or the size of the seal's
   * messages differs from the size that the state machine expects. A checkpoint would let the log drop messages that
   * are in no segment file yet.
   */
  get holdsBackCheckpoints(): boolean {
    return this.isStalled || this.#rewriter.isStalled || this.hasWrongSizes
  }

  get hasWrongSizes(): boolean {
    return this.#wrongSizes.size > 0
  }

  /** Whether seals wait for disk space. */
  get isStalled(): boolean {
    return this.#sealer.isStalled
  }

  get incomplete(): number {
    const uncopied = (this.#ahead?.segments ?? []).filter(({ name, pages }) => this.pages.writtenOf(name) < pages)
    return new Set([...this.pages.missingNames(), ...uncopied.map(({ name }) => name)]).size
  }

  /** The checkpoint that is being installed; undefined once the machine has reached its index. */
  get #ahead(): StagedCheckpoint | undefined {
    return this.#options.machine.appliedIndex < (this.#staged?.index ?? 0) ? this.#staged : undefined
  }

  get isBehind(): boolean {
    return this.#sealer.isBehind || this.#rewriter.isBehind
  }

  /**
   * The disk space that all unsealed messages will take in segment files. The log can drop these messages only after
   * they are sealed.
   */
  get unsealedBytes(): number {
    const { tailBytes, delayedBytes, delayedRanges } = this.#options.machine.streams.totals
    return tailBytes + delayedBytes + RECORD_HEADER_BYTES * delayedRanges + this.#sealer.bytes
  }

  /**
   * Starts the periodic cleanup and scrub. A segment file that is shorter than the checkpoint says is queued for
   * repair. No pages are read. Does nothing on a node without streams.
   */
  start(): void {
    const { machine } = this.#options
    if (machine.streams.count === 0) return
    this.#startUpkeep()
    this.#checkSizes(withoutObjects(machine.streams.segments())).catch(this.#onFatal)
    if (machine.bucket.current?.totals.objects) this.#findLocalCopies().catch(this.#onFatal)
  }

  stop(): void {
    this.#stop.abort()
    this.#sealer.stop()
    this.#rewriter.stop()
    this.#stopSweeping?.()
  }

  seal(seal: Seal): void {
    this.#startUpkeep()
    this.#sealer.add(seal)
  }

  rewrite(rewrite: Rewrite): void {
    this.#startUpkeep()
    this.#replaced.push(...rewrite.sources)
    // `takeFreedBytes` reports how far the total page count has dropped below `#pages`. Add the new segment's pages, so
    // that it reports the full size of the replaced files, which the next checkpoint frees.
    this.#pages += rewrite.segment.pages
    this.#rewriter.add(rewrite)
  }

  /** Resolves when all pages of the segment are written or queued for repair. Rejects while they cannot be written. */
  reach(segment: StreamSegment): Promise<void> {
    if (this.pages.evicted(segment) !== undefined) return Promise.resolve()
    return (this.#rewriter.isPending(segment.name) ? this.#rewriter : this.#sealer).reach(segment)
  }

  takeFreedBytes(): number {
    const before = this.#pages
    this.#pages = this.#options.machine.streams.totals.pages
    return Math.max(0, before - this.#pages) * PAGE_BYTES
  }

  hold(): { isWritten(): boolean; release(): void } {
    const segments = this.#options.machine.streams.segments()
    this.#held.add(segments)
    const [isSealed, isRewritten] = [this.#sealer.barrier(), this.#rewriter.barrier()]
    return { isWritten: () => isSealed() && isRewritten(), release: () => void this.#held.delete(segments) }
  }

  async stage(all: readonly StreamSegment[], index: LogIndex, bucket?: BucketIdentity): Promise<void> {
    const [segments, offloaded] = [withoutObjects(all), all.filter(isOffloaded)]
    const copies = offloaded.filter(({ name }) => this.pages.has(name) || this.#stagedObjects.has(name))
    this.#staged = { index, segments, offloaded, bucket }
    this.#stagedObjects = new Map(copies.map((each) => [each.name, each]))
    if (all.length > 0) this.#startUpkeep()
    const { bytes, totalBytes } = this.sizeOf(all)
    if (!(await this.#options.hasSpace(totalBytes - bytes + INSTALL_LOG_BYTES))) await this.#reclaim()
  }

  sizeOf(segments: readonly StreamSegment[]): { readonly bytes: number; readonly totalBytes: number } {
    const size = { bytes: 0, totalBytes: 0 }
    for (const { name, pages } of withoutObjects(segments)) {
      size.bytes += PAGE_BYTES * Math.min(pages, this.pages.writtenOf(name))
      size.totalBytes += PAGE_BYTES * pages
    }
    return size
  }

  async fetch(segments: readonly StreamSegment[], { from, mark }: InstallOffer, signal: AbortSignal): Promise<boolean> {
    // Fetch pages from the members that the checkpoint lists, and from the leader, which may not be listed yet. Ask the
    // leader first, because it keeps the checkpoint's files only as long as it gets queries.
    const others = [...new Set([from.id, ...otherMembers(decodeMembership(mark.membership.data), this.#options.own)])]
    const keepPin = this.#pinKeeper(from.id, signal)
    const left = withoutObjects(segments).values()
    let isComplete = true
    const pull = async () => {
      for (const segment of left) {
        if (await this.#copy(segment, others, signal, keepPin)) continue
        isComplete = false
        // The disk is full, so the pages of the other segments could not be written either.
        if (this.pages.isOutOfSpace) return
      }
    }
    await Promise.all(Array.from({ length: PULLS_MAX }, pull))
    return isComplete
  }

  restored(): void {
    this.#sealer.clear()
    this.#rewriter.clear()
    this.#replaced = []
    this.#wrongSizes.clear()
    this.takeFreedBytes()
  }

  checkpointed(): void {
    if (this.#stopSweeping === undefined && this.#options.machine.streams.count > 0) this.#startUpkeep()
    this.#maySweep = true
    this.#sweep().catch(this.#onFatal)
  }

  async answer({ name, index, page, count }: PagesQuery): Promise<FetchAnswer> {
    const { files, hasCaughtUp, isInstalling, machine } = this.#options
    // The answer tells the peer whether this node may still write the requested pages later. A node that is installing
    // a checkpoint will not write them.
    const isPending =
      this.#sealer.isPending(name, page + count) ||
      this.#rewriter.isPending(name) ||
      this.#isHeldBack(name, page + count)
    // A node that is still replaying its log may not know yet that it has evicted the file.
    const mayBeEvicted = !hasCaughtUp() && machine.bucket.segment(name) !== undefined
    const isFinal = isInstalling() || (machine.appliedIndex >= index && !isPending && !mayBeEvicted)
    const isEvicted = this.knowsLocalCopies && !this.pages.has(name) && this.#offloaded(name) !== undefined
    const bytes =
      isSegmentName(name) && !isEvicted
        ? await files.read(name, page * PAGE_BYTES, count * PAGE_BYTES)
        : new Uint8Array(0)
    // Never report pages as lost while the bucket has them: the peer may not know yet that they were offloaded.
    return { what: 'pages', isFinal: isFinal && this.#offloaded(name)?.object.isLost !== false, bytes }
  }

  /** Returns how many segments on that member still miss pages, or 0 if it is down or does not answer in time. */
  async incompleteOn(member: string): Promise<number> {
    const { clock, isConnected, machine, own, peerTimeoutMs, request } = this.#options
    if (machine.streams.totals.segments === 0) return 0
    if (member === own) return this.incomplete
    if (!isConnected(member)) return 0
    const timeout = new AbortController()
    const cancelTimer = clock.setTimer(ANSWER_TIMEOUTS * peerTimeoutMs, () => timeout.abort())
    const answer = await request(member, { what: 'incomplete' }, timeout.signal, Number.POSITIVE_INFINITY)
    cancelTimer()
    return answer?.what === 'incomplete' ? answer.segments : 0
  }

  /**
   * Returns a function to call whenever a checkpoint install makes progress. The function occasionally sends the leader
   * an empty query, since the leader keeps the checkpoint only while it gets queries. The install itself sends none
   * while it verifies pages that are already on this node.
   */
  #pinKeeper(leader: string, signal: AbortSignal): () => void {
    const { clock, request } = this.#options
    let sentMs = clock.now()
    return () => {
      if (clock.now() - sentMs < PIN_MS / 5) return
      sentMs = clock.now()
      void request(leader, { what: 'entries', indexes: [] }, signal, 1)
    }
  }

  async #copy(
    segment: StreamSegment,
    others: readonly string[],
    signal: AbortSignal,
    keepPin: () => void,
  ): Promise<boolean> {
    for (let page = this.pages.writtenOf(segment.name); page < segment.pages; page += COPY_PAGES) {
      const count = Math.min(COPY_PAGES, segment.pages - page)
      if (signal.aborted || !(await this.pages.copy(segment, page, count, others, signal))) return false
      this.pages.markWritten(segment.name, page + count)
      keepPin()
    }
    return true
  }

  /** Registers the local files of offloaded segments. Pages that a file lacks are read from the bucket. */
  async #findLocalCopies(): Promise<void> {
    const { files } = this.#options
    this.#isFindingCopies = true
    const pagesOf = new Map(this.#options.machine.bucket.offloaded().map(({ name, pages }) => [name, pages]))
    for (const name of await files.names()) {
      const pages = pagesOf.get(name)
      if (pages !== undefined)
        this.pages.markWritten(name, Math.min(pages, Math.floor((await files.size(name)) / PAGE_BYTES)))
    }
    this.#isFindingCopies = false
  }

  async #checkSizes(segments: readonly StreamSegment[]): Promise<void> {
    for (const segment of segments) {
      const pages = Math.floor((await this.#options.files.size(segment.name)) / PAGE_BYTES)
      // Skip complete files. Also skip a file that was removed on purpose during this check, since that is no damage.
      if (pages >= segment.pages || this.pages.writtenOf(segment.name) === 0) continue
      this.#options.logger.error('a segment of a stream is missing or too short', { name: segment.name })
      this.pages.want(segment, pages, segment.pages)
    }
  }

  /** Called on demand, so that a node without streams has no timers for the cleanup and the scrub. */
  #startUpkeep(): void {
    const { clock, log, machine, random } = this.#options
    const { signal } = this.#stop
    if (this.#stopSweeping !== undefined || signal.aborted) return
    this.#stopSweeping = every(clock, SWEEP_MS, () => this.#sweep().catch(this.#onFatal))
    scrub({ clock, random, signal, log, machine, pages: this.pages }).catch(this.#onFatal)
  }

  /**
   * Frees disk space by removing the files of deleted segments. This does not wait for the next checkpoint, which may
   * itself be waiting for disk space. After a crash, the replay deletes these segments again before the node serves a
   * reader.
   *
   * During a checkpoint install, all files that the new checkpoint does not refer to are removed, including files from
   * previous attempts. The files of segments that the new checkpoint lists as offloaded are evicted too.
   */
  async #reclaim(): Promise<boolean> {
    const { backedUp } = this.#options
    if (this.#ahead !== undefined) await this.#list()
    const ahead = this.#ahead
    const named = ahead === undefined ? [this.#withSources()] : [ahead.segments, ahead.offloaded]
    const unused = this.#namesOutside([...named, [...backedUp()], ...this.#held])
    await Promise.all(unused.map((name) => this.pages.remove(name)))
    return (ahead !== undefined && (await this.#evictFor(ahead))) || unused.length > 0
  }

  #evictFor(staged: StagedCheckpoint): Promise<boolean> {
    const isInUse = (name: string) =>
      [[...this.#options.backedUp()], ...this.#held].some((segments) => segments.some((each) => each.name === name))
    const mayRemove = (name: string) => this.#ahead === staged && !this.#stop.signal.aborted && !isInUse(name)
    const { bucket, offloaded: segments } = staged
    return bucket === undefined ? Promise.resolve(false) : this.#evictor.evict({ bucket, segments, mayRemove })
  }

  /**
   * Returns the current segments, plus old segments that the cleaner has replaced. A log replay needs the old segments
   * to repeat the rewrite (invariant 5 at the top of this file).
   */
  #withSources(): StreamSegment[] {
    const segments = this.#options.machine.streams.segments()
    const partitionOf = ({ name }: StreamSegment) => name.split('-', 2).join()
    const rewritten = new Set(segments.filter(({ messages }) => messages !== undefined).map(partitionOf))
    return [...segments, ...this.#replaced.filter((source) => rewritten.has(partitionOf(source)))]
  }

  /** Registers the segment files that previous boots have left on disk, so that unneeded ones can be removed. */
  async #list(): Promise<void> {
    if (this.#isListed) return
    this.#isListed = true
    for (const name of (await this.#options.files.names()).filter(isSegmentName)) this.pages.markWritten(name, 0)
  }

  #namesOutside(needed: readonly (readonly StreamSegment[])[]): string[] {
    const names = new Set(this.pages.names())
    // Stop once all local files are known to be needed. With a bucket, there may be far more segments than files.
    for (const segments of needed)
      for (let i = 0; i < segments.length && names.size > 0; i++) names.delete(segments[i]!.name)
    return [...names]
  }

  async #sweep(): Promise<void> {
    const { machine, pinned } = this.#options
    for (const name of this.#wrongSizes.keys()) {
      if (!machine.streams.segments().some((segment) => segment.name === name)) this.#wrongSizes.delete(name)
    }
    if (!this.#maySweep) return
    await this.#list()
    if (this.#staged !== undefined && machine.appliedIndex >= this.#staged.index) this.#staged = undefined
    const needed = [machine.streams.segments(), pinned(), this.#staged?.segments ?? [], ...this.#held]
    const unused = this.#namesOutside([...needed, this.#rewriter.segments]).filter(
      (name) => !this.#sealer.isPending(name, Infinity),
    )
    await Promise.all(unused.map((name) => this.pages.remove(name)))
    this.#replaced = this.#replaced.filter(({ name }) => this.pages.has(name))
  }
}

function withoutObjects(segments: readonly StreamSegment[]): StreamSegment[] {
  return segments.filter(({ object }) => object === undefined)
}
