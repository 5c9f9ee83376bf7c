/** The configs of a broker, which tools read to learn defaults and limits. All of them are read-only. */
import { limits } from '../../../../wire/limits.ts'
import { Code, KafkaError } from '../errors.ts'
import type { RequestContext } from '../request-context.ts'
import { ConfigType, settings } from './settings.ts'

const HOUR_MS = 3_600_000
const Source = { staticBroker: 4, initial: 5 } as const

/** Maps the name of a broker config to the topic config for which it gives the default. */
const topicDefaults = {
  'compression.type': 'compression.type',
  'log.cleaner.delete.retention.ms': 'delete.retention.ms',
  'log.cleaner.max.compaction.lag.ms': 'max.compaction.lag.ms',
  'log.cleaner.min.cleanable.ratio': 'min.cleanable.dirty.ratio',
  'log.cleaner.min.compaction.lag.ms': 'min.compaction.lag.ms',
  'log.cleanup.policy': 'cleanup.policy',
  'log.message.timestamp.after.max.ms': 'message.timestamp.after.max.ms',
  'log.message.timestamp.before.max.ms': 'message.timestamp.before.max.ms',
  'log.message.timestamp.type': 'message.timestamp.type',
  'log.retention.bytes': 'retention.bytes',
  'log.retention.ms': 'retention.ms',
  'log.segment.bytes': 'segment.bytes',
  'message.max.bytes': 'max.message.bytes',
  'min.insync.replicas': 'min.insync.replicas',
  'unclean.leader.election.enable': 'unclean.leader.election.enable',
}

/**
 * Describes the broker with this id. Any node answers for any broker, since they may share a load balancer. The empty id
 * stands for the dynamic defaults of all brokers, of which there are none.
 */
export function brokerConfigs({ host, brokers }: RequestContext, id: string, withSynonyms: boolean) {
  if (id === '') return []
  const { replicas } = brokers
  if (!replicas.some(({ nodeId }) => `${nodeId}` === id)) {
    throw new KafkaError(Code.invalidRequest, `there is no broker with the id '${id.slice(0, 100)}'`)
  }
  const described = (
    name: string,
    type: keyof typeof ConfigType,
    given: unknown,
    source: number = Source.staticBroker,
  ) => {
    const value = String(given)
    const synonyms = withSynonyms ? [{ name, value, source }] : []
    return {
      name,
      value,
      readOnly: true,
      configSource: source,
      configType: ConfigType[type],
      synonyms,
      documentation: null,
    }
  }
  return [
    described('auto.create.topics.enable', 'boolean', host.options.autoCreateTopics ?? true),
    described('broker.id', 'int', id),
    described('default.replication.factor', 'int', replicas.length),
    described('delete.topic.enable', 'boolean', true),
    described('group.initial.rebalance.delay.ms', 'int', 0),
    described('log.cleaner.enable', 'boolean', true),
    // Monitoring tools read the retention in hours, since `log.retention.ms` is usually unset in Kafka.
    described('log.retention.hours', 'int', Number(settings['retention.ms']!.initial) / HOUR_MS, Source.initial),
    described('node.id', 'int', id),
    described('num.partitions', 'int', host.options.partitions ?? 1),
    described('offset.metadata.max.bytes', 'int', limits.offsetMetadataCharactersMax),
    described('transaction.max.timeout.ms', 'int', host.publicFacts.transactionMsMax),
    ...Object.entries(topicDefaults).map(([name, ofTopic]) =>
      described(name, settings[ofTopic]!.type, settings[ofTopic]!.initial, Source.initial),
    ),
  ]
}
