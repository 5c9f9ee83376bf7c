/**
 * Serves the Redis adapter of this node: it delivers the results of pipelines, runs reads, and loads the bodies of
 * messages.
 */
import type { RedisTransaction } from '../../../wire/redis/operations.ts'
import type { Entry, EntryRange, Need, PipelineResult } from '../../../wire/redis/results.ts'
import type { Machine, StreamSegment } from '../../machine/index.ts'
import type { PartitionReader, PartitionReaderOptions } from '../queries/partition-reader.ts'
import { Pins } from './pins.ts'
import { SealedReads } from './sealed-ids.ts'

export interface RedisGatewayOptions extends Pick<PartitionReaderOptions, 'segments'> {
  readonly replica: {
    readonly machine: Pick<Machine, 'redis' | 'watchQueues'>
    readonly wallNow: () => number
  }
}

interface Sender {
  readonly session: number
  readonly node: string
}

export class RedisGateway {
  readonly pins = new Pins()
  readonly messagesAt: PartitionReader['readPinned']
  readonly #replica: RedisGatewayOptions['replica']
  readonly #reader: PartitionReader
  readonly #sealed: SealedReads
  readonly #expected = new Map<number, PipelineResult | undefined>()
  readonly #watchers = new Map<string, () => void>()
  #observer: ((sender: Sender, result: PipelineResult) => void) | undefined

  constructor(options: RedisGatewayOptions, reader: PartitionReader) {
    this.#replica = options.replica
    this.#reader = reader
    this.messagesAt = reader.readPinned.bind(reader)
    this.#sealed = new SealedReads(options.segments, reader)
  }

  read(session: number, transactions: readonly RedisTransaction[]): PipelineResult | undefined {
    const result = this.#replica.machine.redis.read(session, transactions, this.#replica.wallNow())
    if (result !== undefined) this.pins.add(session, result)
    return result
  }

  changeNothing(transactions: readonly RedisTransaction[]): boolean {
    return this.#replica.machine.redis.changeNothing(transactions, this.#replica.wallNow())
  }

  async resultOf(session: number, send: () => Promise<void>): Promise<PipelineResult | undefined> {
    this.#expected.set(session, undefined)
    try {
      await send()
      return this.#expected.get(session)
    } finally {
      this.#expected.delete(session)
    }
  }

  /**
   * Called when the machine has applied a session's Redis pipeline. Pins the messages that the result refers to, and
   * keeps the result for the adapter if it waits for it (`resultOf`).
   */
  deliver(sender: Sender, result: PipelineResult): void {
    const { session } = sender
    this.#observer?.(sender, result)
    this.pins.add(session, result)
    if (this.#expected.has(session)) this.#expected.set(session, result)
  }

  observe(onResult: (sender: Sender, result: PipelineResult) => void): void {
    this.#observer = onResult
  }

  watch(name: string, onChange: () => void): () => void {
    const { machine } = this.#replica
    if (this.#watchers.size === 0) machine.watchQueues((queue) => this.#watchers.get(queue)?.())
    this.#watchers.set(name, onChange)
    const unwatch = this.#reader.watch(name, onChange)
    return () => {
      unwatch()
      this.#watchers.delete(name)
      if (this.#watchers.size === 0) machine.watchQueues(undefined)
    }
  }

  async entriesOf(ranges: readonly EntryRange[], onBytes?: (bytes: number) => void): Promise<Entry[][]> {
    const logged = await this.messagesAt(
      ranges.flatMap(({ logRange }) => logRange ?? []),
      onBytes,
    )
    const all: Entry[][] = []
    let taken = 0
    for (let number = 0; number < ranges.length; ) {
      const { offset, count, id, logRange, segment } = ranges[number]!
      const end = endOfAdjacent(ranges, number)
      const adjacent = ranges.slice(number, end)
      number = end
      if (segment === undefined) {
        all.push(
          Array.from({ length: count }, (_, i) => ({ id: id! + BigInt(i), message: logRange && logged[taken++] })),
        )
        continue
      }
      const last = adjacent.at(-1)!
      const sealed = await this.#sealed.entries(segment as StreamSegment, offset, last.offset + last.count - offset)
      for (const { message } of sealed) onBytes?.(message!.length)
      for (const each of adjacent) all.push(sealed.slice(each.offset - offset, each.offset - offset + each.count))
    }
    return all
  }

  async withIds(transaction: RedisTransaction, needs: readonly Need[], attempt: number): Promise<RedisTransaction> {
    const sealed = new Map(transaction.sealed?.map((each) => [each.streamId, each]))
    for (const need of needs) {
      const { name, streamId } = need
      const segments = this.#replica.machine.redis.segmentsOf(name, streamId) ?? []
      const known = sealed.get(streamId) ?? { streamId, offsets: [], runs: [] }
      sealed.set(streamId, await this.pins.during(segments, () => this.#sealed.meet(need, segments, known, attempt)))
    }
    return { ...transaction, sealed: [...sealed.values()] }
  }
}

/**
 * Returns the number after the last range that can be read from a segment together with the range `first`. Keyed
 * messages have a range each. Only ranges with ids are combined, since the others may include transaction markers.
 */
function endOfAdjacent(ranges: readonly EntryRange[], first: number): number {
  let end = first + 1
  for (; end < ranges.length; end++) {
    const [before, { segment, offset, id }] = [ranges[end - 1]!, ranges[end]!]
    const isAdjacent = segment !== undefined && segment === before.segment && offset === before.offset + before.count
    if (!isAdjacent || id === undefined || before.id === undefined) break
  }
  return end
}
