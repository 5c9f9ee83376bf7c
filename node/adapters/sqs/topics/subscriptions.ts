/** Operations that create, change, list and delete subscriptions. */
import { limits } from '../../../../wire/limits.ts'
import { AwsError, invalidParameter, quoted } from '../codec/errors.ts'
import { list, structure, text } from '../codec/shapes.ts'
import { userArn } from '../identity.ts'
import { ACCOUNT, type Call, operation, pageOf, required } from '../operation.ts'
import { checkPermission, mayUse, nameInArn, queueArn } from '../queues/names.ts'
import { retryConflicts, type Stored } from '../queues/stored.ts'
import { exchangeNameOf, identityOf } from '../subscription-identity.ts'
import { PAGE_SIZE } from './administration.ts'
import { attributeMap, attributesIn, differenceOf, subscriptionAttributes, withAttributes } from './attributes.ts'
import { checkEndpoint } from './endpoint.ts'
import { ignoreNotFound, limitAs } from './errors.ts'
import { checkRedrivePolicy, updateRedriveBindings } from './redrive.ts'
import { argumentsOf, filterIn, type Subscription, subscribersOf } from './subscribers.ts'
import { findTopic, hasPermission, TO_READ, topicArn, topicNamed, topicNameIn, topicNames } from './topic.ts'

/**
 * The limits on a topic's subscriptions and filter policies, which bound the work for a publish. Only the adapter
 * checks them, so concurrent calls may each add one more than a limit allows.
 */
const SUBSCRIPTIONS_MAX = 10_000
const FILTERS_MAX = 200
/** The most attempts to unsubscribe. An attempt fails only if the subscription has changed meanwhile. */
const ATTEMPTS_MAX = 20
/** The key under which a subscription stores the name of the user who created it. */
const SUBSCRIBER = 'User'

export const subscribe = operation({
  input: { TopicArn: text, Protocol: text, Endpoint: text, Attributes: attributeMap },
  output: { SubscriptionArn: text },
  async handle(call, { TopicArn, Protocol, Endpoint, Attributes = new Map<string, string>() }) {
    const topic = topicNamed(call, topicNameIn('TopicArn', TopicArn), TO_READ).name
    const queue = queueOf(required('Protocol', Protocol), required('Endpoint', Endpoint))
    const { id } = identityOf(topic, queue)
    await retryConflicts(async () => {
      topicNamed(call, topic, TO_READ)
      checkPermission(call, queue)
      const { subscriptions } = subscribersOf(call, topic)
      const present = subscriptions.get(id)
      const stored = withAttributes(call, subscriptionAttributes, present?.stored ?? new Map(), Attributes)
      if (present !== undefined) {
        const difference = differenceOf(subscriptionAttributes, present.stored, stored)
        if (difference === undefined)
          return present.binding.to.isAbsent && (await bind(call, topic, queue, stored, present))
        throw invalidParameter(`Subscription already exists with different attributes: ${difference}.`)
      }
      if (subscriptions.size >= SUBSCRIPTIONS_MAX) {
        throw new AwsError('SubscriptionLimitExceeded', `A topic may have ${SUBSCRIPTIONS_MAX} subscriptions.`, 403)
      }
      checkRedrivePolicy(call, topic, queue, stored)
      if (call.user !== '') stored.set(SUBSCRIBER, call.user)
      return await bind(call, topic, queue, stored, undefined)
    })
    await updateRedriveBindings(call, topic, queue)
    return { SubscriptionArn: `${topicArn(call, topic)}:${id}` }
  },
})

function queueOf(protocol: string, endpoint: string): string {
  if (protocol !== 'sqs') throw invalidParameter(`meshmq does not support the protocol ${quoted(protocol)}, only sqs.`)
  const queue = nameInArn(endpoint)
  if (queue === undefined) throw invalidParameter(`Endpoint must be the ARN of a queue, and is ${quoted(endpoint)}.`)
  return queue
}

/**
 * Creates or replaces the binding that implements a subscription. A replacement is one command and keeps the routing
 * key. So a concurrently published message arrives exactly once, under the old or the new attributes. Rejects with
 * Conflict if the subscription has changed since `previous` was read. A suspended subscription resumes if its queue
 * exists.
 */
async function bind(call: Call, topic: string, queue: string, stored: Stored, previous: Subscription | undefined) {
  checkEndpoint(call, topic, queue)
  const most = limits.bindingArgumentCharsMax
  // The subscription is stored in the arguments of a binding. If they are too large, drop the subscriber's user name.
  if (argumentsOf(stored).length > most) stored.delete(SUBSCRIBER)
  const values = argumentsOf(stored)
  if (values.length > most) {
    throw invalidParameter(
      `The attributes of the subscription have ${values.length} characters as JSON, and may have ${most}.`,
    )
  }
  if (filterIn(stored) !== undefined && previous?.filter === undefined) {
    const filtered = [...subscribersOf(call, topic).subscriptions.values()].filter(({ filter }) => filter !== undefined)
    if (filtered.length >= FILTERS_MAX) {
      throw new AwsError('FilterPolicyLimitExceeded', `A topic may have ${FILTERS_MAX} filter policies.`, 403)
    }
  }
  const binding = { exchange: topic, queue, key: identityOf(topic, queue).key, arguments: values }
  await call.client
    .command({ type: 'bindExchange', ...binding, ifArguments: previous?.binding.arguments ?? null })
    .catch(limitAs('SubscriptionLimitExceeded'))
}

/** Throws unless the caller may use both the subscription's topic and its queue. */
function findSubscription(call: Call, arn = ''): { topic: string; subscription: Subscription | undefined } {
  const [, name, id] = /^arn:[\w-]+:sns:[^:]*:[^:]*:([^:]+):([^:]+)$/.exec(arn) ?? []
  if (name === undefined) {
    throw invalidParameter(`SubscriptionArn must be the ARN of a subscription, and is ${quoted(arn)}.`)
  }
  const topic = exchangeNameOf(name)
  const subscription = findTopic(call, topic, TO_READ) && subscribersOf(call, topic).subscriptions.get(id!)
  if (subscription !== undefined) checkPermission(call, subscription.queue)
  return { topic, subscription }
}

function subscriptionAt(call: Call, arn: string | undefined): { topic: string; subscription: Subscription } {
  const { topic, subscription } = findSubscription(call, arn)
  if (subscription === undefined) throw new AwsError('NotFound', 'The subscription does not exist.', 404)
  return { topic, subscription }
}

export const unsubscribe = operation({
  input: { SubscriptionArn: text },
  async handle(call, { SubscriptionArn }) {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const { topic, subscription } = findSubscription(call, SubscriptionArn)
      if (subscription === undefined) return
      const { queue, binding } = subscription
      await call.client
        .command({ type: 'unbindExchange', exchange: topic, queue, key: binding.key, arguments: binding.arguments })
        .catch(ignoreNotFound)
      await updateRedriveBindings(call, topic, queue)
    }
    throw new AwsError('ServiceUnavailable', 'Other calls keep changing the subscription.', 503)
  },
})

export const getSubscriptionAttributes = operation({
  input: { SubscriptionArn: text },
  output: { Attributes: attributeMap },
  handle(call, { SubscriptionArn }) {
    const { topic, subscription } = subscriptionAt(call, SubscriptionArn)
    const values = attributesIn(subscriptionAttributes, subscription.stored)
    if (!values.has('FilterPolicy')) values.delete('FilterPolicyScope')
    const fixed = {
      ...rowOf(call, topic, subscription),
      SubscriptionPrincipal: userArn(subscription.stored.get(SUBSCRIBER)),
      PendingConfirmation: 'false',
      ConfirmationWasAuthenticated: 'true',
    }
    return { Attributes: new Map([...Object.entries(fixed), ...values]) }
  },
})

export const setSubscriptionAttributes = operation({
  input: { SubscriptionArn: text, AttributeName: text, AttributeValue: text },
  handle: (call, { SubscriptionArn, AttributeName, AttributeValue = '' }) =>
    retryConflicts(async () => {
      const { topic, subscription } = subscriptionAt(call, SubscriptionArn)
      const change = [required('AttributeName', AttributeName), AttributeValue] as const
      const stored = withAttributes(call, subscriptionAttributes, subscription.stored, [change])
      if (AttributeName === 'RedrivePolicy') checkRedrivePolicy(call, topic, subscription.queue, stored)
      await bind(call, topic, subscription.queue, stored, subscription)
      await updateRedriveBindings(call, topic, subscription.queue)
    }),
})

const page = {
  Subscriptions: list(
    structure({ SubscriptionArn: text, Owner: text, Protocol: text, Endpoint: text, TopicArn: text }),
  ),
  NextToken: text,
}

export const listSubscriptions = operation({
  input: { NextToken: text },
  output: page,
  handle(call, { NextToken }) {
    const topics = topicNames(call).filter((name) => hasPermission(call, name, TO_READ))
    return pageAmong(call, topics, NextToken)
  },
})

export const listSubscriptionsByTopic = operation({
  input: { TopicArn: text, NextToken: text },
  output: page,
  handle: (call, { TopicArn, NextToken }) =>
    pageAmong(call, [topicNamed(call, topicNameIn('TopicArn', TopicArn), TO_READ).name], NextToken),
})

/** The sort key and pagination cursor is the topic's name, a NUL character and the subscription's id. */
function pageAmong(call: Call, topics: string[], token: string | undefined) {
  const after = Buffer.from(token ?? '', 'base64url').toString()
  const found = new Map<string, readonly [string, Subscription]>()
  for (const topic of topics.filter((name) => name >= after.split('\0')[0]!).sort()) {
    if (found.size > PAGE_SIZE) break
    for (const subscription of subscribersOf(call, topic).subscriptions.values()) {
      const position = `${topic}\0${subscription.id}`
      if (position > after && mayUse(call, subscription.queue)) found.set(position, [topic, subscription])
    }
  }
  const { names, next } = pageOf([...found.keys()], token, PAGE_SIZE)
  return { Subscriptions: names.map((position) => rowOf(call, ...found.get(position)!)), NextToken: next }
}

function rowOf(call: Call, topic: string, { id, queue }: Subscription) {
  const TopicArn = topicArn(call, topic)
  return {
    SubscriptionArn: `${TopicArn}:${id}`,
    Owner: ACCOUNT,
    Protocol: 'sqs',
    Endpoint: queueArn(call, queue),
    TopicArn,
  }
}
