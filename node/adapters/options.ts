/** The node options that enable adapters. The package ships these types, so they must not depend on the adapters' code. */
import type { AmqpOptions } from './amqp/options.ts'
import type { KafkaExternalOptions, KafkaOptions } from './kafka/options.ts'
import type { RedisOptions, RedisSentinelOptions } from './redis/options.ts'
import type { SqsOptions } from './sqs/options.ts'

/** One option for each entry of list.ts. The compiler checks there that the two agree. */
export interface OptionsByAdapter {
  /**
   * Opens a port for AMQP 0-9-1, the protocol of RabbitMQ's clients: `{ listen: 'host:port' }`. The usual port is 5672,
   * or 5671 with TLS. Flags: `--amqp`, `--amqp-requests`. Default: no such port.
   */
  readonly amqp?: AmqpOptions | undefined
  /**
   * Opens a port for Kafka's clients: `{ listen: 'host:port', advertise: 'host:port' }`. The usual port is 9092. Flags:
   * `--kafka`, `--kafka-advertise`. Default: no such port.
   */
  readonly kafka?: KafkaOptions | undefined
  /**
   * Opens a second port for Kafka's clients, for those that reach the node under another address, such as from outside
   * Docker or Kubernetes: `{ listen: 'host:port', advertise: 'host:port' }`. It needs the option `kafka`. Flags:
   * `--kafka-external`, `--kafka-external-advertise`. Default: no such port.
   */
  readonly kafkaExternal?: KafkaExternalOptions | undefined
  /**
   * Opens a port for clients of Amazon SQS and SNS: `{ listen: 'host:port' }`. The usual port is 9324. Flag: `--sqs`.
   * Default: no such port.
   */
  readonly sqs?: SqsOptions | undefined
  /**
   * Opens a port for clients of Redis: `{ listen: 'host:port' }`. The usual port is 6379. Flag: `--redis`. Default: no
   * such port.
   */
  readonly redis?: RedisOptions | undefined
  /**
   * Opens a port at which clients of Redis Sentinel find the leader's Redis port: `{ listen: 'host:port', advertise:
   * 'host:port' }`. The usual port is 26379. It needs the option `redis`. Flags: `--redis-sentinel`,
   * `--redis-sentinel-advertise`, `--redis-sentinel-masters`. Default: no such port.
   */
  readonly redisSentinel?: RedisSentinelOptions | undefined
}

export type { AmqpOptions, KafkaExternalOptions, KafkaOptions, RedisOptions, RedisSentinelOptions, SqsOptions }
