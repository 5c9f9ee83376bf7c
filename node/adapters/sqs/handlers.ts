/** The services on the adapter's port, with their operations by name. */
import type { AwsError } from './codec/errors.ts'
import { awsErrorOf } from './errors.ts'
import { getCallerIdentity } from './identity.ts'
import { receiveMessage } from './messages/receive.ts'
import { sendMessage, sendMessageBatch } from './messages/send.ts'
import * as settle from './messages/settle.ts'
import { type Operation, unsupported } from './operation.ts'
import * as queues from './queues/administration.ts'
import * as moveTasks from './queues/move-tasks.ts'
import * as tags from './queues/tags.ts'
import * as topics from './topics/administration.ts'
import { snsErrorOf } from './topics/errors.ts'
import { publish, publishBatch } from './topics/publish.ts'
import * as subscriptions from './topics/subscriptions.ts'

export type ServiceName = 'sqs' | 'sns' | 'sts'

interface Service {
  readonly operations: Readonly<Record<string, Operation>>
  /** Returns undefined for an unexpected error, which is a bug. */
  readonly errorOf: (error: unknown) => AwsError | undefined
}

const SNS_VERSION = '2010-03-31'
const STS_VERSION = '2011-06-15'
const PERMISSIONS = "the permissions of meshmq's users decide who may use a queue or topic"

export const services: Readonly<Record<ServiceName, Service>> = {
  sqs: {
    operations: {
      SendMessage: sendMessage,
      SendMessageBatch: sendMessageBatch,
      ReceiveMessage: receiveMessage,
      DeleteMessage: settle.deleteMessage,
      DeleteMessageBatch: settle.deleteMessageBatch,
      ChangeMessageVisibility: settle.changeVisibility,
      ChangeMessageVisibilityBatch: settle.changeVisibilityBatch,
      CreateQueue: queues.createQueue,
      DeleteQueue: queues.deleteQueue,
      PurgeQueue: queues.purgeQueue,
      GetQueueUrl: queues.getQueueUrl,
      GetQueueAttributes: queues.getQueueAttributes,
      SetQueueAttributes: queues.setQueueAttributes,
      ListQueues: queues.listQueues,
      ListDeadLetterSourceQueues: queues.listDeadLetterSourceQueues,
      TagQueue: tags.tagQueue,
      UntagQueue: tags.untagQueue,
      ListQueueTags: tags.listQueueTags,
      StartMessageMoveTask: moveTasks.startMoveTask,
      CancelMessageMoveTask: moveTasks.cancelMoveTask,
      ListMessageMoveTasks: moveTasks.listMoveTasks,
      AddPermission: unsupported('AddPermission', PERMISSIONS),
      RemovePermission: unsupported('RemovePermission', PERMISSIONS),
    },
    errorOf: awsErrorOf,
  },
  sns: {
    operations: {
      Publish: publish,
      PublishBatch: publishBatch,
      CreateTopic: topics.createTopic,
      DeleteTopic: topics.deleteTopic,
      ListTopics: topics.listTopics,
      GetTopicAttributes: topics.getTopicAttributes,
      SetTopicAttributes: topics.setTopicAttributes,
      TagResource: topics.tagResource,
      UntagResource: topics.untagResource,
      ListTagsForResource: topics.listTagsForResource,
      Subscribe: subscriptions.subscribe,
      Unsubscribe: subscriptions.unsubscribe,
      ListSubscriptions: subscriptions.listSubscriptions,
      ListSubscriptionsByTopic: subscriptions.listSubscriptionsByTopic,
      GetSubscriptionAttributes: subscriptions.getSubscriptionAttributes,
      SetSubscriptionAttributes: subscriptions.setSubscriptionAttributes,
      ConfirmSubscription: unsupported('ConfirmSubscription', 'subscriptions of queues need no confirmation'),
      AddPermission: unsupported('AddPermission', PERMISSIONS),
      RemovePermission: unsupported('RemovePermission', PERMISSIONS),
    },
    errorOf: snsErrorOf,
  },
  sts: { operations: { GetCallerIdentity: getCallerIdentity }, errorOf: awsErrorOf },
}

export function serviceOf(action: string, version: string | undefined): ServiceName {
  if (version === STS_VERSION || Object.hasOwn(services.sts.operations, action)) return 'sts'
  const isOfSns = version === undefined ? !Object.hasOwn(services.sqs.operations, action) : version === SNS_VERSION
  return isOfSns ? 'sns' : 'sqs'
}
