/**
 * Supplies the pages of stream segments for the backup of a stopped node. The log after the node's checkpoint may
 * contain seals and rewrites that never reached the segment files. Their pages are rebuilt here, without changing the
 * node's files.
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
   * Yields all pages of the segments. Pages that were sealed before the node's checkpoint are read from the segment
   * files. Pages that were sealed later are rebuilt from the log, or read from the files if the log lacks their
   * messages.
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
    // With `isAlone` false, messages that this node lacks are not marked as lost. Another node may still have them.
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

  /**
   * Rebuilds the pages of a rewritten segment from the older segments that it was made of, loading one of them at a
   * time. If an older segment is damaged, the remaining pages are read from the rewritten segment's own file.
   */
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
