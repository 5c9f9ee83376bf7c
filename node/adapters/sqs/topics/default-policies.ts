/** The policies that SNS reports for a new topic. They have no effect here, but deployment tools read and extend them. */

import { isObject, parseJson } from '../../../../wire/guards.ts'
import { ACCOUNT } from '../operation.ts'

const OWNER_ACTIONS = [
  'GetTopicAttributes',
  'SetTopicAttributes',
  'AddPermission',
  'RemovePermission',
  'DeleteTopic',
  'Subscribe',
  'ListSubscriptionsByTopic',
  'Publish',
]

const deliveryDefaults = {
  http: {
    defaultHealthyRetryPolicy: {
      minDelayTarget: 20,
      maxDelayTarget: 20,
      numRetries: 3,
      numMaxDelayRetries: 0,
      numNoDelayRetries: 0,
      numMinDelayRetries: 0,
      backoffFunction: 'linear',
    },
    disableSubscriptionOverrides: false,
    defaultRequestPolicy: { headerContentType: 'text/plain; charset=UTF-8' },
  },
}

export function defaultPolicy(topicArn: string): string {
  const statement = {
    Sid: '__default_statement_ID',
    Effect: 'Allow',
    Principal: { AWS: '*' },
    Action: OWNER_ACTIONS.map((action) => `SNS:${action}`),
    Resource: topicArn,
    Condition: { StringEquals: { 'AWS:SourceOwner': ACCOUNT } },
  }
  return JSON.stringify({ Version: '2008-10-17', Id: '__default_policy_ID', Statement: [statement] })
}

export function effectiveDeliveryPolicy(deliveryPolicy = '{}'): string {
  return JSON.stringify(withDefaults(parseJson(deliveryPolicy), deliveryDefaults))
}

function withDefaults(given: unknown, defaults: unknown): unknown {
  if (!isObject(given) || !isObject(defaults)) return given ?? defaults
  const filled = Object.entries(defaults).map(([name, value]) => [name, withDefaults(given[name], value)])
  return { ...given, ...Object.fromEntries(filled) }
}
