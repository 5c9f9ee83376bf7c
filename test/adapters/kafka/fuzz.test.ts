/** Damaged batches, and damaged requests that write or wait. connection.test.ts has the other requests. */
import { expect, it } from 'vitest'
import {
  batchOf,
  encodeRequest,
  openBatches,
  sealed,
  WireClient,
} from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { decodeRequest } from '../../../node/adapters/kafka/codec/messages.ts'
import { apis } from '../../../node/adapters/kafka/codec/specification.ts'
import type { Request } from '../../../node/adapters/kafka/codec/types.ts'
import { KafkaError } from '../../../node/adapters/kafka/errors.ts'
import { BatchReader } from '../../../node/adapters/kafka/records/batch-reader.ts'
import { recordOf } from '../../../node/adapters/kafka/records/message.ts'
import { ByteWriter, DecodeError } from '../../../node/record-batches/bytes.ts'
import { CompressionError, decompress, INFLATED_BYTES_MAX } from '../../../node/record-batches/compression.ts'
import { BATCH_HEADER_BYTES } from '../../../node/record-batches/format.ts'
import { writeMessage } from '../../../node/record-batches/message.ts'
import { decodeBatch } from '../../../node/record-batches/stored-batch.ts'
import { fc, runs } from '../../support/property.ts'
import { newName, portOf, useCluster, wireClientOf } from './cluster.ts'
import { COMPRESSORS } from './compressors.ts'
import { TestMember } from './group-member.ts'

const errors: unknown[] = []
const quiet = () => {}
const logger = { debug: quiet, info: quiet, warn: quiet, error: (...logged: unknown[]) => void errors.push(logged) }
const mesh = useCluster(1, { logger })

const RECORDS = [
  {
    key: 'k',
    value: 'abc'.repeat(30),
    headers: [
      ['content-type', 'text/plain'],
      ['\xff', null],
    ],
    timestamp: 5,
  },
  { key: '\xff', value: null, timestamp: 9 },
] as const

const byte = fc.oneof(fc.constantFrom(0, 1, 2, 0x7f, 0x80, 0xff), fc.nat(255))
/** Each replaces some bytes from a position on, and may cut off the end. */
const damages = fc
  .tuple(fc.array(fc.tuple(fc.nat(), byte), { minLength: 1, maxLength: 3 }), fc.constantFrom(0, 0, 0, 0, 1, 5))
  .map(([changes, cut]) => (whole: Uint8Array, from = 0): Buffer => {
    const bytes = Buffer.from(whole.subarray(0, whole.length - cut))
    for (const [at, value] of changes) bytes[from + (at % (bytes.length - from))] = value
    return bytes
  })

/** Undefined if the work has failed with an error that the adapter reports to its client. */
function unlessRejected<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch (error) {
    if (error instanceof KafkaError || error instanceof DecodeError || error instanceof CompressionError)
      return undefined
    throw error
  }
}

it.each(COMPRESSORS)('Damaged %s is rejected, or inflates within the limit', async (_, codec, compress) => {
  const whole = compress(batchOf(RECORDS).subarray(BATCH_HEADER_BYTES))
  const property = fc.property(damages, (damage) => {
    return (unlessRejected(() => decompress(codec, damage(whole)))?.length ?? 0) <= INFLATED_BYTES_MAX
  })
  await fc.assert(property, { numRuns: runs(3_000) })
})

it('A damaged batch with a right checksum is rejected, or its records come back as they were read', async () => {
  let accepted = 0
  const property = fc.property(damages, (damage) => {
    const converted = unlessRejected(() =>
      new BatchReader(sealed(damage(batchOf(RECORDS), 21)), 2 ** 20).records(true).map((record) => {
        const out = new ByteWriter()
        const key = writeMessage(out, record)
        return [record, recordOf({ message: out.written, key, wallMs: 0 })] as const
      }),
    )
    for (const pair of converted ?? []) {
      const [sent, read] = pair.map(({ key, value, headers }) => [key, value, headers].map((each) => each && [...each]))
      expect(read).toEqual(sent)
      accepted++
    }
  })
  await fc.assert(property, { numRuns: runs(5_000) })
  expect(accepted).toBeGreaterThan(0)
})

it('A damaged batch is stored as it is only if consumers and the decoder get what a conversion gives', async () => {
  let accepted = 0
  const property = fc.property(damages, (damage) => {
    const bytes = sealed(damage(batchOf(RECORDS), 21))
    const stored = unlessRejected(() => new BatchReader(Buffer.from(bytes), 2 ** 20).toStored())
    if (stored === undefined) return
    const fetched = openBatches(stored.bytes).records
    for (const [i, record] of new BatchReader(bytes, 2 ** 20).records(false).entries()) {
      const out = new ByteWriter()
      const key = writeMessage(out, record)
      expect(decodeBatch(stored.bytes).message(i)).toEqual({ message: out.written, key })
      const value = record.value && Buffer.from(record.value).toString('latin1')
      expect(fetched[i]).toMatchObject({ offset: i, value, timestamp: record.timestampMs })
    }
    accepted++
  })
  await fc.assert(property, { numRuns: runs(5_000) })
  expect(accepted).toBeGreaterThan(0)
})

it.each(['Produce', 'Fetch', 'JoinGroup', 'SyncGroup'] as const)(
  'A damaged %s is answered or closes its connection, and leaves the topic readable',
  async (name) => {
    const [owner, topic] = [await wireClientOf(mesh()), newName()]
    await owner.createTopic(topic)
    await owner.produce(topic, RECORDS)
    const { groupId, memberId, generationId } = await new TestMember(owner, newName()).lead()
    const metadata = Buffer.of(0, 1, 2)
    const bodyWith = (records: Buffer) =>
      ({
        Produce: { acks: -1, topicData: [{ name: topic, partitionData: [{ records }] }] },
        Fetch: { maxBytes: 1_000, topics: [{ topic, partitions: [{ partitionMaxBytes: 1_000 }] }] },
        JoinGroup: {
          groupId: `joining-${newName()}`,
          sessionTimeoutMs: 60_000,
          protocolType: 'consumer',
          protocols: [{ name: 'range', metadata }],
        },
        SyncGroup: {
          groupId,
          memberId,
          generationId,
          protocolType: 'consumer',
          protocolName: 'range',
          assignments: [{ memberId, assignment: metadata }],
        },
      })[name]
    const { from, to } = apis[name]
    const property = fc.property(
      fc.integer({ min: from, max: to }),
      fc.boolean(),
      damages,
      async (version, isInBatch, damage) => {
        const damagesBatch = isInBatch && name === 'Produce'
        const records = damagesBatch ? sealed(damage(batchOf(RECORDS), 21)) : batchOf(RECORDS)
        const whole = encodeRequest(name, bodyWith(records) as never, version)
        const request = damagesBatch ? whole : damage(whole, 12)
        request.writeInt32BE(request.length - 4)
        const client = await WireClient.open(portOf(mesh()))
        const answer = client.exchange(request).catch(quiet)
        if (mayWait(request, name)) await owner.call('Metadata', { topics: [] })
        else await answer
        await client.close()
      },
    )
    await fc.assert(property, { numRuns: runs(600) })
    expect((await owner.readAll(topic)).slice(0, 2)).toMatchObject(RECORDS)
    expect(errors).toEqual([])
  },
)

const joined = new Set<string>()

/** Whether the damage has made a request that rightly gets no answer for now. */
function mayWait(request: Buffer, name: string): boolean {
  const decoded = unlessRejected(() => decodeRequest(request.subarray(4)))
  if (decoded === undefined || !('body' in decoded)) return false
  const { acks, maxWaitMs, groupId } = decoded.body as Request<'Produce'> & Request<'Fetch'> & Request<'JoinGroup'>
  if (name !== 'JoinGroup') return acks === 0 || maxWaitMs > 0
  // A second member waits for the first one to join again.
  const isKnown = joined.has(groupId)
  joined.add(groupId)
  return isKnown
}
