/** Definitions: the configuration of a cluster, in a form that can be stored in a file and imported elsewhere. */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { DefinedQueue, Definitions as Part } from '../../../wire/frames/queries.ts'
import type { LimitName } from '../../../wire/model/cluster-limits.ts'
import type { ExchangeSettings, ExchangeSource, ExchangeTarget } from '../../../wire/model/exchange.ts'
import type { VirtualHostMetadata } from '../../../wire/model/management/metadata.ts'
import { VALUE_STORE } from '../../../wire/model/names.ts'
import type { DeniedPatterns, UserRights } from '../../../wire/model/permissions/types.ts'
import type { Policy } from '../../../wire/model/policies/policy.ts'
import type { ProtocolDefaults } from '../../../wire/model/protocol-defaults.ts'
import {
  type AmqpDeclaration,
  type ChangeableSettings,
  type ProtocolSettings,
  type QueueSettingName,
  queueSettings,
} from '../../../wire/model/queue-settings.ts'
import type { QuotaChanges } from '../../../wire/model/quotas.ts'
import type { ScheduleDefinition } from '../../../wire/model/schedule.ts'
import type { CallOptions } from '../../base/abort.ts'
import type { Session } from '../../session.ts'
import { declarationOf } from '../../stream/declaration.ts'
import { type Retention, retentionOf } from '../../stream/stats.ts'

/**
 * The configuration of a cluster, without messages: the result of `exportDefinitions`, and the input of
 * `importDefinitions`.
 */
export interface Definitions {
  /** The location of the JSON Schema, for editors. An import ignores it. */
  readonly $schema?: string
  /** The names of all virtual hosts except the default `/`. Their queues and exchanges are listed by full name. */
  readonly virtualHosts?: readonly string[]
  /** The metadata of the virtual hosts that have any, which may include `/`. */
  readonly virtualHostMetadata?: readonly (VirtualHostMetadata & { readonly name: string })[]
  /** The queues, except exclusive ones. */
  readonly queues?: readonly {
    /** The name of the queue. */
    readonly queue: string
    /** With `false` the queue is deleted with its last consumer. Default `true`. */
    readonly durable?: boolean
    /** The declared settings, without overrides. */
    readonly settings?: ChangeableSettings
    /** The topic patterns that the queue is bound to. */
    readonly bindings?: readonly string[]
    /** The bindings from exchanges to the queue. */
    readonly boundTo?: readonly ExchangeSource[]
    /**
     * Present only if the queue is a stream group: the stream that it reads, and the topic patterns that it selects. An
     * imported group begins at the stream's first message.
     */
    readonly group?: { readonly stream: string; readonly match?: readonly string[] }
  }[]
  /** The streams and stores. An import declares them, so it never shortens a retention or removes a partition. */
  readonly streams?: readonly {
    /** The name of the stream. */
    readonly stream: string
    /** How long each partition keeps its messages. */
    readonly retention: Retention
    /** The number of partitions. Default 1. */
    readonly partitions?: number
    /** The size up to which a segment file grows. */
    readonly segmentBytes?: number
    /** Whether closed segments move to the bucket. The cluster must have a bucket before the import. */
    readonly offload?: boolean
    /** Whether the stream has the option `keys`. `maxKeys` implies it. */
    readonly keys?: boolean
    /** The maximum number of keys in the stream or store. Present only if reserved from the cluster's limit. */
    readonly maxKeys?: number
    /** The size limit of a stream with the retention `'latest'`. Present only if reserved from the cluster's limit. */
    readonly maxBytes?: number
    /** The topic patterns that the stream is bound to. */
    readonly bindings?: readonly string[]
    /** The bindings from exchanges to the stream. */
    readonly boundTo?: readonly ExchangeSource[]
    /** The arguments with which an AMQP client has declared the stream. */
    readonly amqp?: AmqpDeclaration
    /**
     * Whether the stream is a compacted topic of Kafka. Like `config`, it applies only if the import creates the
     * stream.
     */
    readonly compacted?: boolean
    /** The configs that Kafka's clients have set, as JSON. */
    readonly config?: string
    /** The protocol whose clients have created the stream, and may delete it. It applies only if the import creates it. */
    readonly protocol?: 'kafka' | 'redis'
  }[]
  /** The AMQP exchanges. Each needs a `kind`. */
  readonly exchanges?: readonly (Partial<ExchangeSettings> & {
    /** The name of the exchange. */
    readonly exchange: string
    /** The settings that the adapter of another protocol keeps with the exchange. */
    readonly protocol?: ProtocolSettings
    /** The bindings of SNS subscriptions to this exchange that are suspended, because their queues do not exist. */
    readonly suspended?: readonly Pick<ExchangeTarget, 'queue' | 'key' | 'arguments'>[]
    /** The bindings from other exchanges to this one. */
    readonly boundTo?: readonly ExchangeSource[]
  })[]
  /** The overrides of `setQueues`, in the order in which they were set. */
  readonly settings?: readonly { readonly queues: string; readonly settings: ChangeableSettings }[]
  /** The limits of the cluster that an operator has set with `setLimit`. */
  readonly limits?: { readonly [Name in LimitName]?: number }
  /** The key prefixes of the Redis lists and streams that are kept in memory, as set with `setResidentPrefixes`. */
  readonly residentPrefixes?: readonly string[]
  /** The patterns of protected names, as set with `protect`. An import adds patterns, and never removes one. */
  readonly protected?: readonly string[]
  /** RabbitMQ's policies and operator policies. */
  readonly policies?: readonly Policy[]
  /**
   * The users, with their hashed credentials, permissions (`rights`), denied patterns and quotas (see `UserChanges`).
   */
  readonly users?: readonly {
    /** The name of the user. */
    readonly user: string
    /** The password hash, as exported. An empty string removes the password. */
    readonly password?: string
    readonly scram?: string
    /** The digests of the tokens, as exported, by token name. */
    readonly tokens?: Readonly<Record<string, string>>
    /**
     * The access keys, by id. They work only on nodes that have the same `accessKeySecret` as the exporting cluster.
     */
    readonly accessKeys?: Readonly<Record<string, true>>
    /** The rules for the identities that may log in as this user. They are no secret. */
    readonly trust?: readonly string[]
    readonly rights?: UserRights
    readonly denied?: DeniedPatterns
    readonly quotas?: QuotaChanges
    /** The tags and regular expressions that RabbitMQ's tools have set. They are only displayed, and grant nothing. */
    readonly metadata?: Readonly<Record<string, string>>
  }[]
  /** The schedules, with their encoded messages. Past runs are not part of them. */
  readonly schedules?: readonly ScheduleDefinition[]
}

/** The options of `exportDefinitions`. */
export interface ExportOptions extends CallOptions {
  /**
   * With `false`, the result can be committed: it has no passwords, tokens or access keys. It also leaves out the lists
   * and values of Redis's clients, which come and go. Default `true`.
   */
  readonly credentials?: boolean | undefined
}

/** The options of `diffDefinitions`. */
export interface DiffOptions extends CallOptions {
  /**
   * Patterns of names, as in permissions. The matching users, queues, streams, exchanges, schedules, overrides and
   * policies are removed if the definitions lack them. Otherwise they lose the settings, bindings, permissions and trust
   * rules that the definitions lack. The call rejects with `Precondition` if a queue or stream that would be removed has
   * messages or consumers. Default: nothing is removed.
   */
  readonly prune?: readonly string[] | undefined
}

/** The options of `importDefinitions`. */
export interface ImportOptions extends DiffOptions {
  /** Only checks that the cluster would accept the definitions, and changes nothing. Default `false`. */
  readonly dryRun?: boolean | undefined
  /** Gets the planned changes before the cluster checks them. It is not called if the user lacks the permission `admin`. */
  readonly onPlan?: ((plan: DefinitionsDiff) => void) | undefined
}

/** What an import would do. */
export interface DefinitionsDiff {
  /** Empty if the cluster already follows the definitions. */
  readonly changes: readonly DefinitionChange[]
  /** What the import leaves undone, such as a user who is not pruned, and the hidden limits that it puts into effect. */
  readonly warnings: readonly string[]
}

/** What a change concerns. A `binding` leads to a queue or stream, and an `exchange binding` to an exchange. */
export type DefinitionKind =
  | 'virtual host'
  | 'queue'
  | 'stream'
  | 'exchange'
  | 'binding'
  | 'exchange binding'
  | 'override'
  | 'policy'
  | 'operator policy'
  | 'schedule'
  | 'user'
  | 'trust rule'
  | 'protection'
  | 'limit'

/** One object, binding or trust rule that an import creates, changes or removes. */
export interface DefinitionChange {
  /** What happens to it. `keep`: the definitions lack it, but pruning it would lock out the importer or the last admin. */
  readonly action: 'create' | 'change' | 'remove' | 'keep'
  /** What it is. */
  readonly kind: DefinitionKind
  /** Its full name. A binding has that of its destination, and a trust rule that of its user. */
  readonly name: string
  /** The fields that differ. A removal lists only those that identify a binding or trust rule. */
  readonly fields: readonly FieldChange[]
}

/** The change of one field. Hashes of passwords and tokens are replaced by placeholders. */
export interface FieldChange {
  /** The path within the object, such as `settings.maxAttempts`. */
  readonly field: string
  /** The value before the import, or null if there is none. */
  readonly old: unknown
  /** The value after the import, or null if there is none. */
  readonly new: unknown
}

/** A cluster's definitions, with what else a comparison must know. */
export interface ClusterDefinitions {
  readonly definitions: Definitions
  /** The names of the queues that are lists which Redis's clients have created. */
  readonly lists: ReadonlySet<string>
  /** By the name of a queue or stream, its settings that are only a protocol's defaults. */
  readonly defaults: ReadonlyMap<string, ProtocolDefaults>
  /** The names of the schedules whose owner was removed, and of those whose owner may not publish them. */
  readonly orphaned: ReadonlySet<string>
  readonly forbidden: ReadonlySet<string>
}

export async function readCluster(session: Session, signal: AbortSignal | undefined): Promise<ClusterDefinitions> {
  const [lists, orphaned, forbidden] = [new Set<string>(), new Set<string>(), new Set<string>()]
  const defaults = new Map<string, ProtocolDefaults>()
  const queues: DefinedQueue[] = []
  const schedules: ScheduleDefinition[] = []
  let first: Part | undefined
  for (let after: string | undefined = ''; after !== undefined;) {
    const part: Part = await session.queries.ask('definitions', { name: after, consistent: true }, { signal })
    first ??= part
    queues.push(...part.queues.map(withSortedSettings))
    schedules.push(...(part.schedules ?? []))
    for (const name of part.lists ?? []) lists.add(name)
    for (const name of part.orphaned ?? []) orphaned.add(name)
    for (const name of part.forbidden ?? []) forbidden.add(name)
    for (const each of part.defaults ?? []) defaults.set(each.name, each)
    after = part.after
  }
  const { virtualHosts, virtualHostMetadata, policies, limits, exchanges = [], settings = [], users = [] } = first ?? {}
  const streams = first?.streams?.map((each) => {
    const protocol = STREAM_PROTOCOLS.find((name) => name === defaults.get(each.stream)?.protocol)
    return { ...each, retention: retentionOf(each), ...(protocol && { protocol }) }
  })
  const definitions = {
    ...(limits && { limits }),
    ...(first?.residentPrefixes && { residentPrefixes: first.residentPrefixes }),
    ...(first?.protected && { protected: first.protected }),
    ...(virtualHosts && { virtualHosts }),
    ...(virtualHostMetadata && { virtualHostMetadata }),
    queues,
    ...(streams && { streams }),
    ...(exchanges.length > 0 && { exchanges }),
    settings: settings.map(withSortedSettings),
    ...(policies && { policies }),
    users,
    ...(schedules.length > 0 && { schedules }),
  }
  return { definitions, lists, defaults, orphaned, forbidden }
}

/** AMQP's streams are known by their `amqp`. */
export const STREAM_PROTOCOLS = ['kafka', 'redis'] as const

export function withoutCredentials({ definitions, lists }: ClusterDefinitions): Definitions {
  const { queues = [], streams, users = [] } = definitions
  return {
    ...definitions,
    queues: queues.filter(({ queue }) => !lists.has(queue)),
    ...(streams && { streams: streams.filter(({ stream }) => stream !== VALUE_STORE) }),
    users: users
      .map(({ password, scram, tokens, accessKeys, ...rest }) => rest)
      .sort((a, b) => (a.user < b.user ? -1 : 1)),
  }
}

/**
 * Sorts the settings by name, so that equal configurations give equal exports. A node keeps settings in the order in
 * which they were set, but in another order after a restart.
 */
function withSortedSettings<Row extends { readonly settings: object }>(row: Row): Row {
  const entriesOf = (value: object) => Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  const entries = entriesOf(row.settings).map(([name, value]) => {
    const type = queueSettings[name as QueueSettingName]?.type
    const hasFields =
      typeof value === 'object' && value !== null && type !== 'opaque map' && type !== 'protocol settings'
    return [name, hasFields ? Object.fromEntries(entriesOf(value)) : value]
  })
  return { ...row, settings: Object.fromEntries(entries) }
}

/** Throws MeshError Validation. */
export function streamCommandOf(definition: NonNullable<Definitions['streams']>[number]): ControlCommand {
  const { stream, bindings: bind, boundTo, amqp, compacted, config, ...rest } = definition
  // Exports before 0.8.0 name no protocol, but only Kafka's clients set `config`.
  const { protocol = config ? 'kafka' : undefined, ...settings } = rest
  return {
    ...declarationOf(stream, { ...settings, bind, keys: settings.keys ?? settings.maxKeys !== undefined }),
    ...(compacted && { compacted }),
    ...(config !== undefined && { config }),
    ...(amqp && { amqp }),
    ...(protocol && { defaults: { protocol, names: [] } }),
  }
}
