/**
 * An SNS topic is stored as a direct exchange whose `protocol` setting has the name `sns`. That setting also holds the
 * topic's attributes and tags.
 */

import type { Need } from '../../../../wire/model/permissions/decisions.ts'
import { missingPermission } from '../../../../wire/model/permissions/refusals.ts'
import type { ProtocolSettings } from '../../../../wire/model/queue-settings.ts'
import { AwsError, invalidParameter, quoted } from '../codec/errors.ts'
import { ACCOUNT, type Call } from '../operation.ts'
import { retryConflicts, type Stored } from '../queues/stored.ts'
import { exchangeNameOf } from '../subscription-identity.ts'

const PROTOCOL = 'sns'
/** The key under which a topic stores its full name, if that name was too long for its exchange and was shortened. */
export const FULL_NAME = 'fullName'

/** An SNS topic with its attributes and tags, at the time of the lookup in the local replica. */
export interface Topic {
  readonly name: string
  readonly protocol: ProtocolSettings
}

/** The permissions that allow an operation on a topic. The caller needs any one of them. */
type Permissions = readonly Need[]

export const TO_READ: Permissions = ['read']
export const TO_CONFIGURE: Permissions = ['configure']
export const TO_PUBLISH: Permissions = ['publishTo']
/** Includes `publish`, since a publisher must call CreateTopic or ListTopics to learn the topic's ARN. */
export const TO_SEE: Permissions = ['see', 'publish']

export function topicArn({ region, view }: Call, exchange: string): string {
  const fullName = view.exchangeProtocol(exchange)?.values[FULL_NAME]
  // The stored full name is used only if it maps to this exchange, since any client may have written it.
  const name = typeof fullName === 'string' && exchangeNameOf(fullName) === exchange ? fullName : exchange
  return `arn:aws:sns:${region}:${ACCOUNT}:${name}`
}

/**
 * Returns the name of the exchange for a topic's ARN. Region and account are ignored, since programs have Amazon's ARNs
 * in their code.
 */
export function topicNameIn(parameter: string, arn = ''): string {
  const name = /^arn:[\w-]+:sns:[^:]*:[^:]*:([^:]{1,256})$/.exec(arn)?.[1]
  if (name === undefined) throw invalidParameter(`${parameter} must be the ARN of a topic, and is ${quoted(arn)}.`)
  return exchangeNameOf(name)
}

export function hasPermission({ host, client }: Call, name: string, permissions: Permissions): boolean {
  return permissions.some((permission) => host.may(client.session, permission, name))
}

/** Throws if the caller has none of `permissions`, even for a missing topic, so as not to reveal whether it exists. */
export function findTopic(call: Call, name: string, permissions: Permissions): Topic | undefined {
  if (hasPermission(call, name, permissions)) return topicOf(call, name)
  if (!call.host.isAttached(call.client.session)) {
    throw new AwsError('ServiceUnavailable', 'The node has lost its cluster.', 503)
  }
  const message = missingPermission(call.user, permissions[0]!, name)
  throw new AwsError('AuthorizationError', message, 403)
}

export function topicNamed(call: Call, name: string, permissions: Permissions, missing = 'NotFound'): Topic {
  const topic = findTopic(call, name, permissions)
  if (topic === undefined) throw new AwsError(missing, `The topic does not exist: ${quoted(name)}.`, 404)
  return topic
}

/** The topics that the caller may see. */
export function topicNames(call: Call): string[] {
  return call.view.exchangeNames().filter((name) => topicOf(call, name) !== undefined)
}

function topicOf({ host, view }: Call, name: string): Topic | undefined {
  const protocol = view.exchangeProtocol(name)
  const isTopic = protocol?.name === PROTOCOL && host.publicFacts.exchangeSettings(name)!.kind === 'direct'
  return isTopic ? { name, protocol } : undefined
}

export function storedIn({ protocol }: Topic): Stored {
  return new Map(Object.entries(protocol.values).map(([name, value]) => [name, String(value)]))
}

export function protocolWith(stored: Stored): ProtocolSettings {
  return { name: PROTOCOL, values: Object.fromEntries(stored) }
}

/** Changes the topic by compare-and-set, so no concurrent change is lost. `change` returns the new stored values. */
export function updateTopic(
  call: Call,
  name: string,
  change: (stored: Stored) => Stored,
  missing?: string,
): Promise<void> {
  return retryConflicts(async () => {
    const topic = topicNamed(call, name, TO_CONFIGURE, missing)
    const protocol = protocolWith(change(storedIn(topic)))
    await call.client.command({ type: 'configureExchange', exchange: name, protocol, ifProtocol: topic.protocol })
  })
}
