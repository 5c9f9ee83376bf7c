/** Operations that create, change, list and delete topics, and those on their tags. */
import { randomBytes } from 'node:crypto'
import { MeshError } from '../../../../wire/errors.ts'
import { AwsError, invalidParameter, quoted } from '../codec/errors.ts'
import { list, structure, text, type ValueOf } from '../codec/shapes.ts'
import { ACCOUNT, type Call, operation, pageOf, required } from '../operation.ts'
import { isFifo } from '../queues/names.ts'
import { isFalseEncryption } from '../queues/safeguards.ts'
import type { Stored } from '../queues/stored.ts'
import { addTags, removeTags, tagsOf } from '../queues/tags.ts'
import { exchangeNameOf } from '../subscription-identity.ts'
import {
  type AttributeTable,
  attributeMap,
  attributesIn,
  differenceOf,
  fifoTopicAttributes,
  standardTopicAttributes,
  withAttributes,
} from './attributes.ts'
import { defaultPolicy, effectiveDeliveryPolicy } from './default-policies.ts'
import { ignoreNotFound, limitAs } from './errors.ts'
import { subscribersOf } from './subscribers.ts'
import {
  FULL_NAME,
  findTopic,
  protocolWith,
  storedIn,
  TO_CONFIGURE,
  TO_READ,
  TO_SEE,
  topicArn,
  topicNamed,
  topicNameIn,
  topicNames,
  updateTopic,
} from './topic.ts'

export const PAGE_SIZE = 100
/**
 * The key under which a FIFO topic stores a random prefix for its deduplication ids. The prefix keeps the ids of a
 * deleted topic from counting for a new topic with the same name.
 */
export const INCARNATION = 'incarnation'
const NO_RESOURCE = 'ResourceNotFound'

const tagList = list(structure({ Key: text, Value: text }))

function tableOf(topic: string): AttributeTable {
  return isFifo(topic) ? fifoTopicAttributes : standardTopicAttributes
}

function addTagList(stored: Stored, tags: ValueOf<typeof tagList>): void {
  const pairs = tags.map(({ Key = '', Value = '' }) => [Key, Value] as const)
  if (new Map(pairs).size < pairs.length) throw invalidParameter('Two tags have the same key.')
  addTags(stored, pairs, (message) => new AwsError('TagLimitExceeded', message))
}

export const createTopic = operation({
  input: { Name: text, Attributes: attributeMap, Tags: tagList, DataProtectionPolicy: text },
  output: { TopicArn: text },
  async handle(call, { Name, Attributes = new Map<string, string>(), Tags = [], DataProtectionPolicy }) {
    const fullName = required('Name', Name)
    const name = exchangeNameOf(fullName)
    if (DataProtectionPolicy) throw invalidParameter('meshmq does not support DataProtectionPolicy.')
    const changed = (stored: Stored) => {
      const result = withAttributes(call, tableOf(name), stored, Attributes)
      addTagList(result, Tags)
      return result
    }
    if (findTopic(call, name, TO_SEE) === undefined) {
      checkNewName(fullName, Attributes.get('FifoTopic')?.toLowerCase() === 'true')
      await declare(call, name, changed(new Map(name === fullName ? [] : [[FULL_NAME, fullName]])))
    }
    // Read the topic again, since a concurrent call may have created it with other attributes.
    const topic = findTopic(call, name, TO_SEE)
    if (topic === undefined)
      throw invalidParameter(`The name ${quoted(name)} belongs to an exchange that is not a topic.`)
    const difference = differenceOf(tableOf(name), storedIn(topic), changed(storedIn(topic)))
    if (difference === undefined) return { TopicArn: topicArn(call, name) }
    throw invalidParameter(`Topic already exists with different attributes or tags: ${quoted(difference)}.`)
  },
})

function checkNewName(name: string, wantsFifo: boolean): void {
  if (name.length > 256 || !/^[\w-]+(\.fifo)?$/.test(name)) {
    throw invalidParameter('The name of a topic must have 1 to 256 letters, digits, hyphens and underscores.')
  }
  if (isFifo(name) === wantsFifo) return
  throw invalidParameter('The name of a topic ends with .fifo if its attribute FifoTopic is true, and only then.')
}

/** Creates the topic's exchange. If an exchange with this name exists, it is left as it is. */
async function declare({ client }: Call, exchange: string, stored: Stored): Promise<void> {
  const deduplicates = isFifo(exchange)
  if (deduplicates) stored.set(INCARNATION, randomBytes(6).toString('base64url'))
  await client
    .command({ type: 'declareExchange', exchange, kind: 'direct', deduplicates, protocol: protocolWith(stored) })
    .catch(limitAs('TopicLimitExceeded'))
    .catch((error: unknown) => {
      if (!(error instanceof MeshError && error.code === 'Precondition')) throw error
    })
}

export const deleteTopic = operation({
  input: { TopicArn: text },
  async handle(call, { TopicArn }) {
    const topic = findTopic(call, topicNameIn('TopicArn', TopicArn), TO_CONFIGURE)
    if (topic !== undefined)
      await call.client.command({ type: 'deleteExchange', exchange: topic.name }).catch(ignoreNotFound)
  },
})

export const listTopics = operation({
  input: { NextToken: text },
  output: { Topics: list(structure({ TopicArn: text })), NextToken: text },
  handle(call, { NextToken }) {
    const { names, next } = pageOf(topicNames(call), NextToken, PAGE_SIZE)
    return { Topics: names.map((name) => ({ TopicArn: topicArn(call, name) })), NextToken: next }
  },
})

export const getTopicAttributes = operation({
  input: { TopicArn: text },
  output: { Attributes: attributeMap },
  handle(call, { TopicArn }) {
    const topic = topicNamed(call, topicNameIn('TopicArn', TopicArn), TO_SEE)
    const computed = {
      TopicArn: topicArn(call, topic.name),
      Owner: ACCOUNT,
      Policy: defaultPolicy(topicArn(call, topic.name)),
      EffectiveDeliveryPolicy: effectiveDeliveryPolicy(storedIn(topic).get('DeliveryPolicy')),
      SubscriptionsConfirmed: `${subscribersOf(call, topic.name).subscriptions.size}`,
      SubscriptionsPending: '0',
      SubscriptionsDeleted: '0',
    }
    const all = [...Object.entries(computed), ...attributesIn(tableOf(topic.name), storedIn(topic))]
    return { Attributes: new Map(all.filter(([name, value]) => !isFalseEncryption(call, name, value))) }
  },
})

export const setTopicAttributes = operation({
  input: { TopicArn: text, AttributeName: text, AttributeValue: text },
  handle(call, { TopicArn, AttributeName, AttributeValue = '' }) {
    const name = topicNameIn('TopicArn', TopicArn)
    if (AttributeName === 'FifoTopic') throw invalidParameter('Only CreateTopic takes the attribute FifoTopic.')
    const change = [required('AttributeName', AttributeName), AttributeValue] as const
    return updateTopic(call, name, (stored) => withAttributes(call, tableOf(name), stored, [change]))
  },
})

/** `output` is empty and not absent, because clients expect a result element in the response. */
export const tagResource = operation({
  input: { ResourceArn: text, Tags: tagList },
  output: {},
  handle: (call, { ResourceArn, Tags }) =>
    updateTags(call, ResourceArn, (stored) => addTagList(stored, required('Tags', Tags))),
})

export const untagResource = operation({
  input: { ResourceArn: text, TagKeys: list(text) },
  output: {},
  handle: (call, { ResourceArn, TagKeys }) =>
    updateTags(call, ResourceArn, (stored) => removeTags(stored, required('TagKeys', TagKeys))),
})

function updateTags(call: Call, arn: string | undefined, edit: (stored: Stored) => void): Promise<void> {
  const change = (stored: Stored) => {
    edit(stored)
    return stored
  }
  return updateTopic(call, topicNameIn('ResourceArn', arn), change, NO_RESOURCE)
}

export const listTagsForResource = operation({
  input: { ResourceArn: text },
  output: { Tags: tagList },
  handle(call, { ResourceArn }) {
    const topic = topicNamed(call, topicNameIn('ResourceArn', ResourceArn), TO_READ, NO_RESOURCE)
    return { Tags: Array.from(tagsOf(storedIn(topic)), ([Key, Value]) => ({ Key, Value })) }
  },
})
