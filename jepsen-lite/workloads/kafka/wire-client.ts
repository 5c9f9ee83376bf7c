/**
 * A client that sends single requests of Kafka's protocol, and builds and opens record batches by itself. The tests of
 * the adapter use it too.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { gzipSync } from 'node:zlib'
import { crc32c } from '@node-rs/crc32'
import { FrameReader } from '../../../node/adapters/kafka/codec/frames.ts'
import { layoutOf } from '../../../node/adapters/kafka/codec/messages.ts'
import { apis } from '../../../node/adapters/kafka/codec/specification.ts'
import { StructureReader, StructureWriter } from '../../../node/adapters/kafka/codec/structures.ts'
import type { ApiName, Request, Response } from '../../../node/adapters/kafka/codec/types.ts'
import { ByteReader, ByteWriter } from '../../../node/record-batches/bytes.ts'
import { decompress } from '../../../node/record-batches/compression.ts'

type Deep<T> = T extends Buffer
  ? T
  : T extends readonly (infer E)[]
    ? readonly Deep<E>[]
    : T extends object
      ? { [K in keyof T]?: Deep<T[K]> }
      : T
type Whole<T> = T extends Buffer
  ? T
  : T extends readonly (infer E)[]
    ? Whole<E>[]
    : T extends object
      ? { [K in keyof T]-?: Whole<Exclude<T[K], undefined>> }
      : T

export function encodeRequest<Name extends ApiName>(
  name: Name,
  body: Deep<Request<Name>>,
  version: number,
  id = 0,
): Buffer {
  const out = new ByteWriter()
  const layout = layoutOf(name, version)
  out.reserve(4)
  out.int(2, apis[name].key)
  out.int(2, version)
  out.int(4, id)
  out.int(2, 4)
  out.put(Buffer.from('test'))
  if (layout.isFlexible) out.uvarint(0)
  new StructureWriter(out, layout).write(apis[name].request, body as Record<string, unknown>)
  out.bytes.writeInt32BE(out.at - 4)
  return out.written
}

/** The request versions that have neither topic ids nor KIP-890. */
const CLASSIC_VERSIONS: Partial<Record<ApiName, number>> = { Fetch: 12, Produce: 9, EndTxn: 3, TxnOffsetCommit: 3 }

export class WireClient {
  readonly socket: Socket
  readonly closed: Promise<void>
  readonly #waiting: { resolve(frame: Buffer): void; reject(error: Error): void }[] = []
  #ids = 0

  constructor(socket: Socket) {
    this.socket = socket.setNoDelay().on('error', () => {})
    const reader = new FrameReader({ bytesMax: () => 2 ** 30, admits: () => true }, (frame) => {
      this.#waiting.shift()!.resolve(frame)
      return true
    })
    socket.on('data', (chunk: Buffer) => reader.push(chunk))
    this.closed = new Promise<void>((resolve) => socket.once('close', () => resolve())).then(() => {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('the connection has closed'))
    })
  }

  static async open(port: number): Promise<WireClient> {
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    return new WireClient(socket)
  }

  /** Sends one request. The default version is that in `CLASSIC_VERSIONS`, or else the highest supported version. */
  async call<Name extends ApiName>(
    name: Name,
    body: Deep<Request<Name>>,
    version: number = CLASSIC_VERSIONS[name] ?? apis[name].to,
  ) {
    const id = ++this.#ids
    const from = new ByteReader(await this.exchange(encodeRequest(name, body, version, id)))
    const reader = new StructureReader(from, layoutOf(name, version))
    if (from.int(4) !== id) throw new Error('the response is that of another request')
    if (name !== 'ApiVersions') reader.skipTags()
    const response = reader.read(apis[name].response)
    if (from.left > 0) throw new Error('the response has further bytes')
    return response as Whole<Response<Name>>
  }

  /** Sends bytes, and resolves with the next frame. */
  exchange(bytes: Buffer): Promise<Buffer> {
    if (this.socket.destroyed) return Promise.reject(new Error('the connection has closed'))
    this.socket.write(bytes)
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }))
  }

  async close(): Promise<void> {
    this.socket.destroy()
    await this.closed
  }

  async logIn(user: string, password: string): Promise<number> {
    await this.call('SaslHandshake', { mechanism: 'PLAIN' })
    return (await this.call('SaslAuthenticate', { authBytes: Buffer.from(`\0${user}\0${password}`) })).errorCode
  }

  async createTopic(name: string, numPartitions = 1, configs: Record<string, string> = {}) {
    const given = Object.entries(configs).map(([name, value]) => ({ name, value }))
    return (
      await this.call('CreateTopics', { topics: [{ name, numPartitions, replicationFactor: -1, configs: given }] })
    ).topics[0]!
  }

  async produce(
    name: string,
    records: Buffer | readonly TestRecord[],
    { partition: index = 0, timeoutMs = 30_000, version, ...options }: ProduceOptions = {},
  ) {
    const partitionData = [{ index, records: Buffer.isBuffer(records) ? records : batchOf(records, options) }]
    const transactionalId = options.producer?.transactionalId ?? null
    const request = { transactionalId, acks: -1, timeoutMs, topicData: [{ name, partitionData }] }
    return (await this.call('Produce', request, version)).responses[0]!.partitionResponses[0]!
  }

  async fetch(
    topic: string,
    fetchOffset: number,
    { partition = 0, partitionMaxBytes = 2 ** 20, version, ...request }: FetchOptions = {},
  ) {
    const topics = [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes }] }]
    const answer = (await this.call('Fetch', { minBytes: 1, ...request, topics }, version)).responses[0]!.partitions[0]!
    return { ...answer, ...openBatches(answer.records ?? Buffer.alloc(0)) }
  }

  /** Fetches up to the end of the partition. */
  async readAll(topic: string, from = 0, options: FetchOptions = {}): Promise<FetchedRecord[]> {
    const all: FetchedRecord[] = []
    for (let offset = from; ;) {
      const { errorCode, records, next } = await this.fetch(topic, offset, options)
      if (errorCode !== 0) throw new Error(`the fetch at ${offset} has failed with ${errorCode}`)
      if (next === undefined) return all
      for (const record of records) if (record.offset >= offset) all.push(record)
      offset = next
    }
  }

  async offsetAt(name: string, timestamp: number, { partition: partitionIndex = 0, isolationLevel = 0 } = {}) {
    const topics = [{ name, partitions: [{ partitionIndex, timestamp }] }]
    return (await this.call('ListOffsets', { replicaId: -1, isolationLevel, topics })).topics[0]!.partitions[0]!
  }
}

export interface FetchOptions {
  readonly partition?: number
  readonly partitionMaxBytes?: number
  readonly maxBytes?: number
  readonly minBytes?: number
  readonly maxWaitMs?: number
  readonly isolationLevel?: number
  readonly version?: number
}

/** A record to produce. Its strings are encoded as Latin-1, and a plain string is a record with only a value. */
export type TestRecord = string | Partial<Omit<FetchedRecord, 'offset' | 'hasAppendTime'>>

export interface FetchedRecord {
  readonly offset: number
  readonly key: string | null
  readonly value: string | null
  readonly headers: readonly (readonly [string, string | null])[]
  readonly timestamp: number
  readonly hasAppendTime: boolean
}

export interface TestProducer {
  readonly producerId: number
  readonly producerEpoch: number
  readonly transactionalId?: string
}

export interface BatchOptions {
  readonly producer?: TestProducer
  readonly sequence?: number
  readonly codec?: number
  readonly compress?: (records: Buffer) => Uint8Array
}

export const GZIP: BatchOptions = { codec: 1, compress: (records) => gzipSync(records) }

export interface ProduceOptions extends BatchOptions {
  readonly partition?: number
  readonly timeoutMs?: number
  readonly version?: number | undefined
}

export function batchOf(
  given: readonly TestRecord[],
  { producer, sequence = producer ? 0 : -1, codec = 0, compress }: BatchOptions = {},
): Buffer {
  const nowMs = Date.now()
  const records = given.map((each) => ({
    key: null,
    value: null,
    headers: [],
    timestamp: nowMs,
    ...(typeof each === 'string' ? { value: each } : each),
  }))
  const all = new ByteWriter()
  for (const [i, { key, value, headers, timestamp }] of records.entries()) {
    const one = new ByteWriter()
    const field = (text: string | null) => {
      one.varint(text?.length ?? -1)
      one.put(Buffer.from(text ?? '', 'latin1'))
    }
    one.byte(0)
    one.varint(timestamp - records[0]!.timestamp)
    one.varint(i)
    field(key)
    field(value)
    one.varint(headers.length)
    for (const text of headers.flat()) field(text)
    all.varint(one.at)
    all.put(one.written)
  }
  const out = new ByteWriter()
  out.put(Buffer.alloc(21))
  out.int(2, codec + (producer?.transactionalId === undefined ? 0 : 16))
  out.int(4, records.length - 1)
  out.int64(records[0]!.timestamp)
  out.int64(records.reduce((latest, { timestamp }) => Math.max(latest, timestamp), -1))
  out.int64(producer?.producerId ?? -1)
  out.int(2, producer?.producerEpoch ?? -1)
  out.int(4, sequence)
  out.int(4, records.length)
  out.put(compress?.(all.written) ?? all.written)
  return sealed(out.written)
}

/** Completes a record batch by writing its length, magic byte and checksum. */
export function sealed(batch: Buffer): Buffer {
  batch.writeInt32BE(batch.length - 12, 8)
  batch[16] = 2
  batch.writeUInt32BE(crc32c(batch.subarray(21)), 17)
  return batch
}

/**
 * Decodes record batches. In the result, `markers` are the offsets of control records, `codecs` has the compression of
 * each batch, and `next` is the offset after the last batch.
 */
export function openBatches(bytes: Buffer) {
  const records: FetchedRecord[] = []
  const markers: number[] = []
  const codecs: number[] = []
  let next: number | undefined
  for (const all = new ByteReader(bytes); all.left > 0;) {
    const firstOffset = all.int64()
    let from = new ByteReader(all.take(all.int(4)))
    from.skip(9)
    if (from.bytes.readUInt32BE(5) !== crc32c(from.bytes.subarray(9))) throw new Error('a batch has a wrong checksum')
    const [attributes, lastDelta, firstMs, latestMs] = [from.int(2), from.int(4), from.int64(), from.int64()]
    const field = () => {
      const length = from.varint()
      return length < 0 ? null : from.take(length).toString('latin1')
    }
    from.skip(14)
    let count = from.int(4)
    codecs.push(attributes & 7)
    from = new ByteReader(decompress(attributes & 7, from.take(from.left)))
    for (; count > 0; count--) {
      const end = from.varint() + from.at
      from.skip(1)
      const [ownMs, offset, key, value] = [firstMs + from.varint(), firstOffset + from.varint(), field(), field()]
      const headers = Array.from({ length: from.varint() }, () => [field()!, field()] as const)
      if (from.at !== end) throw new Error('a record has a wrong length')
      const hasAppendTime = (attributes & 8) !== 0
      if (attributes & 32) markers.push(offset)
      else records.push({ offset, key, value, headers, timestamp: hasAppendTime ? latestMs : ownMs, hasAppendTime })
    }
    next = firstOffset + lastDelta + 1
  }
  return { records, markers, codecs, next }
}
