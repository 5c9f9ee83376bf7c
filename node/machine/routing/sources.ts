/** Finds the queues whose dead letters, and the exchanges whose unroutable messages, lead to an object. */
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import type { DeadLetterRoute } from '../../../wire/model/queue-settings.ts'
import { Exchange } from '../state/exchanges.ts'
import { Queue, type QueueExchange, type State, type Stream, settingOf } from '../state/state.ts'
import { isDefaultExchange, routeExchange } from './exchanges.ts'
import { withBoundStreams } from './streams.ts'

type Work = Pick<State, 'workUnits'>
export type Source = Queue | QueueExchange
export type Target = Queue | Stream | QueueExchange

/** Returns the target, and the exchanges from which bindings lead to it, whatever their keys. */
export function upstreamOf({ exchanges }: State, target: Target, work: Work): ReadonlySet<Target> {
  // The set is a worklist: the loop also visits the exchanges that it adds.
  const upstream = new Set([target])
  if (!(target instanceof Exchange) && target.bindings.size > 0) upstream.add(exchanges.get(TOPICS_EXCHANGE)!)
  for (const each of upstream) {
    work.workUnits += exchanges.countTo(each)
    for (const { from } of exchanges.leadingTo(each)) upstream.add(from)
  }
  return upstream
}

/** Where the source sends its dead letters or its unroutable messages. */
export function forwardingOf(state: State, source: Source) {
  return source instanceof Queue ? settingOf(state, source, 'deadLetter') : source.effectiveAlternate
}

/**
 * Returns the queues whose dead letters, and the exchanges whose unroutable messages, can reach the target. If that
 * depends on a message's own keys or headers, every binding counts.
 */
export function sourcesOf(
  state: State,
  target: Target,
  work: Work,
  candidates: readonly Source[] = [...state.queues.values(), ...state.exchanges],
): Source[] {
  const { exchanges } = state
  const upstream: ReadonlySet<Target | undefined> = upstreamOf(state, target, work)
  const reaches = (exchange: string, key: string | undefined) => {
    const isUpstream = upstream.has(exchanges.get(exchange))
    if (key === undefined || target instanceof Exchange) return isUpstream
    if (!isUpstream && !isDefaultExchange(state, exchange)) return false
    const found = routeExchange(state, exchange, [key])
    work.workUnits += found.cost ?? 0
    if ('code' in found) return true
    const { streams = [] } = found.reachesTopics ? withBoundStreams(state, found, [key]) : found
    return target instanceof Queue ? found.queues.includes(target) : streams.includes(target)
  }
  const leadsThere = (source: Source) => {
    const to = source === target ? undefined : forwardingOf(state, source)
    if (typeof to === 'string')
      return source instanceof Exchange ? reaches(to, undefined) : to === target.name && !(target instanceof Exchange)
    if (typeof to !== 'object' || 'drop' in to) return false
    return 'topic' in to ? reaches(TOPICS_EXCHANGE, to.topic) : reaches(to.exchange, to.key)
  }
  work.workUnits += candidates.length
  return candidates.filter(leadsThere)
}

/**
 * Finds the sources of many targets, each at the cost of its own sources. It routes each fixed key once, so it is valid
 * only while no route or binding changes.
 */
export class SourceIndex {
  readonly #state: State
  /** The sources by the name of a queue or stream that they reach. */
  readonly #byTarget = new Map<string, Source[][]>()
  /** The sources by the name of an exchange all of whose bindings count for them. */
  readonly #byExchange = new Map<string, Source[][]>()
  /** The sources by an exchange to which they send with a fixed key. */
  readonly #byKeyedExchange = new Map<string, Source[][]>()

  private constructor(state: State) {
    this.#state = state
  }

  /** Yields after each source. */
  static *of(state: State, sources: readonly Source[]): Generator<undefined, SourceIndex> {
    const index = new SourceIndex(state)
    const byRoute = new Map<string, Source[]>()
    for (const source of sources) {
      const to = forwardingOf(state, source)
      if (typeof to !== 'string' && (typeof to !== 'object' || 'drop' in to)) continue
      const route = typeof to === 'string' && source instanceof Exchange ? { exchange: to } : to
      const id = JSON.stringify(route)
      if (!byRoute.has(id)) index.#add(route as Route, byRoute.set(id, []).get(id)!)
      byRoute.get(id)!.push(source)
      yield
    }
    return index
  }

  /** Returns a superset of the target's sources, for `sourcesOf`. */
  candidatesFor(target: Target): Source[] {
    const exchanges = [...upstreamOf(this.#state, target, { workUnits: 0 })].filter((each) => each instanceof Exchange)
    const through = (lists: Map<string, Source[][]>) => exchanges.flatMap(({ name }) => lists.get(name) ?? [])
    const exact = target instanceof Exchange ? through(this.#byKeyedExchange) : (this.#byTarget.get(target.name) ?? [])
    return [...exact, ...through(this.#byExchange)].flat()
  }

  #add(route: Route, sources: Source[]): void {
    const add = (lists: Map<string, Source[][]>, name: string) =>
      lists.get(name)?.push(sources) ?? lists.set(name, [sources])
    if (typeof route === 'string') return void add(this.#byTarget, route)
    const { exchange, key } = 'topic' in route ? { exchange: TOPICS_EXCHANGE, key: route.topic } : route
    const found = key === undefined ? undefined : routeExchange(this.#state, exchange, [key])
    if (found === undefined || 'code' in found) return void add(this.#byExchange, exchange)
    add(this.#byKeyedExchange, exchange)
    const { queues, streams = [] } = found.reachesTopics ? withBoundStreams(this.#state, found, [key!]) : found
    for (const { name } of [...queues, ...streams]) add(this.#byTarget, name)
  }
}

type Route = string | Exclude<DeadLetterRoute, { readonly drop: true }>
