/** The entries of the two Kafka ports in the list of adapters. */

import type { Adapter } from '../shared/adapter.ts'
import { checkAddress } from '../shared/definition.ts'
import type { KafkaExternalOptions, KafkaOptions } from './options.ts'

export const kafka: Adapter<KafkaOptions> = {
  protocol: 'Kafka',
  clients: "Kafka's clients",
  schemes: { plain: 'PLAINTEXT', tls: 'SSL' },
  defaultPort: 9092,
  options: {
    advertise: checkAddress,
    autoCreateTopics: (value) => (typeof value === 'boolean' ? undefined : 'must be true or false'),
    partitions: (value) =>
      Number.isInteger(value) && Number(value) >= 1 ? undefined : 'must be a whole number from 1 on',
    consumerSessionTimeoutMs: (value) =>
      Number.isInteger(value) && Number(value) >= 6_000 && Number(value) <= 1_800_000
        ? undefined
        : 'must be a whole number from 6000 to 1800000',
  },
  addressFlags: { advertise: "the address that the node tells Kafka's clients" },
  load: () => import('./adapter.ts'),
}

export const kafkaExternal: Adapter<KafkaExternalOptions> = {
  protocol: 'Kafka (external)',
  clients: "Kafka's external clients",
  schemes: kafka.schemes,
  defaultPort: 19092,
  needs: 'kafka',
  options: { advertise: checkAddress },
  addressFlags: { advertise: "the address that the node tells Kafka's clients at its second port" },
  load: async () => ({ createHandler: (await import('./adapter.ts')).createExternalHandler }),
}
