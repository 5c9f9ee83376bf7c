/**
 * The configs of topics. A stream stores the explicitly set configs as JSON. Retention and compaction are read from the
 * stream's own settings instead, because clients of other protocols may change them. The cleaner reads its configs
 * from the JSON (node/streams/cleaning/schedule.ts). Configs that have no effect in meshmq are stored and returned.
 */
import { Protocol, type ProtocolDefaults, STREAM_DEFAULTS } from '../../../../wire/model/protocol-defaults.ts'
import type { RetentionLimits, StreamMetadata } from '../../../../wire/model/stream.ts'
import { Code, KafkaError } from '../errors.ts'

export const ConfigType = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const

interface Setting {
  readonly type: keyof typeof ConfigType
  readonly initial: string
  /** The valid values of the config: a minimum for a number, a list of allowed words, or a regular expression. */
  readonly allowed?: number | readonly string[] | RegExp
  /** The highest value of a numeric config, if that is lower than the maximum of its type. */
  readonly most?: number
}

const LONG_MAX = '9223372036854775807'
const long = (initial: number | string, allowed = 0): Setting => ({ type: 'long', initial: String(initial), allowed })
const int = (initial: number, allowed = 0): Setting => ({ type: 'int', initial: String(initial), allowed })
const off: Setting = { type: 'boolean', initial: 'false', allowed: ['true', 'false'] }
const replicas: Setting = { type: 'list', initial: '', allowed: /^(\*|(\d+:\d+(,|$))*)$/ }

export const settings: Readonly<Record<string, Setting>> = {
  'cleanup.policy': { type: 'list', initial: 'delete', allowed: ['compact', 'delete'] },
  'compression.gzip.level': { type: 'int', initial: '-1', allowed: ['-1', ...'123456789'] },
  'compression.lz4.level': { ...int(9, 1), most: 17 },
  'compression.type': {
    type: 'string',
    initial: 'producer',
    allowed: ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'],
  },
  'compression.zstd.level': { ...int(3, -131_072), most: 22 },
  'delete.retention.ms': long(86_400_000),
  'errors.deadletterqueue.group.enable': off,
  'file.delete.delay.ms': long(60_000),
  'flush.messages': long(1, 1),
  'flush.ms': long(LONG_MAX),
  'follower.replication.throttled.replicas': replicas,
  'index.interval.bytes': int(4096),
  'leader.replication.throttled.replicas': replicas,
  'local.retention.bytes': long(-2, -2),
  'local.retention.ms': long(-2, -2),
  'max.compaction.lag.ms': long(LONG_MAX, 1),
  'max.decompressed.message.bytes': int(2_147_483_639, 1),
  'max.message.bytes': int(1_048_588),
  'message.timestamp.after.max.ms': long(3_600_000),
  'message.timestamp.before.max.ms': long(LONG_MAX),
  'message.timestamp.type': { type: 'string', initial: 'CreateTime', allowed: ['CreateTime', 'LogAppendTime'] },
  'min.cleanable.dirty.ratio': { type: 'double', initial: '0.5', allowed: 0, most: 1 },
  'min.compaction.lag.ms': long(0),
  'min.insync.replicas': int(1, 1),
  preallocate: off,
  'remote.copy.lag.bytes': long(-1, -1),
  'remote.copy.lag.ms': long(0, -1),
  'remote.log.copy.disable': off,
  'remote.log.delete.on.disable': off,
  'remote.storage.enable': off,
  'retention.bytes': long(-1, Number.NEGATIVE_INFINITY),
  'retention.ms': long(604_800_000, -1),
  'segment.bytes': int(1_073_741_824, 1_048_576),
  'segment.index.bytes': int(10_485_760, 4),
  'segment.jitter.ms': long(0),
  'segment.ms': long(604_800_000, 1),
  'unclean.leader.election.enable': off,
}

/** The configs that were set, by name. */
export type Configs = Readonly<Record<string, string>>

export function configOf(configs: Configs, name: string): string {
  return configs[name] ?? settings[name]!.initial
}

export function listOf(value: string): string[] {
  return value.split(',').flatMap((word) => word.trim() || [])
}

/** Validates one config, and returns its normalized value. Throws KafkaError. */
export function checkedConfig(name: string, given: string | null): string {
  const problem = (text: string) => new KafkaError(Code.invalidConfig, text)
  if (!Object.hasOwn(settings, name)) throw problem(`there is no topic config '${name.slice(0, 100)}'`)
  if (given === null) throw problem(`the topic config '${name}' must not be null`)
  const { type, allowed, most } = settings[name]!
  const words = type === 'list' ? listOf(given) : [type === 'boolean' ? given.trim().toLowerCase() : given.trim()]
  const value = [...new Set(words)].join(',')
  if (allowed instanceof RegExp) {
    if (allowed.test(value)) return value
    throw problem(`the topic config '${name}' takes * or pairs of a partition and a broker, such as 0:1`)
  }
  if (typeof allowed === 'object' && !words.every((word) => allowed.includes(word))) {
    throw problem(`the topic config '${name}' takes ${allowed.join(', ')}`)
  }
  if (typeof allowed !== 'number') return value
  const isNumber = type === 'double' ? value !== '' : isInteger(value, type === 'int' ? 32 : 64)
  if (isNumber && Number(value) >= allowed && (most === undefined || Number(value) <= most)) return value
  const range = Number.isFinite(allowed) ? ` from ${allowed} ${most === undefined ? 'on' : `to ${most}`}` : ''
  throw problem(`the topic config '${name}' must be a number of the type ${type}${range}`)
}

function isInteger(text: string, bits: number): boolean {
  return /^[-+]?\d{1,30}$/.test(text) && BigInt.asIntN(bits, BigInt(text)) === BigInt(text)
}

export function consistent(configs: Configs): Configs {
  const [least, most] = ['min.compaction.lag.ms', 'max.compaction.lag.ms']
  if (Number(configOf(configs, least)) <= Number(configOf(configs, most))) return configs
  throw new KafkaError(Code.invalidConfig, `the topic config '${least}' must not exceed '${most}'`)
}

/**
 * Throws KafkaError if `configs` change `min.insync.replicas` to more copies than a confirmed record is sure to have.
 * A majority of the voters stores each one: the leader and `otherVoters`.
 */
export function checkReplicas(configs: Configs, otherVoters: number, before: Configs = {}): void {
  const name = 'min.insync.replicas'
  if (configs[name] === before[name] || Number(configOf(configs, name)) <= otherVoters + 1) return
  const reason = `a record is confirmed when a majority of the voters has it, which is ${otherVoters + 1} in this cluster`
  throw new KafkaError(Code.invalidConfig, `the topic config '${name}' is too high: ${reason}; lower it, or add nodes`)
}

export function streamSettingsOf(configs: Configs): {
  retention: RetentionLimits
  compacted: boolean
  offload: boolean
  config: string
} {
  const policy = listOf(configOf(configs, 'cleanup.policy'))
  const limitOf = (name: string) => {
    const value = Number(configOf(configs, name))
    return policy.includes('delete') && value >= 0 && Number.isSafeInteger(value) ? Math.max(1, value) : undefined
  }
  const [ageMs, bytes] = [limitOf('retention.ms'), limitOf('retention.bytes')]
  const retention = { ...(ageMs && { ageMs }), ...(bytes && { bytes }) }
  const config = Object.keys(configs).length === 0 ? '' : JSON.stringify(configs)
  const offload = configOf(configs, 'remote.storage.enable') === 'true'
  return { retention, compacted: policy.includes('compact'), offload, config }
}

/**
 * Returns the names of the stream settings that `configs` leaves at Kafka's defaults. A client of another protocol may
 * override these settings when it declares the stream.
 */
export function defaultsOf(configs: Configs): ProtocolDefaults {
  const protocol = Protocol.kafka
  if (configOf(configs, 'cleanup.policy') !== 'delete' || 'retention.ms' in configs)
    return { protocol, names: ['binding'] }
  return { protocol, names: 'retention.bytes' in configs ? ['ageMs', 'binding'] : STREAM_DEFAULTS }
}

/** Returns a topic's configs: those that were set, corrected to match the stream's actual settings. */
export function configsOf(stream: StreamMetadata): Configs {
  const configs = { ...storedConfigs(stream.config) }
  const isCompacted = stream.isCompacted || stream.isStore
  const { ageMs, bytes } = stream.retention
  const policy = listOf(configOf(configs, 'cleanup.policy'))
  const hasLimits = (ageMs ?? bytes) !== undefined
  if (policy.includes('compact') !== isCompacted || (hasLimits && !policy.includes('delete'))) {
    configs['cleanup.policy'] = isCompacted ? (hasLimits ? 'compact,delete' : 'compact') : 'delete'
  }
  const { retention, offload } = streamSettingsOf(configs)
  if (offload !== (stream.offload === true)) configs['remote.storage.enable'] = String(!offload)
  if (retention.ageMs !== ageMs) configs['retention.ms'] = String(ageMs ?? -1)
  if (retention.bytes !== bytes) configs['retention.bytes'] = String(bytes ?? -1)
  return configs
}

/**
 * Returns the configs that other protocols have decided. A Kafka client changes one only by naming it, and resetting
 * the topic's configs leaves them.
 */
export function foreignConfigsOf(stream: StreamMetadata): Configs {
  const stored = storedConfigs(stream.config)
  const foreign = Object.entries(configsOf(stream)).filter(([name, value]) => value !== stored[name])
  // `configsOf` shows no age limit for a compacted topic, or if it equals Kafka's default.
  const hasAge = isForeign(stream) && !('retention.ms' in stored)
  return { ...(hasAge && { 'retention.ms': String(stream.retention.ageMs ?? -1) }), ...Object.fromEntries(foreign) }
}

/** Whether a client of another protocol has created the stream. */
export function isForeign({ protocol = Protocol.kafka }: StreamMetadata): boolean {
  return protocol !== Protocol.kafka
}

/**
 * Returns a topic's configs with the values that are in effect. A policy may have changed the retention, and the
 * majority may have shrunk below `min.insync.replicas`.
 */
export function effectiveConfigsOf(stream: StreamMetadata, otherVoters: number): Configs {
  const configs = configsOf({ ...stream, retention: stream.effectiveRetention ?? stream.retention })
  const isTooHigh = Number(configs['min.insync.replicas']) > otherVoters + 1
  return isTooHigh ? { ...configs, 'min.insync.replicas': String(otherVoters + 1) } : configs
}

/** Any client may have stored the string, so an invalid one counts as no configs. */
export function storedConfigs(text: string): Configs {
  if (text === '') return {}
  try {
    const entries = Object.entries(JSON.parse(text) as Configs)
    return Object.fromEntries(entries.map(([name, value]) => [name, checkedConfig(name, value)]))
  } catch {
    return {}
  }
}
