/** Checks bucket objects on behalf of a backup, which either refers to those objects or downloads them. */
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { inSlices } from '../../base/time-slice.ts'
import { isFaulty, type OffloadedSegment } from '../../machine/index.ts'
import type { RemotePages } from '../../streams/remote-pages.ts'
import type { Claims } from '../claims/claims.ts'
import type { BucketContext } from '../context.ts'
import { asBucketError } from '../store.ts'
import { findMissing } from './missing.ts'
import type { Verdicts } from './verdicts.ts'

export interface ReferencesOptions extends BucketContext {
  readonly claims: Pick<Claims, 'confirmOwner'>
  readonly verdicts: Pick<Verdicts, 'isFaulty'>
  readonly reader: Pick<RemotePages, 'read'>
}

export class ObjectReferences {
  readonly #options: ReferencesOptions

  constructor(options: ReferencesOptions) {
    this.#options = options
  }

  /**
   * Lists the cluster's folder (one request per 1,000 objects), and returns the names of the segments whose objects are
   * missing, have the wrong size, or are known to be damaged. Rejects with MeshError if the object store fails or is
   * not the cluster's. Also rejects if another cluster may delete a needed object before the backup expires.
   */
  findFaulty(segments: readonly OffloadedSegment[]): Promise<Set<string>> {
    return this.#findFaulty(segments).catch((error: unknown) => {
      if (error instanceof MeshError) throw error
      const what = 'the objects that the backup would refer to cannot be checked'
      throw new MeshError('Precondition', `${what}: ${asBucketError(error).message}`)
    })
  }

  /**
   * Whether the pages that this node lacks are also missing or damaged in the segment's bucket object. `isIntact[i]`
   * says whether this node has the page `page + i`. Returns false if the object store merely fails, is slow, or is not
   * the cluster's.
   */
  async lacksPages(segment: OffloadedSegment, page: number, isIntact: readonly boolean[]): Promise<boolean> {
    const read = await this.#options.reader.read(segment, page, isIntact.length)
    return read.isDamage && isIntact.every((isHeld, i) => isHeld || !read.isIntact[i])
  }

  async #findFaulty(segments: readonly OffloadedSegment[]): Promise<Set<string>> {
    const { claims, clock, machine, verdicts } = this.#options
    const [faulty, others] = [new Set<string>(), [] as OffloadedSegment[]]
    await inSlices(clock, segments, (segment) => {
      // `segment` comes from a checkpoint and may be outdated. `verdicts` knows of damage that was found since then.
      if (isFaulty(segment.object) || verdicts.isFaulty(segment)) faulty.add(segment.name)
      else others.push(segment)
    })
    const { path } = machine.bucket.current!
    await this.#refuseBorrowed(others)
    await claims.confirmOwner()
    // The ownership check may have moved this cluster to a new folder. The objects in the old folder then belong to
    // another cluster, so check them again.
    if (machine.bucket.current!.path !== path) await this.#refuseBorrowed(others)
    for (const { name } of await findMissing(this.#options, machine.bucket.current!.name, others)) faulty.add(name)
    return faulty
  }

  async #refuseBorrowed(segments: Iterable<OffloadedSegment>): Promise<void> {
    const { clock, machine } = this.#options
    const bucket = machine.bucket.current!
    let borrowed = 0
    await inSlices(clock, segments, ({ object }) => {
      if (bucket.isBorrowed(object)) borrowed++
    })
    if (borrowed === 0) return
    const what = `${counted(borrowed, 'object is', 'objects are')} still to be copied from the folder of the cluster that was backed up or copied`
    throw new MeshError('Precondition', `${what}: try again later, or make a backup without --refer`)
  }
}
