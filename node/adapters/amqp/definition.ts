/** The AMQP 0-9-1 adapter's entry in the list of adapters. */
import type { Adapter } from '../shared/adapter.ts'
import type { AmqpOptions } from './options.ts'

/** A wildcard is a whole word. */
const isPattern = (value: unknown) =>
  typeof value === 'string' && value.split('.').every((word) => /^(?:[*#]|[^\s*#]+)$/.test(word))

export const amqp: Adapter<AmqpOptions> = {
  protocol: 'AMQP',
  clients: "RabbitMQ's clients",
  schemes: { plain: 'amqp', tls: 'amqps' },
  defaultPort: 5672,
  isDevDefault: true,
  options: {
    requests: (value) =>
      Array.isArray(value) && value.every(isPattern)
        ? undefined
        : "must be a list of queue names or patterns, such as ['rpc_queue', 'price.#']",
  },
  listFlags: { requests: 'the queue names or patterns that stand for request topics, and store nothing' },
  load: () => import('./adapter.ts'),
}
