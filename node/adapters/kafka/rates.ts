/** How Kafka's requests count toward the quotas on rates. */
import type { TrafficKind } from '../../auth/rate-quotas.ts'
import type { DecodedRequest } from './codec/messages.ts'
import { apis } from './codec/specification.ts'
import type { Request } from './codec/types.ts'
import { recordsIn } from './records/batch-reader.ts'

/** Produce and the requests that administer the cluster. All others keep consumers, transactions and logins going. */
const MESSAGE_KEYS = new Set<number>(
  Object.entries(apis).flatMap(([name, { key }]) => (/^(Produce|Create|Delete)|Alter/.test(name) ? [key] : [])),
)

export function trafficKindOf(apiKey: number): TrafficKind {
  return MESSAGE_KEYS.has(apiKey) ? 'messages' : 'upkeep'
}

export function messagesIn({ name, body }: DecodedRequest): number {
  if (name !== 'Produce') return 1
  const partitions = (body as Request<'Produce'>).topicData.flatMap(({ partitionData }) => partitionData)
  return Math.max(
    1,
    partitions.reduce((sum, { records }) => sum + recordsIn(records), 0),
  )
}
