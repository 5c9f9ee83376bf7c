/** Which publishes pass the memory alarm. The rules for commands are in commands/table.ts. */
import { onlyDeletes, type PublishFrame } from '../../../wire/frames/publish.ts'
import { destinedExchange } from '../../../wire/model/destination.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import type { RoutingRejection } from '../routing/exchanges.ts'
import { isShortAndConsumed } from '../state/dispatch-policy.ts'
import type { Route, Session, State } from '../state/state.ts'

/**
 * The AMQP adapter decides itself which publishes wait, since a publisher without confirms would not learn of a
 * rejection. When the level becomes critical, those that it has already read are accepted for this many milliseconds.
 */
const AMQP_GRACE_MS = 5_000

/** Whether a whole frame passes the memory alarm: key deletions do, and some AMQP publishes and transactions. */
export function publishPasses({ memory, timeMs }: State, session: Session, frame: PublishFrame): boolean {
  const isAmqp = session.isLocal && session.protocol === Protocol.amqp
  if (memory.level === 'critical') return onlyDeletes(frame) || (isAmqp && timeMs < memory.changedMs + AMQP_GRACE_MS)
  return onlyDeletes(frame) || isAmqp || (frame.acks?.length ?? 0) > 0
}

/** Under the high memory alarm, admits only routes without an exchange that lead only to short, consumed queues. */
export function admitRoute(
  state: State,
  destination: string,
  routed: Route | RoutingRejection,
): Route | RoutingRejection {
  if ('code' in routed) return routed
  const isToQueues = routed.streams === undefined && routed.queues.length > 0
  const passes =
    isToQueues && !destinedExchange(destination) && routed.queues.every((queue) => isShortAndConsumed(state, queue))
  return passes ? routed : { ...state.memory.rejection, cost: routed.cost ?? 0 }
}
