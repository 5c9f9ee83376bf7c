/** The types of `admin.exchanges` and `admin.route`. */

import { MeshError } from '../../wire/errors.ts'
import type { ExchangeRow, Query } from '../../wire/frames/session.ts'
import { headersText } from '../../wire/message/header-text.ts'
import { exchangeDestination } from '../../wire/model/destination.ts'
import type { ExchangeSource } from '../../wire/model/exchange.ts'
import { checkDestination, checkTopic } from '../../wire/model/name-checks.ts'
import { rejectUnknown } from '../base/options.ts'

/** An AMQP exchange with its settings and its outgoing bindings. */
export interface Exchange extends ExchangeRow {}

/** Options of `admin.route`. */
export interface RouteOptions {
  /** Routes through this exchange. The topic is then the routing key, which may be any string. */
  readonly exchange?: string | undefined
  /** The headers of the message, which headers exchanges compare. Requires `exchange`. */
  readonly headers?: Readonly<Record<string, unknown>> | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** The result of `admin.route`: the recipients of a topic or routing key. */
export interface TopicRoute {
  /**
   * The queues that get a copy of each message. `patterns` are a queue's matching topic bindings, and `boundTo` its
   * matching exchange bindings.
   */
  readonly queues: readonly {
    readonly queue: string
    readonly patterns: readonly string[]
    readonly boundTo?: readonly ExchangeSource[]
  }[]
  /**
   * The streams that would store a message published with this topic or routing key, each with its matching bindings.
   * Absent if there are none.
   */
  readonly streams?: readonly {
    readonly stream: string
    readonly patterns: readonly string[]
    readonly boundTo?: readonly ExchangeSource[]
  }[]
  /** The responders that share the requests. `node` is undefined while the client has no connection. */
  readonly responders: readonly {
    /** The client's name; empty if it has none. */
    readonly client: string
    readonly node?: string
    readonly patterns: readonly string[]
  }[]
}

/** Builds the query for `route`. Throws MeshError Validation. */
export function readRoute(topic: string, options: RouteOptions = {}): Omit<Query, 'id' | 'what'> {
  rejectUnknown('route', options, ['exchange', 'headers', 'signal'], 'second')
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
