/** Converts between the offsets of a stream and the ids by which Redis clients know its entries. */
import { MeshError } from '../../../../wire/errors.ts'
import { isCount } from '../../../../wire/guards.ts'
import { idText, isIdText, readId } from '../../../../wire/redis/entry-id.ts'
import { idAt, type Machine } from '../../../machine/index.ts'
import type { AcceptedLoss, PartitionReader } from '../../reads/partition-reader.ts'

const OFFSETS_MAX = 100

interface Source {
  readonly machine: Machine
  readonly partitions: Pick<PartitionReader, 'pinnedRanges'>
}

/** `place` is the result of `entryIdAt` for this offset. */
export async function readEntryId(
  { partitions }: Source,
  place: ReturnType<Machine['health']['entryIdAt']>,
  offset: number,
): Promise<bigint | AcceptedLoss> {
  if (typeof place === 'bigint') return place
  for await (const range of partitions.pinnedRanges(place, offset, offset + 1))
    return 'lostUntil' in range ? range : idAt(range, offset)
  throw new MeshError('OffsetGone', `the offset ${offset} has been removed`)
}

/** An id is empty if its entry is gone. */
export async function entryIds(source: Source, name: string, offsets: readonly number[]): Promise<string[]> {
  if (offsets.length > OFFSETS_MAX || !offsets.every(isCount))
    throw new MeshError('Validation', `offsets must be up to ${OFFSETS_MAX} whole numbers, none below 0`)
  const ids: string[] = []
  if (!source.machine.redis.showsEntryIds(name)) return ids
  for (const offset of offsets) {
    const { first, next } = boundsOf(source, name)
    const id = offset >= first && offset < next && (await idOf(source, name, offset))
    ids.push(typeof id === 'bigint' ? idText(id) : '')
  }
  return ids
}

export async function entryOffset(source: Source, name: string, text: string | undefined): Promise<number> {
  if (!isIdText(text)) throw new MeshError('Validation', 'the id of an entry is two numbers, such as 1700000000000-0')
  const offset = await offsetOf(source, name, readId(text))
  if (offset === undefined) throw new MeshError('NotFound', `the entry ${text} is no longer in the stream`)
  return offset
}

async function offsetOf(source: Source, name: string, sought: bigint): Promise<number | undefined> {
  const resident = source.machine.redis.keys.residentValueOf(name)
  if (typeof resident === 'object' && resident.type === 'stream') {
    const offset = resident.countBefore(sought)
    return offset < resident.size && resident.slice(offset, offset + 1)[0]!.id === sought ? offset : undefined
  }
  let { first, next } = boundsOf(source, name)
  while (first < next) {
    const middle = Math.floor((first + next) / 2)
    const id = await idOf(source, name, middle)
    if (id === sought) {
      const [fromHere, after] = source.machine.streams.deletedCounts(name, [middle, middle + 1]) ?? []
      return fromHere === after ? middle : undefined
    }
    if (typeof id === 'bigint' && id > sought) next = middle
    else first = middle + 1
  }
  return undefined
}

function boundsOf({ machine }: Source, name: string): { first: number; next: number } {
  const partition = machine.streams.partition(name, 0)
  if (partition === undefined) throw new MeshError('NotFound', `there is no stream '${name}'`)
  return partition.offsets
}

function idOf(source: Source, name: string, offset: number): Promise<bigint | AcceptedLoss> {
  // The stream may have been deleted during the previous read.
  boundsOf(source, name)
  return readEntryId(source, source.machine.health.entryIdAt(name, offset), offset)
}
