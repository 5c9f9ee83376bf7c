/**
 * Decides which publishes are still accepted during a memory alarm. The rules for commands are in commands/table.ts.
 */
import { onlyDeletes, type PublishFrame } from '../../../wire/frames/publish.ts'
import { destinedExchange } from '../../../wire/model/destination.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import type { RoutingRejection } from '../routing/exchanges.ts'
import { isShortAndConsumed } from '../state/dispatch-policy.ts'
import type { Route, Session, State } from '../state/state.ts'

/**
 * How long AMQP publishes are still accepted after the memory alarm has become critical. An AMQP publisher without
 * confirms would not notice a rejection, so the adapter makes publishers wait instead. This grace period covers the
 * publishes that the adapter has already read.
 */
const AMQP_GRACE_MS = 5_000

/**
 * Whether a whole publish frame is accepted in spite of the memory alarm. A frame that only deletes keys is always
 * accepted. Below the critical level, so are AMQP frames and transactions that settle deliveries. At the critical
 * level, AMQP frames are accepted only for a short grace period.
 */
export function publishPasses({ memory, timeMs }: State, session: Session, frame: PublishFrame): boolean {
  const isAmqp = session.isLocal && session.protocol === Protocol.amqp
  if (memory.level === 'critical') return onlyDeletes(frame) || (isAmqp && timeMs < memory.changedMs + AMQP_GRACE_MS)
  return onlyDeletes(frame) || isAmqp || (frame.acks?.length ?? 0) > 0
}

/**
 * Checks a publish's route while the memory alarm is at the level `high`. The route is rejected if it uses an exchange
 * or reaches a stream. It must lead to queues that are all short and have consumers.
 */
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
