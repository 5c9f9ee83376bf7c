/** A message as a consumer of AMQP gets it. Its headers tell what has happened to the message on its way. */
import type { DirectDelivery } from '../../../../client/raw/index.ts'
import { TOPICS_EXCHANGE } from '../../../../wire/model/exchange.ts'
import type { QueueSettings } from '../../../../wire/model/queue-settings.ts'
import { editHeaders } from '../codec/properties.ts'
import type { Content } from '../codec/types.ts'
import { contentOf } from './message.ts'
import { decodeName } from './names.ts'

/** Whether the messages of the queue tell how often they were delivered before. RabbitMQ's classic queues don't know that. */
export function tellsDeliveries({ amqp, maxAttempts }: QueueSettings): boolean {
  return maxAttempts !== undefined || amqp === undefined || amqp['x-queue-type'] === 'quorum'
}

export function deliveredContent(delivery: DirectDelivery, tellsCount: boolean): Content {
  const { attempt } = delivery
  const content = contentOf(delivery)
  if (!tellsCount || attempt === 1) return content
  // Clients expect 64 bits.
  const headers = { 'x-delivery-count': BigInt(attempt - 1) }
  return { ...content, properties: editHeaders(content.properties, headers) }
}

/** Where the message was published that came from the queue of this name. */
export function originOf(
  { row }: DirectDelivery,
  queue: string,
): { readonly exchange: string; readonly routingKey: string } {
  const { topic } = row
  // A message that was sent to the queue alone has the name of the queue as its topic.
  const { exchange = topic === queue ? '' : TOPICS_EXCHANGE } = row
  // The default exchange leads to the queue that the key names.
  if (exchange === '') return { exchange, routingKey: decodeName(topic) }
  return { exchange: decodeName(exchange), routingKey: topic }
}
