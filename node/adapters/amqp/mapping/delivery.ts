/** Builds a delivery for an AMQP consumer: its content, its delivery count, and its exchange and routing key. */

import type { RawDelivery } from '../../../../client/raw/index.ts'
import { TOPICS_EXCHANGE } from '../../../../wire/model/exchange.ts'
import type { QueueSettings } from '../../../../wire/model/queue-settings.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { editHeaders } from '../codec/properties.ts'
import type { Content } from '../codec/types.ts'
import { contentOf } from './message.ts'

/** Whether redeliveries from the queue carry `x-delivery-count`. Those of RabbitMQ's classic queues do not. */
export function hasDeliveryCount({ amqp, maxAttempts }: QueueSettings): boolean {
  return maxAttempts !== undefined || amqp === undefined || amqp['x-queue-type'] === 'quorum'
}

export function deliveredContent(host: Namespace, delivery: RawDelivery, withCount: boolean): Content {
  const { attempt } = delivery
  const content = contentOf(host, delivery)
  if (!withCount || attempt === 1) return content
  // The count is a bigint, since clients expect a 64-bit integer.
  const headers = { 'x-delivery-count': BigInt(attempt - 1) }
  return { ...content, properties: editHeaders(content.properties, headers) }
}

export function originOf(
  host: Namespace,
  { row }: { readonly row: Pick<RawDelivery['row'], 'topic' | 'exchange'> },
  queue: string,
): { readonly exchange: string; readonly routingKey: string } {
  const { topic } = row
  // A message that was sent directly to the queue has the queue's name as its topic.
  const { exchange = topic === queue ? '' : TOPICS_EXCHANGE } = row
  // On the default exchange, the routing key is the full name of a queue, so the virtual host's prefix is removed.
  if (exchange === '') return { exchange, routingKey: host.localName(topic) }
  return { exchange: host.localExchange(exchange), routingKey: topic }
}
