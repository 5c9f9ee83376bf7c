/**
 * Counts the keys that have a value, for the statistics of compacted streams (ADR 50). The state knows only the number
 * of stored messages. The first count of a stream reads all of them, and later counts read only the new ones.
 */
import type { Clock } from '../../../../raft/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import type { StreamInfo } from '../../../../wire/model/stream.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import type { CleaningView, StreamsView } from '../../../machine/index.ts'
import { LiveKeys } from '../../../streams/cleaning/live-keys.ts'
import type { PartitionReaderOptions } from '../partition-reader.ts'
import { type KeySource, visitKeys } from './key-scan.ts'

/**
 * The memory limit for counting keys, shared by all streams. It is enough for 2,000,000 keys, the most that machine
 * version 5 allowed.
 */
const BYTES_MAX = 96 * 1024 * 1024
/**
 * The keys that were collected for counting a stream are dropped if no client has asked for the count for this long.
 */
const IDLE_MS = 10 * 60_000
/** The longest time that a query waits for a stream's keys to be counted. It is below the SDK's default timeout. */
const WAIT_MS_MAX = 3_000

/** The scan of one partition. `keys` has the keys found at the offsets from `first` up to `next` (exclusive). */
interface Scan {
  readonly keys: LiveKeys
  readonly compactedFrom: number
  /**
   * The offset up to which the partition was compacted when the scan began. Removing tombstones below this offset does
   * not invalidate the scan.
   */
  readonly cleanedTo: number
  first: number
  next: number
}

/** The number of keys in each partition, or why it is not known. */
type Result = readonly number[] | NonNullable<StreamInfo['uncounted']>

interface Counter {
  readonly name: string
  /**
   * For each partition, the progress of its scan and the keys found so far. Undefined if the keys were dropped from
   * memory or did not fit into it.
   */
  scans: Scan[] | undefined
  bytes: number
  /**
   * `result` is the promise of the most recently requested count. `isQueued` is true while that count waits for the
   * previous count to finish. During that time, new callers share `result`.
   */
  result: Promise<Result>
  isQueued: boolean
  cancelExpiry?: () => void
}

export class KeyCounts {
  readonly #source: KeySource & { readonly clock: Clock }
  readonly #streams: Pick<StreamsView, 'cleaning'>
  readonly #bytesMax: number
  readonly #counters = new Map<string, Counter>()
  /**
   * Makes the streams take turns, counting the keys of one page each. So only one page is in memory at a time, and a
   * small stream does not wait for a large stream.
   */
  #lastStep: Promise<unknown> = Promise.resolve()
  #bytes = 0
  #isStopped = false

  constructor({ clock, replica }: PartitionReaderOptions, reader: KeySource['reader'], bytesMax = BYTES_MAX) {
    this.#source = { clock, reader }
    this.#streams = replica.machine.streams
    this.#bytesMax = bytesMax
  }

  /**
   * Whether the stream's keys must be counted by a scan. This is so for a compacted stream in segments: its message
   * count includes replaced values, but its readers get only current values.
   */
  appliesTo({ stream }: StreamInfo): boolean {
    return this.#streams.cleaning(stream, 0) !== undefined
  }

  /** Adds each partition's key count to the stream's info. If that fails, the field `uncounted` gives the reason. */
  async counted(info: StreamInfo, waitMs = WAIT_MS_MAX): Promise<StreamInfo> {
    if (!this.appliesTo(info)) return info
    const result = await new Promise<Result>((resolve, reject) => {
      if (this.#isStopped) return resolve('unavailable')
      const cancel = this.#source.clock.setTimer(Math.min(waitMs, WAIT_MS_MAX), () => resolve('pending'))
      void this.#request(info).then(resolve, reject).finally(cancel)
    })
    if (typeof result === 'string') return { ...info, uncounted: result }
    return { ...info, partitions: info.partitions.map((each, number) => ({ ...each, count: result[number] ?? 0 })) }
  }

  stop(): void {
    this.#isStopped = true
    for (const identity of this.#counters.keys()) this.#forget(identity)
  }

  #request({ stream: name, identity }: StreamInfo): Promise<Result> {
    const counter = this.#counters.getOrInsertComputed(identity, () => ({
      name,
      scans: [],
      bytes: 0,
      result: Promise.resolve([]),
      isQueued: false,
    }))
    // The stream's keys did not fit into memory at the last count. Do not try again until this counter has expired.
    if (counter.scans === undefined) return Promise.resolve('unavailable')
    counter.cancelExpiry?.()
    counter.cancelExpiry = this.#source.clock.setTimer(IDLE_MS, () => this.#forget(identity))
    const count = () => this.#count(identity, counter)
    if (!counter.isQueued) counter.result = counter.result.then(count, count)
    counter.isQueued = true
    return counter.result
  }

  async #count(identity: string, counter: Counter): Promise<Result> {
    counter.isQueued = false
    const counts: number[] = []
    try {
      for (let view = this.#viewOf(identity, 0); view !== undefined; view = this.#viewOf(identity, counts.length)) {
        const [number, end] = [view.number, view.partition.stable]
        while (counts.length === number) {
          const step = this.#lastStep.then(() => this.#step(counter, this.#viewOf(identity, number), end))
          this.#lastStep = step.catch(() => {})
          const count = await step
          if (count !== undefined) counts.push(count)
        }
      }
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      return error.code === 'OffsetGone' ? this.#count(identity, counter) : 'unavailable'
    }
    return this.#viewOf(identity, 0) === undefined ? 'unavailable' : counts
  }

  /** Scans the next page of a partition's keys. Once the scan has reached `end`, returns the number of keys instead. */
  async #step(counter: Counter, view: CleaningView | undefined, end: number): Promise<number | undefined> {
    const { scans } = counter
    if (scans === undefined || view === undefined) throw new MeshError('NotFound', 'the keys are no longer counted')
    const { first, stable } = view.partition
    const { compactedFrom, cleanedTo, closedTo, completeFrom } = view.cleaning
    let scan = scans[view.number]
    // Restart the scan if the cleaner has removed a tombstone before the scan read it. The deleted key would otherwise
    // stay in the count.
    if (scan?.compactedFrom !== compactedFrom || completeFrom > Math.max(scan.next, scan.cleanedTo)) {
      const keys = new LiveKeys()
      this.#addBytes(counter, keys.bytes - (scan?.keys.bytes ?? 0))
      scan = { keys, compactedFrom, cleanedTo, first, next: first }
      scans[view.number] = scan
    }
    const { keys } = scan
    if (scan.first < first) {
      Object.assign(scan, { first, next: Math.max(first, scan.next) })
      await runInTimeSlices(this.#source.clock, keys.trim(first))
      return undefined
    }
    // Continue past `end` to the end of the closed segments. The cleaner may have removed a key's value before `end`
    // because these segments have a later value.
    if (scan.next >= Math.min(stable, Math.max(end, closedTo))) return keys.size
    const { bytes } = keys
    // Count each keyless message separately, under a made-up key. The lone surrogate keeps it apart from real keys.
    scan.next = await visitKeys(this.#source, view, scan.next, stable, ({ key, offset, isTombstone }) =>
      keys.update(key ?? `\ud800${offset}`, offset, isTombstone),
    )
    this.#addBytes(counter, keys.bytes - bytes)
    return undefined
  }

  #viewOf(identity: string, number: number): CleaningView | undefined {
    const view = this.#streams.cleaning(this.#counters.get(identity)?.name ?? '', number)
    return view?.identity === identity ? view : undefined
  }

  /** Above the memory limit, drops the keys of deleted streams, and if necessary those of the largest stream. */
  #addBytes(counter: Counter, bytes: number): void {
    if (counter.scans === undefined) return
    counter.bytes += bytes
    this.#bytes += bytes
    if (this.#bytes <= this.#bytesMax) return
    for (const identity of this.#counters.keys()) if (this.#viewOf(identity, 0) === undefined) this.#forget(identity)
    if (this.#bytes > this.#bytesMax)
      this.#release([...this.#counters.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a)))
  }

  #forget(identity: string): void {
    const counter = this.#counters.get(identity)!
    counter.cancelExpiry?.()
    this.#release(counter)
    this.#counters.delete(identity)
  }

  #release(counter: Counter): void {
    this.#bytes -= counter.bytes
    counter.bytes = 0
    counter.scans = undefined
  }
}
