/**
 * The file shim's calls on names: directories are created, files are renamed or removed. Each change must wait for the
 * sync of its directory (trap 25). Until then, the journal's folder keeps the file that a rename replaced or a removal
 * deleted.
 */
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { Naming } from './changes.ts'
import type { Descriptors, ShimParts } from './shim-descriptors.ts'

/** The functions of `fs` before the shim replaced them. */
const real = { ...fs, promises: { ...fs.promises } }

export class Names {
  readonly #parts: ShimParts
  readonly #descriptors: Descriptors
  #lastKept = 0

  constructor(parts: ShimParts, descriptors: Descriptors) {
    this.#parts = parts
    this.#descriptors = descriptors
    for (const name of fs.readdirSync(parts.journal.folder)) {
      this.#lastKept = Math.max(this.#lastKept, Number(/^kept-(\d+)$/.exec(name)?.[1] ?? 0))
    }
  }

  async makeDirectory(path: string, options: fs.MakeDirectoryOptions | undefined): Promise<unknown> {
    const absolute = this.#absolute(path)
    const isNew = !fs.existsSync(absolute)
    if (isNew && !fs.existsSync(dirname(absolute)))
      throw new Error('the file shim only supports creating directories one by one')
    return this.#follow(isNew ? { kind: 'mkdir', path } : undefined, () => real.promises.mkdir(absolute, options))
  }

  async rename(from: string, to: string): Promise<void> {
    const inode = inodeOf(this.#absolute(from))
    const kept = this.#keep(to)
    const naming =
      inode === undefined ? undefined : ({ kind: 'rename', from, to, inode, ...(kept && { kept }) } as const)
    await this.#follow(naming, () => real.promises.rename(this.#absolute(from), this.#absolute(to)))
  }

  async remove(path: string, options?: fs.RmOptions): Promise<void> {
    if (options?.recursive || options?.force) throw new Error('the file shim only supports removing files one by one')
    const bytes = fs.statSync(this.#absolute(path), { throwIfNoEntry: false })?.size ?? 0
    const kept = this.#keep(path)
    // `rm` itself would call functions that the shim has replaced, so call `unlink`, which does the same for a file.
    const naming = kept === undefined ? undefined : ({ kind: 'remove', path, kept } as const)
    await this.#follow(naming, () => real.promises.unlink(this.#absolute(path)))
    this.#parts.faults.removed(bytes)
  }

  async #follow<T>(naming: Naming | undefined, change: () => Promise<T>): Promise<T> {
    const { journal } = this.#parts
    const id = naming && journal.begin(naming)
    try {
      const result = await change()
      if (id !== undefined) this.#descriptors.made(id)
      return result
    } catch (error) {
      if (id !== undefined) journal.settle([id])
      throw error
    }
  }

  /** Hard-links the file, so that its data can be restored after the file is removed or replaced. */
  #keep(path: string): string | undefined {
    const absolute = this.#absolute(path)
    if (inodeOf(absolute) === undefined) return undefined
    const name = `kept-${++this.#lastKept}`
    const place = join(this.#parts.journal.folder, name)
    try {
      real.linkSync(absolute, place)
    } catch (error) {
      // Copy the file if it cannot be hard-linked, because the data directory is on another file system.
      if ((error as NodeJS.ErrnoException).code !== 'EXDEV') throw error
      real.copyFileSync(absolute, place)
    }
    return name
  }

  #absolute(path: string): string {
    return join(this.#parts.dataDir, path)
  }
}

function inodeOf(path: string): number | undefined {
  return fs.statSync(path, { throwIfNoEntry: false })?.ino
}
