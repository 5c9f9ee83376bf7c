/**
 * The one definition of "in use", for `ifUnused`, for pruning and for operators. A queue or stream is in use if a client
 * takes messages from it, or if dead letters, delayed messages or an alternate exchange lead to it. The readers that
 * only their own node knows are added in node/gateway/queries/use.ts.
 *
 * Queries call these functions on the live state, so the work goes to the caller's counter.
 */
import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import { awaitsDelayed } from '../../routing/delayed-messages.ts'
import { type Source, sourcesOf, type Target } from '../../routing/sources.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { Queue, type QueueExchange, type Session, type State, Stream } from '../../state/state.ts'
import { precondition } from '../result.ts'

type Work = Pick<State, 'workUnits'>

/**
 * Checks the conditions `ifUnused` and `strict`. The sources of a pruned object may be pruned after it, as in a cycle of
 * retry queues. So for `strict`, the import's dry run checks the sources at its end.
 */
export function inUseRejection(state: State, object: Queue | Stream, fields: Fields): Rejection | undefined {
  if (!state.rules.sharesDefinitionOfUse || (fields.ifUnused !== true && fields.strict !== true)) return undefined
  const use = (fields.ifUnused === true ? useOf : clientOf)(state, object, state)
  return use === undefined ? undefined : precondition(inUseText(object, use))
}

/**
 * AMQP and SNS delete such an exchange, as their originals do. A prune sets `ifUnused`, and its dry run checks the
 * sources.
 */
export function deadLetterExchangeRejection(
  state: State,
  session: Session,
  exchange: QueueExchange,
): Rejection | undefined {
  if (!state.rules.keepsDeadLetterExchanges || session.protocol !== Protocol.sdk) return undefined
  const [use] = sourcesOf(state, exchange, state, [...state.queues.values()])
    .map(sourceText)
    .sort()
  return use === undefined ? undefined : precondition(inUseText(exchange, use))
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
    if (state.blockedPops.countOn(object.name) > 0) return 'a Redis client waits for its messages'
    return awaitsDelayed(state, object, work) ? 'messages of a delayed exchange wait for it' : undefined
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

function titleOf(object: Target): string {
  return `the ${object instanceof Queue ? 'queue' : object instanceof Stream ? 'stream' : 'exchange'} '${object.name}'`
}
