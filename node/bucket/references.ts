/** What a backup asks about the objects that it refers to or downloads. */
import { MeshError } from '../../wire/errors.ts'
import { inSlices } from '../base/time-slice.ts'
import { isOffloaded, type OffloadedSegment } from '../machine/index.ts'
import type { RemotePages } from '../streams/remote-pages.ts'
import type { BucketContext } from './context.ts'
import { asBucketError } from './store.ts'
import type { Verdicts } from './verdicts.ts'

export interface ReferencesOptions extends BucketContext {
  readonly verdicts: Pick<Verdicts, 'isFaulty'>
  readonly reader: Pick<RemotePages, 'read'>
}

export class ObjectReferences {
  readonly #options: ReferencesOptions

  constructor(options: ReferencesOptions) {
    this.#options = options
  }

  /**
   * Returns the names of the segments whose objects are missing, have another size, or are known to be damaged. It lists
   * their folders, which takes one request for 1,000 objects. Rejects with MeshError if the store cannot tell.
   */
  async findFaulty(segments: readonly OffloadedSegment[]): Promise<Set<string>> {
    const { clock, signal, store } = this.#options
    const [faulty, folders] = [new Set<string>(), new Set<string>()]
    const unseen = new Map<string, OffloadedSegment>()
    await inSlices(clock, segments, (segment) => {
      const { key } = segment.object
      if (this.#isKnownFaulty(segment)) return void faulty.add(segment.name)
      unseen.set(key, segment)
      folders.add(key.slice(0, key.lastIndexOf('/') + 1))
    })
    try {
      for (const folder of folders) {
        for await (const page of store().list(folder, signal))
          for (const { key, bytes } of page) if (unseen.get(key)?.object.bytes === bytes) unseen.delete(key)
      }
    } catch (error) {
      const what = 'the objects that the backup would refer to cannot be checked'
      throw new MeshError('Precondition', `${what}: ${asBucketError(error).message}`)
    }
    for (const { name } of unseen.values()) faulty.add(name)
    return faulty
  }

  /**
   * Whether the store answers that the object lacks each page that is false in `isIntact`, which begins at `page`. False
   * if the store only fails or is slow.
   */
  async lacksPages(segment: OffloadedSegment, page: number, isIntact: readonly boolean[]): Promise<boolean> {
    const read = await this.#options.reader.read(segment, page, isIntact.length)
    return read.isDamage && isIntact.every((isHeld, i) => isHeld || !read.isIntact[i])
  }

  #isKnownFaulty(segment: OffloadedSegment): boolean {
    const { machine, verdicts } = this.#options
    // The backup's row is from a checkpoint, so the present row may have a newer verdict.
    const present = machine.bucket.segment(segment.name)
    const rows = isOffloaded(present) && present.object.key === segment.object.key ? [segment, present] : [segment]
    return verdicts.isFaulty(segment) || rows.some(({ object }) => object.isLost)
  }
}
