/**
 * A client that fills a new topic with compressed batches, which the nodes store as they arrive. Then it deletes a
 * record, binds a queue while batches are in flight, adds a group, and reads through all protocols.
 */
import { GZIP } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Violation } from '../../simulation/violation.ts'
import { succeeded } from './connections.ts'
import { checkReadable, type Written } from './history.ts'
import { beginEpoch, produce, readWithKafka, useTopics } from './kafka.ts'
import { readWithRedis } from './redis.ts'
import { type Context, type Role, several } from './role.ts'
import { readWithSdk } from './sdk.ts'

/** Receives that find nothing, after which a queue counts as empty. Faults may delay a backfill for long. */
const EMPTY_RECEIVES_MAX = 10

export const batchSharer: Role = (context) => {
  let topics = 0
  return async () => {
    const { sdk, history, random } = context
    const topic = `${context.name.replace('.', '-')}-${++topics}`
    await useTopics(context, [topic])
    history.streams.add(topic)
    await sdk.stream(topic).declare({ retention: 'forever', segmentBytes: 16_384 })
    const kept = await writeTransactions(context, topic)
    const deleted = random.chance(0.6) ? await deleteOne(context, topic, kept) : undefined
    if (random.chance(0.5)) kept.push(...(await bindDuringWrites(context, topic)))
    const expected = kept.filter((message) => message !== deleted)
    const group = sdk.stream(topic).group('late')
    const readGroup = async () => {
      await group.declare()
      history.counts.lateGroups++
      return drain(context, group.name, expected.length)
    }
    const readers = [readWithKafka, readWithRedis, readWithSdk, readGroup]
    for (const reader of random.shuffled(readers).slice(0, 2)) {
      const read = await reader(context, topic)
      if (read === undefined) continue
      if (read.includes(deleted!)) throw new Violation('a deleted record is not read', deleted!.id)
      // XRANGE may come from a node that lags.
      if (reader !== readWithRedis) checkReadable(`${context.name} (${reader.name})`, expected, read)
    }
  }
}

/** Writes a few transactions, and aborts some. Returns the committed messages. */
async function writeTransactions(context: Context, topic: string): Promise<Written[]> {
  const { kafka, history, random, create } = context
  const epoch = await beginEpoch(context, context.name)
  const { producer } = epoch
  const kept: Written[] = []
  for (const committed of [true, random.chance(0.5), random.chance(0.5)]) {
    const batch = create(...several(random, 8, [topic]))
    history.refuse(batch)
    await kafka.use((client) =>
      client.call('AddPartitionsToTxn', {
        v3AndBelowTransactionalId: context.name,
        v3AndBelowProducerId: producer.producerId,
        v3AndBelowProducerEpoch: producer.producerEpoch,
        v3AndBelowTopics: [{ name: topic, partitions: [0] }],
      }),
    )
    await produce(context, epoch, batch, GZIP)
    if (committed) for (const record of batch) record.outcome = 'unknown'
    await kafka.use((client) => client.call('EndTxn', { ...producer, committed }).then(succeeded))
    if (committed) history.confirm(batch)
    if (committed) kept.push(...batch)
  }
  return kept
}

async function deleteOne({ redis, history, random }: Context, topic: string, kept: readonly Written[]) {
  const entries = await redis.use((client) => client.call<[string, string[]][]>('XRANGE', topic, '-', '+'))
  // The first entry stays, since readers begin at offset 0.
  if (entries.length < 2) return undefined
  const [id, fields] = random.pick(entries.slice(1))
  const message = kept.find(({ body }) => body === fields[1])!
  message.mayBeRemoved = true
  await redis.use(async (client) => {
    // XDEL reaches only a stream that Redis has used. An earlier attempt may have left the group.
    await client.call('XGROUP', 'DESTROY', topic, 'deleter')
    await client.call('XGROUP', 'CREATE', topic, 'deleter', '$')
    await client.call('XGROUP', 'DESTROY', topic, 'deleter')
    await client.call('XDEL', topic, id)
  })
  history.counts.deletedRecords++
  return message
}

/** Sends batches without waiting for their responses, and binds a queue meanwhile. Returns their messages. */
async function bindDuringWrites(context: Context, topic: string): Promise<Written[]> {
  const { kafka, sdk, history, random, create, sleep } = context
  const queue = sdk.queue(`${topic}-copies`)
  await queue.declare()
  const batches = Array.from({ length: 6 }, () => create(...several(random, 4, [topic])))
  const write = kafka.use((client) =>
    Promise.all(
      batches.map(async (batch, i) => {
        await sleep(2 * i)
        const bodies = batch.map(({ body }) => body)
        return client.produce(topic, bodies, i === 3 ? {} : GZIP)
      }),
    ),
  )
  const [answers] = await Promise.all([write, queue.bind(topic)])
  const offsets = answers.map((answer) => succeeded(answer).baseOffset)
  if (offsets.some((offset, i) => offset <= (offsets[i - 1] ?? -1))) {
    throw new Violation('the batches of a connection keep their order', `${topic}: ${offsets}`)
  }
  history.confirm(batches.flat())
  const after = create(topic, topic)
  await kafka.use((client) => client.produce(topic, [after[0]!.body, after[1]!.body], GZIP).then(succeeded))
  history.confirm(after)
  const { ready } = await queue.stats({ consistent: true })
  const copies = await drain(context, queue.name, ready)
  if (copies !== undefined) checkReadable(queue.name, after, copies)
  history.counts.lateBindings++
  return [...batches.flat(), ...after]
}

/** Receives until it has `count` different messages. Returns undefined if the cluster is too slow for that. */
async function drain({ sdk, history }: Context, queue: string, count: number): Promise<Written[] | undefined> {
  const received = new Set<Written>()
  for (let empty = 0; received.size < count;) {
    const deliveries = await sdk.queue(queue).receive({ max: 100, waitMs: 500 })
    for (const { body } of deliveries) received.add(history.read(body))
    await Promise.all(deliveries.map((delivery) => delivery.ack()))
    if (deliveries.length > 0 || ++empty < EMPTY_RECEIVES_MAX) continue
    const { ready, unsettled, delayed } = await sdk.queue(queue).stats({ consistent: true })
    return ready + unsettled + delayed === 0 ? [...received] : undefined
  }
  return [...received]
}
