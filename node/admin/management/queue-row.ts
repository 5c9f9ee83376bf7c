/** A queue or stream as RabbitMQ's management API describes it. */
import type { PolicyStats } from '../../../wire/model/policies/policy.ts'
import type { QueueSettings } from '../../../wire/model/queue-settings.ts'
import type { StreamCounts } from '../../../wire/model/stream.ts'
import type { ReaderCount } from './readers.ts'
import type { Call } from './source.ts'
import { countsOfStream, depthFields, messageStats } from './stats.ts'
import type { HostedQueue } from './view.ts'

/**
 * The queue settings that monitoring tools read, each with its key in a RabbitMQ policy. The queue argument has the
 * same name with the prefix `x-`.
 */
const policyKeys = {
  ttlMs: 'message-ttl',
  expiresMs: 'expires',
  maxLength: 'max-length',
  maxBytes: 'max-length-bytes',
} as const

/** The returned function gives undefined for a queue or stream that has been deleted since it was listed. */
export function queueRows(
  { report, source }: Call,
  readersOf: ReaderCount,
): (queue: HostedQueue) => object | undefined {
  const { node, leader = node, members } = report.status()
  const voters = members.filter(({ role }) => role === 'voter')
  const replicas = {
    leader,
    members: voters.map(({ id }) => id),
    online: voters.filter(({ connected }) => connected).map(({ id }) => id),
  }
  return ({ vhost, name, counts }) => {
    if (counts.id === undefined) {
      const stream = source.replica.machine.streams.counts(counts.name)
      return stream && { name, vhost, node: leader, ...streamFields(stream, readersOf(counts)), ...replicas }
    }
    const stats = source.replica.machine.queues.statsWithoutBindings(counts.name)
    if (stats === undefined) return undefined
    const { amqp, exclusive } = stats as Pick<QueueSettings, 'amqp' | 'exclusive'>
    // The cluster deletes a queue that is not durable with its last consumer, which AMQP calls auto-delete.
    const {
      durable = stats.durable && !exclusive,
      autoDelete = !stats.durable,
      hasDefaultType: _,
      ...rest
    } = amqp ?? {}
    const type = rest['x-queue-type'] ?? 'classic'
    const declared: Record<string, unknown> = { ...rest, 'x-queue-type': type }
    const policy = { ...stats.policies?.definition }
    for (const setting of Object.keys(policyKeys) as (keyof typeof policyKeys)[]) {
      const value = stats[setting]
      if (value === undefined) continue
      if (stats.overridden?.includes(setting)) policy[policyKeys[setting]] = value
      else if (stats.policies?.setBy[setting] === undefined) declared[`x-${policyKeys[setting]}`] ??= value
    }
    return {
      name,
      vhost,
      type,
      node: leader,
      state: 'running',
      paused: stats.paused,
      durable,
      auto_delete: autoDelete,
      exclusive,
      arguments: declared,
      ...policyNames(stats.policies),
      effective_policy_definition: policy,
      consumers: stats.consumers + readersOf(counts),
      message_stats: messageStats(stats, source.rates.ratesOf(counts.id)),
      ...depthFields(stats),
      ...(type === 'quorum' && replicas),
    }
  }
}

function policyNames(policies: PolicyStats | undefined): object {
  return { policy: policies?.policy, operator_policy: policies?.operatorPolicy }
}

function streamFields(stream: StreamCounts, consumers: number): object {
  const { durable: _, autoDelete: __, hasDefaultType: ___, ...declared } = stream.amqp ?? {}
  return {
    type: 'stream',
    state: 'running',
    paused: false,
    durable: true,
    auto_delete: false,
    exclusive: false,
    arguments: { ...declared, 'x-queue-type': 'stream' },
    ...policyNames(stream.policies),
    effective_policy_definition: stream.policies?.definition ?? {},
    consumers,
    message_stats: { publish: stream.appended },
    ...depthFields(countsOfStream(stream)),
  }
}
