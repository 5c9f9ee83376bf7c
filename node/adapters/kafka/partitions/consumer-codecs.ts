/**
 * Decides which compressed batches a consumer gets as they are stored. It gets all others uncompressed. Release 0.3.0
 * sent only uncompressed batches, so there are working consumers that lack their producer's codec. They must not be sent
 * a batch that they cannot read.
 */
import { Codec } from '../../../record-batches/compression.ts'
import type { RequestContext } from '../request-context.ts'
import { type Configs, configOf } from '../topics/settings.ts'

/** The first version of Fetch whose responses may have zstd. */
const ZSTD_FROM_VERSION = 10

/** The codecs that every client has. */
const BASIC = [Codec.uncompressed, Codec.gzip]
/**
 * The clients that are known to have more codecs built in, by the software name in their ApiVersions request. `kgo` is
 * franz-go. In librdkafka, zstd is an option of the build, which Confluent's packages enable.
 */
const BUILT_IN: readonly (readonly [software: RegExp, codecs: readonly number[]])[] = [
  [/^(apache-kafka-java|confluent-kafka-.+|kgo|sarama)$/, Object.values(Codec)],
  [/^librdkafka$/, [...BASIC, Codec.snappy, Codec.lz4]],
]

/** Returns the numbers of the codecs that a Fetch may send. A topic's `compression.type` can forbid all. */
export function codecsFor({ clientSoftware, version }: RequestContext, configs: Configs): readonly number[] {
  if (configOf(configs, 'compression.type') === 'uncompressed') return [Codec.uncompressed]
  const codecs = BUILT_IN.find(([software]) => software.test(clientSoftware))?.[1] ?? BASIC
  return version < ZSTD_FROM_VERSION ? codecs.filter((codec) => codec !== Codec.zstd) : codecs
}
