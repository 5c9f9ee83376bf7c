/**
 * Serves SDK and AMQP readers of a compacted stream that is stored in segments. They get the same messages as from a
 * key-value store. Below the reader's snapshot offset, only each key's current value is returned. A tombstone is
 * returned as an empty message.
 */
import type { CursorPage, PartitionMessage } from '../../../../wire/frames/partition-page.ts'
import type { OffsetRange, StreamCursor } from '../../../../wire/model/stream.ts'
import type { ReadPlan } from '../../../machine/index.ts'
import { keyOfMessage } from '../../../streams/cleaning/keys.ts'
import type { PartitionReader, PartitionReaderOptions } from '../partition-reader.ts'
import { Snapshots, type SnapshotWindow } from './snapshots.ts'

/**
 * The longest time that a read waits for the scan that finds replaced values. After that, the read returns no messages,
 * and the reader asks again.
 */
const SCAN_WAIT_MS_MAX = 1_000
const NO_BYTES = new Uint8Array(0)

export class CompactedReads {
  readonly #options: PartitionReaderOptions
  readonly #reader: PartitionReader
  readonly #snapshots: Snapshots

  constructor(
    options: PartitionReaderOptions,
    reader: PartitionReader,
    snapshots = new Snapshots(options.clock, reader),
  ) {
    this.#options = options
    this.#reader = reader
    this.#snapshots = snapshots
  }

  /** Reads the cursor's next page of a compacted stream. `makePlan` plans that read in the current state. */
  async read(name: string, cursor: StreamCursor, makePlan: () => ReadPlan): Promise<CursorPage> {
    const { offsets, cleaned } = makePlan()
    const { partition } = cleaned!
    const view = this.#options.replica.machine.streams.cleaning(name, partition)!
    const [from = 0, snapshotEnd = 0] = [offsets[partition], cursor.snapshotAt?.[partition]]
    const retry = { offsets, messages: [], ranges: [], isAtEnd: false }
    const window =
      from < snapshotEnd ? await this.#inTime(this.#snapshots.windowAt(view, from, snapshotEnd), cursor) : undefined
    if (from < snapshotEnd && window === undefined) return retry
    const { plan, lost, buffer, ...page } = await this.#reader.readPlanned(name, makePlan)
    if (plan.cleaned?.partition !== partition || plan.offsets[partition] !== from) return retry
    if (lost !== undefined) return { offsets, messages: [], ranges: [], gap: lost }

    const [, lastFirst = from, lastCount = 0] = page.ranges.at(-1) ?? []
    const end = Math.min(lastFirst + lastCount, window?.end ?? Number.POSITIVE_INFINITY)
    const [messages, ranges] = [[] as PartitionMessage[], [] as OffsetRange[]]
    let row = 0
    for (const [, first, count] of page.ranges) {
      for (let offset = first; offset < Math.min(end, first + count); offset++) {
        const stored = page.messages[row++]!
        const { key: replacedKey = '', isTombstone } = keyOfMessage(view, offset, stored, stored.message)
        const key = stored.key ?? replacedKey
        if (window !== undefined && (isTombstone || window.replaced.has(offset - window.first))) continue
        if (cursor.key === undefined ? !key.startsWith(cursor.prefix ?? '') : key !== cursor.key) continue
        messages.push(isTombstone && !cursor.keepsTombstones ? { ...stored, message: NO_BYTES } : stored)
        const last = ranges.at(-1)
        if (last !== undefined && last[1] + last[2] === offset)
          ranges[ranges.length - 1] = [partition, last[1], last[2] + 1]
        else ranges.push([partition, offset, 1])
      }
    }
    const isAtEnd = plan.cleaned.ends.every(
      (each, number) => (number === partition ? end : plan.offsets[number]!) >= each,
    )
    return { offsets: plan.offsets, messages, ranges: [...ranges, [partition, end, 0]], buffer, isAtEnd }
  }

  #inTime(scan: Promise<SnapshotWindow>, { waitMs }: StreamCursor): Promise<SnapshotWindow | undefined> {
    return new Promise((resolve, reject) => {
      const cancel = this.#options.clock.setTimer(Math.min(waitMs || SCAN_WAIT_MS_MAX, SCAN_WAIT_MS_MAX), () =>
        resolve(undefined),
      )
      void scan.then(resolve, reject).finally(cancel)
    })
  }
}
