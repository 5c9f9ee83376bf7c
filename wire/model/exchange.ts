/**
 * Exchanges: they pass the messages that are published to them on to queues and to other exchanges, by bindings. They
 * do what RabbitMQ's exchanges do. They exist since machine version 4.
 */

export const exchangeKinds = ['direct', 'fanout', 'topic', 'headers'] as const
/**
 * Which bindings a message matches. `direct`: those with its routing key. `fanout`: all. `topic`: those whose key is a
 * pattern that matches its routing key. `headers`: those whose arguments fit its headers.
 */
export type ExchangeKind = (typeof exchangeKinds)[number]

/** The exchange without a name, which is in no table: a routing key is the name of the queue that gets the message. */
export const DEFAULT_EXCHANGE = ''

/** The exchange through which topics and exchanges meet: a message to it with a key is a message on the topic of that name. */
export const TOPICS_EXCHANGE = 'amq.topic'

/** Exchanges with such names belong to the cluster. */
export const RESERVED_EXCHANGES = 'amq.'

/** The exchanges that always exist. */
export const standingExchanges: Readonly<Record<string, ExchangeKind>> = {
  'amq.direct': 'direct',
  'amq.fanout': 'fanout',
  [TOPICS_EXCHANGE]: 'topic',
  'amq.headers': 'headers',
  'amq.match': 'headers',
}

/** A binding, as the exchange that it leads from lists it. One of `queue` and `toExchange` is there. */
export interface ExchangeTarget {
  readonly queue?: string
  readonly toExchange?: string
  readonly key: string
  /** A text from `headersText`. Absent: none. */
  readonly arguments?: string
}

/** A binding, as the queue or exchange that it leads to lists it. */
export interface ExchangeSource {
  readonly exchange: string
  readonly key: string
  readonly arguments?: string
}

/** What an exchange is declared with. It never changes. */
export interface ExchangeSettings {
  readonly kind: ExchangeKind
  /** Remembered for clients that compare it. An exchange survives whatever its queues survive. Default true. */
  readonly durable?: boolean
  /** The exchange is deleted with the last binding that leads from it. Default false. */
  readonly autoDelete?: boolean
  /** Messages come from other exchanges alone, and nobody can publish to it. Default false. */
  readonly internal?: boolean
  /** The exchange that gets the messages which match no binding. */
  readonly alternate?: string
}
