/** The result of `admin.exchanges`, and the options of `admin.route`. */

import { MeshError } from '../../wire/errors.ts'
import type { ExchangeRow, QueryRequest } from '../../wire/frames/queries.ts'
import { headersText } from '../../wire/message/header-text.ts'
import { exchangeDestination } from '../../wire/model/destination.ts'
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

/** Throws MeshError Validation. */
export function readRoute(topic: string, options: RouteOptions = {}): QueryRequest<'route'> {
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
