/** Finds the queues to which topics and exchanges can route dead letters. */
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { Exchange } from '../state/exchanges.ts'
import { Queue, type QueueExchange, type State, settingOf } from '../state/state.ts'
import { routeExchange } from './exchanges.ts'

/**
 * If a route depends on a message's own keys or headers, every binding counts. This is the reverse of `sourcesOf` in
 * commands/deletion/in-use.ts, which would take quadratic time for all queues.
 */
export function queuesReachedByDeadLetters(state: State): ReadonlySet<Queue> {
  const { exchanges, queues } = state
  const [reached, open, routed] = [new Set<Queue>(), new Set<QueueExchange | undefined>(), new Set<string>()]
  for (const queue of queues.values()) {
    const route = settingOf(state, queue, 'deadLetter')
    if (typeof route !== 'object' || 'drop' in route) continue
    const { exchange, key } = 'topic' in route ? { exchange: TOPICS_EXCHANGE, key: route.topic } : route
    const id = JSON.stringify([exchange, key])
    if (routed.has(id)) continue
    routed.add(id)
    const found = key === undefined ? undefined : routeExchange(state, exchange, [key])
    state.workUnits += found?.cost ?? 0
    if (found === undefined || 'code' in found) open.add(exchanges.get(exchange))
    else for (const each of found.queues) reached.add(each)
  }
  // The set is a worklist: the loop also visits the exchanges that it adds.
  for (const exchange of open) {
    if (exchange === undefined) continue
    state.workUnits += exchange.bindings.size
    open.add(exchanges.get(exchange.effectiveAlternate))
    for (const { to } of exchange.bindings) {
      if (to instanceof Queue) reached.add(to)
      else if (to instanceof Exchange) open.add(to)
    }
    if (exchange.name !== TOPICS_EXCHANGE) continue
    for (const queue of queues.values()) if (queue.bindings.size > 0) reached.add(queue)
  }
  return reached
}
