/** Reads sealed messages with their ids, and finds the ids that the machine needs for a transaction. */
import { MeshError } from '../../../wire/errors.ts'
import { idText } from '../../../wire/keyspace/entry-id.ts'
import type { IdRun, SealedIds } from '../../../wire/keyspace/operations.ts'
import type { Entry, Need } from '../../../wire/keyspace/results.ts'
import { limits } from '../../../wire/limits.ts'
import { idAt, type Segment } from '../../machine/index.ts'
import type { StoredRun } from '../../streams/record.ts'
import type { SegmentReader } from '../../streams/segment-reader.ts'

const READ_BYTES_MAX = 512 * 1024
/** A reader goes on after the last id that it got, and deletes those that it got. Their offsets need no search. */
const REMEMBERED_MAX = 65_536
/** The ids of more messages are told than are needed, since other holders move the group meanwhile. */
const EXTRA_IDS = 64
/** When the runs of one stream have so many ids or bytes, a transaction gets only `EXTRA_IDS` for each further need. */
const IDS_MAX = 30_000
const BYTES_MAX = 2 * limits.returnedBytesMax

export class SealedReads {
  readonly #reader: () => SegmentReader
  /** Offsets by segment and id. Oldest first. */
  readonly #offsets = new Map<string, number>()
  /** The bytes of the messages of each run that a transaction has. */
  readonly #bytes = new WeakMap<IdRun, number>()

  constructor(reader: () => SegmentReader) {
    this.#reader = reader
  }

  async entries(segment: Segment, first: number, count: number): Promise<Entry[]> {
    const entries: Entry[] = []
    for await (const run of this.#runs(segment, first, first + count)) {
      const end = run.isMarker ? 0 : Math.min(first + count, run.offset + run.count)
      for (let offset = Math.max(first, run.offset); offset < end; offset++) {
        const id = idAt(run, offset)
        entries.push({ id, message: run.messages![offset - run.offset]! })
        this.#remember(segment, id, offset)
      }
    }
    return entries
  }

  /** Returns `known` with what the need asks for. `attempt` counts the times that the machine has asked. */
  async meet(need: Need, segments: readonly Segment[], known: SealedIds, attempt: number): Promise<SealedIds> {
    if ('id' in need) {
      return { ...known, offsets: [...known.offsets, [idText(need.id), await this.#offsetOf(segments, need.id)]] }
    }
    const runs = new Map(known.runs.map((run) => [run[0], run]))
    let ids = known.runs.reduce((sum, [, count]) => sum + count, 0)
    let bytes = known.runs.reduce((sum, run) => sum + (this.#bytes.get(run) ?? 0), 0)
    const wanted = Math.min(IDS_MAX - ids, (need.count + EXTRA_IDS) * 2 ** attempt)
    const end = need.offset + (known.isFull ? EXTRA_IDS : wanted)
    const bytesMax = known.isFull ? bytes + READ_BYTES_MAX : BYTES_MAX
    for (const segment of segments) {
      if (segment.next <= need.offset || segment.first >= end || bytes >= bytesMax) continue
      for await (const run of this.#runs(segment, Math.max(need.offset, segment.first), Math.min(end, segment.next))) {
        if (runs.has(run.offset)) continue
        const told: IdRun = [run.offset, run.count, run.isMarker ? '' : idText(idAt(run, run.offset))]
        const size = run.messages!.reduce((sum, { length }) => sum + length, 0)
        runs.set(run.offset, told)
        this.#bytes.set(told, size)
        ids += run.count
        bytes += size
        if (bytes >= bytesMax) break
      }
    }
    const isFull = ids >= IDS_MAX || bytes >= BYTES_MAX
    return { ...known, runs: [...runs.values()].sort((a, b) => a[0] - b[0]), isFull }
  }

  /** A binary search of the runs. Lost messages count as lower, so that they do not keep readers from the later ones. */
  async #offsetOf(segments: readonly Segment[], id: bigint): Promise<number> {
    if (segments.length === 0) return 0
    const same = this.#offsets.get(keyOf(segments[0]!, id))
    const before = this.#offsets.get(keyOf(segments[0]!, id - 1n))
    if (same !== undefined || before !== undefined) return same ?? before! + 1
    let [low, high] = [segments[0]!.first, segments.at(-1)!.next]
    for (let middle = low; low < high; middle = Math.floor((low + high) / 2)) {
      const segment = segments.findLast(({ first }) => first <= middle)!
      const read = await this.#reader().read(segment, middle, 1, 1)
      const run = 'runs' in read ? read.runs[0]! : undefined
      const ahead = run && id - idAt(run, run.offset)
      if (run === undefined) low = Math.max(middle + 1, 'lostUntil' in read ? read.lostUntil : 0)
      else if (ahead! < 0n) high = run.offset
      else if (ahead! >= BigInt(run.count)) low = run.offset + run.count
      else {
        this.#remember(segment, id, run.offset + Number(ahead))
        return run.offset + Number(ahead)
      }
    }
    return low
  }

  async *#runs(segment: Segment, first: number, end: number): AsyncIterable<StoredRun> {
    const size = segment.bytes / (segment.next - segment.first)
    for (let offset = first; offset < end; ) {
      const bytes = Math.min(READ_BYTES_MAX, Math.ceil((end - offset) * (size + 128)))
      const read = await this.#reader().read(segment, offset, bytes, end - offset)
      if (!('runs' in read)) {
        throw new MeshError('OffsetGone', `the offsets ${offset} to ${read.lostUntil - 1} are damaged on all nodes`)
      }
      for (const run of read.runs) {
        if (offset < end) yield run
        offset = run.offset + run.count
      }
    }
  }

  #remember(segment: Segment, id: bigint, offset: number): void {
    // Dropping half at a time is cheaper than finding the first key of a Map again and again.
    if (this.#offsets.size >= REMEMBERED_MAX) {
      for (const key of [...this.#offsets.keys()].slice(0, REMEMBERED_MAX / 2)) this.#offsets.delete(key)
    }
    this.#offsets.set(keyOf(segment, id), offset)
  }
}

/** The name of a segment begins with the id of its stream. */
function keyOf({ name }: Segment, id: bigint): string {
  return `${name.slice(0, name.indexOf('-'))} ${id.toString(32)}`
}
