/** The attributes that can be set on topics and subscriptions. All are stored as text. */
import { invalidParameter, quoted } from '../codec/errors.ts'
import { map, text } from '../codec/shapes.ts'
import { type Attribute, json, oneOf } from '../queues/attributes.ts'
import type { Stored } from '../queues/stored.ts'

export const attributeMap = map(text, { key: 'key', value: 'value' })

export type AttributeTable = Readonly<Record<string, Pick<Attribute, 'parse' | 'rule' | 'byDefault'>>>

const anyText: Attribute = { parse: (value) => value }

const feedback = ['HTTP', 'Application', 'Lambda', 'SQS', 'Firehose'].flatMap((protocol) =>
  ['SuccessFeedbackRoleArn', 'SuccessFeedbackSampleRate', 'FailureFeedbackRoleArn'].map((name) => protocol + name),
)

export const standardTopicAttributes: AttributeTable = {
  DisplayName: {
    parse: (value) => (value.length <= 100 ? value : undefined),
    rule: 'up to 100 characters',
    byDefault: '',
  },
  // Frameworks read the policy, and add their statements to it.
  Policy: { ...json, byDefault: '{"Version":"2012-10-17","Statement":[]}' },
  DeliveryPolicy: json,
  KmsMasterKeyId: anyText,
  SignatureVersion: oneOf('1', '2'),
  TracingConfig: oneOf('PassThrough', 'Active'),
  ...Object.fromEntries(feedback.map((name) => [name, anyText])),
}

export const fifoTopicAttributes: AttributeTable = {
  ...standardTopicAttributes,
  FifoTopic: oneOf('true'),
  ContentBasedDeduplication: oneOf('false', 'true'),
  FifoThroughputScope: oneOf('Topic', 'MessageGroup'),
}

export const subscriptionAttributes: AttributeTable = {
  RawMessageDelivery: oneOf('false', 'true'),
  FilterPolicy: { ...json, parse: (value) => json.parse!(value)?.replace(/^\{\}$/, '') },
  FilterPolicyScope: oneOf('MessageAttributes', 'MessageBody'),
  RedrivePolicy: json,
  DeliveryPolicy: json,
}

/** Returns the stored values with these changes. Defaults are not stored, so equal attributes give equal values. */
export function withAttributes(
  table: AttributeTable,
  stored: Stored,
  given: Iterable<readonly [string, string]>,
): Stored {
  const changed = new Map(stored)
  for (const [name, value] of given) {
    if (!Object.hasOwn(table, name)) {
      const isOfFifo = table === standardTopicAttributes && Object.hasOwn(fifoTopicAttributes, name)
      if (isOfFifo && value.toLowerCase() === 'false') continue
      const problem = isOfFifo ? 'Only a FIFO topic has' : 'meshmq does not support'
      throw invalidParameter(`${problem} the attribute ${quoted(name)}.`)
    }
    const { parse, rule, byDefault } = table[name]!
    const usual = parse!(value)
    if (usual === undefined) throw invalidParameter(`The attribute ${name} must be ${rule}.`)
    if (usual === '' || usual === byDefault) changed.delete(name)
    else changed.set(name, usual)
  }
  return changed
}

export function attributesIn(table: AttributeTable, stored: Stored): Map<string, string> {
  const values = new Map<string, string>()
  for (const [name, { byDefault }] of Object.entries(table)) {
    const value = stored.get(name) ?? byDefault
    if (value !== undefined) values.set(name, value)
  }
  return values
}

/** The first name whose value differs. */
export function differenceOf(a: Stored, b: Stored): string | undefined {
  return [...a.keys(), ...b.keys()].find((name) => a.get(name) !== b.get(name))
}
