/**
 * Explains which queues would get a message on a topic, which responders would get a request, and by which patterns.
 * Operators use it when messages do not arrive where they expect them.
 */

import type { TopicRoute } from '../../../wire/frames/queries.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { Headers } from '../matchers/header-matcher.ts'
import { may } from '../routing/authorize.ts'
import { spread } from '../routing/exchanges.ts'
import { currentAttachment, type Queue, type QueueBinding, type State, type Stream } from '../state/state.ts'
import { sourceOf } from './exchanges.ts'

/** Describes a message that is published to an exchange. The query's topic is then used as the routing key. */
export interface ExchangeMessage {
  readonly exchange: string
  readonly headers?: string | undefined
}

/**
 * Returns the queues, streams and responders that a message on the topic would reach. With `to`, the message is
 * published to that exchange, and the result is undefined if the exchange does not exist.
 */
export function destinationsOf(state: State, topic: string, to?: ExchangeMessage): TopicRoute | undefined {
  const from = state.exchanges.get(to?.exchange ?? TOPICS_EXCHANGE)
  if (from === undefined) return undefined
  const headers = to?.headers ?? NO_HEADERS
  const { queues, streams: bound, exchanges } = spread(state, from, [topic], headers)
  const matching = new Set<QueueBinding>()
  for (const each of exchanges) {
    for (const binding of each.match([topic], new Headers(headers)).bindings) matching.add(binding)
  }
  const isOnTopic = [...exchanges].some(({ name }) => name === TOPICS_EXCHANGE)
  const patternsOf = isOnTopic ? state.bindings.matchPatterns(topic) : new Map<Queue, string[]>()
  const bindingsOf = (target: Queue | Stream, patterns: string[] = []) => {
    const sources = [...state.exchanges.leadingTo(target)].filter((binding) => matching.has(binding)).map(sourceOf)
    return { patterns: patterns.sort(), ...(sources.length > 0 && { boundTo: sources }) }
  }
  const routed = [...queues].map((queue) => ({ queue: queue.name, ...bindingsOf(queue, patternsOf.get(queue)) }))
  const responders = to === undefined ? respondersOf(state, topic) : []
  const streamPatterns = isOnTopic ? state.streamBindings.matchPatterns(topic) : new Map<Stream, string[]>()
  const streams = [...new Set([...bound, ...streamPatterns.keys()])]
    .map((stream) => ({ stream: stream.name, ...bindingsOf(stream, streamPatterns.get(stream)) }))
    .sort((a, b) => (a.stream < b.stream ? -1 : 1))
  return {
    queues: routed.sort((a, b) => (a.queue < b.queue ? -1 : 1)),
    ...(streams.length > 0 && { streams }),
    responders,
  }
}

function respondersOf(state: State, topic: string): TopicRoute['responders'] {
  const patternsOf = new Map<number, string[]>()
  for (const { session, pattern } of state.listening.match(topic)) {
    if (!may(state, session, 'respond', topic)) continue
    patternsOf.getOrInsert(session.id, []).push(pattern)
  }
  const responders: TopicRoute['responders'][number][] = []
  for (const [id, patterns] of [...patternsOf].sort(([a], [b]) => a - b)) {
    const session = state.sessions.get(id)!
    const node = currentAttachment(session)?.node
    responders.push({ client: session.name, ...(node !== undefined && { node }), patterns: patterns.sort() })
  }
  return responders
}
