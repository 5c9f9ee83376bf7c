/** Which publishes pass the memory alarm. The rules for commands are in commands/table.ts. */
import { FrameKind } from '../../../wire/frame.ts'
import { onlyDeletes, type PublishFrame } from '../../../wire/frames/publish.ts'
import { destinedExchange } from '../../../wire/model/destination.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import { route } from '../routing/route.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { keepsUp } from '../state/dispatch-policy.ts'
import type { Session } from '../state/state.ts'

/**
 * The AMQP adapter decides itself which publishes wait, since a publisher without confirms would not learn of a
 * rejection. When the level becomes critical, those that it has already read are accepted for this many milliseconds.
 */
const AMQP_GRACE_MS = 5_000

/**
 * Whether a frame passes the raised alarm. It may delete keys, publish in a transaction that acknowledges, or go to
 * queues whose consumers keep up.
 */
export function publishPasses(context: ApplyContext, session: Session, frame: PublishFrame): boolean {
  const { memory, timeMs } = context.state
  const isAmqp = session.isLocal && session.protocol === Protocol.amqp
  if (memory.level === 'critical') return onlyDeletes(frame) || (isAmqp && timeMs < memory.changedMs + AMQP_GRACE_MS)
  return onlyDeletes(frame) || isAmqp || (frame.acks?.length ?? 0) > 0 || allQueuesKeepUp(context, frame)
}

function allQueuesKeepUp(context: ApplyContext, frame: PublishFrame): boolean {
  const { state } = context
  if (frame.kind !== FrameKind.publish) return false
  for (let i = 0; i < frame.count; i = frame.rangeEnd(i)) {
    const destination = frame.topic(frame.topicNumber(i))
    if (context.routing <= 0 || destinedExchange(destination) !== undefined) return false
    const routed = route(state, destination)
    if ('code' in routed) return false
    context.routing -= routed.cost
    const { queues, streams } = routed
    if (streams !== undefined || queues.length === 0 || !queues.every((each) => keepsUp(state, each))) return false
  }
  return true
}
