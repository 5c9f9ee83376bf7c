/**
 * The settings that a queue or stream has only because of the protocol that created it. They no longer apply once a
 * second protocol declares the queue or stream, or writes to it
 * (docs/internals/adr/0038-defaults-yield-to-a-second-protocol.md).
 */
import type { QueueSettings } from './queue-settings.ts'
import { RETENTION_LIMITS } from './stream.ts'

/** The names of protocols in commands and in the state. An adapter's name is its key in the node's options. */
export const Protocol = { sdk: 'sdk', amqp: 'amqp', kafka: 'kafka', sqs: 'sqs', redis: 'redis' } as const

/** The queue settings for which a protocol may set its own defaults. Unsetting one never makes another invalid. */
export const QUEUE_DEFAULTS = ['deadLetter', 'deleteExpired', 'maxPriority', 'perKey', 'ttlMs'] as const
/** The stream settings that can be a protocol's defaults. `binding` is whether the stream is bound to its own name. */
export const STREAM_DEFAULTS = [...RETENTION_LIMITS, 'binding'] as const

export type DefaultName = (typeof QUEUE_DEFAULTS)[number] | (typeof STREAM_DEFAULTS)[number]

export interface ProtocolDefaults {
  /** In a command, the caller's protocol. In the state, the protocol that created the queue or stream. */
  readonly protocol: string
  /** The settings that have the protocol's default value, because no user has chosen one. */
  readonly names: readonly DefaultName[]
}

export function isProtocolTag(value: unknown): value is string {
  return typeof value === 'string' && /^[a-z0-9]{1,31}$/.test(value)
}

/**
 * For a queue that an AMQP client has declared, returns the settings that are only AMQP's defaults, because no argument
 * of the declaration has set them. Returns undefined for other queues.
 */
export function amqpDefaultsOf({ amqp, deadLetter, maxPriority }: QueueSettings): ProtocolDefaults | undefined {
  if (!amqp) return undefined
  const names: DefaultName[] = []
  const drops = typeof deadLetter === 'object' && deadLetter !== null && 'drop' in deadLetter
  if (drops && amqp['x-dead-letter-exchange'] === undefined) names.push('deadLetter')
  if (maxPriority === 0 && amqp['x-max-priority'] === undefined) names.push('maxPriority')
  return { protocol: Protocol.amqp, names }
}
