/** Parses the arguments that only streams and their consumers have. */
import { intervalOf } from '../../../../wire/model/policies/policy.ts'
import type { AmqpDeclaration } from '../../../../wire/model/queue-settings.ts'
import type { RetentionLimits } from '../../../../wire/model/stream.ts'
import { AmqpError } from '../codec/errors.ts'
import { readProperties } from '../codec/properties.ts'
import type { Content, Table, Value } from '../codec/types.ts'

export function isStream(declared: Table | undefined): boolean {
  return declared?.['x-queue-type'] === 'stream'
}

/** The arguments must be validated. A stream always keeps its newest messages, so 0 bytes is the same as 1. */
export function retentionOf(declared: AmqpDeclaration | Table): RetentionLimits {
  const ageMs = intervalOf(declared['x-max-age'])
  const bytes = declared['x-max-length-bytes']
  return {
    ...(ageMs !== undefined && { ageMs }),
    ...(bytes !== undefined && { bytes: Math.min(Math.max(1, Number(bytes)), Number.MAX_SAFE_INTEGER) }),
  }
}

export type StreamStart = 'first' | 'last' | 'next' | { readonly offset: number } | { readonly timeMs: number }

export interface StreamConsumerArguments {
  readonly start: StreamStart
  /** Whether the consumer wants the message. Undefined if the consumer has no filter. */
  readonly filter: ((content: Content) => boolean) | undefined
}

/** `what` names the stream for errors. A start such as `7D` counts back from `nowMs`. Throws AmqpError 406. */
export function readStreamConsumer(what: string, table: Table, nowMs: number): StreamConsumerArguments {
  const invalid = (name: string, why: string) => new AmqpError(406, `invalid arg '${name}' for ${what}${why}`)
  if (table['x-priority'] !== undefined) throw invalid('x-priority', ' of queue type stream')
  const { 'x-stream-offset': offset = 'next' } = table
  const start = startOf(offset, nowMs)
  if (start === undefined) {
    throw invalid('x-stream-offset', ': it must be first, last, next, an offset, a timestamp or an interval such as 7D')
  }
  return { start, filter: filterOf(table) }
}

function startOf(value: Value, nowMs: number): StreamStart | undefined {
  if (value === 'first' || value === 'last' || value === 'next') return value
  if (value instanceof Date) return { timeMs: value.getTime() }
  if (typeof value === 'bigint' || Number.isInteger(value)) {
    return { offset: Math.min(Math.max(0, Number(value)), Number.MAX_SAFE_INTEGER) }
  }
  const intervalMs = intervalOf(value)
  return intervalMs === undefined ? undefined : { timeMs: nowMs - intervalMs }
}

/** As in RabbitMQ, only the string values of `x-stream-filter` count. */
function filterOf({ 'x-stream-filter': given, 'x-stream-match-unfiltered': unfiltered }: Table) {
  const values = new Set([given].flat().filter((each) => typeof each === 'string'))
  if (values.size === 0) return undefined
  return ({ properties }: Content): boolean => {
    const value = readProperties(properties).headers?.['x-stream-filter-value']
    return typeof value === 'string' ? values.has(value) : unfiltered === true
  }
}
