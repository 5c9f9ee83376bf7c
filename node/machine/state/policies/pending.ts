/** Lists the queues, streams and exchanges whose policies must be looked up again. lifecycle/policies.ts does that. */
import { Namespace } from '../../../../wire/model/virtual-host.ts'
import type { State } from '../state.ts'

/** Precedes the name of an exchange in the list of pending objects. No queue name begins with it. */
export const EXCHANGE_MARK = '#'

/** Lists a new queue or stream for a lookup of its policies, if its virtual host has any. */
export function markCreated(state: State, name: string): void {
  const { policies, exchanges } = state
  if (policies.count === 0 || policies.of(Namespace.of(name, exchanges.virtualHosts).name).length === 0) return
  policies.pending.add(name)
  state.timers.setNoLater(state.policyUpdate, state.timeMs)
}

/**
 * Makes all queues, streams and exchanges of a virtual host pending. Those that are pending already keep their places,
 * so frequent changes of policies cannot keep an object from being updated.
 */
export function markVirtualHost(state: State, virtualHost: string): void {
  const { policies, queues, streams, exchanges } = state
  const host = new Namespace(virtualHost, exchanges.virtualHosts)
  const exchangeNames = [...exchanges].map(({ name }) => name).filter((name) => host.contains(name))
  // Sort by name, since a replica that was restored from a checkpoint has its exchanges in another order.
  for (const name of exchangeNames.sort()) policies.pending.add(EXCHANGE_MARK + name)
  for (const names of [queues.keys(), streams.keys()]) {
    for (const name of names) if (host.contains(name)) policies.pending.add(name)
  }
  state.workUnits += queues.size + streams.size + exchanges.size
  state.timers.setNoLater(state.policyUpdate, state.timeMs)
}
