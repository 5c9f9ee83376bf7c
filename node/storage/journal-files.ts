/** The files of the journal. Each is written once, and none is synced: a crash may lose or tear any of them. */
import { join } from 'node:path'
import type { Files } from './files/files.ts'

export class JournalFiles {
  readonly #files: Files
  readonly #directory: string

  constructor(files: Files, directory: string) {
    this.#files = files
    this.#directory = directory
  }

  /** The directory exists only after the first write. */
  list(): Promise<string[]> {
    return this.#files
      .list(this.#directory)
      .catch(ignore('ENOENT'))
      .then((names) => names ?? [])
  }

  async write(name: string, parts: readonly Uint8Array[]): Promise<void> {
    const create = () => this.#files.open(join(this.#directory, name), { create: true, isUnsynced: true })
    let file = await create().catch(ignore('ENOENT'))
    if (file === undefined) {
      await this.#files.makeDirectory(this.#directory)
      file = await create()
    }
    try {
      await file.writeDurable(parts, 0)
    } finally {
      await file.close()
    }
  }

  /** Resolves with fewer than `length` bytes if the file ends earlier. The bytes are aligned for any typed array. */
  async read(name: string, position: number, length: number): Promise<Uint8Array> {
    const file = await this.#files.open(join(this.#directory, name), { isUnsynced: true })
    try {
      const bytes = Buffer.allocUnsafeSlow(length)
      return bytes.subarray(0, await file.read(bytes, position))
    } finally {
      await file.close()
    }
  }

  async remove(name: string): Promise<void> {
    await this.#files.remove(join(this.#directory, name)).catch(ignore('ENOENT'))
  }
}

function ignore(code: string): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (error.code !== code) throw error
  }
}
