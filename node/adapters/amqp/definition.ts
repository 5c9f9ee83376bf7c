/** The AMQP 0-9-1 adapter's entry in the list of adapters. */
import type { Adapter } from '../shared/adapter.ts'

export const amqp: Adapter = {
  protocol: 'AMQP',
  clients: "RabbitMQ's clients",
  schemes: { plain: 'amqp', tls: 'amqps' },
  defaultPort: 5672,
  isDevDefault: true,
  load: () => import('./adapter.ts'),
}
