/** Definitions: the configuration of a cluster, in a form that can be stored in a file and imported elsewhere. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { DefinedQueue, Definitions as Part } from '../../wire/frames/queries.ts'
import { LIMIT_NAMES, type LimitName, limitProblem } from '../../wire/model/cluster-limits.ts'
import {
  type ExchangeKind,
  type ExchangeSettings,
  type ExchangeSource,
  type ExchangeTarget,
  exchangeKinds,
} from '../../wire/model/exchange.ts'
import { residentPrefixesProblem } from '../../wire/model/management/keyspace.ts'
import { type VirtualHostMetadata, virtualHostMetadataProblem } from '../../wire/model/management/metadata.ts'
import {
  checkExchangeName,
  checkPattern,
  checkQueueName,
  checkStreamName,
  rejectProblem,
} from '../../wire/model/name-checks.ts'
import {
  type AccessKeyChanges,
  type DeniedPatterns,
  loginNameProblem,
  PASSWORD_HASH,
  SCRAM_VERIFIERS,
  TOKEN_DIGEST,
  type UserRights,
  WRAPPED_PASSWORD_HASH,
} from '../../wire/model/permissions.ts'
import { POLICY_FIELDS, type Policy, policyProblem } from '../../wire/model/policies/policy.ts'
import {
  type AmqpDeclaration,
  type ChangeableSettings,
  isQueueSetting,
  type ProtocolSettings,
  type QueueSettingName,
  queueSettings,
} from '../../wire/model/queue-settings.ts'
import type { QuotaChanges } from '../../wire/model/quotas.ts'
import { type ScheduleDefinition, scheduleDefinitionProblem } from '../../wire/model/schedule.ts'
import { ROOT_HOST } from '../../wire/model/virtual-host.ts'
import type { CallOptions } from '../base/abort.ts'
import { rejectUnknown } from '../base/options.ts'
import { checkSetting } from '../queue/settings-diff.ts'
import type { Session } from '../session.ts'
import { declarationOf } from '../stream/declaration.ts'
import { type Retention, retentionOf } from '../stream/stats.ts'
import { checkPermissions } from './users.ts'
import { checkVirtualHost } from './virtual-hosts.ts'

/**
 * The configuration of a cluster, without messages: the result of `exportDefinitions`, and the input of
 * `importDefinitions`.
 */
export interface Definitions {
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
    readonly rights?: UserRights
    readonly denied?: DeniedPatterns
    readonly quotas?: QuotaChanges
    /** The tags and regular expressions that RabbitMQ's tools have set. They are only displayed, and grant nothing. */
    readonly metadata?: Readonly<Record<string, string>>
  }[]
  /** The schedules, with their encoded messages. Past runs are not part of them. */
  readonly schedules?: readonly ScheduleDefinition[]
}

/** The options of `importDefinitions`. */
export interface ImportOptions extends CallOptions {
  /** Only checks that the cluster would accept the definitions, and changes nothing. Default `false`. */
  readonly dryRun?: boolean | undefined
}

const EXCHANGE_FIELDS = [
  'exchange',
  'kind',
  'durable',
  'autoDelete',
  'internal',
  'alternate',
  'hashHeader',
  'delayed',
  'deduplicates',
  'protocol',
  'suspended',
  'boundTo',
]

const SCHEDULE_FIELDS = [
  'schedule',
  'cron',
  'timeZone',
  'everyMs',
  'topic',
  'queue',
  'message',
  'missed',
  'priority',
  'ttlMs',
  'owner',
]

const STREAM_FIELDS = [
  'stream',
  'retention',
  'partitions',
  'segmentBytes',
  'offload',
  'keys',
  'maxKeys',
  'maxBytes',
  'bindings',
  'boundTo',
  'amqp',
  'compacted',
  'config',
]

const USER_FIELDS = ['user', 'password', 'scram', 'tokens', 'accessKeys', 'rights', 'denied', 'quotas', 'metadata']

export async function exportDefinitions({ requests }: Session, signal: AbortSignal | undefined): Promise<Definitions> {
  const queues: DefinedQueue[] = []
  const schedules: ScheduleDefinition[] = []
  let first: Part | undefined
  for (let after: string | undefined = ''; after !== undefined; ) {
    const part: Part = await requests.query('definitions', { name: after, consistent: true }, { signal })
    first ??= part
    queues.push(...part.queues.map(withSortedSettings))
    schedules.push(...(part.schedules ?? []))
    after = part.after
  }
  const { virtualHosts, virtualHostMetadata, policies, limits, exchanges = [], settings = [], users = [] } = first ?? {}
  const streams = first?.streams?.map((each) => ({ ...each, retention: retentionOf(each) }))
  return {
    ...(limits && { limits }),
    ...(first?.residentPrefixes && { residentPrefixes: first.residentPrefixes }),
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

/** Throws MeshError Validation if the value is not valid definitions. */
export function readDefinitions(value: unknown): Definitions {
  const known = [
    'virtualHosts',
    'virtualHostMetadata',
    'queues',
    'streams',
    'exchanges',
    'settings',
    'policies',
    'users',
    'schedules',
    'limits',
    'residentPrefixes',
  ]
  const {
    virtualHosts,
    virtualHostMetadata,
    queues,
    streams,
    exchanges,
    settings,
    policies,
    users,
    schedules,
    limits = {},
    residentPrefixes = null,
  } = fieldsOf('the definitions', value, known)
  for (const name of listOf('virtualHosts', virtualHosts)) checkVirtualHost(name)
  for (const each of listOf('virtualHostMetadata', virtualHostMetadata)) {
    const { name, ...metadata } = fieldsOf('the metadata of a virtual host', each)
    if (name !== ROOT_HOST) checkVirtualHost(name)
    about(`the virtual host '${name}'`, () => rejectProblem(virtualHostMetadataProblem(metadata)))
  }
  for (const each of listOf('queues', queues)) {
    const {
      queue,
      bindings,
      settings: declared,
      boundTo,
      group,
    } = fieldsOf('a queue', each, ['queue', 'durable', 'settings', 'bindings', 'boundTo', 'group'])
    checkQueueName(queue)
    if (group !== undefined) checkGroup(`the group '${queue}'`, group)
    checkSources(`'${queue}'`, boundTo)
    for (const pattern of listOf(`bindings of '${queue}'`, bindings)) checkPattern(pattern)
    checkSettings(`settings of '${queue}'`, declared)
  }
  for (const each of listOf('streams', streams)) checkStream(fieldsOf('a stream', each, STREAM_FIELDS))
  for (const each of listOf('exchanges', exchanges)) {
    const { exchange, kind, boundTo, suspended } = fieldsOf('an exchange', each, EXCHANGE_FIELDS)
    checkExchangeName(exchange)
    if (!exchangeKinds.includes(kind as ExchangeKind)) {
      throw new MeshError(
        'Validation',
        `the kind of the exchange '${exchange}' must be one of ${exchangeKinds.join(', ')}`,
      )
    }
    checkSources(`'${exchange}'`, boundTo)
    for (const binding of listOf(`suspended of '${exchange}'`, suspended)) {
      checkQueueName(fieldsOf(`a suspended binding of '${exchange}'`, binding, ['queue', 'key', 'arguments']).queue)
    }
  }
  for (const each of listOf('settings', settings)) {
    const { queues: pattern, settings: set } = fieldsOf('a row of settings', each, ['queues', 'settings'])
    checkPattern(pattern)
    checkSettings(`settings of '${pattern}'`, set)
  }
  for (const [name, limit] of Object.entries(fieldsOf('the limits', limits, LIMIT_NAMES))) {
    rejectProblem(limitProblem(name, limit))
  }
  rejectProblem(residentPrefixesProblem(residentPrefixes))
  for (const each of listOf('policies', policies)) {
    const fields = fieldsOf('a policy', each, POLICY_FIELDS)
    about(`the policy '${fields.policy}'`, () => rejectProblem(policyProblem(fields)))
  }
  for (const each of listOf('users', users)) {
    const fields = fieldsOf('a user', each, USER_FIELDS)
    about(`the user '${fields.user}'`, () => checkUser(fields))
  }
  for (const each of listOf('schedules', schedules)) {
    const fields = fieldsOf('a schedule', each, SCHEDULE_FIELDS)
    const problem = scheduleDefinitionProblem(fields)
    if (problem !== undefined) rejectProblem(`the schedule '${fields.schedule}': ${problem}`)
  }
  return value as Definitions
}

/** Throws MeshError Validation. */
export function streamCommandOf(definition: NonNullable<Definitions['streams']>[number]): ControlCommand {
  const { stream, bindings: bind, boundTo, amqp, compacted, config, ...settings } = definition
  return {
    ...declarationOf(stream, { ...settings, bind, keys: settings.keys ?? settings.maxKeys !== undefined }),
    ...(compacted && { compacted }),
    ...(config !== undefined && { config }),
    ...(amqp && { amqp }),
  }
}

function checkStream(fields: Readonly<Record<string, unknown>>): void {
  const { stream, bindings, boundTo, amqp } = fields
  checkStreamName(stream)
  checkSources(`'${stream}'`, boundTo)
  listOf(`bindings of '${stream}'`, bindings)
  if (amqp !== undefined) checkSetting('amqp', amqp)
  about(`the stream '${stream}'`, () => streamCommandOf(fields as Parameters<typeof streamCommandOf>[0]))
}

function checkGroup(what: string, group: unknown): void {
  const { stream, match } = fieldsOf(what, group, ['stream', 'match'])
  checkStreamName(stream)
  for (const pattern of listOf(`match of ${what}`, match)) checkPattern(pattern)
}

function about(subject: string, check: () => unknown): void {
  try {
    check()
  } catch (error) {
    if (!(error instanceof MeshError)) throw error
    throw new MeshError(error.code, `${subject}: ${error.message}`)
  }
}

function checkUser(fields: Readonly<Record<string, unknown>>): void {
  const { user, password, scram, tokens = {}, accessKeys = {}, rights = {}, denied = {}, quotas = {} } = fields
  const has = (value: unknown, form: RegExp) => typeof value === 'string' && form.test(value)
  const isHash = has(password, PASSWORD_HASH) || has(password, WRAPPED_PASSWORD_HASH)
  const problems = [
    typeof user === 'string' ? loginNameProblem('user', user) : 'the name must be a string',
    password && !isHash ? 'the password is not a hash as an export has it' : undefined,
    scram !== undefined && !(isHash && has(scram, SCRAM_VERIFIERS))
      ? 'scram is not as an export has it, with a password'
      : undefined,
    ...Object.entries(fieldsOf('tokens', tokens)).map(([name, digest]) => {
      const isDigest = digest === null || has(digest, TOKEN_DIGEST)
      return isDigest ? loginNameProblem('token', name) : `the token '${name}' is not a digest as an export has it`
    }),
  ]
  const problem = problems.find((each) => each !== undefined)
  rejectProblem(problem)
  checkPermissions({
    accessKeys: fieldsOf('accessKeys', accessKeys) as AccessKeyChanges,
    rights: fieldsOf('rights', rights),
    denied: fieldsOf('denied', denied),
    quotas: fieldsOf('quotas', quotas),
  })
}

function checkSources(of: string, boundTo: unknown): void {
  for (const each of listOf(`boundTo of ${of}`, boundTo)) {
    const { exchange, key } = fieldsOf(`a binding of ${of}`, each, ['exchange', 'key', 'arguments'])
    checkExchangeName(exchange)
    if (typeof key !== 'string') throw new MeshError('Validation', `a binding of ${of} has no key`)
  }
}

function checkSettings(what: string, settings: unknown = {}): void {
  for (const [name, value] of Object.entries(fieldsOf(what, settings))) {
    if (!isQueueSetting(name)) throw new MeshError('Validation', `${what}: there is no setting '${name}'`)
    checkSetting(name, value)
  }
}

function fieldsOf(what: string, value: unknown, known?: readonly string[]): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw new MeshError('Validation', `${what} must be an object`)
  }
  if (known !== undefined) rejectUnknown(what, value, known)
  return value as Readonly<Record<string, unknown>>
}

function listOf(what: string, value: unknown = []): readonly unknown[] {
  if (!Array.isArray(value)) throw new MeshError('Validation', `${what} must be a list`)
  return value
}
