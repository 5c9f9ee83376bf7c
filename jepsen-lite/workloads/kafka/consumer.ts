/** Reads records and offsets as Kafka's consumers do, at any node, and records what it gets. */
import { Code, keyOf, OFFSETS_OF, type Page, type Row, topicOf } from '../../check/kafka/model.ts'
import type { Json } from '../../history.ts'
import type { ClientContext } from '../../workload.ts'
import { inspect } from '../padding.ts'
import type { Connections, Silence } from './connections.ts'
import type { FetchedRecord, WireClient } from './wire-client.ts'

const LATEST = -1
const WAIT_MS = 100
/** OffsetFetch asks for a single group up to this version. */
const OFFSET_FETCH_VERSION = 7

export interface Source {
  readonly node: number
  readonly partition: string
  readonly isCommitted: boolean
}

/** The kinds of request that can report an unknown topic. */
export const LOOKUPS = {
  Metadata: async (client: WireClient, name: string) =>
    (await client.call('Metadata', { topics: [{ name }], allowAutoTopicCreation: false })).topics[0]!.errorCode,
  Fetch: async (client: WireClient, name: string) => (await client.fetch(name, 0)).errorCode,
  ListOffsets: async (client: WireClient, name: string) => (await client.offsetAt(name, LATEST)).errorCode,
}

/** A Kafka consumer. Its methods resolve with undefined if the node answers with an error, or does not answer. */
export class Consumer {
  readonly #connections: Connections
  readonly #context: ClientContext
  readonly #ends = new Map<string, number>()

  constructor(connections: Connections, context: ClientContext) {
    this.#connections = connections
    this.#context = context
  }

  /**
   * The highest end offset of the partition that any node has reported to this process. No node may reject that offset
   * as out of range.
   */
  knownEnd(partition: string): number {
    return this.#ends.get(partition) ?? 0
  }

  learnEnd(partition: string, end: number): void {
    this.#ends.set(partition, Math.max(end, this.knownEnd(partition)))
  }

  /** Fetches records of a partition, and resolves with the offset for the next fetch. */
  async fetch({ node, partition, isCommitted }: Source, from: number, bytesMax: number): Promise<number | undefined> {
    const { topic, partition: number } = topicOf(partition)
    const options = { partition: number, partitionMaxBytes: bytesMax, maxWaitMs: WAIT_MS }
    const response = await this.#ask(node, `Fetch of ${partition} at ${from}`, (client) =>
      client.fetch(topic, from, { ...options, isolationLevel: Number(isCommitted) }),
    )
    if (response === undefined) return undefined
    const { records, next = from, highWatermark } = response
    const page: Page = { partition, isCommitted, from, next, rows: records.map(rowOf) }
    if (next > from) await this.#emit('records', page)
    this.learnEnd(partition, highWatermark)
    return next
  }

  async end(node: number, partition: string): Promise<number | undefined> {
    const { topic, partition: number } = topicOf(partition)
    const response = await this.#ask(node, `ListOffsets of ${partition}`, (client) =>
      client.offsetAt(topic, LATEST, { partition: number }),
    )
    if (response !== undefined) this.learnEnd(partition, response.offset)
    return response?.offset
  }

  /** Fetches the group's committed offset, which is -1 if it has none. */
  async committed(node: number, groupId: string): Promise<number | undefined> {
    const topics = [{ name: OFFSETS_OF.topic, partitionIndexes: [OFFSETS_OF.partition] }]
    const response = await this.#ask(node, `OffsetFetch of ${groupId}`, async (client) => {
      const all = await client.call('OffsetFetch', { groupId, topics }, OFFSET_FETCH_VERSION)
      return all.errorCode === 0 ? all.topics[0]!.partitions[0]! : { ...all, committedOffset: -1 }
    })
    return response?.committedOffset
  }

  /** Resolves with true if the node knows the topic, which must exist. */
  async finds(node: number, request: keyof typeof LOOKUPS, topic: string): Promise<boolean> {
    const lookUp = async (client: WireClient) => ({ errorCode: await LOOKUPS[request](client, topic) })
    return (await this.#ask(node, `${request} of ${topic}`, lookUp)) !== undefined
  }

  async #ask<T extends { readonly errorCode: number }>(
    node: number,
    request: string,
    send: (client: WireClient) => Promise<T>,
  ): Promise<T | undefined> {
    const response: T | Silence = await this.#connections.at(node, send)
    if (typeof response !== 'string' && response.errorCode === Code.none) return response
    if (typeof response !== 'string') await this.#emit('error', { request, code: response.errorCode })
    if (node === this.#connections.node) this.#connections.node++
    return undefined
  }

  #emit(f: string, value: Json): Promise<void> {
    return this.#context.emit(`${this.#context.process} consumer`, f, value)
  }
}

export function rowOf({ offset, key, value }: Pick<FetchedRecord, 'offset' | 'key' | 'value'>): Row {
  const { fields, findings } = inspect({
    get body() {
      return JSON.parse(value ?? '') as unknown
    },
  })
  const id = Number(fields.id ?? -1)
  const difference = findings.difference ?? (key === keyOf(id) ? undefined : `its key is ${key}`)
  return difference === undefined ? [offset, id] : [offset, id, String(difference)]
}
