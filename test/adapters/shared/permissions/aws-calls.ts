/** The actions of SQS and SNS in the table of permissions. */
import { taskHandleOf } from '../../../../node/adapters/sqs/queues/task-handle.ts'
import { type Calls, type Clients, listed, type Names, queueAs, type Setup, target } from './scene.ts'

const at = ({ object }: Names) => ({ QueueUrl: `http://127.0.0.1/1/${object}` })
const arnOf = (name: string, service = 'sqs') => `arn:aws:${service}:eu-west-1:000000000000:${name}`
const redrivePolicy = (name: string) => ({
  RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arnOf(name), maxReceiveCount: 1 }),
})

const queue: Setup = async ({ sqs }, names) => {
  await sqs.createQueue({ QueueName: names.object })
  await sqs.sendMessage({ ...at(names), MessageBody: 'x' })
}
const emptyQueue: Setup = ({ sqs }, { object }) => sqs.createQueue({ QueueName: object })
/** The queue `source` has the queue `object` as its dead-letter queue. */
const source: Setup = ({ sqs }, names) =>
  sqs.createQueue({ QueueName: names.source, Attributes: redrivePolicy(names.object) })

const receipts = new Map<string, string>()
const received: Setup = async ({ sqs }, names) => {
  const { Messages } = await sqs.receiveMessage({ ...at(names), VisibilityTimeout: 3600 })
  receipts.set(names.object, Messages![0]!.ReceiptHandle!)
}
const receipt = ({ object }: Names) => ({ ReceiptHandle: receipts.get(object) ?? 'none' })

/** A batch reports the errors of the cluster for each entry. */
async function whole(batch: Promise<{ Failed?: { Message?: string | undefined }[] | undefined }>): Promise<void> {
  const [failed] = (await batch).Failed ?? []
  if (failed !== undefined) throw new Error(failed.Message)
}

export const sqsCalls: Calls = {
  SendMessage: [[queue], ({ sqs }, names) => sqs.sendMessage({ ...at(names), MessageBody: 'x' })],
  SendMessageBatch: [
    [queue],
    ({ sqs }, names) => whole(sqs.sendMessageBatch({ ...at(names), Entries: [{ Id: 'a', MessageBody: 'x' }] })),
  ],
  ReceiveMessage: [[queue], ({ sqs }, names) => sqs.receiveMessage(at(names))],
  'ReceiveMessage from an empty queue': [[emptyQueue], ({ sqs }, names) => sqs.receiveMessage(at(names))],
  DeleteMessage: [[queue, received], ({ sqs }, names) => sqs.deleteMessage({ ...at(names), ...receipt(names) })],
  DeleteMessageBatch: [
    [queue, received],
    ({ sqs }, names) => whole(sqs.deleteMessageBatch({ ...at(names), Entries: [{ Id: 'a', ...receipt(names) }] })),
  ],
  ChangeMessageVisibility: [
    [queue, received],
    ({ sqs }, names) => sqs.changeMessageVisibility({ ...at(names), ...receipt(names), VisibilityTimeout: 0 }),
  ],
  ChangeMessageVisibilityBatch: [
    [queue, received],
    ({ sqs }, names) =>
      whole(
        sqs.changeMessageVisibilityBatch({
          ...at(names),
          Entries: [{ Id: 'a', ...receipt(names), VisibilityTimeout: 0 }],
        }),
      ),
  ],
  GetQueueUrl: [[queue], ({ sqs }, { object }) => sqs.getQueueUrl({ QueueName: object })],
  GetQueueAttributes: [[queue], ({ sqs }, names) => sqs.getQueueAttributes({ ...at(names), AttributeNames: ['All'] })],
  'GetQueueAttributes for the numbers of messages': [
    [queue],
    async ({ sqs }, names) =>
      listed(
        await sqs.getQueueAttributes({ ...at(names), AttributeNames: ['All'] }).catch(() => ({})),
        'ApproximateNumberOfMessages',
      ),
  ],
  ListQueues: [
    [queue],
    async ({ sqs }, { object }) => listed(await sqs.listQueues({ QueueNamePrefix: object }), object),
  ],
  ListQueueTags: [[queue], ({ sqs }, names) => sqs.listQueueTags(at(names))],
  ListDeadLetterSourceQueues: [[queue, source], ({ sqs }, names) => sqs.listDeadLetterSourceQueues(at(names))],
  CreateQueue: [[], ({ sqs }, { object }) => sqs.createQueue({ QueueName: object })],
  'CreateQueue of an existing queue': [
    [queueAs('object')],
    ({ sqs }, { object }) => sqs.createQueue({ QueueName: object }),
  ],
  SetQueueAttributes: [
    [queue],
    ({ sqs }, names) => sqs.setQueueAttributes({ ...at(names), Attributes: { VisibilityTimeout: '5' } }),
  ],
  'SetQueueAttributes with a RedrivePolicy': [
    [queue, target],
    ({ sqs }, names) => sqs.setQueueAttributes({ ...at(names), Attributes: redrivePolicy(names.target) }),
  ],
  TagQueue: [[queue], ({ sqs }, names) => sqs.tagQueue({ ...at(names), Tags: { a: 'b' } })],
  UntagQueue: [[queue], ({ sqs }, names) => sqs.untagQueue({ ...at(names), TagKeys: ['a'] })],
  PurgeQueue: [[queue], ({ sqs }, names) => sqs.purgeQueue(at(names))],
  DeleteQueue: [[queue], ({ sqs }, names) => sqs.deleteQueue(at(names))],
  StartMessageMoveTask: [
    [queue, source, target],
    ({ sqs }, names) =>
      sqs.startMessageMoveTask({ SourceArn: arnOf(names.object), DestinationArn: arnOf(names.target) }),
  ],
  ListMessageMoveTasks: [
    [queue, source],
    ({ sqs }, { object }) => sqs.listMessageMoveTasks({ SourceArn: arnOf(object) }),
  ],
  // The handle names a task that does not exist. Only a user with the permission learns that.
  CancelMessageMoveTask: [
    [queue],
    ({ sqs }, { object }) =>
      sqs
        .cancelMessageMoveTask({ TaskHandle: taskHandleOf({ region: 'eu-west-1' } as never, object, 1) })
        .catch((error: Error) => {
          if (!error.message.includes('No running task')) throw error
        }),
  ],
}

const topicOf = ({ object }: Names) => ({ TopicArn: arnOf(object, 'sns') })
const resource = ({ object }: Names) => ({ ResourceArn: arnOf(object, 'sns') })
const topic: Setup = ({ sns }, { object }) => sns.createTopic({ Name: object })
const subscribe = ({ sns }: Clients, names: Names) =>
  sns.subscribe({ ...topicOf(names), Protocol: 'sqs', Endpoint: arnOf(names.target) })

const subscriptions = new Map<string, string>()
const subscription: Setup = async (root, names) =>
  subscriptions.set(names.object, (await subscribe(root, names)).SubscriptionArn!)
const subscriptionOf = (names: Names) => ({
  SubscriptionArn: subscriptions.get(names.object) ?? `${topicOf(names).TopicArn}:none`,
})
const subscribed = [topic, target, subscription]

export const snsCalls: Calls = {
  Publish: [subscribed, ({ sns }, names) => sns.publish({ ...topicOf(names), Message: 'x' })],
  PublishBatch: [
    subscribed,
    ({ sns }, names) =>
      whole(sns.publishBatch({ ...topicOf(names), PublishBatchRequestEntries: [{ Id: 'a', Message: 'x' }] })),
  ],
  ListTopics: [[topic], async ({ sns }, { object }) => listed(await sns.listTopics({}), object)],
  GetTopicAttributes: [[topic], ({ sns }, names) => sns.getTopicAttributes(topicOf(names))],
  CreateTopic: [[], ({ sns }, { object }) => sns.createTopic({ Name: object })],
  'CreateTopic of an existing topic': [[topic], ({ sns }, { object }) => sns.createTopic({ Name: object })],
  SetTopicAttributes: [
    [topic],
    ({ sns }, names) =>
      sns.setTopicAttributes({ ...topicOf(names), AttributeName: 'DisplayName', AttributeValue: 'a' }),
  ],
  TagResource: [[topic], ({ sns }, names) => sns.tagResource({ ...resource(names), Tags: [{ Key: 'a', Value: 'b' }] })],
  UntagResource: [[topic], ({ sns }, names) => sns.untagResource({ ...resource(names), TagKeys: ['a'] })],
  ListTagsForResource: [[topic], ({ sns }, names) => sns.listTagsForResource(resource(names))],
  DeleteTopic: [[topic], ({ sns }, names) => sns.deleteTopic(topicOf(names))],
  Subscribe: [[topic, target], subscribe],
  SetSubscriptionAttributes: [
    subscribed,
    ({ sns }, names) =>
      sns.setSubscriptionAttributes({
        ...subscriptionOf(names),
        AttributeName: 'RawMessageDelivery',
        AttributeValue: 'true',
      }),
  ],
  Unsubscribe: [subscribed, ({ sns }, names) => sns.unsubscribe(subscriptionOf(names))],
  GetSubscriptionAttributes: [subscribed, ({ sns }, names) => sns.getSubscriptionAttributes(subscriptionOf(names))],
  ListSubscriptions: [subscribed, async ({ sns }, names) => listed(await sns.listSubscriptions({}), names.target)],
  ListSubscriptionsByTopic: [
    subscribed,
    async ({ sns }, names) => listed(await sns.listSubscriptionsByTopic(topicOf(names)), names.target),
  ],
}
