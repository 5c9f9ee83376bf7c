/**
 * Implements the `Files` interface on the real file system.
 *
 * Descriptors are opened with O_DSYNC: a write returns when its data are on the disk, with all metadata that is needed
 * to find them again. So one trip through the thread pool replaces the two of write and fdatasync
 * (docs/internals/adr/0001 has the measurements). On Windows a sync follows each write instead.
 */
import { close, constants, fdatasync, fstat, fsync, open, read, writev } from 'node:fs'
import { mkdir, readdir, rename, rm, statfs } from 'node:fs/promises'
import { promisify } from 'node:util'
import type { File, Files } from './files.ts'
import { freeBytes, type StatFileSystem } from './volume-space.ts'
import { windowsFiles } from './windows-files.ts'

const { O_RDWR, O_CREAT, O_EXCL } = constants
/** On Windows the flag only asks for write-through, which a drive may ignore. */
const O_DSYNC = process.platform === 'win32' ? undefined : constants.O_DSYNC

function openFlags(create: boolean, isSynced: boolean): number {
  return O_RDWR | (isSynced ? (O_DSYNC ?? 0) : 0) | (create ? O_CREAT | O_EXCL : 0)
}

/** The system calls that an append to the log can wait for. An embedded node makes them outside libuv's pool. */
export interface SystemCalls {
  open(path: string, flags: number, mode?: number): Promise<number>
  close(descriptor: number): Promise<void>
  fsync(descriptor: number): Promise<void>
  fdatasync(descriptor: number): Promise<void>
  size(descriptor: number): Promise<number>
  /** Resolves with the bytes written. These may be fewer than given, as when the disk is full or a signal came. */
  writev(descriptor: number, buffers: readonly Uint8Array[], position: number): Promise<number>
  rename(from: string, to: string): Promise<void>
  readonly statfs: StatFileSystem
}

const statDescriptor = promisify(fstat)

const pooledCalls: SystemCalls = {
  open: promisify(open),
  close: promisify(close),
  fsync: promisify(fsync),
  fdatasync: promisify(fdatasync),
  size: async (descriptor) => (await statDescriptor(descriptor)).size,
  writev: (descriptor, buffers, position) =>
    new Promise((resolve, reject) => {
      writev(descriptor, buffers as Uint8Array[], position, (error, written) =>
        error ? reject(error) : resolve(written),
      )
    }),
  rename,
  statfs,
}

function readInto(descriptor: number, buffer: Uint8Array, position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    read(descriptor, buffer, 0, buffer.length, position, (error, bytes) => (error ? reject(error) : resolve(bytes)))
  })
}

function remainder(buffers: readonly Uint8Array[], written: number): Uint8Array[] {
  let skip = written
  const rest: Uint8Array[] = []
  for (const buffer of buffers) {
    if (skip < buffer.length) rest.push(skip === 0 ? buffer : buffer.subarray(skip))
    skip = Math.max(0, skip - buffer.length)
  }
  return rest
}

class NodeFile implements File {
  readonly #calls: SystemCalls
  readonly #descriptor: number
  readonly #isSynced: boolean

  constructor(calls: SystemCalls, descriptor: number, isSynced: boolean) {
    this.#isSynced = isSynced
    this.#calls = calls
    this.#descriptor = descriptor
  }

  async writeDurable(buffers: readonly Uint8Array[], position: number): Promise<void> {
    let rest = remainder(buffers, 0)
    let at = position
    while (rest.length > 0) {
      const written = await this.#calls.writev(this.#descriptor, rest, at)
      if (written === 0) throw new Error(`wrote nothing at offset ${at}`)
      at += written
      rest = remainder(rest, written)
    }
    if (O_DSYNC === undefined && this.#isSynced) await this.#calls.fdatasync(this.#descriptor)
  }

  async read(buffer: Uint8Array, position: number): Promise<number> {
    let filled = 0
    while (filled < buffer.length) {
      const bytes = await readInto(this.#descriptor, buffer.subarray(filled), position + filled)
      if (bytes === 0) break
      filled += bytes
    }
    return filled
  }

  size(): Promise<number> {
    return this.#calls.size(this.#descriptor)
  }

  close(): Promise<void> {
    return this.#calls.close(this.#descriptor)
  }
}

const posixFilesOn = (calls: SystemCalls): Files => ({
  async open(path, options) {
    const isSynced = options?.isUnsynced !== true
    return new NodeFile(calls, await calls.open(path, openFlags(options?.create === true, isSynced), 0o640), isSynced)
  },

  async list(directory) {
    // Sorted by code units, so that the order is the same on every machine.
    return (await readdir(directory)).sort()
  },

  async makeDirectory(path) {
    // An existing directory is no error: another node on this host may have just created a shared parent folder.
    await mkdir(path, { mode: 0o750 }).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'EEXIST') throw error
    })
  },

  rename: calls.rename,

  async remove(path) {
    await rm(path)
  },

  async syncDirectory(path) {
    const descriptor = await calls.open(path, constants.O_RDONLY)
    try {
      await calls.fsync(descriptor)
    } finally {
      await calls.close(descriptor)
    }
  },

  freeBytes: (path) => freeBytes(path, calls.statfs),
})

export function filesOn(calls: SystemCalls): Files {
  return process.platform === 'win32' ? windowsFiles(posixFilesOn(calls)) : posixFilesOn(calls)
}

export const nodeFiles: Files = filesOn(pooledCalls)
