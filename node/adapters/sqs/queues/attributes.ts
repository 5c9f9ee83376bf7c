/** The attributes of queues. Some map to settings of meshmq, and the others are stored as the client sent them. */
import { defaults } from '../../../../wire/limits.ts'
import type { SettingChanges } from '../../../../wire/model/queue-settings.ts'
import { AwsError, quoted } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { isFifo, type NamedQueue, queueArn } from './names.ts'
import { checkAllowPolicy, isPolicyOf, redriveChanges, redrivePolicyOf } from './redrive-policy.ts'
import { isFalseEncryption, safeguardProblem } from './safeguards.ts'
import { type Stored, storedValue } from './stored.ts'

export const MESSAGE_BYTES_MAX = 1024 * 1024
export const VISIBILITY_SECONDS_MAX = 12 * 60 * 60
export const DELAY_SECONDS_MAX = 900
export const WAIT_SECONDS_MAX = 20
const RETENTION_SECONDS_MAX = 14 * 24 * 60 * 60
/**
 * The length limit of an attribute in JSON, checked before parsing. It is far more than a queue can store, because the
 * value is stored without its white space.
 */
const JSON_CHARACTERS_MAX = 256 * 1024
const DEFAULT_KEY_REUSE_SECONDS = '300'

export interface Attribute {
  /** Returns the normalized value, or undefined if it is invalid. An attribute without `parse` cannot be set. */
  readonly parse?: (value: string) => string | undefined
  /** A description of the attribute's valid values, for the error message about an invalid one. */
  readonly rule?: string
  readonly byDefault?: string
  readonly isFifoOnly?: true
  /**
   * Set for an attribute that is not stored as text. `read` computes its value from the queue, and `write` converts a
   * new value to changes of queue settings.
   */
  readonly read?: (queue: NamedQueue, call: Call) => string | number | undefined
  readonly write?: (value: string, queue: string, call: Call, stored: Stored) => SettingChanges
}

export function number(min: number, max: number, byDefault?: number): Attribute {
  return {
    parse: (value) =>
      /^\d+$/.test(value) && Number(value) >= min && Number(value) <= max ? `${Number(value)}` : undefined,
    rule: `a whole number from ${min} to ${max}`,
    ...(byDefault !== undefined && { byDefault: `${byDefault}` }),
  }
}

/** The first value is the default. */
export function oneOf(...values: [string, ...string[]]): Attribute {
  const parse = (value: string) => values.find((each) => each.toLowerCase() === value.toLowerCase())
  return { parse, rule: values.join(' or '), byDefault: values[0] }
}

/** An attribute that is a JSON object. An empty string removes the attribute. */
export const json: Attribute = {
  parse(value) {
    if (value.length > JSON_CHARACTERS_MAX) return undefined
    try {
      return value === '' ? '' : /^\{.*/s.exec(JSON.stringify(JSON.parse(value)))?.[0]
    } catch {
      return undefined
    }
  },
  rule: `a JSON object of up to ${JSON_CHARACTERS_MAX} characters`,
}

function count(name: 'ready' | 'unsettled' | 'delayed'): Attribute {
  return {
    read: (queue, { view }) => (view.may('read', queue.name) ? (view.queueStats(queue.name)?.[name] ?? 0) : undefined),
  }
}

const attributes: Readonly<Record<string, Attribute>> = {
  QueueArn: { read: ({ name }, call) => queueArn(call, name) },
  ApproximateNumberOfMessages: count('ready'),
  ApproximateNumberOfMessagesNotVisible: count('unsettled'),
  ApproximateNumberOfMessagesDelayed: count('delayed'),
  CreatedTimestamp: {},
  LastModifiedTimestamp: {},
  VisibilityTimeout: {
    ...number(0, VISIBILITY_SECONDS_MAX),
    read: (queue) => Math.ceil(visibilityMsOf(queue) / 1000),
    write: (value) => ({ visibilityTimeoutMs: Math.max(1, 1000 * Number(value)) }),
  },
  MaximumMessageSize: number(1024, MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX),
  MessageRetentionPeriod: {
    ...number(60, RETENTION_SECONDS_MAX),
    read: ({ settings: { ttlMs } }) => (ttlMs === undefined ? RETENTION_SECONDS_MAX : Math.ceil(ttlMs / 1000)),
    write: (value) => ({ ttlMs: 1000 * Number(value) }),
  },
  DelaySeconds: number(0, DELAY_SECONDS_MAX, 0),
  ReceiveMessageWaitTimeSeconds: number(0, WAIT_SECONDS_MAX, 0),
  RedrivePolicy: { ...json, read: redrivePolicyOf, write: redriveChanges },
  RedriveAllowPolicy: {
    ...json,
    parse: (value) => checkAllowPolicy(json.parse!(value)),
    rule: 'a redrive allow policy',
  },
  Policy: json,
  KmsMasterKeyId: { parse: (value) => value },
  KmsDataKeyReusePeriodSeconds: {
    ...number(60, 86_400),
    byDefault: DEFAULT_KEY_REUSE_SECONDS,
    read({ settings }) {
      const seconds = storedValue(settings, 'KmsDataKeyReusePeriodSeconds') ?? DEFAULT_KEY_REUSE_SECONDS
      return seconds !== DEFAULT_KEY_REUSE_SECONDS || storedValue(settings, 'KmsMasterKeyId') ? seconds : undefined
    },
  },
  SqsManagedSseEnabled: oneOf('false', 'true'),
  FifoQueue: { ...oneOf('true'), isFifoOnly: true },
  ContentBasedDeduplication: { ...oneOf('false', 'true'), isFifoOnly: true },
  DeduplicationScope: { ...oneOf('queue', 'messageGroup'), isFifoOnly: true },
  FifoThroughputLimit: { ...oneOf('perQueue', 'perMessageGroupId'), isFifoOnly: true },
}

/** `visibilityTimeoutMs` cannot be 0, so an SQS timeout of 0 is stored as 1 ms. */
export function visibilityMsOf({
  settings: { visibilityTimeoutMs = defaults.visibilityTimeoutMs },
}: NamedQueue): number {
  return visibilityTimeoutMs === 1 ? 0 : visibilityTimeoutMs
}

/**
 * Returns a queue attribute that maps to no queue setting, from the adapter's stored values. Any client may have
 * written it, so an invalid value is replaced by the default, like a missing one.
 */
export function attributeOf({ settings }: NamedQueue, name: string): string | undefined {
  const { parse, byDefault } = attributes[name]!
  const value = storedValue(settings, name)
  return (value === undefined || parse === undefined ? value : parse(value)) ?? byDefault
}

/** Returns the attributes with these names, and leaves out those that the queue does not have. */
export function readAttributes(call: Call, queue: NamedQueue, names: readonly string[]): Map<string, string> {
  for (const name of names) if (name !== 'All' && !Object.hasOwn(attributes, name)) throw unknownAttribute(name)
  const values = new Map<string, string>()
  for (const name of names.includes('All') ? Object.keys(attributes) : names) {
    const { read, isFifoOnly, byDefault } = attributes[name]!
    const held = read === undefined ? attributeOf(queue, name) : read(queue, call)
    const value = isFalseEncryption(call, name, held) ? byDefault : held
    if (value !== undefined && (!isFifoOnly || isFifo(queue.name))) values.set(name, `${value}`)
  }
  return values
}

/** Throws for an attribute that is invalid or cannot be set, such as a FIFO attribute on a standard queue. */
export function parseAttributes(call: Call, queue: string, given: ReadonlyMap<string, string>): Map<string, string> {
  const parsed = new Map<string, string>()
  for (const [name, value] of given) {
    const { parse, rule, isFifoOnly } = Object.hasOwn(attributes, name) ? attributes[name]! : ({} as Attribute)
    if (parse === undefined) throw unknownAttribute(name)
    if (isFifoOnly && !isFifo(queue)) {
      if (name === 'FifoQueue' && value.toLowerCase() === 'false') continue
      throw new AwsError('InvalidAttributeName', `Only a FIFO queue has the attribute ${name}.`)
    }
    const usual = parse(value)
    if (usual === undefined) throw new AwsError('InvalidAttributeValue', `The attribute ${name} must be ${rule}.`)
    parsed.set(name, usual)
  }
  const problem = safeguardProblem(call, parsed)
  if (problem !== undefined) throw new AwsError('InvalidAttributeValue', problem)
  return parsed
}

/**
 * Refuses to lower the delay of a FIFO queue that has delayed messages. They keep their delay, so the next message of
 * their message group would overtake them.
 */
export function checkDelayChange({ view }: Call, queue: NamedQueue, parsed: ReadonlyMap<string, string>): void {
  const delay = parsed.get('DelaySeconds')
  const isShorter = delay !== undefined && Number(delay) < Number(attributeOf(queue, 'DelaySeconds'))
  if (!isShorter || !isFifo(queue.name) || !view.queueStats(queue.name)?.delayed) return
  const rule = 'DelaySeconds of a FIFO queue cannot be lowered while it has delayed messages'
  throw new AwsError('InvalidAttributeValue', `${rule}, since later ones would overtake them.`)
}

/**
 * Values that no queue setting can express are written to `stored`, the adapter's own data about the queue. The caller
 * saves both `stored` and the returned changes.
 */
export function writeAttributes(
  call: Call,
  queue: string,
  parsed: ReadonlyMap<string, string>,
  stored: Stored,
): SettingChanges {
  let changes: SettingChanges = {}
  for (const [name, value] of parsed) {
    const { write } = attributes[name]!
    if (write !== undefined) changes = { ...changes, ...write(value, queue, call, stored) }
    else if (value === '') stored.delete(name)
    else stored.set(name, value)
  }
  return changes
}

/** Returns the name of the first attribute that differs. Attributes that an operator has overridden are skipped. */
export function firstDifference(
  call: Call,
  queue: NamedQueue,
  parsed: ReadonlyMap<string, string>,
): string | undefined {
  const present = readAttributes(call, queue, [...parsed.keys()])
  const { overridden = [] } = call.view.queueStats(queue.name) ?? {}
  return [...parsed].find(([name, value]) => {
    const settings = Object.keys(attributes[name]!.write?.(value, queue.name, call, new Map()) ?? {})
    if (settings.some((setting) => overridden.includes(setting))) return false
    if (name !== 'RedrivePolicy' || value === '')
      return value !== (present.get(name) ?? attributes[name]!.byDefault ?? '')
    return !isPolicyOf(queue, value, call)
  })?.[0]
}

function unknownAttribute(name: string): AwsError {
  return new AwsError('InvalidAttributeName', `Unknown attribute ${quoted(name)}.`)
}
