/**
 * Supplies the pages of segments for the backup of a stopped node. The node may not have written the seals and rewrites
 * that follow its checkpoint, so they are repeated here, without a change to its files.
 */
import { MeshError } from '../../wire/errors.ts'
import { PAGE_BYTES, type Rewrite, type Seal, type StreamSegment } from '../machine/index.ts'
import { rewritePages } from '../streams/cleaning/rewrite-pages.ts'
import { checkPages, type PageRange, pageBytes, rangesOf } from '../streams/page.ts'
import { type SealSource, sealPages } from '../streams/seal-pages.ts'
import { SegmentReader } from '../streams/segment-reader.ts'
import { RECORD_PAGES_MAX } from './part.ts'

type Source = Pick<SealSource, 'clock' | 'entries' | 'files'>

export class ReplayedPages {
  readonly #source: Source
  readonly #seals: readonly Seal[]
  readonly #rewrites: ReadonlyMap<string, Rewrite>

  constructor(source: Source, writes: readonly (Seal | Rewrite)[]) {
    this.#source = source
    this.#seals = writes.filter((each) => each.type === 'seal')
    this.#rewrites = new Map(writes.filter((each) => each.type === 'rewrite').map((each) => [each.segment.name, each]))
  }

  /**
   * Yields the pages of the segments. Those that the node's checkpoint covers are read from the files. Later seals are
   * rebuilt from the log, or read from the files if their messages are missing from the log.
   */
  async *of(segments: readonly StreamSegment[]): AsyncGenerator<PageRange> {
    const inFiles = new Map(segments.map(({ name, pages }) => [name, pages]))
    const seals = this.#seals.filter(({ segment }) => inFiles.has(segment.name))
    for (const { before } of seals.toReversed()) inFiles.set(before.name, before.pages)
    for (const [name, pages] of inFiles) {
      const rewrite = this.#rewrites.get(name)
      yield* rewrite === undefined || (await this.#isWhole(name, pages))
        ? this.#fromFile(name, 0, pages)
        : this.#repeat(rewrite)
    }
    // Another node may have the messages that are missing on this one, so the backup must not mark them as lost.
    for await (const range of sealPages(seals, { ...this.#source, isAlone: () => false })) {
      if (range.bytes === undefined) yield* this.#fromFile(range.name, range.page, range.page + range.count)
      else yield range
    }
  }

  async *#fromFile(name: string, first: number, end: number): AsyncGenerator<PageRange> {
    for (let page = first; page < end; page += RECORD_PAGES_MAX) {
      const count = Math.min(RECORD_PAGES_MAX, end - page)
      const bytes = await this.#source.files.read(name, page * PAGE_BYTES, count * PAGE_BYTES)
      yield* rangesOf(name, page, bytes, checkPages(name, page, count, bytes))
    }
  }

  async #isWhole(name: string, pages: number): Promise<boolean> {
    for await (const { bytes } of this.#fromFile(name, 0, pages)) if (bytes === undefined) return false
    return true
  }

  /** Rebuilds a rewritten segment, loading one source at a time. After a damaged source, reads the segment's file. */
  async *#repeat(rewrite: Rewrite): AsyncGenerator<PageRange> {
    let loaded = { name: '', bytes: new Uint8Array(0) }
    const load = async (source: StreamSegment) => {
      if (loaded.name === source.name) return
      loaded = { name: source.name, bytes: new Uint8Array(source.pages * PAGE_BYTES) }
      for await (const { page, bytes } of this.of([source]))
        if (bytes !== undefined) loaded.bytes.set(bytes, page * PAGE_BYTES)
    }
    const read = async ({ name }: StreamSegment, page: number, count: number) => {
      const bytes = pageBytes(loaded.bytes, page, count).slice()
      return { bytes, isIntact: checkPages(name, page, count, bytes), isFinal: true }
    }
    let next = 0
    try {
      for await (const range of rewritePages(rewrite, {
        clock: this.#source.clock,
        reader: new SegmentReader({ read }, load),
      })) {
        yield range
        next = range.page + range.count
      }
    } catch (error) {
      if (!(error instanceof MeshError) || error.code !== 'OffsetGone') throw error
      yield* this.#fromFile(rewrite.segment.name, next, rewrite.segment.pages)
    }
  }
}
