/** An in-memory implementation of `Files`. The data ends with the process, so there is nothing to sync. */
import { dirname } from 'node:path'
import type { File, Files } from '../storage/files/files.ts'

/** The reported free space: more than any test writes. */
const FREE_BYTES = 2 ** 40

export class MemoryFiles implements Files {
  readonly #files = new Map<string, MemoryFile>()

  async open(path: string, options?: { readonly create?: boolean }): Promise<File> {
    if (options?.create === true) this.#files.set(path, new MemoryFile())
    const file = this.#files.get(path)
    if (file === undefined) throw Object.assign(new Error(`there is no file '${path}'`), { code: 'ENOENT' })
    return file
  }

  async list(directory: string): Promise<string[]> {
    const paths = [...this.#files.keys()].filter((path) => dirname(path) === directory)
    return paths.map((path) => path.slice(directory.length + 1)).sort()
  }

  async makeDirectory(): Promise<void> {}

  async rename(from: string, to: string): Promise<void> {
    this.#files.set(to, this.#files.get(from)!)
    this.#files.delete(from)
  }

  async remove(path: string): Promise<void> {
    this.#files.delete(path)
  }

  async syncDirectory(): Promise<void> {}

  async freeBytes(): Promise<number> {
    return FREE_BYTES
  }
}

class MemoryFile implements File {
  #bytes = new Uint8Array(0)
  #size = 0

  async writeDurable(buffers: readonly Uint8Array[], position: number): Promise<void> {
    let at = position
    for (const buffer of buffers) {
      this.#reserve(at + buffer.length)
      this.#bytes.set(buffer, at)
      at += buffer.length
    }
  }

  async read(buffer: Uint8Array, position: number): Promise<number> {
    const bytes = this.#bytes.subarray(Math.min(position, this.#size), Math.min(position + buffer.length, this.#size))
    buffer.set(bytes)
    return bytes.length
  }

  async size(): Promise<number> {
    return this.#size
  }

  async close(): Promise<void> {}

  #reserve(size: number): void {
    if (size > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(size, 2 * this.#bytes.length))
      grown.set(this.#bytes)
      this.#bytes = grown
    }
    this.#size = Math.max(this.#size, size)
  }
}
