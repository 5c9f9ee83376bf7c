/** Tracks the queues, streams and exchanges whose policies may be outdated. lifecycle/policies.ts updates them. */
import { Namespace } from '../../../../wire/model/virtual-host.ts'
import type { State } from '../state.ts'

/** The prefix that marks a name in `policies.pending` as that of an exchange. No queue name has this prefix. */
export const EXCHANGE_MARK = '#'

/** Schedules a lookup of the policies for a new queue or stream, unless its virtual host has no policies. */
export function markCreated(state: State, name: string): void {
  const { policies, exchanges } = state
  if (policies.count === 0 || policies.of(Namespace.of(name, exchanges.virtualHosts).name).length === 0) return
  policies.pending.add(name)
  state.timers.setNoLater(state.policyUpdate, state.timeMs)
}

/**
 * Schedules a lookup of the policies for all queues, streams and exchanges of a virtual host. An object that is already
 * waiting keeps its place in line, so frequent policy changes cannot starve it.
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
