/**
 * The protocol adapters of a node. The key of an entry is the adapter's name, in camel case. It names the node
 * option, the flags of `meshmq start` and `meshmq dev`, the entry in /status and the connection gauge.
 *
 * The command line reads this list at every start, so a definition imports its adapter's code only in `load`.
 */
import { amqp } from './amqp/definition.ts'
import { kafka, kafkaExternal } from './kafka/definition.ts'
import type { OptionsByAdapter } from './options.ts'
import { redis, redisSentinel } from './redis/definition.ts'
import type { Adapter } from './shared/adapter.ts'
import { sqs } from './sqs/definition.ts'

type Adapters = { [Name in keyof OptionsByAdapter]-?: Adapter<NonNullable<OptionsByAdapter[Name]>> }

export const adapters: Adapters = { amqp, kafka, kafkaExternal, sqs, redis, redisSentinel }
