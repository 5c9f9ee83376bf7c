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

/** The memory limit for counting the keys of all streams. It fits 2,000,000 keys, the limit of machine version 5. */
const BYTES_MAX = 96 * 1024 * 1024
/** A stream's keys are forgotten when nobody has asked for their number for this long. */
const IDLE_MS = 10 * 60_000
/** The longest wait for a count. It is below the SDK's default timeout. */
const WAIT_MS_MAX = 3_000

/** The keys of a partition's messages from the offset `first` up to `next`. */
interface Scan {
  readonly keys: LiveKeys
  readonly compactedFrom: number
  /** The offset up to which the partition was compacted when the scan began. The scan needs no earlier tombstone. */
  readonly cleanedTo: number
  first: number
  next: number
}

/** The number of keys in each partition, or why it is not known. */
type Result = readonly number[] | NonNullable<StreamInfo['uncounted']>

interface Counter {
  readonly name: string
  /** The scan of each partition, with its keys. Undefined once the keys are forgotten, or do not fit into memory. */
  scans: Scan[] | undefined
  bytes: number
  /**
   * The latest count of keys, and whether it still waits for the previous count. While it waits, further callers can
   * share it.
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
   * The streams' keys are counted one page at a time, in turn, so that only one page is in memory, and a small stream
   * does not wait for a large one.
   */
  #lastStep: Promise<unknown> = Promise.resolve()
  #bytes = 0
  #isStopped = false

  constructor({ clock, replica }: PartitionReaderOptions, reader: KeySource['reader'], bytesMax = BYTES_MAX) {
    this.#source = { clock, reader }
    this.#streams = replica.machine.streams
    this.#bytesMax = bytesMax
  }

  /** Whether the stream needs a key count: its info counts stored messages, but readers get only current values. */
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
    const counter: Counter = this.#counters.get(identity) ?? {
      name,
      scans: [],
      bytes: 0,
      result: Promise.resolve([]),
      isQueued: false,
    }
    this.#counters.set(identity, counter)
    // If a stream's keys did not fit into memory, they are counted again only after its counter has expired.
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

  /** Returns the number of keys if the scan has reached `end`, and otherwise advances the scan. */
  async #step(counter: Counter, view: CleaningView | undefined, end: number): Promise<number | undefined> {
    const { scans } = counter
    if (scans === undefined || view === undefined) throw new MeshError('NotFound', 'the keys are no longer counted')
    const { first, stable } = view.partition
    const { compactedFrom, cleanedTo, closedTo, completeFrom } = view.cleaning
    let scan = scans[view.number]
    // The scan begins again if the cleaner has removed a tombstone that the scan still needed.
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
    // Scan past `end` through all closed segments: compaction may have kept only a key's later value in them.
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

  /** When the memory is used up, the keys of deleted streams go first, and then those of the largest stream. */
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
