/**
 * Finds the outdated messages of a compacted partition that the cleaner has not removed yet (ADR 50). A message is
 * outdated if its key got a newer value before the reader's snapshot. To bound its memory, the scan collects the keys
 * of one window of offsets at a time. It then looks for these keys in the later messages that are not compacted yet.
 */
import type { Clock } from '../../../../raft/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import type { CleaningView } from '../../../machine/index.ts'
import { Bitmap } from '../../../streams/cleaning/bitmap.ts'
import type { KeyedMessage } from '../../../streams/cleaning/keys.ts'
import { OffsetMap } from '../../../streams/cleaning/offset-map.ts'
import type { PartitionReader } from '../partition-reader.ts'
import { type KeySource, visitKeys } from './key-scan.ts'

const WINDOW_KEYS_MAX = 2_000_000
const WINDOW_OFFSETS_MAX = 2 ** 26
/** Scans of up to this many offsets do not queue behind longer ones. */
const SHORT_SCAN_OFFSETS = 200_000
/** The most searches for replaced messages that may be running or queued at once. */
const SCANS_MAX = 1_024
/** A scan is abandoned if no reader has asked for its result within this time. A waiting reader asks every second. */
const UNWANTED_MS = 15_000
/** The memory limit for cached scan results (windows). Each counts `WINDOW_OVERHEAD_BYTES` besides its bitmap. */
const CACHE_BYTES_MAX = 64 * 1024 * 1024
const WINDOW_OVERHEAD_BYTES = 4_096

/**
 * Says which messages at the offsets from `first` up to `end` were replaced by a later value of their key. Bit 0 of
 * `replaced` stands for the offset `first`.
 */
export interface SnapshotWindow {
  readonly first: number
  readonly end: number
  readonly replaced: Bitmap
}

export class Snapshots {
  readonly #source: KeySource
  readonly #keysMax: number
  /**
   * A cache of scan results, which say which messages were replaced by later values. It has an item for each partition
   * and snapshot offset, with the least recently updated item first.
   */
  readonly #windows = new Map<string, SnapshotWindow[]>()
  readonly #scans = new Map<string, { readonly result: Promise<SnapshotWindow>; askedMs: number }>()
  /**
   * Short scans and long scans have separate queues, each of which runs one scan at a time. Each promise settles when
   * the last scan in its queue has ended.
   */
  readonly #lastScans: Record<'short' | 'long', Promise<unknown>> = {
    short: Promise.resolve(),
    long: Promise.resolve(),
  }
  #cachedBytes = 0

  constructor(clock: Pick<Clock, 'now' | 'defer'>, reader: Pick<PartitionReader, 'read'>, keysMax = WINDOW_KEYS_MAX) {
    this.#source = { clock, reader }
    this.#keysMax = keysMax
  }

  /**
   * Finds the outdated messages in a window of offsets around `offset`. A message is outdated if its key has a later
   * value before `end`, the offset at which the reader's snapshot ends.
   *
   * Call this before reading the messages. The result does not mark messages that the cleaner removes during the scan.
   */
  async windowAt(view: CleaningView, offset: number, end: number): Promise<SnapshotWindow> {
    if (end <= view.cleaning.cleanedTo) return { first: offset, end, replaced: new Bitmap() }
    if (end > view.partition.stable)
      throw new MeshError('Overloaded', "this node has not reached the reader's snapshot yet")
    const snapshot = `${view.stream.id} ${view.number} ${view.cleaning.compactedFrom} ${end}`
    const key = `${snapshot} ${offset}`
    const running = this.#scans.get(key)
    if (running !== undefined) running.askedMs = this.#source.clock.now()
    const known =
      this.#windows.get(snapshot)?.find((each) => each.first <= offset && offset < each.end) ?? running?.result
    if (known !== undefined) return await known
    if (this.#scans.size >= SCANS_MAX)
      throw new MeshError('Overloaded', 'too many readers wait for snapshots of compacted streams')
    const kind = end - offset > SHORT_SCAN_OFFSETS ? 'long' : 'short'
    const scan = this.#lastScans[kind].then(() => this.#scan(key, view, offset, end))
    this.#lastScans[kind] = scan.catch(() => {})
    this.#scans.set(key, { result: scan, askedMs: this.#source.clock.now() })
    const window = await scan.finally(() => this.#scans.delete(key))
    this.#remember(snapshot, window)
    return window
  }

  #remember(snapshot: string, window: SnapshotWindow): void {
    const sizeOf = ({ replaced }: SnapshotWindow) => replaced.bytes + WINDOW_OVERHEAD_BYTES
    this.#cachedBytes += sizeOf(window)
    for (const [oldest, windows] of this.#windows) {
      if (this.#cachedBytes <= CACHE_BYTES_MAX) break
      this.#windows.delete(oldest)
      for (const each of windows) this.#cachedBytes -= sizeOf(each)
    }
    const windows = [...(this.#windows.get(snapshot) ?? []), window]
    this.#windows.delete(snapshot)
    this.#windows.set(snapshot, windows)
  }

  async #scan(name: string, view: CleaningView, first: number, snapshotEnd: number): Promise<SnapshotWindow> {
    const [lastOffsets, replaced] = [new OffsetMap(Math.min(this.#keysMax, snapshotEnd - first)), new Bitmap()]
    let end = Math.min(snapshotEnd, first + WINDOW_OFFSETS_MAX)
    const visit = ({ offset, key }: KeyedMessage) => {
      if (key === undefined) return
      const previous = lastOffsets.get(key)
      if (previous !== undefined) replaced.add(previous - first)
      if (offset < end && !lastOffsets.set(key, offset)) end = offset
    }
    for (let offset = first; ;) {
      // From `end` on, the scan only looks for newer values of the keys that it has already seen. It can then skip the
      // compacted part of the partition, in which each key occurs only once.
      offset = Math.max(offset, view.partition.first, offset < end ? 0 : view.cleaning.cleanedTo)
      if (offset >= snapshotEnd) return { first, end, replaced }
      if (this.#source.clock.now() - this.#scans.get(name)!.askedMs > UNWANTED_MS)
        throw new MeshError('Overloaded', 'no reader has waited for this snapshot')
      offset = await visitKeys(this.#source, view, offset, snapshotEnd, visit).catch((error: unknown) => {
        if (!(error instanceof MeshError) || error.code !== 'OffsetGone') throw error
        throw new MeshError('Overloaded', 'the stream was trimmed during the read')
      })
    }
  }
}
