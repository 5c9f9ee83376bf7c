/** Queries about exchanges and their bindings. */

import type { DefinedExchange, ExchangeInfo, ExchangeRow, ExchangeState } from '../../../wire/frames/queries.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import type { ExchangeSource, ExchangeTarget } from '../../../wire/model/exchange.ts'
import { AbsentQueue, Exchange } from '../state/exchanges.ts'
import { Queue, type QueueBinding, type QueueExchange, type State, Stream } from '../state/state.ts'

export function exchangeState(state: State, name: string): ExchangeState | undefined {
  const exchange = state.exchanges.get(name)
  if (exchange === undefined) return undefined
  // Report the declared alternate exchange and not that of a policy, since AMQP compares declarations with it.
  const policies = exchange.policies && { policies: exchange.policies.stats({}) }
  return { ...infoOf(exchange), ...policies, reachesHeaders: reachesHeaders(state, exchange) }
}

/**
 * Yields the exchanges whose names come after `after`, sorted. Exchanges may be created and deleted during the listing.
 */
export function* exchangeRows({ exchanges }: State, after = ''): IterableIterator<ExchangeRow> {
  for (const name of [...exchanges].map((each) => each.name).sort()) {
    const exchange = exchanges.get(name)
    if (exchange === undefined || name <= after) continue
    const bindings = [...exchange.bindings].map((binding) => ({ ...targetOf(binding), ...conditionOf(binding) }))
    yield { ...infoOf(exchange), ...policyFieldsOf(exchange), bindings: bindings.sort(byTexts) }
  }
}

function policyFieldsOf({ policies, alternate, effectiveAlternate }: QueueExchange) {
  if (policies === undefined) return {}
  if (effectiveAlternate === alternate) return { policies: policies.stats({}) }
  return { alternate: effectiveAlternate, policies: policies.stats({ alternate: 'alternate-exchange' }) }
}

/** The declared exchanges, and the built-in ones that are the target of a binding. */
export function definedExchanges(state: State): DefinedExchange[] {
  const sorted = [...state.exchanges].sort((a, b) => (a.name < b.name ? -1 : 1))
  const all = sorted.map((exchange) => ({
    ...infoOf(exchange),
    ...(exchange.protocol && { protocol: exchange.protocol }),
    boundTo: boundTo(state, exchange),
    ...suspendedFrom(state, exchange),
  }))
  return all.filter(({ exchange, boundTo }) => boundTo.length > 0 || !state.exchanges.get(exchange)!.isBuiltIn)
}

/**
 * Returns the exchange's suspended bindings: SNS subscriptions whose queue is absent. If a queue or stream with the
 * target's name exists now, the binding is left out, because importing these definitions would resume it.
 */
function suspendedFrom({ queues, streams }: State, exchange: QueueExchange): Pick<DefinedExchange, 'suspended'> {
  const suspended = exchange.listed
    .filter(({ to, key }) => to instanceof AbsentQueue && exchange.isSubscriptionKey(key))
    .filter(({ to }) => !queues.has(to.name) && !streams.has(to.name))
    .map((binding) => ({ queue: binding.to.name, ...conditionOf(binding) }))
  return suspended.length > 0 ? { suspended: suspended.sort(byTexts) } : {}
}

export function boundTo({ exchanges }: State, target: QueueBinding['to']): ExchangeSource[] {
  return [...exchanges.leadingTo(target)].map(sourceOf).sort(byTexts)
}

export function sourceOf(binding: QueueBinding): ExchangeSource {
  return { exchange: binding.from.name, ...conditionOf(binding) }
}

export function infoOf(exchange: QueueExchange): ExchangeInfo {
  const { name, kind, durable, autoDelete, internal, alternate, hashHeader, delayed, deduplicates } = exchange
  const options = { ...(alternate !== '' && { alternate }), ...(hashHeader !== '' && { hashHeader }) }
  return {
    exchange: name,
    kind,
    durable,
    autoDelete,
    internal,
    ...options,
    ...(delayed && { delayed }),
    ...(deduplicates && { deduplicates }),
  }
}

function targetOf({ to }: QueueBinding): Pick<ExchangeTarget, 'queue' | 'stream' | 'toExchange' | 'suspended'> {
  if (to instanceof AbsentQueue) return { queue: to.name, suspended: true }
  if (to instanceof Stream) return { stream: to.name }
  return to instanceof Queue ? { queue: to.name } : { toExchange: to.name }
}

function conditionOf({ key, arguments: values }: QueueBinding): Pick<ExchangeTarget, 'key' | 'arguments'> {
  return { key, ...(values !== NO_HEADERS && { arguments: values }) }
}

function byTexts(a: object, b: object): number {
  const [first, second] = [Object.values(a).join('\0'), Object.values(b).join('\0')]
  return first === second ? 0 : first < second ? -1 : 1
}

/** Whether a message can reach a headers exchange from this one, with any routing key. */
function reachesHeaders({ exchanges }: State, from: QueueExchange): boolean {
  const reached = new Set([from])
  for (const each of reached) {
    if (each.needsHeaders) return true
    for (const { to } of each.bindings) if (to instanceof Exchange) reached.add(to)
    const alternate = exchanges.get(each.effectiveAlternate)
    if (alternate !== undefined) reached.add(alternate)
  }
  return false
}
