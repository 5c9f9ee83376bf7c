/**
 * Writes and reads the state of the features that came with release 0.3.0: streams, groups, stores, schedules, results,
 * virtual hosts, quotas, and the adapters for Kafka, SQS, SNS and Redis.
 */
import type { AccessKey, Client } from '../../client/index.ts'
import { type AdapterPorts, connectProtocols, type ProtocolClients } from './protocol-clients.ts'

const DAY_MS = 86_400_000
const FOREVER = { name: 'retention.ms', value: '-1' }
/** Twenty bodies of this size fill several of the smallest segments. */
const PADDING = '.'.repeat(2_000)
const SMALL_SEGMENTS = { retention: 'forever', segmentBytes: 16_384 } as const

/** What the release gave to its clients, and later builds must still accept. */
export interface Issued {
  readonly key: AccessKey
  readonly jobId: string
  readonly receiptHandle: string
  readonly topicArn: string
}

export async function writeProtocolState(client: Client, ports: AdapterPorts): Promise<Issued> {
  const key = await client.admin.generateAccessKey()
  await client.admin.setUser('aws', {
    accessKeys: { [key.id]: true },
    rights: { queues: ['#'], publish: ['#'], subscribe: ['#'], manage: true },
    denied: { queues: ['billing'] },
    quotas: { queues: 50 },
  })
  await client.admin.addVirtualHost('shop')
  const jobId = await writeWithSdk(client)
  const clients = await connectProtocols(ports, key)
  await writeWithAmqp(clients)
  await writeWithKafka(clients)
  await writeWithRedis(clients)
  const issuedByAws = await writeWithAws(clients)
  await clients.close()
  return { key, jobId, ...issuedByAws }
}

async function writeWithSdk(client: Client): Promise<string> {
  const history = client.stream('history')
  await history.declare({ ...SMALL_SEGMENTS, bind: 'history.#', keys: true })
  for (let i = 0; i < 20; i++) await history.append('history.made', { i, PADDING }, { key: `key-${i}` })
  await history.group('audit').declare({ start: 'first' })
  for (let i = 0; i < 5; i++) await (await history.group('audit').receive({ max: 1, waitMs: 10_000 }))[0]!.ack()
  await client.stream('sealed-entries').declare(SMALL_SEGMENTS)
  const settings = client.store('settings')
  await settings.declare()
  for (const key of ['theme', 'theme', 'removed']) await settings.set(key, 'dark')
  await settings.delete('removed')
  await client.schedule('yearly', { cron: '30 2 1 7 *', timeZone: 'Europe/Berlin' }, { topic: 'year.ended' })
  const renders = client.queue('renders')
  await renders.declare({ results: { ttlMs: DAY_MS } })
  const worker = await renders.consume(() => 'report.pdf')
  const { id } = await renders.send('render')
  await renders.result(id)
  await worker.close()
  return id
}

async function writeWithAmqp({ channel }: ProtocolClients): Promise<void> {
  await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } })
  await channel.assertExchange('shards', 'x-consistent-hash')
  await channel.assertQueue('archive', { arguments: { 'x-queue-type': 'stream' } })
  await channel.bindQueue('archive', 'shards', '1')
  channel.publish('shards', 'a', Buffer.from('archived'), { contentType: 'text/plain' })
  await channel.waitForConfirms()
}

/** Leaves a committed, an aborted and an open transaction. */
async function writeWithKafka({ kafka, kafkaAdmin }: ProtocolClients): Promise<void> {
  await kafkaAdmin.createTopics({
    topics: [
      { topic: 'clicks', numPartitions: 2, configEntries: [FOREVER] },
      { topic: 'undecided', configEntries: [FOREVER] },
      { topic: 'profiles', configEntries: [{ name: 'cleanup.policy', value: 'compact' }] },
    ],
  })
  const producer = kafka.producer({ transactionalId: 'writer', transactionTimeout: 900_000 })
  await producer.connect()
  const begin = async (topic: string, ...values: string[]) => {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: values.map((value) => ({ key: value[0]!, value, partition: 0 })) })
    return transaction
  }
  await (await begin('profiles', 'a1', 'b1', 'a2')).commit()
  await (await begin('clicks', 'aborted')).abort()
  const transaction = await begin('clicks', 'first', 'second')
  const topics = [{ topic: 'clicks', partitions: [{ partition: 0, offset: '3' }] }]
  await transaction.sendOffsets({ consumerGroupId: 'counters', topics })
  await transaction.commit()
  await begin('undecided', 'never committed')
  await producer.disconnect()
}

async function writeWithRedis({ redis }: ProtocolClients): Promise<void> {
  await redis.set('greeting', 'hello', 'PX', 3_000 * DAY_MS)
  await redis.hset('cart:7', { tea: '2' })
  await redis.lpush('todo', 'a', 'b', 'c')
  await redis.lmove('todo', 'doing', 'RIGHT', 'LEFT')
  await redis.xadd('entries', '7-1', 'order', '7')
  for (let i = 1; i <= 20; i++) await redis.xadd('sealed-entries', `${i}-0`, 'padding', PADDING)
  await redis.xdel('sealed-entries', '3-0')
  await redis.xgroup('CREATE', 'sealed-entries', 'readers', '0')
  await redis.xreadgroup('GROUP', 'readers', 'one', 'COUNT', 2, 'STREAMS', 'sealed-entries', '>')
}

/** Leaves the first message of a FIFO group in flight. */
async function writeWithAws({ sqs, sns }: ProtocolClients): Promise<Pick<Issued, 'receiptHandle' | 'topicArn'>> {
  const create = async (QueueName: string, Attributes = {}) => {
    const { QueueUrl } = await sqs.createQueue({ QueueName, Attributes, tags: { team: 'shop' } })
    return {
      QueueUrl,
      arn: (await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ['QueueArn'] })).Attributes!.QueueArn,
    }
  }
  const deadLetterTargetArn = (await create('inbox-failed')).arn
  const inbox = await create('inbox', { RedrivePolicy: JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 4 }) })
  const { TopicArn } = await sns.createTopic({ Name: 'news' })
  const Attributes = { RawMessageDelivery: 'true', FilterPolicyScope: 'MessageBody', FilterPolicy: '{"n":[1,2]}' }
  await sns.subscribe({ TopicArn, Protocol: 'sqs', Endpoint: inbox.arn, Attributes })
  await sns.publish({ TopicArn, Message: '{"n":1}' })
  const { QueueUrl } = await create('steps.fifo', { FifoQueue: 'true', ContentBasedDeduplication: 'true' })
  for (const MessageBody of ['one', 'two']) await sqs.sendMessage({ QueueUrl, MessageBody, MessageGroupId: 'g' })
  const { Messages } = await sqs.receiveMessage({ QueueUrl, VisibilityTimeout: 43_000 })
  return { receiptHandle: Messages![0]!.ReceiptHandle!, topicArn: TopicArn! }
}

/** Reads without changing anything. The result is JSON, in which the padding is abbreviated. */
export async function readProtocolState(client: Client, ports: AdapterPorts, issued: Issued): Promise<object> {
  const { redis, kafkaAdmin, sqs, sns, close } = await connectProtocols(ports, issued.key)
  const streams: Record<string, unknown[]> = {}
  for (const name of ['history', 'shop.archive', 'clicks', 'entries']) {
    streams[name] = []
    for await (const { offset, body } of client.stream(name).read({ from: 'first', follow: false }))
      streams[name].push([offset, body instanceof Uint8Array ? Buffer.from(body).toString() : body])
  }
  const { QueueUrl } = await sqs.getQueueUrl({ QueueName: 'inbox' })
  const state = {
    streams,
    store: [await client.store('settings').keys(), await client.store('settings').get('theme')],
    schedules: (await client.schedules()).map(({ id }) => id),
    result: await client.queue('renders').result(issued.jobId),
    kafkaOffsets: await kafkaAdmin.fetchTopicOffsets('clicks'),
    kafkaCommits: await kafkaAdmin.fetchOffsets({ groupId: 'counters', topics: ['clicks'] }),
    redisValues: [await redis.get('greeting'), (await redis.ttl('greeting')) > 0, await redis.hgetall('cart:7')],
    redisLists: [await redis.lrange('todo', 0, -1), await redis.lrange('doing', 0, -1)],
    redisEntries: await redis.xrange('sealed-entries', '-', '+'),
    redisPending: await redis.xpending('sealed-entries', 'readers'),
    sqsAttributes: (await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ['All'] })).Attributes,
    sqsTags: (await sqs.listQueueTags({ QueueUrl })).Tags,
    subscriptions: (await sns.listSubscriptionsByTopic({ TopicArn: issued.topicArn })).Subscriptions,
  }
  await close()
  state.kafkaOffsets.sort((a, b) => a.partition - b.partition)
  state.kafkaCommits[0]!.partitions.sort((a, b) => a.partition - b.partition)
  return JSON.parse(JSON.stringify(state).replaceAll(PADDING, 'the padding'))
}
