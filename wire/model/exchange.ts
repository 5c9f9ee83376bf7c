/**
 * Exchanges route the messages that are published to them to queues and to other exchanges, by bindings. They behave
 * like RabbitMQ's exchanges, and exist since machine version 4.
 */

export const exchangeKinds = ['direct', 'fanout', 'topic', 'headers', 'consistent-hash'] as const
/**
 * Which bindings a message matches. `direct`: those with its routing key. `fanout`: all. `topic`: those whose key is a
 * pattern that matches its routing key. `headers`: those whose arguments match its headers. `consistent-hash`: one
 * binding, chosen by the hash of its routing key; the key of a binding is its weight.
 */
export type ExchangeKind = (typeof exchangeKinds)[number]

/** The values of the argument `x-match` in a binding of a headers exchange. */
export const matchModes: readonly unknown[] = ['all', 'any', 'all-with-x', 'any-with-x']

/** The highest weight of a binding of a consistent-hash exchange. */
export const WEIGHT_MAX = 1_000_000

export function isWeight(key: string): boolean {
  return /^\d+$/.test(key) && Number(key) >= 1 && Number(key) <= WEIGHT_MAX
}

/** The length of the binding key that identifies an SNS subscription, in hexadecimal digits. */
export const SUBSCRIPTION_KEY_CHARS = 16

/** The default exchange, which is not stored: the routing key is the name of the queue that gets the message. */
export const DEFAULT_EXCHANGE = ''

/** The exchange that stands for meshmq's topics. A message to it is published with its routing key as the topic. */
export const TOPICS_EXCHANGE = 'amq.topic'

/** The prefix of exchange names that are reserved for the cluster. */
export const RESERVED_EXCHANGES = 'amq.'

/** The built-in exchanges, which exist in every virtual host. */
export const builtInExchanges: Readonly<Record<string, ExchangeKind>> = {
  'amq.direct': 'direct',
  'amq.fanout': 'fanout',
  [TOPICS_EXCHANGE]: 'topic',
  'amq.headers': 'headers',
  'amq.match': 'headers',
}

/** A binding, as its source exchange lists it. Exactly one of `queue`, `stream` and `toExchange` is set. */
export interface ExchangeTarget {
  /** The destination, if it is a queue. */
  readonly queue?: string
  /** The destination, if it is a stream. */
  readonly stream?: string
  /** The destination, if it is an exchange. */
  readonly toExchange?: string
  /** The binding key. */
  readonly key: string
  /** The binding's arguments, encoded by `headersText`. Absent if it has none. */
  readonly arguments?: string
  /** Set for an inactive SNS subscription: its queue does not exist, or its creator may not use the topic. */
  readonly suspended?: true
}

/** A binding, as its destination queue, stream or exchange lists it. */
export interface ExchangeSource {
  /** The source exchange. */
  readonly exchange: string
  /** The binding key. */
  readonly key: string
  /** The binding's arguments, encoded as a string. Absent if it has none. */
  readonly arguments?: string
}

/** The settings with which an exchange is declared. They never change. */
export interface ExchangeSettings {
  /** How the exchange matches messages to bindings. */
  readonly kind: ExchangeKind
  /**
   * Has no effect, since every exchange is durable. The value is only stored, for clients that compare it when they
   * declare the exchange again. Default true.
   */
  readonly durable?: boolean
  /** The exchange is deleted with the last binding of which it is the source. Default false. */
  readonly autoDelete?: boolean
  /** The exchange gets messages only from other exchanges; clients cannot publish to it. Default false. */
  readonly internal?: boolean
  /** The exchange that gets the messages which match no binding. */
  readonly alternate?: string
  /** A consistent-hash exchange hashes this header in place of the routing key. */
  readonly hashHeader?: string
  /** AMQP publishers delay a message to this exchange with the header `x-delay`. */
  readonly delayed?: boolean
  /**
   * True: a message is a duplicate if its `dedupId` was published to this exchange before, with any routing key, and
   * even if no queue got that message. The messages of one transaction may share an id: all of them are stored, or all
   * are duplicates. An exchange that exists can be declared again without this setting.
   */
  readonly deduplicates?: boolean
}
