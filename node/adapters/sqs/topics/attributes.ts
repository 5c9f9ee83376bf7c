/** The attributes that can be set on topics and subscriptions. All are stored as text. */
import { invalidParameter, quoted } from '../codec/errors.ts'
import { map, text } from '../codec/shapes.ts'
import type { Call } from '../operation.ts'
import { type Attribute, json, MESSAGE_BYTES_MAX, number, oneOf } from '../queues/attributes.ts'
import { safeguardProblem } from '../queues/safeguards.ts'
import type { Stored } from '../queues/stored.ts'
import type { Topic } from './topic.ts'

const DEFAULT_MESSAGE_BYTES = 256 * 1024

export const attributeMap = map(text, { key: 'key', value: 'value' })

interface TopicAttribute extends Pick<Attribute, 'parse' | 'rule' | 'byDefault'> {
  /** True if SNS returns the attribute only after it was set. It is then stored even if it equals the default. */
  readonly isHiddenByDefault?: true
}

export type AttributeTable = Readonly<Record<string, TopicAttribute>>

function hiddenByDefault(attribute: Attribute): TopicAttribute {
  return { ...attribute, isHiddenByDefault: true }
}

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
  // Release 0.3.0 did not store a policy without statements. With this default, CreateTopic treats such a policy as
  // equal to a missing policy.
  Policy: hiddenByDefault({ ...json, byDefault: '{"Version":"2012-10-17","Statement":[]}' }),
  MaximumMessageSize: hiddenByDefault(number(1024, MESSAGE_BYTES_MAX, DEFAULT_MESSAGE_BYTES)),
  DeliveryPolicy: json,
  KmsMasterKeyId: anyText,
  SignatureVersion: hiddenByDefault(oneOf('1', '2')),
  TracingConfig: hiddenByDefault(oneOf('PassThrough', 'Active')),
  ...Object.fromEntries(feedback.map((name) => [name, anyText])),
}

export const fifoTopicAttributes: AttributeTable = {
  ...standardTopicAttributes,
  FifoTopic: oneOf('true'),
  ContentBasedDeduplication: oneOf('false', 'true'),
  FifoThroughputScope: hiddenByDefault(oneOf('Topic', 'MessageGroup')),
}

export const subscriptionAttributes: AttributeTable = {
  RawMessageDelivery: oneOf('false', 'true'),
  FilterPolicy: { ...json, parse: (value) => json.parse!(value)?.replace(/^\{\}$/, '') },
  FilterPolicyScope: oneOf('MessageAttributes', 'MessageBody'),
  RedrivePolicy: json,
  DeliveryPolicy: json,
}

/** The stored value is checked, since any client may have written it. */
export function messageBytesMaxOf({ protocol }: Topic): number {
  return Math.min(Number(protocol.values.MaximumMessageSize) || DEFAULT_MESSAGE_BYTES, MESSAGE_BYTES_MAX)
}

/** Validates the `given` attributes of a topic or subscription, and returns a copy of `stored` with them applied. */
export function withAttributes(
  call: Call,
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
    const { parse, rule, byDefault, isHiddenByDefault } = table[name]!
    const usual = parse!(value)
    if (usual === undefined) throw invalidParameter(`The attribute ${name} must be ${rule}.`)
    const problem = safeguardProblem(call, [[name, usual]])
    if (problem !== undefined) throw invalidParameter(problem)
    if (usual === '' || (usual === byDefault && !isHiddenByDefault)) changed.delete(name)
    else changed.set(name, usual)
  }
  return changed
}

export function attributesIn(table: AttributeTable, stored: Stored): Map<string, string> {
  const values = new Map<string, string>()
  for (const [name, { byDefault, isHiddenByDefault }] of Object.entries(table)) {
    const value = stored.get(name) ?? (isHiddenByDefault ? undefined : byDefault)
    if (value !== undefined) values.set(name, value)
  }
  return values
}

export function differenceOf(table: AttributeTable, a: Stored, b: Stored): string | undefined {
  const valueIn = (stored: Stored, name: string) => stored.get(name) ?? table[name]?.byDefault
  return [...a.keys(), ...b.keys()].find((name) => valueIn(a, name) !== valueIn(b, name))
}
