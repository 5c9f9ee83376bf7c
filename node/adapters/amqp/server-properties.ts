/** The server properties in `connection.start`. Clients use an extension only if it is listed here. */
import type { Table } from './codec/types.ts'

/** The version of RabbitMQ that clients see. */
export const RABBITMQ_VERSION = '3.13.0'

const capabilities: Table = {
  publisher_confirms: true,
  exchange_exchange_bindings: true,
  'basic.nack': true,
  consumer_cancel_notify: true,
  'connection.blocked': true,
  consumer_priorities: true,
  authentication_failure_close: true,
  per_consumer_qos: true,
  direct_reply_to: true,
}

/**
 * Clients choose their behaviour by `product` and `version`. Celery raises the prefetch of its whole channel for each
 * task with a countdown only if it sees RabbitMQ from 3.3 on, and since kombu 5.7 only below 4.0. With any other server
 * a worker stalls behind such tasks.
 */
const compatibleWith: Table = { product: 'RabbitMQ', version: RABBITMQ_VERSION }

export function serverProperties(version: string, clusterName: string): Table {
  return {
    ...compatibleWith,
    information: `meshmq ${version}, compatible with RabbitMQ`,
    meshmq_version: version,
    platform: 'Node.js',
    cluster_name: clusterName,
    capabilities,
  }
}
