/** Reads single partitions for the adapters of this node, without encoding the messages for a client. */
import { MeshError } from '../../../wire/errors.ts'
import type { PartitionPage, PartitionRead } from '../../../wire/frames/partition-page.ts'
import { runInSlices } from '../../base/time-slice.ts'
import type { Machine, PartitionView } from '../../machine/index.ts'
import { PAGE_BYTES_MAX, PAGE_MESSAGES_MAX, StreamBodies, type StreamBodiesOptions } from './stream-bodies.ts'
import { messagesMissingError, noSuchStreamError, type StreamReads } from './stream-reads.ts'

export interface PartitionReadsOptions extends StreamBodiesOptions {
  readonly replica: { readonly machine: Pick<Machine, 'streams'>; readonly isAlone: boolean }
}

export class PartitionReads {
  readonly watch: StreamReads['watch']
  readonly #options: PartitionReadsOptions
  readonly #bodies: StreamBodies

  constructor(options: PartitionReadsOptions, streams: StreamReads) {
    this.watch = (stream, onChange) => streams.watch(stream, onChange)
    this.#options = options
    this.#bodies = new StreamBodies(options)
  }

  async read(read: PartitionRead): Promise<PartitionPage> {
    const plan = this.#plan(read)
    const bytesMax = Math.min(read.bytesMax, PAGE_BYTES_MAX)
    const bodies = await (plan.sealed ? this.#bodies.sealed(plan.sealed, bytesMax) : this.#bodies.logged(plan.runs))
    if (bodies.ranges.length > 0 || bodies.missing === undefined) return bodies
    // Messages are missing. They may have been sealed or removed during the read, so plan again.
    const now = this.#plan(read)
    const isMoved =
      now.sealed?.segment.name !== plan.sealed?.segment.name || now.runs[0]?.offset !== plan.runs[0]?.offset
    if (isMoved) return this.read(read)
    if (plan.sealed === undefined && !bodies.isLost) throw messagesMissingError(read.stream)
    return { messages: [], ranges: [], lost: bodies.missing }
  }

  async latestTimestamp(stream: string, partition: number): Promise<number> {
    return await runInSlices(this.#options.clock, this.#viewOf(stream, partition).latestTimestamp())
  }

  async findTimestamp(stream: string, partition: number, timestampMs: number): Promise<number> {
    const found = await runInSlices(this.#options.clock, this.#viewOf(stream, partition).findTimestamp(timestampMs))
    if (typeof found === 'number') return found
    const offset = await this.#options.segments().offsetAtTime(found, timestampMs, 'timestampMs')
    return Math.max(offset, this.#viewOf(stream, partition).offsets.first)
  }

  #plan({ stream, streamId, partition, offset, end, bytesMax, withAborted }: PartitionRead) {
    const view = this.#viewOf(stream, partition)
    if (view.streamId !== streamId) throw noSuchStreamError(stream)
    if (offset < view.offsets.first)
      throw new MeshError('OffsetGone', `the offset ${offset} of '${stream}' has been removed`)
    return view.plan(offset, end, Math.min(bytesMax, PAGE_BYTES_MAX), PAGE_MESSAGES_MAX, withAborted)
  }

  #viewOf(stream: string, partition: number): PartitionView {
    const view = this.#options.replica.machine.streams.partition(stream, partition)
    if (view === undefined) throw noSuchStreamError(stream)
    return view
  }
}
