/**
 * Changes of a node's files that may not be on the disk yet, each with the data to undo it. The shim records a change
 * before making it, and forgets it when it is synced. If the power fails, a random part of the remaining changes is
 * undone.
 *
 * As in a file system, contents belong to inodes and names belong to directories. So a file keeps its unsynced contents
 * when it is renamed.
 */

/**
 * What a file held from `from` to `to` (exclusive) before a write. If `old` is undefined, the range held zeros or lay
 * past the end of the file.
 */
export interface Piece {
  readonly from: number
  readonly to: number
  readonly old: Uint8Array | undefined
}

export interface Write {
  readonly kind: 'write'
  readonly inode: number
  /** The parts of the write that may not be on the disk yet, in rising order and without overlaps. */
  readonly pieces: readonly Piece[]
  /** The size that the file certainly has on the disk. A greater size may not be on the disk yet. */
  readonly sizeBefore: number
}

/**
 * Paths are relative to the data directory. `kept` names a file in the journal's folder that holds the removed or
 * replaced file.
 */
export type Naming =
  | { readonly kind: 'create'; readonly path: string }
  | { readonly kind: 'mkdir'; readonly path: string }
  | {
      readonly kind: 'rename'
      readonly from: string
      readonly to: string
      readonly inode: number
      readonly kept?: string
    }
  | { readonly kind: 'remove'; readonly path: string; readonly kept: string }

export type Change = Write | Naming

/** A part of a file that is on the disk now. */
export interface Range {
  readonly inode: number
  readonly from: number
  readonly to: number
}

export function isWrite(change: Change): change is Write {
  return change.kind === 'write'
}

export function keptOf(change: Change): string | undefined {
  return change.kind === 'rename' || change.kind === 'remove' ? change.kept : undefined
}

/**
 * The part of a write that may still have to be undone when this range of a file has become durable; undefined if
 * nothing is left.
 */
export function without(write: Write, range: Range): Write | undefined {
  if (write.inode !== range.inode) return write
  const pieces = write.pieces.flatMap((piece) => [
    ...cut(piece, piece.from, Math.min(piece.to, range.from)),
    ...cut(piece, Math.max(piece.from, range.to), piece.to),
  ])
  return pieces.length === 0 ? undefined : { ...write, pieces, sizeBefore: Math.max(write.sizeBefore, range.to) }
}

function cut({ from, old }: Piece, newFrom: number, newTo: number): Piece[] {
  if (newFrom >= newTo) return []
  return [{ from: newFrom, to: newTo, old: old?.subarray(newFrom - from, newTo - from) }]
}
