/**
 * Damages the files of a node as disks do: a torn end, flipped bits, or all files gone. The positions of the log's
 * batches follow from the documented format (docs/internals/STORAGE.md): each batch begins with a header at the start
 * of a sector of 512 bytes.
 */
import { closeSync, existsSync, fstatSync, openSync, readdirSync, readSync, rmSync, statSync, writeSync } from 'node:fs'
import path from 'node:path'
import type { Random } from '../random.ts'

const SECTOR_BYTES = 512
const BATCH_HEADER_BYTES = 40
const MAGIC_AT = 4
const SEGMENT_MAGIC = Buffer.from('meshmqWL')
const BATCH_MAGIC = Buffer.from('mqba')
const RECORD_BYTES_AT = 24
const PAGE_BYTES = 4096

/** The position of a batch in its file. */
interface Extent {
  readonly file: string
  readonly from: number
  readonly to: number
}

/** A description of the damage, and the number of damaged bytes. */
export interface Damage {
  readonly what: string
  readonly bytes: number
}

/**
 * Tears the last batch of the log, like a write during a power failure: some of its sectors become zeros or garbage,
 * others stay. The batch is never lost as a whole. That would look as if it had never been written, and confirmed
 * entries would disappear without a trace.
 */
export function tearTail(dataDir: string, random: Random): Damage | undefined {
  const batch = lastBatch(dataDir)
  if (batch === undefined) return undefined
  return withFile(batch.file, (descriptor) => {
    const sectors = Math.ceil((batch.to - batch.from) / SECTOR_BYTES)
    // If there is only one sector, some of its bytes stay, so that the next start finds a torn batch.
    if (sectors === 1) return garble(descriptor, batch, BATCH_HEADER_BYTES / 2, random)
    const isCut = random.chance(0.5)
    const first = random.between(1, sectors - 1)
    const torn = isCut ? range(first, sectors) : random.shuffle(range(0, sectors)).slice(0, first)
    let bytes = 0
    for (const sector of torn) {
      const from = batch.from + sector * SECTOR_BYTES
      const to = Math.min(batch.to, from + SECTOR_BYTES)
      bytes += write(descriptor, from, random.chance(0.7) ? Buffer.alloc(to - from) : noise(to - from, random))
    }
    // If the chosen sectors held only zeros, nothing has changed, so damage other bytes.
    if (bytes === 0) return garble(descriptor, batch, BATCH_HEADER_BYTES / 2, random)
    return { what: `${torn.length} of ${sectors} sectors of the last batch in ${path.basename(batch.file)}`, bytes }
  })
}

/**
 * Flips single bits in the segments of the log, and at least one of them inside a batch. The space between batches is
 * unused, and often half of a file.
 */
export function flipLogBits(dataDir: string, flips: number, random: Random): Damage | undefined {
  const batches = segments(dataDir).map(batchesOf)
  const used = batches.flatMap((ofFile) => {
    const last = ofFile.at(-1)
    return last === undefined ? [] : { file: last.file, from: 0, to: last.to }
  })
  return flip(used, flips, random, batches.flat())
}

/** Flips single bits in the tables of the store, which hold the checkpoints. */
export function flipStoreBits(dataDir: string, flips: number, random: Random): Damage | undefined {
  const folder = path.join(dataDir, 'store')
  const tables = existsSync(folder) ? readdirSync(folder).filter((name) => /\.(ldb|log)$/.test(name)) : []
  const extents = tables.map((name) => {
    const file = path.join(folder, name)
    return { file, from: 0, to: statSync(file).size }
  })
  return flip(extents, flips, random)
}

/** Flips single bits in the segments of streams, in the pages whose numbers in their files are `allowed`. */
export function flipStreamBits(
  dataDir: string,
  flips: number,
  random: Random,
  allowed: (page: number) => boolean,
): Damage | undefined {
  const folder = path.join(dataDir, 'streams')
  const names = existsSync(folder) ? readdirSync(folder).filter((name) => name.endsWith('.seg')) : []
  const extents = names.sort().flatMap((name) => {
    const file = path.join(folder, name)
    const pages = range(0, Math.floor(statSync(file).size / PAGE_BYTES)).filter(allowed)
    return pages.map((page) => ({ file, from: page * PAGE_BYTES, to: (page + 1) * PAGE_BYTES }))
  })
  return flip(extents, flips, random)
}

/** Removes everything in the directory, but not the directory itself, which may be the root of a file system. */
export function emptyDirectory(dataDir: string): Damage {
  const names = readdirSync(dataDir)
  for (const name of names) rmSync(path.join(dataDir, name), { recursive: true, force: true })
  return { what: `removed ${names.join(', ') || 'nothing'}`, bytes: 0 }
}

// ---- the log's format

function segments(dataDir: string): string[] {
  const folder = path.join(dataDir, 'wal')
  if (!existsSync(folder)) return []
  const names = readdirSync(folder).filter((name) => name.endsWith('.wal'))
  return names.sort().map((name) => path.join(folder, name))
}

/**
 * Finds the batches of a segment. They follow each other without gaps, from the second sector on. A batch that seems to
 * reach beyond the end of the file was torn before, so its length is garbage.
 */
function batchesOf(file: string): Extent[] {
  return withFile(file, (descriptor) => {
    const batches: Extent[] = []
    const { size } = fstatSync(descriptor)
    if (!read(descriptor, MAGIC_AT, SEGMENT_MAGIC.length).equals(SEGMENT_MAGIC)) return batches
    for (let from = SECTOR_BYTES; ;) {
      const header = read(descriptor, from, BATCH_HEADER_BYTES)
      const isBatch = header.subarray(MAGIC_AT, MAGIC_AT + BATCH_MAGIC.length).equals(BATCH_MAGIC)
      if (header.length < BATCH_HEADER_BYTES || !isBatch) return batches
      const to = from + BATCH_HEADER_BYTES + header.readUInt32LE(RECORD_BYTES_AT)
      if (to > size) return batches
      batches.push({ file, from, to })
      from = Math.ceil(to / SECTOR_BYTES) * SECTOR_BYTES
    }
  })
}

function lastBatch(dataDir: string): Extent | undefined {
  return segments(dataDir)
    .toReversed()
    .flatMap((file) => batchesOf(file).at(-1) ?? [])[0]
}

// ---- bytes

/** Flips random bits within `extents`. The first flipped bit lies within the extents `first`. */
function flip(extents: readonly Extent[], flips: number, random: Random, first = extents): Damage | undefined {
  if (lengthOf(first) === 0) return undefined
  const places = Array.from({ length: flips }, (_, i) => flipOne(i === 0 ? first : extents, random))
  return { what: `flipped a bit at ${places.join(', ')}`, bytes: flips }
}

function flipOne(extents: readonly Extent[], random: Random): string {
  let at = random.below(lengthOf(extents))
  for (const { file, from, to } of extents) {
    if (at < to - from) return flipBit(file, from + at, random.below(8))
    at -= to - from
  }
  throw new RangeError('the position is past all extents')
}

function lengthOf(extents: readonly Extent[]): number {
  return extents.reduce((sum, { from, to }) => sum + to - from, 0)
}

function flipBit(file: string, at: number, bit: number): string {
  return withFile(file, (descriptor) => {
    const [byte] = read(descriptor, at, 1)
    write(descriptor, at, Buffer.of(byte! ^ (1 << bit)))
    return `${path.basename(file)}+${at}`
  })
}

/**
 * Overwrites bytes of the batch with random ones, from a random position at least `behind` bytes into it, up to the
 * end of its first sector.
 */
function garble(descriptor: number, { file, from, to }: Extent, behind: number, random: Random): Damage {
  const at = random.between(from + behind, to - 1)
  const bytes = write(descriptor, at, noise(Math.min(to, from + SECTOR_BYTES) - at, random))
  return { what: `${bytes} bytes of the last batch in ${path.basename(file)}`, bytes }
}

function noise(bytes: number, random: Random): Buffer {
  return Buffer.from(Array.from({ length: bytes }, () => random.between(1, 255)))
}

function range(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) => from + i)
}

function withFile<T>(file: string, use: (descriptor: number) => T): T {
  const descriptor = openSync(file, 'r+')
  try {
    return use(descriptor)
  } finally {
    closeSync(descriptor)
  }
}

/** Reads up to this many bytes; fewer at the end of the file. */
function read(descriptor: number, at: number, bytes: number): Buffer {
  const buffer = Buffer.alloc(Math.max(0, Math.min(bytes, fstatSync(descriptor).size - at)))
  readSync(descriptor, buffer, 0, buffer.length, at)
  return buffer
}

/** Overwrites a part of the file, and returns how many bytes changed. */
function write(descriptor: number, at: number, bytes: Buffer): number {
  const before = read(descriptor, at, bytes.length)
  writeSync(descriptor, bytes, 0, bytes.length, at)
  return bytes.filter((byte, i) => byte !== before[i]).length
}
