/**
 * Serves the Redis adapter of this node: it delivers the results of pipelines, runs reads, and loads the bodies of
 * messages.
 */
import { MeshError } from '../../../wire/errors.ts'
import type { RedisTransaction } from '../../../wire/redis/operations.ts'
import type { Entry, EntryRange, LogRange, Need, PipelineResult } from '../../../wire/redis/results.ts'
import type { Machine, RedisView, StreamSegment } from '../../machine/index.ts'
import { StreamBodies, type StreamBodiesOptions } from '../queries/stream-bodies.ts'
import type { StreamReads } from '../queries/stream-reads.ts'
import { Pins } from './pins.ts'
import { SealedReads } from './sealed-ids.ts'

export interface RedisGatewayOptions extends StreamBodiesOptions {
  readonly replica: {
    readonly machine: Pick<Machine, 'redis' | 'watchQueues' | 'streams'>
    readonly isAlone: boolean
    readonly wallNow: () => number
  }
}

export class RedisGateway {
  readonly pins = new Pins()
  readonly #replica: RedisGatewayOptions['replica']
  readonly #streams: StreamReads
  readonly #bodies: StreamBodies
  readonly #sealed: SealedReads
  readonly #expected = new Map<number, PipelineResult | undefined>()
  readonly #watchers = new Map<string, () => void>()

  constructor(options: RedisGatewayOptions, streams: StreamReads) {
    this.#replica = options.replica
    this.#streams = streams
    this.#bodies = new StreamBodies(options)
    this.#sealed = new SealedReads(
      options.segments,
      ({ name }) => !options.replica.machine.streams.segments().some((each) => each.name === name),
    )
  }

  get view(): RedisView {
    return this.#replica.machine.redis
  }

  read(session: number, transactions: readonly RedisTransaction[]): PipelineResult | undefined {
    const result = this.view.read(session, transactions, this.#replica.wallNow())
    if (result !== undefined) this.pins.add(session, result)
    return result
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

  /** Is called when the machine has applied the session's pipeline. */
  deliver(session: number, result: PipelineResult): void {
    this.pins.add(session, result)
    if (this.#expected.has(session)) this.#expected.set(session, result)
  }

  watch(name: string, onChange: () => void): () => void {
    const { machine } = this.#replica
    if (this.#watchers.size === 0) machine.watchQueues((queue) => this.#watchers.get(queue)?.())
    this.#watchers.set(name, onChange)
    const unwatch = this.#streams.watch(name, onChange)
    return () => {
      unwatch()
      this.#watchers.delete(name)
      if (this.#watchers.size === 0) machine.watchQueues(undefined)
    }
  }

  async messagesAt(places: readonly LogRange[], onBytes?: (bytes: number) => void): Promise<Uint8Array[]> {
    const messages: Uint8Array[] = []
    const left = places.map(({ index, position, count }) => ({ partition: 0, offset: 0, index, position, count }))
    for (let first = 0; first < left.length; ) {
      const page = await this.#bodies.logged(left.slice(first, first + RUNS_PER_READ))
      if (page.messages.length === 0) throw new MeshError('Overloaded', 'this node does not have the message any more')
      for (const { message } of page.messages) {
        onBytes?.(message.length)
        messages.push(message)
        left[first]!.position++
        if (--left[first]!.count === 0) first++
      }
    }
    return messages
  }

  async entriesOf(runs: readonly EntryRange[], onBytes?: (bytes: number) => void): Promise<Entry[][]> {
    const logged = await this.messagesAt(
      runs.flatMap(({ place }) => place ?? []),
      onBytes,
    )
    const all: Entry[][] = []
    let taken = 0
    for (const { offset, count, id, place, segment } of runs) {
      if (segment === undefined) {
        all.push(Array.from({ length: count }, (_, i) => ({ id: id! + BigInt(i), message: place && logged[taken++] })))
        continue
      }
      const sealed = await this.#sealed.entries(segment as StreamSegment, offset, count)
      for (const { message } of sealed) onBytes?.(message!.length)
      all.push(sealed)
    }
    return all
  }

  async withIds(transaction: RedisTransaction, needs: readonly Need[], attempt: number): Promise<RedisTransaction> {
    const sealed = new Map(transaction.sealed?.map((each) => [each.streamId, each]))
    for (const need of needs) {
      const { name, streamId } = need
      const segments = this.view.segmentsOf(name, streamId) ?? []
      const known = sealed.get(streamId) ?? { streamId, offsets: [], runs: [] }
      sealed.set(streamId, await this.pins.during(segments, () => this.#sealed.meet(need, segments, known, attempt)))
    }
    return { ...transaction, sealed: [...sealed.values()] }
  }
}

const RUNS_PER_READ = 1_024
