/**
 * Reads files that have unreadable ranges, such as bad sectors, which fail with EIO.
 *
 * An unreadable range is filled with bytes that occur in no record and no unused space. So validation finds the range
 * damaged, and never mistakes it for space that was never written (trap 30).
 *
 * All other errors are passed on, and so is EIO when the disk fails in many places.
 */
import type { File } from '../files/files.ts'

const CHUNK_BYTES = 256 * 1024
/**
 * The smallest unit in which a failed read is retried. It is one page of the operating system, which fails as a whole.
 */
const PIECE_BYTES = 4096
/**
 * How many 4 KiB pieces of one read may be unreadable before the read fails. A disk may retry for seconds before it
 * reports an error, and a disk that fails in more places is broken.
 */
const FAILED_PIECES_MAX = 64
const FILLER = 0xff

/** Whether the system could not read this range from the medium. It may still read the adjacent ranges. */
function isUnreadable(error: unknown): boolean {
  return (error as { readonly code?: unknown } | undefined)?.code === 'EIO'
}

/**
 * Like `file.read`, but after an EIO it reads the range again in smaller pieces, and fills the unreadable ones with
 * `FILLER`. Rejects on any other error, and when more than `failedPiecesMax` pieces are unreadable.
 */
export async function readAround(
  file: File,
  buffer: Uint8Array,
  position: number,
  failedPiecesMax = FAILED_PIECES_MAX,
): Promise<number> {
  try {
    return await file.read(buffer, position)
  } catch (error) {
    if (!isUnreadable(error)) throw error
  }
  let failed = 0
  const readPieces = async (whole: Uint8Array, at: number, pieceBytes: number): Promise<number> => {
    for (let done = 0; done < whole.length;) {
      const start = at + done
      const piece = whole.subarray(done, done + pieceBytes - (start % pieceBytes))
      let read = piece.length
      try {
        read = await file.read(piece, start)
      } catch (error) {
        if (!isUnreadable(error)) throw error
        if (pieceBytes > PIECE_BYTES) read = await readPieces(piece, start, PIECE_BYTES)
        else if (++failed > failedPiecesMax) throw error
        else piece.fill(FILLER)
      }
      done += read
      if (read < piece.length) return done
    }
    return whole.length
  }
  return readPieces(buffer, position, CHUNK_BYTES)
}
