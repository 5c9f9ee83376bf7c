/**
 * Decides which compressed record batches a consumer gets unchanged. All other batches are decompressed for it. Release
 * 0.3.0 decompressed every batch, so some working consumers lack the codec that their producer uses. They must not be
 * sent a batch that they cannot read.
 */
import { Codec } from '../../../record-batches/compression.ts'
import type { RequestContext } from '../request-context.ts'
import { type Configs, configOf } from '../topics/settings.ts'

/** The first version of Fetch whose responses may have zstd. */
const ZSTD_FROM_VERSION = 10

/** The codecs that every client has. */
const BASIC = [Codec.uncompressed, Codec.gzip]
/**
 * The compression codecs that known clients support, by the software name in their ApiVersions request. `kgo` is
 * franz-go. librdkafka has zstd only if it was built with it, as Confluent's packages are.
 */
const BUILT_IN: readonly (readonly [software: RegExp, codecs: readonly number[]])[] = [
  [/^(apache-kafka-java|confluent-kafka-.+|kgo|sarama)$/, Object.values(Codec)],
  [/^librdkafka$/, [...BASIC, Codec.snappy, Codec.lz4]],
]

export function codecsFor({ clientSoftware, version }: RequestContext, configs: Configs): readonly number[] {
  if (configOf(configs, 'compression.type') === 'uncompressed') return [Codec.uncompressed]
  const codecs = BUILT_IN.find(([software]) => software.test(clientSoftware))?.[1] ?? BASIC
  return version < ZSTD_FROM_VERSION ? codecs.filter((codec) => codec !== Codec.zstd) : codecs
}
