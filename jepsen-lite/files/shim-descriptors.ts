/**
 * The file shim's calls on open files. Each write is recorded with the bytes that it replaces. It is forgotten once it
 * is synced: by the write itself (O_DSYNC), or by a sync that was called after the write had completed.
 *
 * The shim throws if it cannot track a call. Otherwise a lost write could look like a synced one.
 */
import fs from 'node:fs'
import { relative, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isWrite, type Naming, type Piece } from './changes.ts'
import type { Journal } from './journal.ts'
import type { ShimFaults } from './shim-faults.ts'

const { O_WRONLY, O_RDWR, O_CREAT, O_TRUNC, O_APPEND, O_DSYNC } = fs.constants
/** The functions of `fs` before the shim replaced them. */
const real = { ...fs }

type Done = (error: Error | null, result?: unknown) => void

/** An open file of the data directory, or an open directory, whose names can be synced. */
interface Descriptor {
  readonly inode: number
  readonly isSynced: boolean
  /** Whether the file is a segment of a stream, whose writes may wait for disk space. */
  readonly mayWait: boolean
  /** Whether the file is a block of the node's journal, whose failed write does not stop the node. */
  readonly isExpendable: boolean
  /** The path relative to the data directory, if this is a directory. */
  readonly directory: string | undefined
}

export interface ShimParts {
  readonly dataDir: string
  readonly journal: Journal
  readonly faults: ShimFaults
}

/** The directories that must be synced to make a change of names durable. */
function directoriesOf(naming: Naming): string[] {
  const paths = naming.kind === 'rename' ? [naming.from, naming.to] : [naming.path]
  return paths.map((path) => path.slice(0, Math.max(0, path.lastIndexOf(sep))))
}

export class Descriptors {
  readonly #parts: ShimParts
  readonly #open = new Map<number, Descriptor>()
  /** The journal ids of the file changes that have completed, as opposed to those in progress. */
  readonly #made = new Set<number>()
  /** For each change of directory entries, such as a rename: the directories that must still be synced. */
  readonly #awaited = new Map<number, Set<string>>()

  constructor(parts: ShimParts) {
    this.#parts = parts
    for (const id of parts.journal.changes.keys()) this.made(id)
  }

  /** The path relative to the data directory; undefined if it is outside. The directory itself is ''. */
  inside(path: unknown): string | undefined {
    if (typeof path !== 'string' && !Buffer.isBuffer(path) && !(path instanceof URL)) return undefined
    const text = path instanceof URL ? fileURLToPath(path) : path.toString()
    const inner = relative(this.#parts.dataDir, resolve(text))
    return inner === '..' || inner.startsWith(`..${sep}`) ? undefined : inner
  }

  has(descriptor: unknown): boolean {
    return typeof descriptor === 'number' && this.#open.has(descriptor)
  }

  /**
   * Marks a change as made. A write then waits for a sync of its file, a change of names for the syncs of its
   * directories.
   */
  made(id: number): void {
    const change = this.#parts.journal.changes.get(id)
    if (change === undefined) return
    this.#made.add(id)
    if (!isWrite(change)) this.#awaited.set(id, new Set(directoriesOf(change)))
  }

  open(inner: string, path: fs.PathLike, flags: unknown, mode: unknown, done: Done): void {
    const bits = typeof flags === 'number' ? flags : flags === 'r' || flags === undefined ? 0 : O_TRUNC
    if ((bits & (O_WRONLY | O_TRUNC | O_APPEND)) !== 0) {
      throw new Error(
        `the file shim only supports files opened for reading and writing, without truncating or appending: ${inner}`,
      )
    }
    const { journal } = this.#parts
    const creates = (bits & O_CREAT) !== 0 && !real.existsSync(path)
    const id = creates ? journal.begin({ kind: 'create', path: inner }) : undefined
    real.open(path, bits, mode as fs.Mode, (error, descriptor) => {
      if (id !== undefined && error) journal.settle([id])
      if (error) return done(error)
      const stat = real.fstatSync(descriptor)
      // Read-only files need no tracking.
      if (stat.isDirectory() || (bits & O_RDWR) !== 0) {
        const directory = stat.isDirectory() ? inner : undefined
        const mayWait = inner.startsWith(`streams${sep}`)
        const isExpendable = inner.startsWith(`journal${sep}`)
        const isSynced = (bits & O_DSYNC) !== 0
        this.#open.set(descriptor, { inode: stat.ino, isSynced, mayWait, isExpendable, directory })
      }
      if (id !== undefined) this.made(id)
      done(null, descriptor)
    })
  }

  close(descriptor: number, done: Done): void {
    this.#open.delete(descriptor)
    real.close(descriptor, done)
  }

  write(descriptor: number, buffers: readonly Uint8Array[], position: unknown, done: Done): void {
    if (typeof position !== 'number') throw new Error('the file shim only supports writes with a position')
    const { journal, faults } = this.#parts
    const { inode, isSynced, mayWait, isExpendable } = this.#open.get(descriptor)!
    const { size } = real.fstatSync(descriptor)
    const bytes = buffers.reduce((sum, buffer) => sum + buffer.length, 0)
    const end = position + bytes
    const growth = Math.max(0, end - size)
    const failure = isExpendable ? faults.beforeGrowth(growth, true) : faults.beforeWrite(growth, mayWait)
    if (failure !== undefined) {
      setImmediate(done, failure)
      return
    }
    const id = journal.begin({
      kind: 'write',
      inode,
      pieces: piecesOf(descriptor, position, end, size),
      sizeBefore: size,
    })
    const unsynced = isSynced ? faults.beforeSync() : undefined
    real.writev(descriptor, buffers as Uint8Array[], position, (error, written) => {
      // A failed write may be partly done. It counts as unsynced, so a power failure may undo it.
      if (error ?? unsynced) this.made(id)
      if (error) faults.refused()
      if (error) return done(error)
      if (unsynced !== undefined) return done(unsynced)
      const settled = () => {
        if (isSynced) journal.settle([id], { inode, from: position, to: position + written })
        else this.made(id)
        done(null, written)
      }
      if (isSynced) faults.afterSync(settled)
      else settled()
    })
  }

  sync(descriptor: number, call: 'fsync' | 'fdatasync', done: Done): void {
    const { faults } = this.#parts
    const { inode, directory } = this.#open.get(descriptor)!
    // A sync covers only writes that were complete when the sync was called. An overlapping write may have come too
    // late.
    const { ids, named } = directory === undefined ? this.#writesOf(inode) : this.#namesIn(directory)
    const failure = faults.beforeSync()
    if (failure !== undefined) {
      setImmediate(done, failure)
      return
    }
    real[call](descriptor, (error) => {
      if (error) faults.refused()
      if (error) return done(error)
      faults.afterSync(() => {
        for (const id of named) this.#awaited.get(id)?.delete(directory!)
        this.#settle([...ids, ...named.filter((id) => this.#awaited.get(id)?.size === 0)])
        done(null)
      })
    })
  }

  #writesOf(inode: number): { ids: number[]; named: number[] } {
    const { changes } = this.#parts.journal
    const ids = [...this.#made].filter((id) => {
      const change = changes.get(id)
      return change !== undefined && isWrite(change) && change.inode === inode
    })
    return { ids, named: [] }
  }

  #namesIn(directory: string): { ids: number[]; named: number[] } {
    return { ids: [], named: [...this.#awaited].filter(([, awaited]) => awaited.has(directory)).map(([id]) => id) }
  }

  #settle(ids: readonly number[]): void {
    for (const id of ids) {
      this.#made.delete(id)
      this.#awaited.delete(id)
    }
    if (ids.length > 0) this.#parts.journal.settle(ids)
  }
}

/** The bytes that a write will replace. Zeros are not stored: most writes to a log replace zeros. */
function piecesOf(descriptor: number, from: number, to: number, size: number): Piece[] {
  const end = Math.max(from, Math.min(to, size))
  const old = Buffer.allocUnsafe(end - from)
  let filled = 0
  while (filled < old.length) {
    const bytes = real.readSync(descriptor, old, filled, old.length - filled, from + filled)
    if (bytes === 0) break
    filled += bytes
  }
  const behind = { from: end, to, old: undefined }
  const before = { from, to: end, old: isZero(old) ? undefined : old }
  return [before, behind].filter((piece) => piece.from < piece.to)
}

function isZero(bytes: Buffer): boolean {
  return bytes.length === 0 || (bytes[0] === 0 && bytes.compare(bytes, 1, bytes.length, 0, bytes.length - 1) === 0)
}
