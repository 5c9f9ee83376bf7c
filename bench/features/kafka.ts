/** The features of Kafka's protocol, with KafkaJS. */
import { equal, ok } from 'node:assert/strict'
import kafkajs from 'kafkajs'
import { leadersOf, startKafka } from '../kafka/peer.ts'
import { KafkaTools } from '../kafka/tools.ts'
import { BODY, beside, type Feature, forEach, type Interface, listOf, rowsWith, TEXT, textOf } from './feature.ts'
import { calls } from './scope.ts'

const PARTITIONS = forEach(2, 100, 'partitions')

const on = rowsWith(async ({ address, name: topic, defer, arrived }) => {
  const client = new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING, retry: { retries: 10 } })
  const admin = client.admin()
  defer(() => admin.disconnect())
  return {
    admin,
    topic,
    async newTopic(numPartitions: number, policy = 'delete') {
      const configEntries = [{ name: 'cleanup.policy', value: policy }]
      await admin.createTopics({ topics: [{ topic, numPartitions, configEntries }], waitForLeaders: false })
      defer(() => admin.deleteTopics({ topics: [topic] }))
      await leadersOf(admin, topic)
    },
    async newProducer(options: kafkajs.ProducerConfig = {}) {
      const producer = client.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner, ...options })
      defer(() => producer.disconnect())
      await producer.connect()
      return producer
    },
    /** Resolves when the consumer has joined its group. */
    async newConsumer(text = TEXT, groupId = topic) {
      const consumer = client.consumer({ groupId, maxWaitTimeInMs: 50 })
      defer(() => consumer.disconnect())
      await consumer.subscribe({ topic, fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => arrived(String(message.value), text) })
      return consumer
    },
  }
})

function produceAndConsume(name: string, compression: kafkajs.CompressionTypes): Feature {
  return [
    name,
    BODY,
    on(async ({ topic, newTopic, newProducer, newConsumer, size, delivered }) => {
      const value = textOf(size)
      await newTopic(1)
      const [producer] = [await newProducer(), await newConsumer(value)]
      const step = delivered(
        1,
        () => producer.send({ topic, compression, messages: listOf(10, () => ({ value })) }),
        10,
      )
      return async () => 10 * (await step())
    }),
  ]
}

const features: Feature[] = [
  produceAndConsume('produce and consume', kafkajs.CompressionTypes.None),
  produceAndConsume('produce with gzip, and consume', kafkajs.CompressionTypes.GZIP),
  [
    'produce to each partition, and consume',
    PARTITIONS,
    on(async ({ topic, newTopic, newProducer, newConsumer, size, delivered }) => {
      await newTopic(size)
      const [producer] = [await newProducer({ idempotent: true }), await newConsumer()]
      return delivered(
        1,
        () => producer.send({ topic, messages: listOf(size, (partition) => ({ partition, value: TEXT })) }),
        size,
      )
    }),
  ],
  [
    'produce to a compacted topic',
    forEach(10, 1_000, 'keys'),
    on(async ({ topic, newTopic, newProducer, size }) => {
      await newTopic(1, 'compact')
      const [producer, messages] = [await newProducer(), listOf(size, (i) => ({ key: `${i}`, value: TEXT }))]
      return calls(1, async (i) => equal((await producer.send({ topic, messages }))[0]!.baseOffset, `${i * size}`))
    }),
  ],
  [
    'a transaction',
    PARTITIONS,
    on(async ({ topic, newTopic, newProducer, newConsumer, size, delivered }) => {
      await newTopic(size)
      const [producer] = [await newProducer({ transactionalId: topic, idempotent: true }), await newConsumer()]
      return delivered(
        1,
        async () => {
          const transaction = await producer.transaction()
          await transaction.send({ topic, messages: listOf(size, (partition) => ({ partition, value: TEXT })) })
          await transaction.commit()
        },
        size,
      )
    }),
  ],
  [
    'commit and fetch offsets',
    PARTITIONS,
    on(async ({ admin, topic, newTopic, newConsumer, size }) => {
      await newTopic(size)
      const consumer = await newConsumer()
      return calls(1, async (i) => {
        await consumer.commitOffsets(listOf(size, (partition) => ({ topic, partition, offset: `${i}` })))
        equal((await admin.fetchOffsets({ groupId: topic, topics: [topic] }))[0]!.partitions[0]!.offset, `${i}`)
      })
    }),
  ],
  [
    'metadata and the list of offsets',
    PARTITIONS,
    on(async ({ admin, topic, newTopic, size }) => {
      await newTopic(size)
      return calls(1, async () => equal((await admin.fetchTopicOffsets(topic)).length, size))
    }),
  ],
  [
    'join a new group and leave',
    beside(2, 100, 'partitions'),
    on(async ({ topic, newTopic, newConsumer, size }) => {
      await newTopic(size)
      return calls(1, async (i) => {
        const consumer = await newConsumer(TEXT, `${topic}-${i}`)
        ok((await consumer.describeGroup()).members.length === 1)
        await consumer.disconnect()
      })
    }),
  ],
]

export const kafka: Interface = {
  name: 'Kafka',
  kind: 'kafka',
  features,
  peer: {
    name: 'kafka',
    start: (_, options) => startKafka(options, new KafkaTools(options.programs)),
    prepareOf: ([, , prepare]) => prepare,
  },
}
