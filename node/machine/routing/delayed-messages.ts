/** Tells where the messages of a delay queue are going (lifecycle/delayed-exchanges.ts). */
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { destinedExchange, type ExchangeDestination } from '../../../wire/model/destination.ts'
import { DELAY_QUEUE, isDelayQueue } from '../../../wire/model/names.ts'
import { Namespace } from '../../../wire/model/virtual-host.ts'
import { Exchange } from '../state/exchanges.ts'
import type { Queue, State } from '../state/state.ts'
import { isDefaultExchange, routeExchange } from './exchanges.ts'
import { upstreamOf } from './sources.ts'

/** If a delay queue has more messages, they are not searched, and count for every queue behind a delayed exchange. */
const SEARCHED_MAX = 50_000

/**
 * Returns the destination by which a message is routed when its delay ends, or undefined if it stays in its queue. The
 * delay queue may also have ordinary messages. An exchange that is gone may have been a delayed one.
 */
export function destinationAfterDelay(
  state: State,
  queue: Queue,
  sent: string | undefined,
): ExchangeDestination | undefined {
  if (sent === undefined || !state.rules.routesAfterDelay || !isDelayQueue(queue.name)) return undefined
  const target = destinedExchange(sent)
  if (target?.keys.length !== 1 || isDefaultExchange(state, target.exchange)) return undefined
  return state.exchanges.get(target.exchange)?.delayed === false ? undefined : target
}

/** Whether a message that waits in a delay queue would reach this queue if it were due now. */
export function awaitsDelayed(state: State, target: Queue, work: Pick<State, 'workUnits'>): boolean {
  if (!state.rules.routesAfterDelay) return false
  const { exchanges, queues } = state
  const delaying = [...upstreamOf(state, target, work)].filter((each) => each instanceof Exchange && each.delayed)
  const names = new Set(delaying.map(({ name }) => Namespace.of(name, exchanges.virtualHosts).fullName(DELAY_QUEUE)))
  // The order of the messages differs between replicas, so all are searched.
  let isReached = false
  for (const queue of [...names].flatMap((name) => queues.get(name) ?? [])) {
    const { delayed } = queue.backlog
    if (delayed > SEARCHED_MAX) isReached = true
    else {
      work.workUnits += delayed
      for (const sent of queue.backlog.pendingDestinations()) {
        const to = destinationAfterDelay(state, queue, sent)
        const route = to && routeExchange(state, to.exchange, to.keys, to.headers ?? NO_HEADERS)
        work.workUnits += route?.cost ?? 0
        if (route !== undefined && 'queues' in route && route.queues.includes(target)) isReached = true
      }
    }
  }
  return isReached
}
