/**
 * Clients dispatch a message to the subscription whose pattern matches its topic. A message from another queue may have
 * a topic that matches no binding of its new queue, and so no subscription. It then needs a substitute topic for
 * dispatch.
 */
import type { OutgoingDelivery } from '../../wire/frames/deliver.ts'
import type { Machine } from '../machine/index.ts'

export type Bindings = Pick<Machine, 'queues'>

/**
 * Adds a `dispatchTopic` to the delivery if its own topic matches no binding of the consumer's queue. The client uses
 * `dispatchTopic` to pick a subscription. It is the topic that the message had when it was in this queue before, if
 * that topic is bound. Otherwise it is the queue's name.
 */
export function withDispatchTopic(
  { queues }: Bindings,
  consumer: number,
  delivery: OutgoingDelivery,
): OutgoingDelivery {
  const queue = queues.queueOf(consumer)
  if (queue === undefined || queues.isBound(queue, delivery.topic)) return delivery
  const previous = delivery.deaths?.find((death) => death.queue === queue)?.topic
  return { ...delivery, dispatchTopic: previous !== undefined && queues.isBound(queue, previous) ? previous : queue }
}
