/** The SQS adapter's entry in the list of adapters. */

import type { Adapter } from '../shared/adapter.ts'
import type { SqsOptions } from './options.ts'

const checkBoolean = (value: unknown) => (typeof value === 'boolean' ? undefined : 'must be true or false')

export const sqs: Adapter<SqsOptions> = {
  protocol: 'SQS',
  clients: 'SQS and SNS clients',
  schemes: { plain: 'http', tls: 'https' },
  defaultPort: 9324,
  options: {
    url: (value) =>
      typeof value === 'string' && /^https?:\/\/[^/?#\s]+$/.test(value)
        ? undefined
        : 'must be http://host:port or https://host:port, without a path',
    signEnvelopes: checkBoolean,
    encryptedVolumes: checkBoolean,
  },
  switchFlags: { encryptedVolumes: "the nodes' volumes are encrypted: accept SQS's attributes for encryption" },
  load: () => import('./adapter.ts'),
}
