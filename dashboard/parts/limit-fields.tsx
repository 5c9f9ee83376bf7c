/** The form fields for the quotas and the denied patterns of a user. */
import type { DeniedPatterns, QuotaChanges, UserQuotas } from '../../client/browser.ts'
import { PatternField, patternsFrom, textOf } from './permission-fields.tsx'

export const quotaLabels: Readonly<Record<keyof UserQuotas, string>> = {
  queues: 'Queues',
  dedupIds: 'Dedup ids',
  connections: 'Connections',
  schedules: 'Schedules',
  keys: 'Keys of streams and stores',
  storeBytes: 'Bytes of stores',
  partitions: 'Partitions',
  diskBytes: 'Bytes on disk',
  streamBindings: 'Bindings of streams',
  redisKeys: 'Redis keys',
  redisBytes: 'Bytes of Redis values',
  redisGroups: 'Redis groups',
  redisPendingEntries: 'Pending entries of Redis groups',
  exchanges: 'Exchanges',
  bindings: 'Bindings of queues and exchanges',
  consumers: 'Consumers',
  responders: 'Responders',
  queuedMessages: 'Messages in queues',
  delayedMessages: 'Delayed messages in streams',
  redisConsumers: 'Consumers of Redis groups',
  redisGaps: 'Gaps of deleted Redis entries',
  transactionBatches: 'Batches of open and aborted transactions',
  groupMembers: 'Members of Kafka groups',
  scheduleBytes: 'Bytes of schedules',
  attributeBytes: 'Bytes of SQS and SNS attributes',
  redrives: 'Running moves and redrives',
  committedOffsets: 'Committed offsets',
  producers: 'Kafka producers',
  messagesPerSecond: 'Messages per second, per identity',
  bytesPerSecond: 'Bytes per second, per identity',
  connectionsPerIdentity: 'Connections per identity',
  privateQueuesPerIdentity: 'Private queues per identity',
}
export const QUOTAS = Object.keys(quotaLabels) as readonly (keyof UserQuotas)[]

const DENIABLE: readonly (keyof DeniedPatterns)[] = [
  'publish',
  'subscribe',
  'respond',
  'read',
  'write',
  'configure',
  'queues',
]

export function QuotaFields({ quotas = {} }: { readonly quotas: UserQuotas | undefined }) {
  return (
    <>
      {QUOTAS.map((quota) => (
        <label key={quota}>
          {quotaLabels[quota]}
          <input
            name={quota}
            type="number"
            min={quota.endsWith('PerSecond') ? 1 : 0}
            step={1}
            placeholder="no limit"
            defaultValue={`${quotas[quota] ?? ''}`}
          />
        </label>
      ))}
    </>
  )
}

/** Returns only the changed quotas, so that concurrent changes of the others are not overwritten. */
export function changedQuotas(values: FormData, former: UserQuotas = {}): QuotaChanges {
  const all = QUOTAS.map((quota) => [quota, values.get(quota) === '' ? null : Number(values.get(quota))] as const)
  return Object.fromEntries(all.filter(([quota, most]) => most !== (former[quota] ?? null)))
}

export function DeniedFields({ denied = {} }: { readonly denied: DeniedPatterns | undefined }) {
  return (
    <>
      {DENIABLE.map((permission) => (
        <PatternField key={permission} name={permission} value={denied[permission]}>
          {permission}
        </PatternField>
      ))}
    </>
  )
}

export function changedDenied(values: FormData, former: DeniedPatterns = {}): DeniedPatterns {
  const all = DENIABLE.map((permission) => [permission, patternsFrom(values, permission, former[permission])] as const)
  return Object.fromEntries(all.filter(([permission, patterns]) => textOf(patterns) !== textOf(former[permission])))
}
