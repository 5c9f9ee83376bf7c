/** Clients of Amazon's SDK for SNS, and short forms of the calls on a topic. */
import { type PublishInput, SNS } from '@aws-sdk/client-sns'
import type { SQS } from '@aws-sdk/client-sqs'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { newName, newQueue, settingsFor } from './cluster.ts'

export const RAW = { RawMessageDelivery: 'true' }
export const FIFO_TOPIC = { FifoTopic: 'true' }

/** It is closed after the test. */
export function snsAt(...settings: Parameters<typeof settingsFor>): SNS {
  const sns = new SNS(settingsFor(...settings))
  closeAfterTest({ close: async () => sns.destroy() })
  return sns
}

export async function newTopic(sns: SNS, sqs: SQS, Attributes: Record<string, string> = {}) {
  const name = newName('FifoTopic' in Attributes ? '.fifo' : '')
  const TopicArn = (await sns.createTopic({ Name: name, Attributes })).TopicArn!
  const subscribe = async (Endpoint: string, Attributes: Record<string, string> = {}) =>
    (await sns.subscribe({ TopicArn, Protocol: 'sqs', Endpoint, Attributes })).SubscriptionArn!
  return {
    name,
    TopicArn,
    subscribe,
    publish: (Message: string, more: Partial<PublishInput> = {}) => sns.publish({ TopicArn, Message, ...more }),
    /** A new queue with a subscription. */
    async subscriber(ofSubscription: Record<string, string> = {}, ofQueue: Record<string, string> = {}) {
      const queue = await newQueue(sqs, ofQueue)
      const SubscriptionArn = await subscribe(queue.arn, ofSubscription)
      const set = (AttributeName: string, AttributeValue: string) =>
        sns.setSubscriptionAttributes({ SubscriptionArn, AttributeName, AttributeValue })
      return { ...queue, SubscriptionArn, set }
    },
  }
}

/** The status, the code and the message of the error with which the call fails. */
export function refusalOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'no error',
    (error) => `${error.$metadata?.httpStatusCode} ${error.Error?.Code ?? error.name}: ${error.message}`,
  )
}
