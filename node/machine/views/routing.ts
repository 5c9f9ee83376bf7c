/** Read-only access to exchanges, their bindings, and virtual hosts. */
import { exchangeRows, exchangeState, infoOf } from '../queries/exchanges.ts'
import { destinationsOf } from '../queries/explain-route.ts'
import { contentsOf, virtualHostRows } from '../queries/virtual-hosts.ts'
import { route } from '../routing/route.ts'
import { isStored } from '../routing/streams.ts'
import { isShortAndConsumed } from '../state/dispatch-policy.ts'
import { isPermanent } from '../state/state.ts'
import { View } from './view.ts'

export class RoutingView extends View {
  readonly destinations = this.query(destinationsOf)
  readonly exchange = this.query(exchangeState)
  readonly exchanges = this.query(exchangeRows)
  readonly exchangeProtocol = this.query(({ exchanges }, name: string) => exchanges.get(name)?.protocol)
  /** The bindings that lead from the exchange. It is the same array until the bindings change. */
  readonly bindingsFrom = this.query(({ exchanges }, name: string) => exchanges.get(name)?.listed)
  readonly declaredExchanges = this.query(({ exchanges }): Iterable<{ readonly name: string }> => exchanges.declared)
  readonly mayReachHeaders = this.query(({ exchanges }, name: string) => exchanges.mayReachHeaders(name))
  readonly hashesHeader = this.query(({ exchanges }, name: string) => exchanges.hashedHeaders.of(name) > 0)
  /** The virtual hosts other than `/`, in the order of their names. */
  readonly virtualHosts = this.query(virtualHostRows)
  readonly metadataOf = this.query(({ exchanges }, virtualHost: string) =>
    exchanges.virtualHostMetadata.get(virtualHost),
  )
  readonly virtualHostContents = this.query(contentsOf)
  /** Does not list the bindings, and so takes constant time. */
  readonly exchangeSettings = this.query(({ exchanges }, name: string) => {
    const exchange = exchanges.get(name)
    return exchange && infoOf(exchange)
  })
  /**
   * Whether a message to this destination may add to a lasting backlog: in a stream, or in a durable queue whose
   * consumers lag. Assumes so if the route depends on the message's headers.
   */
  readonly addsToBacklog = this.query((state, destination: string) => {
    const routed = route(state, destination)
    if ('code' in routed) return routed.code === 'HeadersNeeded'
    return (
      routed.streams !== undefined ||
      routed.queues.some((each) => isPermanent(each) && !isShortAndConsumed(state, each))
    )
  })

  readonly isRouted = this.query((state, destination: string) => {
    const routed = route(state, destination)
    return !('code' in routed) && isStored(routed)
  })

  get exchangeCount(): number {
    return this.state.exchanges.size
  }

  /** The prefixes that mark the names of queues and exchanges as belonging to a virtual host. The host `/` has none. */
  get prefixes(): ReadonlySet<string> {
    return this.state.exchanges.virtualHosts
  }
}
