/**
 * Finds batches and headers in the files of segments that were not written for them. If a file was another segment
 * before, nothing of that may be left when it has a segment's name.
 */
import { decodeBatchHeader } from '../../../node/storage/log/batch.ts'
import { decodeSegmentHeader, SECTOR_BYTES, segmentSeed, segmentSequence } from '../../../node/storage/log/segment.ts'
import { isRemoved, type RemovedSegments } from '../../../node/storage/store/segment-manifest.ts'
import { directory, identity, type World } from './world.ts'

export interface ForeignBatch {
  readonly sequence: number
  readonly offset: number
}

/**
 * A torn write may look like a foreign batch, but a crash leaves at most one. Files that the manifest lists do not
 * count.
 */
export function findForeignBatches(world: World, removed: RemovedSegments): ForeignBatch[] {
  const found: ForeignBatch[] = []
  for (const path of world.files.paths(directory)) {
    const sequence = segmentSequence(path.slice(directory.length + 1))
    if (sequence === undefined || isRemoved(removed, sequence)) continue
    const bytes = Buffer.from(world.files.contents(path))
    for (let offset = 0; offset < bytes.length; offset += SECTOR_BYTES) {
      if (isForeign(bytes, offset, sequence)) found.push({ sequence, offset })
    }
  }
  return found
}

function isForeign(bytes: Buffer, offset: number, sequence: number): boolean {
  if (offset === 0) {
    const header = decodeSegmentHeader(bytes)
    return header !== undefined && header !== 'unknownVersion' && header.sequence !== sequence
  }
  const looksLikeBatch = bytes.toString('latin1', offset + 4, offset + 8) === 'mqba'
  return looksLikeBatch && decodeBatchHeader(bytes, offset, segmentSeed(identity, sequence)) === undefined
}
