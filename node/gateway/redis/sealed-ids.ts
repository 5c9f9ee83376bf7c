/**
 * Reads Redis stream entries and their ids from segment files. The state machine cannot read those files, so this also
 * looks up the ids and offsets of sealed entries that it needs to apply a Redis transaction.
 */
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { idText } from '../../../wire/redis/entry-id.ts'
import type { IdRange, SealedIds } from '../../../wire/redis/operations.ts'
import type { Entry, EntryRange, Need } from '../../../wire/redis/results.ts'
import { idAt, type Machine, type StreamSegment } from '../../machine/index.ts'
import type { SegmentReader } from '../../streams/segment-reader.ts'
import type { PartitionReader } from '../queries/partition-reader.ts'

const READ_BYTES_MAX = 512 * 1024
/**
 * Each step of the binary search for Redis entry ids in a segment reads this many bytes for each id that it looks for,
 * since one large read is cheaper than many small ones.
 */
const SEARCH_BYTES_PER_ID = 1024
/**
 * The most Redis entry ids whose stream offsets are cached. Clients usually continue after the last id that they have
 * read, or delete the entries that they have read, so the cache saves most searches.
 */
const REMEMBERED_MAX = 65_536
/**
 * A Redis transaction that reads sealed entries is sent with this many more entry ids than it needs now, since other
 * consumers may advance the Redis group before the transaction is applied.
 */
const EXTRA_IDS = 64
/**
 * Once a Redis transaction carries this many ids of one stream, or ids for `BYTES_MAX` bytes of entries, it gets only
 * `EXTRA_IDS` more ids each time that the machine asks for further ones.
 */
const IDS_MAX = 30_000
const BYTES_MAX = 2 * limits.returnedBytesMax

type Partition = NonNullable<ReturnType<Machine['redis']['partitionOf']>>

export class SealedReads {
  readonly #segments: () => SegmentReader
  readonly #reader: PartitionReader
  /** The cached offsets of Redis stream entries, by stream and entry id, in the order in which they were cached. */
  readonly #offsets = new Map<string, number>()
  /** The total size of the entries in each range of ids that was given to a transaction. */
  readonly #bytes = new WeakMap<IdRange, number>()

  constructor(segments: () => SegmentReader, reader: PartitionReader) {
    this.#segments = segments
    this.#reader = reader
  }

  /** Reads the entries of each of these ranges, which must be in ascending order. */
  async entries(segment: StreamSegment, wanted: readonly EntryRange[]): Promise<Entry[][]> {
    const entries = wanted.map((): Entry[] => [])
    const endOf = ({ offset, count }: Pick<EntryRange, 'offset' | 'count'>) => offset + count
    const [first, last] = [wanted[0]!, wanted.at(-1)!]
    let number = 0
    for await (const range of this.#reader.pinnedRanges(segment, first.offset, endOf(last))) {
      const end = range.isMarker ? 0 : Math.min(endOf(last), endOf(range))
      for (let offset = Math.max(first.offset, range.offset); offset < end; offset++) {
        while (offset >= endOf(wanted[number]!)) number++
        if (offset < wanted[number]!.offset) continue
        const id = idAt(range, offset)
        entries[number]!.push({ id, message: range.messages![offset - range.offset]! })
        this.#remember(segment, id, offset)
      }
    }
    return entries
  }

  /** Reads these entries, as far as they fit into a reply, so that the bucket's cache has them. Rejects as the reader does. */
  async preload(entries: readonly { readonly segment: StreamSegment; readonly offset: number }[]): Promise<void> {
    let [last, bytes] = [{ name: '', offset: 0, count: 0 }, 0]
    for (const { segment, offset } of entries) {
      if (bytes >= BYTES_MAX) return
      if (segment.name === last.name && offset >= last.offset && offset < last.offset + last.count) continue
      const read = await this.#segments().read(segment, offset, 1, 1)
      if (!('ranges' in read))
        throw new MeshError('OffsetGone', `the offsets ${offset} to ${read.lostUntil - 1} are lost`)
      last = { ...read.ranges[0]!, name: segment.name }
      bytes += read.buffer.length
    }
  }

  /**
   * Looks up in the segments what the state machine lacked to apply a Redis transaction (`need`): the offsets of given
   * entry ids, or the ids from a given offset on. Returns `known` with these added. Each further `attempt` doubles the
   * number of ids.
   */
  async meet(
    need: Exclude<Need, { gapIndex: true }>,
    partition: Partition,
    known: SealedIds,
    attempt: number,
  ): Promise<SealedIds> {
    const [segments, { indexedEnd }] = [[...partition.segments], partition]
    if ('ids' in need) {
      const found = [...(await this.#offsetsOf(segments, need.ids))]
      return { ...known, offsets: known.offsets.concat(found.map(([id, offset]) => [idText(id), offset] as const)) }
    }
    const ranges = new Map(known.runs.map((range) => [range[0], range]))
    let ids = known.runs.reduce((sum, [, count]) => sum + count, 0)
    let bytes = known.runs.reduce((sum, range) => sum + (this.#bytes.get(range) ?? 0), 0)
    const wanted = Math.min(IDS_MAX - ids, (need.count + EXTRA_IDS) * 2 ** attempt)
    const count = known.isFull ? EXTRA_IDS : wanted
    // The machine skips indexed gaps by itself, so they neither count nor need ids.
    const entriesEnd =
      need.offset < indexedEnd ? partition.offsetLeaving(Math.max(0, partition.countFrom(need.offset) - count)) : 0
    const end = Math.max(need.offset + count, entriesEnd)
    const bytesMax = known.isFull ? bytes + READ_BYTES_MAX : BYTES_MAX
    for (const segment of segments) {
      if (segment.next <= need.offset || segment.first >= end || bytes >= bytesMax) continue
      for await (const range of this.#reader.pinnedRanges(
        segment,
        Math.max(need.offset, segment.first),
        Math.min(end, segment.next),
      )) {
        if (ranges.has(range.offset) || (range.isMarker && range.offset + range.count <= indexedEnd)) continue
        const provided: IdRange = [range.offset, range.count, range.isMarker ? '' : idText(idAt(range, range.offset))]
        const size = range.messages!.reduce((sum, { length }) => sum + length, 0)
        ranges.set(range.offset, provided)
        this.#bytes.set(provided, size)
        ids += range.count
        bytes += size
        if (bytes >= bytesMax) break
      }
    }
    const isFull = ids >= IDS_MAX || bytes >= BYTES_MAX
    return { ...known, runs: [...ranges.values()].sort((a, b) => a[0] - b[0]), isFull }
  }

  async #offsetsOf(segments: readonly StreamSegment[], ids: readonly bigint[]): Promise<Map<bigint, number>> {
    if (segments.length === 0) return new Map(ids.map((id) => [id, 0]))
    const [found, unknown] = [new Map<bigint, number>(), [] as bigint[]]
    for (const id of ids) {
      const same = this.#offsets.get(keyOf(segments[0]!, id))
      const before = this.#offsets.get(keyOf(segments[0]!, id - 1n))
      if (same !== undefined || before !== undefined) found.set(id, same ?? before! + 1)
      else unknown.push(id)
    }
    unknown.sort((a, b) => (a < b ? -1 : Number(a > b)))
    const { first } = segments[0]!
    await this.#search(segments, unknown, [first, first, segments.at(-1)!.next], found)
    return found
  }

  /**
   * Finds the offsets of all `ids`, which must be sorted, in one binary search of the segments. Damaged entries count
   * as lower than every id, so that they do not keep readers from the later entries.
   */
  async #search(
    segments: readonly StreamSegment[],
    ids: readonly bigint[],
    [low, middle, high]: readonly [number, number, number],
    found: Map<bigint, number>,
  ): Promise<void> {
    if (low >= high) for (const id of ids) found.set(id, low)
    if (low >= high || ids.length === 0) return
    const within = (part: readonly bigint[], first: number, end: number) =>
      this.#search(segments, part, [first, Math.floor((first + end) / 2), end], found)
    const segment = segments.findLast(({ first }) => first <= middle)!
    const bytes = Math.min(READ_BYTES_MAX, SEARCH_BYTES_PER_ID * ids.length)
    const read = await this.#segments().read(segment, middle, bytes, high - middle)
    if (!('ranges' in read)) return within(ids, Math.max(middle + 1, read.lostUntil), high)
    const [first, last] = [read.ranges[0]!, read.ranges.at(-1)!]
    const firstId = idAt(first, first.offset)
    const lower = ids.filter((id) => id < firstId)
    let i = lower.length
    for (const range of read.ranges) {
      const rangeId = idAt(range, range.offset)
      for (; i < ids.length && ids[i]! < rangeId + BigInt(range.count); i++) {
        const id = ids[i]!
        found.set(id, range.offset + Math.max(0, Number(id - rangeId)))
        if (id >= rangeId) this.#remember(segment, id, found.get(id)!)
      }
    }
    await within(lower, low, first.offset)
    await within(ids.slice(i), last.offset + last.count, high)
  }

  #remember(segment: StreamSegment, id: bigint, offset: number): void {
    // When the cache of offsets is full, drop its older half at once. Evicting single keys is slower, because it must
    // find the first key of the Map each time.
    if (this.#offsets.size >= REMEMBERED_MAX) {
      for (const key of [...this.#offsets.keys()].slice(0, REMEMBERED_MAX / 2)) this.#offsets.delete(key)
    }
    this.#offsets.set(keyOf(segment, id), offset)
  }
}

/**
 * Returns the cache key for an entry id. The key begins with the id of the stream, which is the first part of the
 * segment's name.
 */
function keyOf({ name }: StreamSegment, id: bigint): string {
  return `${name.slice(0, name.indexOf('-'))} ${id.toString(32)}`
}
