/** Gives a simulated disk a size. As on a real file system, a sector takes space when it is first written. */
import type { File, Files } from '../../../node/storage/files/files.ts'
import { SECTOR_BYTES } from '../../../node/storage/log/segment.ts'

export class SmallVolume implements Files {
  free: number
  writes = 0
  /** Called before each write. */
  onWrite = () => {}
  readonly #files: Files
  /** The sectors of each file that take space. */
  readonly #sectors = new Map<string, Set<number>>()

  constructor(files: Files, free: number) {
    this.#files = files
    this.free = free
  }

  async open(path: string, options?: { readonly create?: boolean }): Promise<File> {
    const file = await this.#files.open(path, options)
    const sectors = this.#sectors.get(path) ?? new Set()
    this.#sectors.set(path, sectors)
    const writeDurable: File['writeDurable'] = async (buffers, position) => {
      this.writes++
      this.onWrite()
      const bytes = Buffer.concat(buffers)
      for (let at = position; at < position + bytes.length; at += SECTOR_BYTES) {
        const sector = Math.floor(at / SECTOR_BYTES)
        if (sectors.has(sector)) continue
        if (this.free < SECTOR_BYTES) {
          if (at > position) await file.writeDurable([bytes.subarray(0, at - position)], position)
          throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
        }
        this.free -= SECTOR_BYTES
        sectors.add(sector)
      }
      return file.writeDurable(buffers, position)
    }
    return { ...file, writeDurable }
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#files.rename(from, to)
    this.#release(to)
    this.#sectors.set(to, this.#sectors.get(from)!)
    this.#sectors.delete(from)
  }

  async remove(path: string): Promise<void> {
    await this.#files.remove(path)
    this.#release(path)
  }

  list = (directory: string) => this.#files.list(directory)
  makeDirectory = (path: string) => this.#files.makeDirectory(path)
  syncDirectory = (path: string) => this.#files.syncDirectory(path)
  freeBytes = async () => this.free

  #release(path: string): void {
    this.free += SECTOR_BYTES * (this.#sectors.get(path)?.size ?? 0)
    this.#sectors.delete(path)
  }
}
