/** What operators see of exchanges. Programs of RabbitMQ's clients make them. */

import { MeshError } from '../../wire/errors.ts'
import type { ExchangeRow, Query } from '../../wire/frames/session.ts'
import { headersText } from '../../wire/message/header-text.ts'
import { exchangeDestination } from '../../wire/model/destination.ts'
import type { ExchangeSource } from '../../wire/model/exchange.ts'
import { checkDestination, checkTopic } from '../../wire/model/name-checks.ts'
import { refuseUnknown } from '../base/options.ts'

/** An exchange with its settings, and the bindings that lead from it. */
export interface Exchange extends ExchangeRow {}

export interface RouteOptions {
  /** The message is published to this exchange. The topic is its routing key then, which may be any text. */
  readonly exchange?: string
  /** What headers exchanges compare. */
  readonly headers?: Readonly<Record<string, unknown>>
  /** Ends the waiting. */
  readonly signal?: AbortSignal
}

/** Who gets the messages on a topic, or those with a routing key. */
export interface TopicRoute {
  /**
   * Each gets a copy of every message. `patterns` are its bindings to topics that match, and `boundTo` are those to exchanges.
   */
  readonly queues: readonly {
    readonly queue: string
    readonly patterns: readonly string[]
    readonly boundTo?: readonly ExchangeSource[]
  }[]
  /** One of them gets each request. `node` is undefined while the client has no connection. */
  readonly responders: readonly {
    /** The client's name; empty if it has none. */
    readonly client: string
    readonly node?: string
    readonly patterns: readonly string[]
  }[]
}

/** Returns the question for `route`. Throws MeshError Validation. */
export function readRoute(topic: string, options: RouteOptions = {}): Omit<Query, 'id' | 'what'> {
  refuseUnknown('route', options, ['exchange', 'headers', 'signal'], 'second')
  const { exchange, headers } = options
  if (exchange === undefined) {
    if (headers !== undefined) throw new MeshError('Validation', 'headers decide only with the option exchange')
    checkTopic(topic)
    return { name: topic, consistent: true }
  }
  const text = headers && headersText(headers)
  checkDestination(exchangeDestination({ exchange, keys: [topic], headers: text }))
  return { name: topic, exchange, ...(text && { headers: text }), consistent: true }
}
