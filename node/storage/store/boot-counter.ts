/**
 * The highest boot id that this data directory has used, in a file of its own beside log and store. Boot ids and the
 * numbers of doubts must always increase: the cluster drops a message with a lower number as stale. This file keeps
 * them increasing when the store is lost and the wall clock was set back.
 *
 *     boot    u32 checksum of the rest | 8 bytes `meshmqBT` | u64 boot id
 *
 * The file is replaced by renaming, so that a crash leaves the old one or the new one. If it is gone or corrupt, the
 * store and the clock remain.
 */
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { StorageFailedError } from '../errors.ts'
import type { Files } from '../files/files.ts'
import { readUint64, writeUint64 } from '../log/uint64.ts'

const NAME = 'boot'
const NEW_NAME = 'boot.new'
const MAGIC = Buffer.from('meshmqBT')
const BYTES = 20
const MAGIC_AT = 4
const NUMBER_AT = 12

/**
 * Reads the highest boot id that the directory has used, or 0 if the file is missing or corrupt. Rejects with
 * StorageFailedError.
 */
export function readBoot(files: Files, dataDir: string): Promise<number> {
  return guarded(dataDir, async () => {
    if (!(await files.list(dataDir)).includes(NAME)) return 0
    const bytes = Buffer.alloc(BYTES)
    const file = await files.open(join(dataDir, NAME))
    let read: number
    try {
      read = await file.read(bytes, 0)
    } finally {
      await file.close()
    }
    return read === BYTES && isIntact(bytes) ? readUint64(bytes, NUMBER_AT) : 0
  })
}

/** Resolves when the boot id is durable. Only then may it be used. Rejects with StorageFailedError. */
export function writeBoot(files: Files, dataDir: string, bootId: number): Promise<void> {
  return guarded(dataDir, async () => {
    // Remove any temporary file that a crash left behind. It may be torn, and its boot id was never used.
    if ((await files.list(dataDir)).includes(NEW_NAME)) await files.remove(join(dataDir, NEW_NAME))
    const file = await files.open(join(dataDir, NEW_NAME), { create: true })
    try {
      await file.writeDurable([encode(bootId)], 0)
    } finally {
      await file.close()
    }
    await files.rename(join(dataDir, NEW_NAME), join(dataDir, NAME))
    await files.syncDirectory(dataDir)
  })
}

function encode(bootId: number): Buffer {
  const bytes = Buffer.alloc(BYTES)
  MAGIC.copy(bytes, MAGIC_AT)
  writeUint64(bytes, NUMBER_AT, bootId)
  bytes.writeUInt32LE(crc32(bytes.subarray(MAGIC_AT)), 0)
  return bytes
}

function isIntact(bytes: Buffer): boolean {
  return bytes.readUInt32LE(0) === crc32(bytes.subarray(MAGIC_AT)) && bytes.subarray(MAGIC_AT, NUMBER_AT).equals(MAGIC)
}

async function guarded<T>(dataDir: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (cause) {
    throw new StorageFailedError(`the boot id in ${dataDir} cannot be read or written`, { cause })
  }
}
