/** Features of messages and queues whose cost `publish-consume --with` measures. */
import type { PublishOptions, QueueOptions } from '../client/index.ts'

interface Feature {
  /** The options of the publish with this number. */
  readonly publish?: (id: number) => PublishOptions
  /** Settings of the queue. */
  readonly settings?: QueueOptions
  /** True if messages may be delivered out of order. */
  readonly reorders?: true
}

const HOUR_MS = 3_600_000
const KEYS = 1_000

const features = {
  plain: {},
  key: { publish: (id) => ({ key: `customer-${id % KEYS}` }), reorders: true },
  priority: { publish: (id) => ({ priority: id % 10 }), reorders: true },
  ttl: { publish: () => ({ ttlMs: HOUR_MS }) },
  delay: { publish: () => ({ delayMs: 10 }), reorders: true },
  // A short window, since the cluster stores a limited number of deduplication ids.
  dedup: { publish: (id) => ({ dedupId: String(id), dedupMs: 5_000 }) },
  limits: { settings: { maxLength: 20_000_000, maxBytes: 10_000_000_000, overflow: 'reject' } },
  retry: { settings: { maxAttempts: 5 } },
} as const satisfies Record<string, Feature>

export type FeatureName = keyof typeof features

export const featureNames = Object.keys(features) as readonly FeatureName[]

export function featureOf(name: FeatureName): Feature {
  return features[name]
}
