/** The step that produces one batch: plain, idempotent or transactional, and sometimes damaged. */
import { randomUUID } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { compressFrameSync } from 'lz4-napi'
import { batchOf, encodeRequest, sealed, type TestRecord } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import type { Random } from '../../support/random.ts'
import type { Side } from './side.ts'
import { drawPlace, kind, placeOf, rarely, some } from './step.ts'
import { drawEpoch, epochOf, isTransactional, PRODUCERS, versionFor } from './transactions.ts'

const DAY_MS = 86_400_000

/** Snappy and Zstandard both allow a block that holds its bytes as they are. */
const codecs = {
  gzip: { codec: 1, compress: gzipSync },
  snappy: {
    codec: 2,
    compress(bytes: Buffer) {
      const [size, last] = [bytes.length, bytes.length - 1]
      const varint = size < 128 ? [size] : [128 | (size & 127), size >> 7]
      return Buffer.concat([Buffer.from([...varint, 61 << 2, last & 255, last >> 8]), bytes])
    },
  },
  lz4: { codec: 3, compress: (bytes: Buffer) => compressFrameSync(bytes) },
  zstd: {
    codec: 4,
    compress(bytes: Buffer) {
      const header = Buffer.from('28b52ffd0050000000', 'hex')
      header.writeUIntLE(8 * bytes.length + 1, 6, 3)
      return Buffer.concat([header, bytes])
    },
  },
}

const edited = (edit: (batch: Buffer) => unknown) => (batch: Buffer) => {
  edit(batch)
  return sealed(batch)
}
const withAttribute = (bits: number) => edited((batch) => batch.writeInt16BE(batch.readInt16BE(21) | bits, 21))

const damages = {
  checksum: (batch: Buffer) => batch.fill(~batch[17]!, 17, 18),
  empty: () => Buffer.alloc(0),
  cut: (batch: Buffer) => batch.subarray(0, -1),
  cutHeader: (batch: Buffer) => batch.subarray(0, 30),
  twoBatches: (batch: Buffer) => Buffer.concat([batch, batch]),
  magic1: (batch: Buffer) => batch.fill(1, 16, 17),
  magic3: (batch: Buffer) => batch.fill(3, 16, 17),
  firstOffset: edited((batch) => batch.writeInt32BE(5, 4)),
  lastDelta: edited((batch) => batch.writeInt32BE(9, 23)),
  latestTimestamp: edited((batch) => batch.fill(0, 35, 43)),
  noRecords: edited((batch) => batch.writeInt32BE(0, 57)),
  moreRecords: edited((batch) => [batch.writeInt32BE(8, 23), batch.writeInt32BE(9, 57)]),
  control: withAttribute(32),
}

function drawRecord(random: Random) {
  const text = () => rarely(random, `v${random.below(100)}`, null, '', '\xff\0', 'x'.repeat(300))
  return {
    key: rarely(random, random.pick(['k1', 'k2', 'k3']), null, '', '\xfe', 'k'.repeat(300)),
    value: text(),
    headers: random.chance(0.2) ? some(random, 3, () => [random.pick(['h', 'g', '']), text()] as const) : undefined,
    atMs: random.chance(0.04) ? random.pick([-DAY_MS, DAY_MS, 'none'] as const) : random.below(20),
  }
}

function recordOf(side: Side, { key, value, headers = [], atMs }: ReturnType<typeof drawRecord>): TestRecord {
  return { key, value, headers, timestamp: atMs === 'none' ? -1 : side.baseMs + atMs }
}

export const produce = kind(
  'Produce',
  (random) => ({
    place: drawPlace(random),
    records: some(random, 3, () => drawRecord(random)),
    producer: random.pick([undefined, undefined, ...PRODUCERS]) as string | undefined,
    epoch: drawEpoch(random),
    sequence: random.chance(0.25) ? random.pick(['gap', 'zero', 'negative', 1, 1, 2, 5, 6] as const) : undefined,
    outsideTransaction: random.chance(0.03) || undefined,
    codec: random.chance(0.3) ? random.pick(Object.keys(codecs) as (keyof typeof codecs)[]) : undefined,
    ...(random.chance(0.1)
      ? { damage: random.pick(Object.keys(damages) as (keyof typeof damages)[]), acks: rarely(random, undefined, 0) }
      : { damage: undefined, acks: rarely(random, undefined, 1, 1, 0, 2) }),
  }),
  async (side, { place, producer: role = '', acks = -1, codec, damage, ...args }, drawn) => {
    const version = versionFor(role, drawn, 12)
    const producer = side.producers.get(role)
    // Kafka remembers even a refused batch that would begin a transaction's records, and then refuses the right one.
    const isMisleading = args.epoch === 'later' || ((args.sequence ?? 'gap') !== 'gap' && !producer?.written.has(place))
    if (isTransactional(role) && isMisleading) return 'not sent'
    const epoch = producer ? epochOf(producer, args.epoch) : -1
    const stored = producer?.batches.get(`${epoch} ${place}`) ?? []
    const next = stored.length === 0 ? 0 : stored.at(-1)!.sequence + stored.at(-1)!.count
    // A number repeats the batch that was stored so many batches ago.
    const repeated = typeof args.sequence === 'number' ? stored.at(-args.sequence) : undefined
    const named: Record<string, number> = { gap: next + 1, zero: 0, negative: -1 }
    const sequence = repeated?.sequence ?? named[`${args.sequence}`] ?? next
    const count = repeated?.count ?? args.records.length
    const records = Array.from({ length: count }, (_, i) => recordOf(side, args.records[i % args.records.length]!))
    const transactionalId = producer && isTransactional(role) && !args.outsideTransaction ? side.name(role) : null
    const identity = {
      producerId: producer?.id ?? -1,
      producerEpoch: epoch,
      ...(transactionalId && { transactionalId }),
    }
    const batch = batchOf(records, { ...(producer && { producer: identity, sequence }), ...(codec && codecs[codec]) })
    const { name, partitionIndex: index } = placeOf(side, place)
    const partitionData = [{ index, records: damage === undefined ? batch : damages[damage](batch) }]
    const request = { transactionalId, acks, timeoutMs: 60_000, topicData: [{ name, partitionData }] }
    if (acks === 0 && producer === undefined) {
      // A refused batch closes the connection, and so fails the request that follows.
      const client = await side.client()
      client.socket.write(encodeRequest('Produce', request, version))
      return (await client.call('ApiVersions', {}, 0)).errorCode
    }
    // Unlike a client, a sequence abandons batches after retriable errors. A new connection does not wait for those.
    const connection = args.sequence === 'gap' ? randomUUID() : undefined
    const send = async () =>
      (await side.call('Produce', { ...request, acks: acks || 1 }, version, connection)).responses[0]!
        .partitionResponses[0]!
    let answer = await send()
    // As a client does, repeat the batch after a retriable error.
    if (answer.errorCode === Code.notEnoughReplicas) answer = await send()
    const { errorCode, baseOffset, logStartOffset, logAppendTimeMs } = answer
    // Kafka adds the partition of some refused batches to the transaction, so add it on both sides.
    if (errorCode !== 0 && transactionalId !== null && version >= 12) {
      await side.call('AddPartitionsToTxn', {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: identity.producerId,
        v3AndBelowProducerEpoch: epoch,
        v3AndBelowTopics: [{ name, partitions: [index] }],
      })
    }
    if (errorCode !== 0) return errorCode
    if (transactionalId !== null) producer!.written.add(place)
    const isNew = stored.length === 0 || sequence === next
    if (isNew) producer?.batches.set(`${epoch} ${place}`, [...stored, { sequence, count }])
    if (producer !== undefined && epoch > producer.epoch)
      Object.assign(producer, { epoch, previousEpoch: producer.epoch })
    // For a repeated batch, Kafka puts its latest timestamp in the place of the append time.
    return { baseOffset, logStartOffset, hasAppendTime: isNew ? logAppendTimeMs !== -1 : undefined }
  },
)
