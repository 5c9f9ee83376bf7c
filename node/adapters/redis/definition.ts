/** The Redis adapter's entry in the list of adapters. */

import type { Adapter } from '../shared/adapter.ts'

export const redis: Adapter = {
  protocol: 'Redis',
  clients: 'Redis clients',
  schemes: { plain: 'redis', tls: 'rediss' },
  defaultPort: 6379,
  load: () => import('./adapter.ts'),
}
