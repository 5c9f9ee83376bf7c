/** The clients of Kafka: an idempotent producer, a transactional producer, and the members of a consumer group. */
import { type BatchOptions, GZIP, type TestProducer } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { Violation } from '../../simulation/violation.ts'
import { CallFailed, succeeded } from './connections.ts'
import type { Written } from './history.ts'
import { type Context, EVENTS, GROUP, once, type Role, STREAMS, several } from './role.ts'

export const TRANSACTION_TIMEOUT_MS = 2_000
const ATTEMPTS = 3
/** The last version of OffsetFetch that asks for a single group. */
const OFFSET_FETCH_VERSION = 7

/** Creates the topics by first use. */
export function useTopics({ kafka }: Context, names: readonly string[]): Promise<void> {
  return kafka.use(async (client) => {
    const request = { topics: names.map((name) => ({ name })), allowAutoTopicCreation: true }
    for (const topic of (await client.call('Metadata', request)).topics) succeeded(topic)
  })
}

/** One epoch of a producer. */
interface Epoch {
  readonly producer: TestProducer
  readonly sequences: Map<string, number>
}

export async function beginEpoch(context: Context, transactionalId?: string): Promise<Epoch> {
  await useTopics(context, STREAMS)
  const request = { transactionalId: transactionalId ?? null, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS }
  const { producerId, producerEpoch } = await context.kafka.use((client) =>
    client.call('InitProducerId', request).then(succeeded),
  )
  return { producer: { producerId, producerEpoch, transactionalId }, sequences: new Map() }
}

/** Sends a batch again at another node after a failure, and sometimes as if its response had been lost. */
export async function produce(
  { kafka, history, random }: Context,
  { producer, sequences }: Epoch,
  batch: readonly Written[],
  compression?: BatchOptions,
) {
  const { target } = batch[0]!
  const sequence = sequences.get(target) ?? 0
  sequences.set(target, sequence + batch.length)
  const records = batch.map(({ body }) => body)
  for (let attempt = 1; ; attempt++) {
    try {
      // A compressed batch is stored as it is.
      const format = compression ?? (random.chance(0.5) ? GZIP : {})
      const options = { ...format, producer, sequence, timeoutMs: random.chance(0.1) ? 1 : 1_500 }
      const { baseOffset } = await kafka.use((client) => client.produce(target, records, options).then(succeeded))
      for (const [i, message] of batch.entries()) history.place(message, baseOffset + i)
      history.counts[attempt === 1 ? 'kafkaBatches' : 'kafkaResends']++
      if (attempt > 1 || random.chance(0.9)) return
      kafka.close()
    } catch (error) {
      if (attempt === ATTEMPTS || !(error instanceof CallFailed)) throw error
    }
  }
}

export const kafkaProducer: Role = (context) => {
  const { history, random, create } = context
  let idle: Epoch | undefined
  return async () => {
    const epoch = idle ?? (await beginEpoch(context))
    idle = undefined
    const batch = create(...several(random, 5, [random.pick(STREAMS)]))
    history.atomic.push(batch)
    await produce(context, epoch, batch)
    history.confirm(batch)
    idle = epoch
  }
}

/** Takes a new epoch after any failure, since a delayed request would count for the epoch's next transaction. */
export const kafkaTransactor: Role = (context) => {
  const { kafka, history, random, create, sleep } = context
  const transactionalId = 'transactor'
  let idle: Epoch | undefined
  return async () => {
    const epoch = idle ?? (await beginEpoch(context, transactionalId))
    idle = undefined
    const { producer } = epoch
    const topics = several(random, 3, STREAMS)
    const batches = topics.map((topic) => create(...several(random, 3, [topic])))
    const records = batches.flat()
    history.atomic.push(records)
    // No reader may see the records before the commit is sent.
    history.refuse(records)
    await kafka.use((client) =>
      client.call('AddPartitionsToTxn', {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: producer.producerId,
        v3AndBelowProducerEpoch: producer.producerEpoch,
        v3AndBelowTopics: [...new Set(topics)].map((name) => ({ name, partitions: [0] })),
      }),
    )
    for (const batch of batches) await produce(context, epoch, batch)
    await sleep(random.pick([0, 100, 700]))
    // The next epoch or the timeout aborts an abandoned transaction.
    if (random.chance(0.1)) return sleep(random.pick([0, TRANSACTION_TIMEOUT_MS]))
    const committed = random.chance(0.7)
    if (committed) for (const record of records) record.outcome = 'unknown'
    await kafka.use((client) => client.call('EndTxn', { ...producer, committed }).then(succeeded))
    if (committed) history.confirm(records)
    history.counts[committed ? 'kafkaCommits' : 'kafkaAborts']++
    idle = epoch
  }
}

/** Fetches one page of committed records. */
async function fetchPage({ kafka, history, random }: Context, topic: string, from: number) {
  const options = { isolationLevel: 1, partitionMaxBytes: random.pick([4_000, 100_000]), maxWaitMs: 100 }
  const page = await kafka.use((client) => client.fetch(topic, from, options))
  if (page.errorCode === Code.offsetOutOfRange) {
    throw new Violation('a confirmed message stays readable', `offset ${from} of ${topic} is out of range`)
  }
  const { records, codecs, next = from } = succeeded(page)
  history.counts.compressedBatches += codecs.filter((codec) => codec > 0).length
  const messages = records
    .filter(({ offset }) => offset >= from)
    .map(({ value, offset }) => history.read(value, offset))
  return { messages, next }
}

/** Reads up to the present end, and so waits for open transactions. */
export async function readWithKafka(context: Context, topic: string, from = 0): Promise<Written[]> {
  const end = await context.kafka.use((client) => client.offsetAt(topic, -1).then(succeeded))
  const read: Written[] = []
  for (let offset = from; offset < end.offset;) {
    const { messages, next } = await fetchPage(context, topic, offset)
    read.push(...messages)
    offset = next
  }
  return read
}

/** The offset at which the group continues. */
export async function groupPosition({ kafka, history: { offsets } }: Context): Promise<number> {
  const { committed } = offsets
  const request = { groupId: GROUP, topics: [{ name: EVENTS, partitionIndexes: [0] }] }
  const { topics } = await kafka.use((client) =>
    client.call('OffsetFetch', request, OFFSET_FETCH_VERSION).then(succeeded),
  )
  const found = succeeded(topics[0]!.partitions[0]!).committedOffset
  if (found < committed || found > offsets.tried) {
    throw new Violation('a group keeps its committed offset', `${found} is not within ${committed} to ${offsets.tried}`)
  }
  return Math.max(0, found)
}

/** Joins as a new member, so that the new generation fences the requests that are still on their way. */
async function join(context: Context) {
  const { kafka, history, random } = context
  const group = { groupId: GROUP, protocolType: 'consumer', protocolName: 'range' }
  const protocols = [{ name: 'range', metadata: Buffer.alloc(0) }]
  const request = { ...group, protocols, sessionTimeoutMs: 6_000, rebalanceTimeoutMs: 500 }
  const { memberId } = await kafka.use((client) => client.call('JoinGroup', { ...request, memberId: '' }))
  const rejoin = async () => {
    const { generationId, members } = await kafka.use((client) =>
      client.call('JoinGroup', { ...request, memberId }).then(succeeded),
    )
    const assignments = random.shuffled(members).map(({ memberId }, i) => ({ memberId, assignment: Buffer.of(i) }))
    const identity = { ...group, memberId, generationId, generationIdOrMemberEpoch: generationId }
    const { assignment } = await kafka.use((client) =>
      client.call('SyncGroup', { ...identity, assignments }).then(succeeded),
    )
    history.counts.kafkaJoins++
    // The member with the number 0 gets the only partition.
    return { identity, position: assignment[0] === 0 ? await groupPosition(context) : undefined }
  }
  return { rejoin, ...(await rejoin()) }
}

export const kafkaMember: Role = (context) => {
  const { kafka, history } = context
  const { offsets } = history
  const subscribe = once(() => useTopics(context, [EVENTS]))
  let idle: Awaited<ReturnType<typeof join>> | undefined
  return async () => {
    await subscribe()
    const member = idle ?? (await join(context))
    idle = undefined
    if (member.position !== undefined) {
      const { messages, next } = await fetchPage(context, EVENTS, member.position)
      for (const message of messages) history.consumed.kafka.add(message)
      member.position = next
      offsets.tried = Math.max(offsets.tried, next)
      const topics = [{ name: EVENTS, partitions: [{ partitionIndex: 0, committedOffset: next }] }]
      const response = await kafka.use((client) => client.call('OffsetCommit', { ...member.identity, topics }))
      succeeded(response.topics[0]!.partitions[0]!)
      offsets.committed = Math.max(offsets.committed, next)
      history.counts.kafkaOffsetCommits++
    }
    const heartbeat = await kafka.use((client) => client.call('Heartbeat', member.identity))
    if (heartbeat.errorCode === Code.rebalanceInProgress) Object.assign(member, await member.rejoin())
    else succeeded(heartbeat)
    idle = member
  }
}
