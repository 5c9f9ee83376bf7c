/** The features of SQS and SNS, with AWS's SDK. */
import { equal, ok } from 'node:assert/strict'
import { SNS } from '@aws-sdk/client-sns'
import { SQS } from '@aws-sdk/client-sqs'
import { inGroups } from '../in-groups.ts'
import { startElasticMq } from '../sqs/peer.ts'
import { BODY, beside, type Feature, forEach, type Interface, listOf, rowsWith, TEXT, textOf } from './feature.ts'
import { calls } from './scope.ts'

const MESSAGES = beside(100, 10_000, 'messages')

const on = rowsWith(async ({ address, name, defer }) => {
  const credentials = { accessKeyId: 'any', secretAccessKey: 'any' }
  const options = { endpoint: `http://${address}`, region: 'us-east-1', credentials, useQueueUrlAsEndpoint: false }
  const [sqs, sns] = [new SQS(options), new SNS(options)]
  defer(() => [sqs.destroy(), sns.destroy()])
  let sent = 0
  /** Sends up to ten messages. In a FIFO queue, each has its own group. */
  const send = async (QueueUrl: string, count: number, MessageBody = TEXT) => {
    const idsOf = (Id: string) =>
      QueueUrl.endsWith('.fifo') ? { Id, MessageGroupId: Id, MessageDeduplicationId: Id } : { Id }
    const Entries = listOf(count, () => ({ ...idsOf(`${sent++}`), MessageBody }))
    equal((await sqs.sendMessageBatch({ QueueUrl, Entries })).Successful?.length, count)
  }
  return {
    sqs,
    sns,
    send,
    async newQueue(suffix = '', messages = 0) {
      const Attributes = suffix === '.fifo' ? { FifoQueue: 'true' } : {}
      const QueueUrl = (await sqs.createQueue({ QueueName: name + suffix, Attributes })).QueueUrl!
      defer(() => sqs.deleteQueue({ QueueUrl }))
      await inGroups(messages / 10, () => send(QueueUrl, 10), 10)
      return QueueUrl
    },
    /** Receives and deletes messages. */
    async take(QueueUrl: string, count: number, text = TEXT) {
      const { Messages = [] } = await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: count, WaitTimeSeconds: 5 })
      equal(Messages.filter(({ Body }) => Body === text).length, count)
      const Entries = Messages.map(({ ReceiptHandle }, i) => ({ Id: `${i}`, ReceiptHandle }))
      equal((await sqs.deleteMessageBatch({ QueueUrl, Entries })).Successful?.length, count)
    },
  }
})

function inTens(kind: string, suffix: string): Feature {
  return [
    `send, receive and delete ten in a ${kind} queue`,
    MESSAGES,
    on(async ({ newQueue, send, take, size }) => {
      const url = await newQueue(suffix, size)
      return calls(1, () => send(url, 10).then(() => take(url, 10)))
    }),
  ]
}

/** With filters, each message matches one subscription. */
function publish(name: string, input: Feature[1], hasFilters: boolean): Feature {
  return [
    name,
    input,
    on(async ({ sqs, sns, newQueue, take, name: Name, size, defer }) => {
      const { TopicArn } = await sns.createTopic({ Name })
      defer(() => sns.deleteTopic({ TopicArn }))
      const urls = await inGroups(size, async (i) => {
        const QueueUrl = await newQueue(`-${i}`)
        const Endpoint = (await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ['QueueArn'] })).Attributes!.QueueArn
        const filter = hasFilters && { FilterPolicy: JSON.stringify({ tenant: [`${i}`] }) }
        await sns.subscribe({
          TopicArn,
          Protocol: 'sqs',
          Endpoint,
          Attributes: { RawMessageDelivery: 'true', ...filter },
        })
        return QueueUrl
      })
      return calls(1, async (i) => {
        await sns.publish({
          TopicArn,
          Message: TEXT,
          MessageAttributes: { tenant: { DataType: 'String', StringValue: `${i % size}` } },
        })
        await take(urls[i % size]!, 1)
      })
    }),
  ]
}

const features: Feature[] = [
  [
    'send, receive and delete',
    BODY,
    on(async ({ newQueue, send, take, size }) => {
      const [url, text] = [await newQueue(), textOf(size)]
      return calls(1, () => send(url, 1, text).then(() => take(url, 1, text)))
    }),
  ],
  inTens('standard', ''),
  inTens('FIFO', '.fifo'),
  [
    'receive and change the visibility',
    MESSAGES,
    on(async ({ sqs, newQueue, size }) => {
      const QueueUrl = await newQueue('', size)
      return calls(1, async () => {
        const [message] = (await sqs.receiveMessage({ QueueUrl })).Messages ?? []
        ok(message?.Body === TEXT)
        await sqs.changeMessageVisibility({ QueueUrl, ReceiptHandle: message.ReceiptHandle, VisibilityTimeout: 0 })
      })
    }),
  ],
  [
    'GetQueueAttributes',
    MESSAGES,
    on(async ({ sqs, newQueue, size }) => {
      const input = { QueueUrl: await newQueue('', size), AttributeNames: ['All' as const] }
      return calls(10, async () =>
        equal((await sqs.getQueueAttributes(input)).Attributes!.ApproximateNumberOfMessages, `${size}`),
      )
    }),
  ],
  [
    'ListQueues with a prefix',
    beside(5, 500, 'queues'),
    on(async ({ sqs, newQueue, name, size }) => {
      await inGroups(size, (i) => newQueue(`-${i}`))
      return calls(10, async () => equal((await sqs.listQueues({ QueueNamePrefix: `${name}-0` })).QueueUrls?.length, 1))
    }),
  ],
  publish('SNS publish, and one receive', forEach(2, 100, 'queues'), false),
  publish('SNS publish, and receive', beside(2, 100, 'filter policies'), true),
]

export const sqs: Interface = {
  name: 'SQS',
  kind: 'sqs',
  features,
  peer: {
    name: 'elasticmq',
    start: (_, options) => startElasticMq(options),
    prepareOf: ([name, , prepare]) => (name.startsWith('SNS') ? undefined : prepare),
  },
}
