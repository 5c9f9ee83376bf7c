/**
 * Serves the Redis adapter of this node: it delivers the results of pipelines, runs reads, and loads the bodies of
 * messages.
 */

import { MeshError } from '../../../wire/errors.ts'
import type { LimitUsage } from '../../../wire/model/cluster-limits.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import type { QuotaInUse } from '../../../wire/model/quotas.ts'
import type { KeyForm, RangeRest, RedisTransaction } from '../../../wire/redis/operations.ts'
import type {
  ConversionProgress,
  Entry,
  EntryRange,
  KeyWatcher,
  LoadedEntries,
  LogRange,
  Need,
  PipelineResult,
} from '../../../wire/redis/results.ts'
import { pause } from '../../base/clock.ts'
import type { Machine, StreamSegment } from '../../machine/index.ts'
import type { PartitionReader, PartitionReaderOptions } from '../reads/partition-reader.ts'
import { LOADED_BYTES, loadPending } from './loaded-entries.ts'
import { Pins } from './pins.ts'
import { SealedReads } from './sealed-ids.ts'

/**
 * A Redis command may need an index of the gaps in its stream's offsets. While that index is being built, the command
 * checks for it every `GAP_INDEX_POLL_MS`, for at most `GAP_INDEX_WAIT_MS`.
 */
const GAP_INDEX_WAIT_MS = 30_000
const GAP_INDEX_POLL_MS = 50
/**
 * In a compacted segment, two wanted stream entries share one disk read if at most this many offsets lie between them.
 */
const RANGE_DISTANCE_MAX = 64
/** Each retry of XCLAIM or XAUTOCLAIM loads this many more pending entries, as other consumers may claim some. */
const EXTRA_PENDING = 64

export interface RedisGatewayOptions extends Pick<PartitionReaderOptions, 'segments' | 'clock'> {
  readonly replica: {
    readonly machine: Pick<
      Machine,
      'protectedPatterns' | 'redis' | 'bucket' | 'limits' | 'users' | 'watchQueues' | 'watchKeys'
    >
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
  readonly #clock: RedisGatewayOptions['clock']
  readonly #reader: PartitionReader
  readonly #sealed: SealedReads
  readonly #expected = new Map<number, PipelineResult | undefined>()
  readonly #watchers = new Map<string, () => void>()
  /** Counts the local reads, so that each read gets a different random seed. */
  #reads = 0
  #observer: ((sender: Sender, result: PipelineResult) => void) | undefined
  #peakBytes = 0

  constructor(options: RedisGatewayOptions, reader: PartitionReader) {
    this.#replica = options.replica
    this.#clock = options.clock
    this.#reader = reader
    this.messagesAt = reader.readPinned.bind(reader)
    this.#sealed = new SealedReads(options.segments, reader)
  }

  read(session: number, transactions: readonly RedisTransaction[]): PipelineResult | undefined {
    const result = this.#replica.machine.redis.read(
      session,
      transactions,
      this.#replica.wallNow(),
      Math.imul(++this.#reads, 0x1000193),
    )
    if (result !== undefined) this.pins.add(session, result)
    return result
  }

  changeNothing(transactions: readonly RedisTransaction[]): boolean {
    return this.#replica.machine.redis.changeNothing(transactions, this.#replica.wallNow())
  }

  get longAttemptLimits(): Machine['redis']['longAttemptLimits'] {
    return this.#replica.machine.redis.longAttemptLimits
  }

  jobIdOf(list: string, element: Buffer): string | undefined {
    return this.#replica.machine.redis.jobIdOf(list, element)
  }

  formOf(name: string): KeyForm {
    return this.#replica.machine.redis.formOf(name)
  }

  get memory(): { usedBytes: number; peakBytes: number; limitBytes: number } {
    const { memoryBytes: usedBytes, memoryBytesMax: limitBytes } = this.#replica.machine.redis
    this.#peakBytes = Math.max(this.#peakBytes, usedBytes)
    return { usedBytes, peakBytes: this.#peakBytes, limitBytes }
  }

  get residentPrefixes(): readonly string[] {
    return this.#replica.machine.redis.residentPrefixes
  }

  limits(): readonly LimitUsage[] {
    return this.#replica.machine.limits()
  }

  keyCounts(): readonly { keys: number; expiring: number; hashesWithFieldTtls: number }[] {
    return this.#replica.machine.redis.keyCounts()
  }

  quotasOf(user: string): readonly QuotaInUse[] {
    return this.#replica.machine.users.quotas().filter((each) => each.user === userNameOf(user))
  }

  withheldMessages(): readonly (readonly [name: string, count: number])[] {
    return this.#replica.machine.redis.withheldMessages()
  }

  get protectedPatterns(): readonly string[] {
    return this.#replica.machine.protectedPatterns
  }

  belongsToRedis(name: string): boolean {
    return this.#replica.machine.redis.belongsToRedis(name)
  }

  firstDue(names: readonly string[]): string | undefined {
    return this.#replica.machine.redis.firstDue(names, this.#replica.wallNow())
  }

  isFrozen(name: string): boolean {
    return this.#replica.machine.redis.isFrozen(name, this.#replica.wallNow())
  }

  conversionOf(name: string): ConversionProgress | undefined {
    return this.#replica.machine.redis.conversionOf(name)
  }

  elementsOf(name: string): LogRange[] {
    return this.#replica.machine.redis.elementsOf(name)
  }

  async resultOf(
    session: number,
    send: (hasResult: () => boolean) => Promise<void>,
  ): Promise<PipelineResult | undefined> {
    this.#expected.set(session, undefined)
    try {
      await send(() => this.#expected.get(session) !== undefined)
      return this.#expected.get(session)
    } finally {
      this.#expected.delete(session)
    }
  }

  /**
   * Called when the state machine has applied a session's Redis pipeline. Keeps the messages that the result refers to
   * from being deleted. If the adapter is waiting in `resultOf`, the result is saved for that call.
   */
  deliver(sender: Sender, result: PipelineResult): void {
    const { session } = sender
    this.#peakBytes = Math.max(this.#peakBytes, this.#replica.machine.redis.memoryBytes)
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

  watchKeys(watcher: KeyWatcher | undefined): void {
    this.#replica.machine.watchKeys(watcher)
  }

  async entriesOf(
    ranges: readonly EntryRange[],
    loaded: LoadedEntries,
    onBytes?: (bytes: number) => void,
  ): Promise<Entry[][]> {
    const logged = await this.messagesAt(
      ranges.flatMap(({ logRange }) => logRange ?? []),
      onBytes,
    )
    const all: Entry[][] = []
    let taken = 0
    for (let number = 0; number < ranges.length;) {
      const { count, id, logRange, segment } = ranges[number]!
      const end = endOfAdjacent(ranges, number)
      const adjacent = ranges.slice(number, end)
      number = end
      if (segment === undefined) {
        all.push(
          Array.from({ length: count }, (_, i) => ({ id: id! + BigInt(i), message: logRange && logged[taken++] })),
        )
        continue
      }
      const isReversed = adjacent[0]!.offset > adjacent.at(-1)!.offset
      const sealed = await this.#sealed.entries(
        segment as StreamSegment,
        isReversed ? adjacent.reverse() : adjacent,
        loaded,
        onBytes,
      )
      for (const entries of isReversed ? sealed.reverse() : sealed) all.push(entries)
    }
    return all
  }

  async pastLoss(name: string, rest: RangeRest, isReversed: boolean): Promise<RangeRest> {
    const partition = this.#replica.machine.redis.partitionOf(name, rest[0])
    return partition === undefined ? rest : await this.#sealed.pastLoss(partition, rest, isReversed)
  }

  withPending(
    transaction: RedisTransaction,
    attempt: number,
    loaded: LoadedEntries,
    isFirst: boolean,
  ): (() => Promise<RedisTransaction>) | undefined {
    const { machine } = this.#replica
    if (machine.bucket.current === undefined || (!isFirst && loaded.bytes >= LOADED_BYTES)) return undefined
    const operations = machine.redis.entriesToLoad(transaction, this.#replica.wallNow(), attempt * EXTRA_PENDING)
    const segments = new Set(operations.flatMap(({ entries }) => entries.map(({ segment }) => segment)))
    if (segments.size === 0) return undefined
    const load = () => loadPending(this.#reader, operations, loaded)
    return async () => ({ ...transaction, loaded: await this.pins.during([...segments], load) })
  }

  async withIds(
    transaction: RedisTransaction,
    needs: readonly Need[],
    attempt: number,
    loaded: LoadedEntries,
    signal: AbortSignal,
  ): Promise<RedisTransaction> {
    const sealed = new Map(transaction.sealed?.map((each) => [each.streamId, each]))
    for (const need of needs) {
      const { name, streamId } = need
      if ('gapIndex' in need) {
        await this.#untilIndexed(need, signal)
        continue
      }
      const partition = this.#replica.machine.redis.partitionOf(name, streamId)
      if (partition === undefined) continue
      const segments = [...partition.segments]
      const known = sealed.get(streamId) ?? { streamId, offsets: [], runs: [] }
      sealed.set(
        streamId,
        await this.pins.during(segments, () => this.#sealed.meet(need, partition, known, attempt, loaded)),
      )
    }
    return { ...transaction, sealed: [...sealed.values()] }
  }

  async #untilIndexed({ name, streamId }: Need, signal: AbortSignal): Promise<void> {
    const deadlineMs = this.#clock.now() + GAP_INDEX_WAIT_MS
    while (this.#replica.machine.redis.partitionOf(name, streamId)?.unindexed !== undefined) {
      if (this.#clock.now() >= deadlineMs)
        throw new MeshError('Overloaded', `'${name}' was compacted, and the leader has not indexed its entries yet`)
      await pause(this.#clock, GAP_INDEX_POLL_MS, signal)
      signal.throwIfAborted()
    }
  }
}

/**
 * Finds the ranges that can share one disk read with `ranges[first]`, because they lie close together in the same
 * segment file. Returns the index after the last such range. Without this, each keyed message and each gap left by
 * compaction would cost another read.
 */
function endOfAdjacent(ranges: readonly EntryRange[], first: number): number {
  const segment = ranges[first]!.segment as StreamSegment | undefined
  const distanceMax = segment?.messages === undefined ? 0 : RANGE_DISTANCE_MAX
  let end = first + 1
  for (; segment !== undefined && ranges[end]?.segment === segment; end++) {
    const isReversed = ranges[first + 1]!.offset < ranges[first]!.offset
    const [low, high] = isReversed ? [ranges[end]!, ranges[end - 1]!] : [ranges[end - 1]!, ranges[end]!]
    const distance = high.offset - low.offset - low.count
    if (distance < 0 || distance > distanceMax) break
  }
  return end
}
