/** Creates the queue in which the messages of delayed exchanges wait (delayed-exchanges.ts). */
import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { DELAY_BIT } from '../../../wire/message/attributes.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { applySettings } from './apply-settings.ts'
import { delayQueueFor } from './delayed-exchanges.ts'
import { updateDeclared } from './policies.ts'
import { createQueue } from './queues.ts'

/**
 * Creates the delay queue that the frame needs, whatever the limit on queues. A frame has only one generated id, which
 * is enough since an AMQP connection belongs to one virtual host.
 */
export function createDelayQueue(context: ApplyContext, frame: PublishFrame): void {
  const { state } = context
  if ((frame.attributeBits & DELAY_BIT) === 0 || !state.rules.routesAfterDelay) return
  for (let i = 0; i < frame.count; i = frame.rangeEnd(i)) {
    const name = delayQueueFor(state, frame.topic(frame.topicNumber(i)), frame.commonAttributesOf(i))
    if (name === undefined || state.queues.has(name)) continue
    if (state.streams.has(name) || state.protocols.nameConflict(state, name) !== undefined) return
    applySettings(context, createQueue(context, name, true, undefined, ''))
    updateDeclared(context, name)
    return
  }
}
