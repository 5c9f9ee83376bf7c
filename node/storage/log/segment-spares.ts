/**
 * Spares: files of removed segments that are recycled as new segments. Overwriting the blocks of an existing file costs
 * less than getting new blocks. And deleting a file of tens of megabytes costs as much once more, because many file
 * systems pass that on to the disk.
 *
 * A spare is full of old records. Zeros replace them durably while the file has a spare's name; only then is it renamed
 * to a segment's name (segment-preparation.ts). So a file with a segment's name never holds anything but zeros and the
 * records that were written for that segment. Recovery therefore need not validate spares: it removes those that it
 * finds.
 *
 * A file becomes a spare only after the manifest lists its segment as removed, and only if it has the size of new
 * segments.
 */
import { join } from 'node:path'
import type { Files } from '../files/files.ts'
import { segmentName, spareName } from './segment.ts'

/** The most files of removed segments that are kept for reuse. A log of steady size rarely needs more. */
export const SPARES_MAX = 2

export interface SparesOptions {
  readonly files: Files
  readonly directory: string
  /** The size of new segments. The file of a removed segment is reused only if it has exactly this size. */
  readonly segmentBytes: number
}

export class SegmentSpares {
  readonly #options: SparesOptions
  /** The paths of the files that are ready for reuse. Their directory entries are synced. */
  readonly #paths: string[] = []

  constructor(options: SparesOptions) {
    this.#options = options
  }

  /**
   * Disposes of the files of segments that the manifest lists as removed. Up to `max` files in all are kept for reuse
   * as new segments, and the others are deleted.
   */
  async retire(segments: readonly { readonly sequence: number; readonly bytes: number }[], max: number): Promise<void> {
    const { files, directory, segmentBytes } = this.#options
    const fresh: string[] = []
    for (const { sequence, bytes } of segments) {
      const path = join(directory, segmentName(sequence))
      if (bytes === segmentBytes && this.#paths.length + fresh.length < max) {
        const spare = join(directory, spareName(sequence))
        await files.rename(path, spare)
        fresh.push(spare)
      } else {
        await files.remove(path)
      }
    }
    for (const path of this.#paths.splice(max)) await files.remove(path)
    await files.syncDirectory(directory)
    this.#paths.push(...fresh)
  }

  /** Hands out the path of a recycled segment file, if there is one. The caller must overwrite it with zeros. */
  take(): string | undefined {
    return this.#paths.shift()
  }

  putBack(spare: string): void {
    this.#paths.push(spare)
  }

  /**
   * Durably renames a recycled file, which is full of zeros now, to the segment `sequence`. This replaces the empty
   * file that was created in advance under that name.
   */
  async become(spare: string, sequence: number): Promise<void> {
    const { files, directory } = this.#options
    await files.rename(spare, join(directory, segmentName(sequence)))
    await files.syncDirectory(directory)
  }
}
