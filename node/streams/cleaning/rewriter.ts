/**
 * Writes the files of the segments that the cleaner has rewritten, one at a time, on every node (ADR 50). The
 * replicated state lists a new segment before its file exists, as with a seal. So readers and later checkpoints wait
 * for the file.
 */
import type { Clock } from '../../../raft/index.ts'
import { releaseBuffer } from '../../../wire/collections/buffer-pool.ts'
import { MeshError } from '../../../wire/errors.ts'
import { pause } from '../../base/clock.ts'
import { PAGE_BYTES, type Rewrite, type StreamSegment } from '../../machine/index.ts'
import { FETCH_PAGES_MAX } from '../../peers/fetch-codec.ts'
import type { PageStore } from '../page-store.ts'
import { rewritePages, type SegmentSource, WrongSizeError } from './rewrite-pages.ts'

/**
 * The node stops applying log entries while more than this many rewrites are waiting. The limit does not apply while
 * the rewriter is stalled for lack of disk space or of source pages.
 */
const WAITING_MAX = 256
const RETRY_MS = 1_000

export interface RewriterOptions extends SegmentSource {
  readonly clock: Clock
  readonly pages: Pick<PageStore, 'put' | 'copy' | 'want' | 'has' | 'markWritten' | 'writtenOf'>
  readonly others: () => readonly string[]
  /** Whether the state machine still has the segment. */
  readonly isCurrent: (segment: StreamSegment) => boolean
  readonly onWrongSize: (segment: StreamSegment) => void
  readonly onSourceLost: (rewrite: Rewrite) => void
  readonly onProgress: () => void
  readonly onStallEnded: () => void
  readonly onFatal: (error: unknown) => void
}

export class Rewriter {
  readonly #options: RewriterOptions
  /** The rewrites whose files are not written yet, by segment name, oldest first. */
  readonly #waiting = new Map<string, Rewrite>()
  readonly #readers: (() => void)[] = []
  #interrupt = new AbortController()
  /** The last rewrite for which lost source messages were reported, so that they are reported only once. */
  #lacksSource: Rewrite | undefined
  #isRunning = false
  #isStalled = false

  constructor(options: RewriterOptions) {
    this.#options = options
  }

  /** Whether the oldest rewrite waits for disk space, or for pages from a peer. */
  get isStalled(): boolean {
    return this.#isStalled
  }

  get isBehind(): boolean {
    return this.#waiting.size > WAITING_MAX && !this.#isStalled
  }

  get segments(): StreamSegment[] {
    return [...this.#waiting.values()].flatMap(({ sources, segment }) => [...sources, segment])
  }

  add(rewrite: Rewrite): void {
    this.#options.pages.markWritten(rewrite.segment.name, 0)
    this.#waiting.set(rewrite.segment.name, rewrite)
    if (this.#isRunning) return
    this.#isRunning = true
    this.#run().catch(this.#options.onFatal)
  }

  isPending(name: string): boolean {
    return this.#waiting.has(name)
  }

  /** Returns a function that tells whether all rewrites that were added before this call are written. */
  barrier(): () => boolean {
    const last = [...this.#waiting.keys()].at(-1)
    return () => last === undefined || !this.isPending(last)
  }

  /**
   * Resolves when the rewritten segment is on disk or queued for repair. Rejects with Overloaded if the rewriter is
   * stalled for lack of disk space or of source pages.
   */
  async reach({ name }: StreamSegment): Promise<void> {
    while (this.isPending(name)) {
      if (this.#isStalled)
        throw new MeshError('Overloaded', `this node lacks disk space or pages to write the segment ${name}`)
      await new Promise<void>((resolve) => this.#readers.push(resolve))
    }
  }

  /** Call it when an installed checkpoint has replaced the state. */
  clear(): void {
    this.#waiting.clear()
    this.#interrupt.abort()
    this.#interrupt = new AbortController()
    this.#isStalled = false
    this.#wakeReaders()
  }

  /** Stops rewriting. Unfinished rewrites stay pending, so that no checkpoint refers to their incomplete files. */
  stop(): void {
    this.#interrupt.abort()
    this.#isStalled = this.#waiting.size > 0
    this.#wakeReaders()
  }

  async #run(): Promise<void> {
    const { clock, pages } = this.#options
    while (this.#waiting.size > 0 && !this.#interrupt.signal.aborted) {
      const { signal } = this.#interrupt
      const rewrite = this.#waiting.values().next().value!
      const { name, pages: count } = rewrite.segment
      const isDone = !pages.has(name) || (await this.#write(rewrite, signal))
      if (signal.aborted) continue
      if (isDone && pages.has(name)) pages.markWritten(name, count)
      if (isDone) this.#waiting.delete(name)
      this.#report(!isDone)
      if (!isDone) await pause(clock, RETRY_MS, signal)
    }
    this.#isRunning = false
  }

  /** Resolves with false if the rewrite must be tried again. */
  async #write(rewrite: Rewrite, signal: AbortSignal): Promise<boolean> {
    const { pages, isCurrent, onWrongSize } = this.#options
    const { segment } = rewrite
    try {
      for await (const range of rewritePages(rewrite, this.#options)) {
        if (signal.aborted || !(await pages.put(segment, range, (segment.pages - range.page) * PAGE_BYTES)))
          return false
        releaseBuffer(range.bytes!)
      }
    } catch (error) {
      if (signal.aborted) return false
      if (error instanceof WrongSizeError) onWrongSize(segment)
      else if (!(error instanceof MeshError)) throw error
      // This node cannot read the old segments that the rewrite replaces, so fetch the rewritten segment from a peer.
      // Accept only a complete copy, since the old segments may still hold messages that a partial copy lacks.
      else if (isCurrent(segment)) {
        const isCopied = await this.#copy(segment, signal)
        if (!isCopied && error.code === 'OffsetGone' && this.#lacksSource !== rewrite) {
          this.#lacksSource = rewrite
          this.#options.onSourceLost(rewrite)
        }
        return isCopied
      } else if (pages.has(segment.name)) pages.want(segment, 0, segment.pages)
    }
    return true
  }

  /**
   * Gets the rewritten segment without building it: keeps the pages that were written before a restart, and fetches the
   * other pages from peers.
   */
  async #copy(segment: StreamSegment, signal: AbortSignal): Promise<boolean> {
    const { pages, others } = this.#options
    for (let page = 0; page < segment.pages; page += FETCH_PAGES_MAX) {
      const count = Math.min(FETCH_PAGES_MAX, segment.pages - page)
      if (signal.aborted || !(await pages.copy(segment, page, count, others(), signal, false))) return false
    }
    return true
  }

  #report(isStalled: boolean): void {
    const hasEnded = this.#isStalled && !isStalled
    this.#isStalled = isStalled
    this.#wakeReaders()
    this.#options.onProgress()
    if (hasEnded) this.#options.onStallEnded()
  }

  #wakeReaders(): void {
    for (const wake of this.#readers.splice(0)) wake()
  }
}
