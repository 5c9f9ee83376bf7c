/** How the reference model ends the consumers and subscriptions that have become forbidden. */
import { mayUse } from './authors.ts'
import { removeBindings } from './exchanges.ts'
import { isStreamDenied } from './permissions.ts'
import { endConsumer } from './queues.ts'
import { ANY_TEXT, type ModelConsumer, type ModelQueue, type ModelState, type ModelStream, matches } from './state.ts'

/** A new stream cuts the exclusive queues that its topic reaches directly, if it is denied to their owners. */
export function streamAppeared(model: ModelState, { name, maxBytes }: ModelStream): void {
  const isOfTopic = (pattern: string) => matches(pattern.split('.'), name.split('.'))
  for (const queue of model.queues.filter(({ owner }) => owner && isStreamDenied(model, owner, 'read', name))) {
    const patterns = [...queue.patterns].filter(isOfTopic)
    const bindings = model.bindings.filter(
      ({ from, to, key }) => from === 'amq.topic' && to === `#${queue.name}` && isOfTopic(key),
    )
    if (maxBytes > 0 || patterns.length + bindings.length === 0) continue
    for (const pattern of patterns) queue.patterns.delete(pattern)
    removeBindings(model, (way) => bindings.includes(way))
    cancelForbidden(model, consumersOf(model, queue), [queue])
  }
}

export function consumersOf(model: ModelState, queue: ModelQueue): ModelConsumer[] {
  return model.consumers.filter((each) => each.queue === queue)
}

export function cancelForbidden(
  model: ModelState,
  consumers: readonly ModelConsumer[],
  cut: readonly ModelQueue[],
): void {
  for (const consumer of consumers) {
    const { id, session, queue } = consumer
    if (!model.consumers.includes(consumer)) continue
    if (mayUse(model, session, 'read', queue.name) && !cut.includes(queue)) continue
    if (session.to !== undefined) {
      model.expected.push({ type: 'cancelled', to: session.to, consumer: id, reason: ANY_TEXT })
    }
    endConsumer(model, consumer)
  }
}
