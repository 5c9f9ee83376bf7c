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
 * The node presents itself as RabbitMQ, because clients choose their behaviour by `product` and `version`. Celery needs
 * to raise its channel's prefetch for each task with a countdown, or the worker stalls behind such tasks. It does so
 * only for RabbitMQ 3.3 or later, and since kombu 5.7 only for versions below 4.0.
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
