/**
 * Reads Redis stream entries and their ids from segment files. The state machine cannot read those files, so this also
 * looks up the ids and offsets of sealed entries that it needs to apply a Redis transaction.
 */
import { limits } from '../../../wire/limits.ts'
import { idText } from '../../../wire/redis/entry-id.ts'
import type { IdRange, RangeRest, SealedIds } from '../../../wire/redis/operations.ts'
import type { Entry, EntryRange, LoadedEntries, Need } from '../../../wire/redis/results.ts'
import { decodedBytesOf, idAt, type Machine, type StreamSegment } from '../../machine/index.ts'
import type { SegmentReader } from '../../streams/segment-reader.ts'
import type { PartitionReader } from '../reads/partition-reader.ts'
import { keep, LOADED_BYTES, loadedIn } from './loaded-entries.ts'

const READ_BYTES_MAX = 512 * 1024
/**
 * The bytes that one step of the binary search in a segment reads for each wanted Redis entry id. One large read is
 * cheaper than many small reads.
 */
const SEARCH_BYTES_PER_ID = 1024
/**
 * The most Redis entry ids whose stream offsets are cached. Clients usually continue after the last id that they have
 * read, or delete the entries that they have read, so the cache saves most searches.
 */
const REMEMBERED_MAX = 65_536
/**
 * A Redis transaction that reads sealed stream entries must carry their ids. It carries up to `EXTRA_IDS` more ids than
 * it needs now, since other consumers may advance the Redis group before the transaction is applied. The extra entries
 * are also read and kept in memory, so their size is limited to about `EXTRA_BYTES`.
 */
const EXTRA_IDS = 64
const EXTRA_BYTES = 64 * 1024
/**
 * A soft limit on the entry ids of one stream that are sent along with a Redis transaction, to bound its size. Beyond
 * it, or beyond `LOADED_BYTES` of entries, each retry adds only a few ids.
 */
const IDS_MAX = 30_000

type Partition = NonNullable<ReturnType<Machine['redis']['partitionOf']>>

export class SealedReads {
  readonly #segments: () => SegmentReader
  readonly #reader: PartitionReader
  /** The cached offsets of Redis stream entries, by stream and entry id, in the order in which they were cached. */
  readonly #offsets = new Map<string, number>()

  constructor(segments: () => SegmentReader, reader: PartitionReader) {
    this.#segments = segments
    this.#reader = reader
  }

  /**
   * Reads the entries of each of these ranges, which must be in ascending order. An entry whose loss was accepted is
   * left out, or counts as deleted if it is pending.
   */
  async entries(
    segment: StreamSegment,
    wanted: readonly EntryRange[],
    loaded: LoadedEntries,
    onBytes?: (bytes: number) => void,
  ): Promise<Entry[][]> {
    const known = wanted.map((range) => loadedIn(loaded, range))
    if (known.every((each) => each !== undefined)) {
      for (const [number, each] of known.entries())
        for (const [i, { id, message }] of each.entries()) {
          onBytes?.(message!.length)
          this.#remember(segment, id, wanted[number]!.offset + i)
        }
      return known
    }
    const entries = wanted.map((): Entry[] => [])
    const endOf = ({ offset, count }: Pick<EntryRange, 'offset' | 'count'>) => offset + count
    const [first, last] = [wanted[0]!, wanted.at(-1)!]
    let number = 0
    for await (const range of this.#reader.pinnedRanges(segment, first.offset, endOf(last))) {
      if ('lostUntil' in range) continue
      const end = range.isMarker ? 0 : Math.min(endOf(last), endOf(range))
      for (let offset = Math.max(first.offset, range.offset); offset < end; offset++) {
        while (offset >= endOf(wanted[number]!)) number++
        if (offset < wanted[number]!.offset) continue
        const id = idAt(range, offset)
        const message = range.messages![offset - range.offset]!
        onBytes?.(message.length)
        entries[number]!.push({ id, message })
        this.#remember(segment, id, offset)
      }
    }
    for (const [i, { id, count }] of wanted.entries())
      if (id !== undefined && count === 1 && entries[i]!.length === 0) entries[i]!.push({ id, message: undefined })
    return entries
  }

  /**
   * Takes the offsets that an XRANGE or XREVRANGE has yet to read, and skips any lost stream entries that come next.
   * Entries are skipped only if an operator has accepted their loss.
   */
  async pastLoss(partition: Partition, [streamId, first, end]: RangeRest, isReversed: boolean): Promise<RangeRest> {
    while (first < end) {
      const offset = isReversed ? end - 1 : first
      const segment = partition.segments.find(({ first, next }) => first <= offset && offset < next)
      if (segment === undefined || !this.#reader.isLossAccepted(segment)) break
      const read = await this.#segments().read(segment, offset, 1, 1)
      if ('ranges' in read) break
      if (isReversed) end = Math.max(first, await this.#segments().startOfLoss(segment, offset))
      else first = Math.min(end, read.lostUntil)
    }
    return [streamId, first, end]
  }

  /**
   * Looks up in the segments what the state machine needs to apply a Redis transaction. `need` asks either for the
   * offsets of given entry ids, or for the ids from a given offset on. Returns `known` extended by the results, and
   * adds the stream entries that were read to `loaded`. Each further `attempt` reads twice as many ids.
   */
  async meet(
    need: Exclude<Need, { gapIndex: true }>,
    partition: Partition,
    known: SealedIds,
    attempt: number,
    loaded: LoadedEntries,
  ): Promise<SealedIds> {
    const [segments, { indexedEnd }] = [[...partition.segments], partition]
    if ('ids' in need) {
      const found = [...(await this.#offsetsOf(segments, need.ids))]
      return { ...known, offsets: known.offsets.concat(found.map(([id, offset]) => [idText(id), offset] as const)) }
    }
    const ranges = new Map(known.runs.map((range) => [range[0], range]))
    let ids = known.runs.reduce((sum, [, count, id]) => sum + (id === '' ? 1 : count), 0)
    const wasFull = known.isFull || loaded.bytes >= LOADED_BYTES
    const wanted = Math.min(IDS_MAX - ids, (need.count + extraIdsAt(segments, need.offset)) * 2 ** attempt)
    const count = wasFull ? Math.min(EXTRA_IDS, 2 ** attempt) : wanted
    // Extend the read past deleted stream entries, so that it finds `count` entries that still exist. The state machine
    // needs no ids for offsets that it knows to be deleted.
    const entriesEnd =
      need.offset < indexedEnd ? partition.offsetLeaving(Math.max(0, partition.countFrom(need.offset) - count)) : 0
    let [offset, end] = [need.offset, Math.max(need.offset + count, entriesEnd)]
    let bytesLeft = wasFull ? READ_BYTES_MAX : LOADED_BYTES - loaded.bytes
    for (const segment of segments) {
      if (segment.next <= offset) continue
      offset = Math.max(offset, segment.first)
      while (offset < Math.min(end, segment.next) && bytesLeft > 0 && ranges.size < IDS_MAX * 2) {
        for await (const range of this.#reader.pinnedRanges(segment, offset, Math.min(end, segment.next))) {
          if ('lostUntil' in range) {
            for (const run of runsWithoutIds(range.offset, range.lostUntil)) ranges.set(run[0], run)
            end += range.lostUntil - range.offset
            offset = range.lostUntil
            continue
          }
          offset = range.offset + range.count
          if (ranges.has(range.offset) || (range.isMarker && offset <= indexedEnd)) continue
          ranges.set(range.offset, [range.offset, range.count, range.isMarker ? '' : idText(idAt(range, range.offset))])
          ids += range.isMarker ? 1 : range.count
          if (range.isMarker) continue
          for (let at = range.offset; at < offset; at++) keep(loaded, need.streamId, range, at)
          bytesLeft -= range.messages!.reduce((sum, { length }) => sum + length, 0)
          if (bytesLeft <= 0) break
        }
      }
    }
    const isFull = wasFull || ids >= IDS_MAX || loaded.bytes >= LOADED_BYTES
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
   * Finds the offsets of Redis stream entries by their `ids`, which must be sorted, in one binary search of the
   * segments. If an id may belong to a lost entry, it gets the first offset after the lost range. Readers can then
   * still reach the later entries.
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
    const bytes = Math.min(READ_BYTES_MAX, SEARCH_BYTES_PER_ID * ids.length)
    const readAt = (at: number) =>
      this.#segments().read(segments.findLast(({ first }) => first <= at)!, at, bytes, high - at)
    let [offset, read] = [middle, await readAt(middle)]
    while (!('ranges' in read) && offset < high) {
      offset = Math.min(high, Math.max(offset + 1, read.lostUntil))
      if (offset < high) read = await readAt(offset)
    }
    const searchBelow = async (part: readonly bigint[], end: number) => {
      await within(part, low, Math.min(middle, end))
      for (const id of offset > middle ? part : []) if (found.get(id)! >= middle) found.set(id, end)
    }
    if (!('ranges' in read)) return searchBelow(ids, high)
    const segment = segments[0]!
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
    await searchBelow(lower, first.offset)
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

function extraIdsAt(segments: readonly StreamSegment[], offset: number): number {
  const segment = segments.find(({ next }) => offset < next)
  const size = segment === undefined ? 0 : decodedBytesOf(segment) / (segment.next - segment.first)
  return Math.min(EXTRA_IDS, Math.floor(EXTRA_BYTES / size))
}

/** Marks these offsets as having no Redis entry, so that the state machine skips them like transaction markers. */
function* runsWithoutIds(first: number, end: number): Iterable<IdRange> {
  for (let offset = first; offset < end; offset += limits.frameMessagesMax)
    yield [offset, Math.min(limits.frameMessagesMax, end - offset), '']
}

/** The cache key begins with the id of the stream, which is the first part of the segment's name. */
function keyOf({ name }: StreamSegment, id: bigint): string {
  return `${name.slice(0, name.indexOf('-'))} ${id.toString(32)}`
}
