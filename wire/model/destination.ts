/**
 * The destination of a published message: a topic, a single queue, or an exchange. Each is one string in a publish
 * frame. No topic begins with `#` or `*`, so these prefixes distinguish the three. Queues and exchanges as destinations
 * exist since machine version 4.
 *
 *     orders.created                  a topic
 *     #jobs                           the queue `jobs`
 *     *EXCHANGE␀KEY                   an exchange, with the routing key of the message
 *     *EXCHANGE␀KEY␀HEADERS␀KEY…      an exchange, with headers (wire/message/header-text.ts) and further keys
 *
 * ␀ is the character NUL, which neither names nor keys may have. HEADERS is empty if the publisher omits them.
 */
const QUEUE_MARK = '#'
const EXCHANGE_MARK = '*'
const SEPARATOR = '\0'

/** The maximum number of bytes of a destination, in UTF-8. Its length has 16 bits in a publish frame. */
export const DESTINATION_BYTES_MAX = 2 ** 16 - 1

export interface ExchangeDestination {
  readonly exchange: string
  /** The message's routing keys, usually just one. A queue gets one copy of the message even if several keys match. */
  readonly keys: readonly string[]
  /**
   * The message's headers, encoded by `headersText`. Undefined if the publisher omits them, since only headers
   * exchanges need them.
   */
  readonly headers?: string | undefined
}

export function queueDestination(queue: string): string {
  return QUEUE_MARK + queue
}

export function destinedQueue(destination: string): string | undefined {
  return destination.startsWith(QUEUE_MARK) ? destination.slice(QUEUE_MARK.length) : undefined
}

export function exchangeDestination({ exchange, keys, headers }: ExchangeDestination): string {
  const start = EXCHANGE_MARK + exchange + SEPARATOR + (keys[0] ?? '')
  if (headers === undefined && keys.length <= 1) return start
  return [start, headers ?? '', ...keys.slice(1)].join(SEPARATOR)
}

export function destinedExchange(destination: string): ExchangeDestination | undefined {
  if (!isForExchange(destination)) return undefined
  const [exchange = '', key = '', headers = '', ...others] = destination.slice(EXCHANGE_MARK.length).split(SEPARATOR)
  return { exchange, keys: [key, ...others], headers: headers === '' ? undefined : headers }
}

export function isForExchange(destination: string): boolean {
  return destination.startsWith(EXCHANGE_MARK)
}

/** The destination as a consumer sees it: the topic, or the first routing key with its exchange. */
export function deliveredDestination(destination: string): { readonly topic: string; readonly exchange?: string } {
  // A message that is sent directly to a queue has the queue's name as its topic.
  if (!destination.startsWith(EXCHANGE_MARK)) return { topic: destinedQueue(destination) ?? destination }
  const exchangeEnd = endOfPart(destination, 0)
  const topic = destination.slice(exchangeEnd + 1, endOfPart(destination, exchangeEnd + 1))
  return { topic, exchange: destination.slice(EXCHANGE_MARK.length, exchangeEnd) }
}

function endOfPart(destination: string, from: number): number {
  const at = destination.indexOf(SEPARATOR, from)
  return at < 0 ? destination.length : at
}
