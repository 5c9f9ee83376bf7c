/**
 * The one definition of "in use", for `ifUnused`, for pruning and for operators. A queue or stream is in use if a client
 * takes messages from it, or if dead letters or an alternate exchange lead to it. The readers that only their own node
 * knows are added in node/gateway/queries/use.ts.
 *
 * Queries call these functions on the live state, so the work goes to the caller's counter.
 */
import { TOPICS_EXCHANGE } from '../../../../wire/model/exchange.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import { isDefaultExchange, routeExchange } from '../../routing/exchanges.ts'
import { withBoundStreams } from '../../routing/streams.ts'
import { Exchange } from '../../state/exchanges.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { Queue, type QueueExchange, type State, Stream, settingOf } from '../../state/state.ts'
import { precondition } from '../result.ts'

type Work = Pick<State, 'workUnits'>
export type Source = Queue | QueueExchange
type Target = Queue | Stream | QueueExchange

/**
 * Checks the conditions `ifUnused` and `strict`. The sources of a pruned object may be pruned after it, as in a cycle of
 * retry queues. So for `strict`, the import's dry run checks the sources at its end.
 */
export function inUseRejection(state: State, object: Queue | Stream, fields: Fields): Rejection | undefined {
  if (!state.rules.sharesDefinitionOfUse || (fields.ifUnused !== true && fields.strict !== true)) return undefined
  const use = (fields.ifUnused === true ? useOf : clientOf)(state, object, state)
  return use === undefined ? undefined : precondition(inUseText(object, use))
}

export function inUseText(object: Target, use: string): string {
  return `${titleOf(object)} is in use: ${use}`
}

/** Says how the object is in use, or returns undefined. */
export function useOf(state: State, object: Queue | Stream, work: Work): string | undefined {
  if (object instanceof Stream && object.groups.size > 0) return 'it has groups of the SDK'
  const client = clientOf(state, object, work)
  if (client !== undefined) return client
  const [first] = sourcesOf(state, object, work).map(sourceText).sort()
  return first
}

/** Leaves the SDK's groups to the caller, since an import may prune them with their stream. */
export function clientOf(state: State, object: Queue | Stream, work: Work): string | undefined {
  if (object instanceof Queue) {
    if (object.unsettled > 0) return 'it has messages in flight'
    if (object.consumers.size > 0) return 'it has consumers'
    return state.blockedPops.countOn(object.name) > 0 ? 'a Redis client waits for its messages' : undefined
  }
  if (object.redisGroups.size > 0) return 'it has groups of Redis'
  if (state.protocols.hasKafkaGroups(state, object, work)) return 'it has groups of Kafka'
  const readers = [...state.sessions.values()].flatMap(({ streamReaders }) => [...(streamReaders?.values() ?? [])])
  work.workUnits += state.sessions.size + readers.length
  return readers.some(({ stream }) => stream === object.id) ? 'it has readers' : undefined
}

export function sourceText(source: Source): string {
  return `${source instanceof Queue ? 'the dead letters' : 'the unroutable messages'} of ${titleOf(source)} lead to it`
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
  // The set is a worklist: the loop also visits the exchanges that it adds.
  const upstream = new Set<Target | undefined>([target])
  if (!(target instanceof Exchange) && target.bindings.size > 0) upstream.add(exchanges.get(TOPICS_EXCHANGE))
  for (const each of upstream) {
    work.workUnits += exchanges.countTo(each!)
    for (const { from } of exchanges.leadingTo(each!)) upstream.add(from)
  }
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

function titleOf(object: Target): string {
  return `the ${object instanceof Queue ? 'queue' : object instanceof Stream ? 'stream' : 'exchange'} '${object.name}'`
}
