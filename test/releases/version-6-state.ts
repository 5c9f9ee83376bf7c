/**
 * Writes and reads the state of the features that came with release 0.4.0 and machine version 6: flows, offloading,
 * links, the cleaner, Kafka's consumer protocol and transaction epochs, fine permissions, quotas, policies and limits.
 */
import { Redis } from 'ioredis'
import type { Client, runLink } from '../../client/index.ts'
import { BUCKET, type MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { GZIP, type TestProducer, WireClient } from '../../jepsen-lite/workloads/kafka/wire-client.ts'
import { DELETE_AFTER_MS } from '../../wire/model/management/bucket.ts'
import { TestConsumer } from '../adapters/kafka/group-consumer.ts'
import { eventually } from '../support/eventually.ts'
import { type AdapterPorts, TOKEN } from './protocol-clients.ts'

const HOUR_MS = 3_600_000
const PADDING = '.'.repeat(2_000)
export const SEGMENT_BYTES = 16_384
const OFFLOADED = { retention: 'forever', segmentBytes: SEGMENT_BYTES, offload: true } as const
/** The versions of Kafka's requests that give each transaction an epoch. */
export const EPOCH_VERSIONS = { Produce: 12, EndTxn: 5 } as const
export const CLERK = { user: 'clerk', password: 'the password of the clerk' }

/** The cluster under test, and a second one at the other end of its links. */
export interface Clusters {
  readonly client: Client
  readonly ports: AdapterPorts
  readonly remote: Client
  readonly runLink: typeof runLink
}

/** What the release gave to its clients, and later builds must still accept. */
export interface IssuedInVersion6 {
  readonly flowId: string
  readonly lostKey: string
  readonly member: Pick<TestConsumer, 'epoch' | 'assigned'>
  /** It has committed one transaction, and has left the next one open. */
  readonly producer: Required<TestProducer>
}

export async function writeVersion6State(clusters: Clusters, store: MemoryObjectStore): Promise<IssuedInVersion6> {
  const { client, ports } = clusters
  await writeRules(client)
  const flowId = await writeFlows(client)
  const lostKey = await writeOffloaded(client, store)
  await writeLinks(clusters)
  const redis = new Redis({ host: '127.0.0.1', port: ports.redis!, password: TOKEN })
  await redis.multi().rpush('both-ends', 'middle').lpush('both-ends', 'left').rpush('both-ends', 'right').exec()
  await redis.pexpire('both-ends', 24_000 * HOUR_MS)
  redis.disconnect()
  const kafka = await connectKafka(ports)
  await writeCompacted(kafka)
  const issuedByKafka = { member: await joinGroup(kafka), producer: await beginSecondTransaction(kafka) }
  await kafka.close()
  return { flowId, lostKey, ...issuedByKafka }
}

export async function connectKafka(ports: AdapterPorts): Promise<WireClient> {
  const kafka = await WireClient.open(ports.kafka!)
  check(await kafka.logIn('any', TOKEN))
  return kafka
}

function check(errorCode: number): void {
  if (errorCode !== 0) throw new Error(`a request has failed with Kafka's error ${errorCode}`)
}

async function writeRules(client: Client): Promise<void> {
  const { admin } = client
  await admin.setLimit('queues', 5_000)
  await admin.setLimit('flowJobs', 10)
  await admin.addVirtualHost('shop', { metadata: { description: 'The web shop', tags: ['web'] } })
  const definition = { 'max-length': 2, overflow: 'reject-publish' }
  await admin.setPolicy({ policy: 'short', virtualHost: '/', operator: false, pattern: '^capped', definition })
  const ceiling = { pattern: '^capped', definition: { 'max-length': 1 } }
  await admin.setPolicy({ policy: 'shorter', virtualHost: '/', operator: true, ...ceiling })
  for (const queue of ['capped', 'desk-in', 'desk-out']) await client.queue(queue).declare()
  await client.queue('capped').send('the only one')
  await admin.setUser(CLERK.user, {
    password: CLERK.password,
    scram: true,
    rights: { read: ['desk-in'], write: ['desk-*'], configure: ['desk-own'], policymaker: true },
    quotas: { queuedMessages: 1, diskBytes: 2 ** 20, consumers: 5 },
  })
}

/** Leaves a flow with one completed child and one waiting child, and a failed flow whose jobs are dead letters in a stream. */
async function writeFlows(client: Client): Promise<string> {
  await client.stream('misprints').declare({ retention: 'forever' })
  await client.queue('books').declare({ results: { ttlMs: 24 * HOUR_MS } })
  await client.queue('chapters').declare()
  await client.queue('proofs').declare({ deadLetter: 'misprints' })
  const children = [1, 2].map((body) => ({ queue: 'chapters', body, maxAttempts: 1 }))
  const { id } = await client.flow({ queue: 'books', body: 'book', children })
  await (await client.queue('chapters').receive({ max: 1 }))[0]!.ack({ result: 'chapter 1' })
  await client.flow({ queue: 'proofs', body: 'cover', children: [{ queue: 'proofs', body: 'picture' }] })
  await (await client.queue('proofs').receive({ max: 1 }))[0]!.reject({ error: 'blurred' })
  return id
}

/** Leaves evicted segments, an object whose loss is accepted, and the objects of a deleted stream. Returns the lost key. */
async function writeOffloaded(client: Client, store: MemoryObjectStore): Promise<string> {
  const { admin } = client
  // With the longest delay, the referring backup stays valid for ten years.
  await admin.setBucket(`s3://${BUCKET}/prod`, { deleteAfterMs: DELETE_AFTER_MS.max })
  const fill = async (name: string, count: number) => {
    await client.stream(name).declare(OFFLOADED)
    for (let i = 0; i < count; i++) await client.stream(name).append(name, { i, PADDING })
    await eventually(async () => {
      const { objects, waitingBytes, members } = (await admin.bucketStatus())!
      return objects > 0 && waitingBytes === 0 && members.every(({ localBytes }) => localBytes === 0)
    })
  }
  await fill('cold', 24)
  await client.stream('cold').group('auditors').declare({ start: 'first' })
  const keys = [...store.objects.keys()].filter((key) => key.includes('.seg.'))
  const lostKey = keys.toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))[2]!
  await fill('discarded', 10)
  await client.stream('discarded').delete()
  store.objects.delete(lostKey)
  await admin.acceptObjectLoss(lostKey)
  await eventually(async () => (await admin.bucketStatus())!.deletions > 0)
  return lostKey
}

/** Leaves a link in each direction. Each has copied two messages, and has one more to copy. */
async function writeLinks(clusters: Clusters): Promise<void> {
  for (const { from, to, stream } of Object.values(linksOf(clusters))) {
    for (const each of [from, to]) await each.stream(stream).declare({ retention: 'forever' })
    for (const body of [1, 2]) await from.stream(stream).append(stream, body)
  }
  for (const link of Object.values(linksOf(clusters))) {
    await copyWith(clusters, link, 2)
    await link.from.stream(link.stream).append(link.stream, 3)
  }
}

export function linksOf({ client, remote }: Clusters) {
  return {
    inbound: { name: 'inbound', from: remote, to: client, stream: 'refunds' },
    outbound: { name: 'outbound', from: client, to: remote, stream: 'shipments' },
  }
}

/** Runs the link until it has copied this many messages in all, and has no lag. */
export async function copyWith(
  { runLink }: Clusters,
  link: ReturnType<typeof linksOf>['inbound'],
  count: number,
): Promise<void> {
  const stop = new AbortController()
  const ended = runLink({ ...link, signal: stop.signal })
  const copied = eventually(async () => {
    const links = await link.to.admin.links()
    if (links.some((each) => each.link === link.name && each.copied >= count && each.lag === 0)) return true
    throw new Error(`the link has not copied ${count} messages: ${JSON.stringify(links)}`)
  })
  await Promise.race([ended, copied]).finally(() => stop.abort())
  await ended
}

/** Leaves cleaned segments, whose compressed batches have lost some of their records. */
async function writeCompacted(kafka: WireClient): Promise<void> {
  const configs = { 'cleanup.policy': 'compact', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0.01' }
  check((await kafka.createTopic('balances', 1, configs)).errorCode)
  for (let i = 0; i < 10; i++) {
    const records = ['hot', `once-${i}`].map((key) => ({ key, value: `${i}${PADDING}` }))
    check((await kafka.produce('balances', records, GZIP)).errorCode)
  }
  await eventually(async () => (await kafka.readAll('balances')).length === 11)
}

async function joinGroup(kafka: WireClient): Promise<IssuedInVersion6['member']> {
  const member = new TestConsumer(kafka, 'tellers', 'teller')
  await member.join(['balances'])
  await member.heartbeat()
  check(await member.commit('balances'))
  return { epoch: member.epoch, assigned: member.assigned }
}

async function beginSecondTransaction(kafka: WireClient): Promise<IssuedInVersion6['producer']> {
  check((await kafka.createTopic('transfers', 1, { 'retention.ms': '-1' })).errorCode)
  const transactionalId = 'cashier'
  const produce = async ({ producerId, producerEpoch }: TestProducer, value: string) => {
    const producer = { transactionalId, producerId, producerEpoch }
    check((await kafka.produce('transfers', [value], { producer, version: EPOCH_VERSIONS.Produce })).errorCode)
    return producer
  }
  const started = await kafka.call('InitProducerId', { transactionalId, transactionTimeoutMs: HOUR_MS })
  const first = await produce(started, 'first')
  return produce(await kafka.call('EndTxn', { ...first, committed: true }, EPOCH_VERSIONS.EndTxn), 'second')
}

/** Reads what a restore keeps too, without changing anything. The result is JSON, in which the padding is abbreviated. */
export async function readVersion6State({ client, ports }: Clusters, { flowId }: IssuedInVersion6): Promise<object> {
  const streams: Record<string, unknown[]> = {}
  for (const name of ['cold', 'misprints', 'refunds', 'shipments']) {
    const read: unknown[] = []
    const onGap = ({ offset, count }: { offset: number; count: number }) => void read.push({ gap: [offset, count] })
    for await (const { offset, body } of client.stream(name).read({ from: 'first', follow: false, onGap }))
      read.push([offset, body])
    streams[name] = read
  }
  const kafka = await connectKafka(ports)
  const redis = new Redis({ host: '127.0.0.1', port: ports.redis!, password: TOKEN })
  const { groups } = await kafka.call('OffsetFetch', { groups: [{ groupId: 'tellers', topics: null }] })
  const state = {
    streams,
    flow: await client.queue('books').flowOf(flowId),
    links: (await client.admin.links()).map(({ link, stream, into, copied }) => ({ link, stream, into, copied })),
    balances: (await kafka.readAll('balances')).map(({ offset, key, value }) => [offset, key, value]),
    commits: groups[0]!.topics.map(({ name, partitions }) => [name, partitions[0]!.committedOffset]),
    list: [await redis.lrange('both-ends', 0, -1), (await redis.ttl('both-ends')) > 0],
  }
  redis.disconnect()
  await kafka.close()
  return JSON.parse(JSON.stringify(state).replaceAll(PADDING, 'the padding'))
}
