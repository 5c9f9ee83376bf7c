/**
 * The format of definitions, as a JSON Schema whose nodes may carry a function for the rules that a schema cannot
 * express. The validation walks this tree, and editors get it as JSON, so the two cannot disagree.
 */

import { MeshError } from '../../../wire/errors.ts'
import { isObject } from '../../../wire/guards.ts'
import { LIMIT_NAMES, limitProblem } from '../../../wire/model/cluster-limits.ts'
import { exchangeKinds } from '../../../wire/model/exchange.ts'
import { residentPrefixesProblem } from '../../../wire/model/management/keyspace.ts'
import { defaultQueueTypes, virtualHostMetadataProblem } from '../../../wire/model/management/metadata.ts'
import { checkExchangeName, checkPattern, checkQueueName, checkStreamName } from '../../../wire/model/name-checks.ts'
import {
  accessKeyProblem,
  loginNameProblem,
  PASSWORD_HASH,
  SCRAM_VERIFIERS,
  TOKEN_DIGEST,
  WRAPPED_PASSWORD_HASH,
} from '../../../wire/model/permissions/credentials.ts'
import { patternPermissions, plainPermissions } from '../../../wire/model/permissions/types.ts'
import { deniedProblem, permissionProblem } from '../../../wire/model/permissions/validation.ts'
import { policyProblem, policyTargets } from '../../../wire/model/policies/policy.ts'
import { protectedPatternProblem } from '../../../wire/model/protection.ts'
import { type QueueSetting, type QueueSettingName, queueSettings } from '../../../wire/model/queue-settings.ts'
import { ALL_QUOTAS, quotaProblem } from '../../../wire/model/quotas.ts'
import { missedPolicies, scheduleDefinitionProblem } from '../../../wire/model/schedule.ts'
import { RETENTION_LIMITS } from '../../../wire/model/stream.ts'
import { trustProblem } from '../../../wire/model/trust.ts'
import { ROOT_HOST } from '../../../wire/model/virtual-host.ts'
import { closestName } from '../../../wire/suggest.ts'
import { defined } from '../../base/options.ts'
import { checkSetting } from '../../queue/setting-checks.ts'
import { checkVirtualHost } from '../virtual-hosts.ts'
import { type Definitions, STREAM_PROTOCOLS, streamCommandOf } from './definitions.ts'

const typeNames = {
  string: 'a string',
  integer: 'a whole number',
  boolean: 'true or false',
  array: 'a list',
  object: 'an object',
  null: 'null',
}
type JsonType = keyof typeof typeNames

interface Schema {
  readonly type: JsonType | readonly JsonType[]
  /** For an item of a section: what errors call it. Its first required field is its name. */
  readonly title?: string
  readonly enum?: readonly (string | null)[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: Schema | false
  readonly required?: readonly string[]
  /** Gets a value of the right type and its field's name. Returns a problem, or throws it as a MeshError. */
  readonly check?: (value: never, field: string) => unknown
}

const string: Schema = { type: 'string' }
const integer: Schema = { type: 'integer' }
const boolean: Schema = { type: 'boolean' }
const text = (check: NonNullable<Schema['check']>): Schema => ({ ...string, check })
const oneOf = (values: readonly string[]): Schema => ({ ...string, enum: values })
const list = (items: Schema): Schema => ({ type: 'array', items })
const map = (values: Schema): Schema => ({ type: 'object', additionalProperties: values })

function object(properties: Record<string, Schema>, ...required: string[]): Schema {
  return { type: 'object', properties, additionalProperties: false, ...(required.length > 0 && { required }) }
}

function section(title: string, item: Schema, check?: (item: never) => unknown): Schema {
  return list({ title, ...item, ...(check && { check }) })
}

function or(schema: Schema, ...types: JsonType[]): Schema {
  return { ...schema, type: [schema.type, types].flat(), ...(schema.enum && { enum: [...schema.enum, null] }) }
}

function each(names: readonly string[], schema: Schema): Record<string, Schema> {
  return Object.fromEntries(names.map((name) => [name, schema]))
}

const plainMap = map(or(string, 'integer', 'boolean'))
const protocol = object({ name: string, values: plainMap }, 'name', 'values')
const rate = object({ count: integer, perMs: integer }, 'count', 'perMs')

/** The types of queue settings other than whole numbers. */
const settingTypes: { readonly [Type in QueueSetting['type']]?: Schema } = {
  boolean,
  overflow: oneOf(['reject', 'drop-oldest', 'reject-dead-letter']),
  'retry rule': object(each(['initialMs', 'factor', 'maxMs'], integer)),
  'dead letters': or(object({ exchange: string, key: string, topic: string, drop: boolean }), 'string', 'boolean'),
  'rule per key': object({ concurrency: integer, rate }),
  rate,
  'opaque map': plainMap,
  'protocol settings': protocol,
  'result rule': object({ ttlMs: integer, max: integer }, 'ttlMs'),
}

function settingSchema(name: QueueSettingName): Schema {
  const { type, isFixed } = queueSettings[name]
  const schema = { ...(settingTypes[type] ?? integer), check: (value: unknown) => checkSetting(name, value) }
  return isFixed ? schema : or(schema, 'null')
}

const settings = object(
  Object.fromEntries(Object.keys(queueSettings).map((name) => [name, settingSchema(name as QueueSettingName)])),
)
const patterns = list(text(checkPattern))
const boundTo = list(object({ exchange: text(checkExchangeName), key: string, arguments: string }, 'exchange', 'key'))

const queue = {
  queue: text(checkQueueName),
  durable: boolean,
  settings,
  bindings: patterns,
  boundTo,
  group: object({ stream: text(checkStreamName), match: patterns }, 'stream'),
}

const stream = {
  stream: text(checkStreamName),
  retention: or(object(each(RETENTION_LIMITS, integer)), 'string'),
  ...each(['partitions', 'segmentBytes', 'maxKeys', 'maxBytes'], integer),
  ...each(['offload', 'keys', 'compacted'], boolean),
  bindings: patterns,
  boundTo,
  amqp: settingSchema('amqp'),
  config: string,
  protocol: oneOf(STREAM_PROTOCOLS),
}

const exchange = {
  exchange: text(checkExchangeName),
  kind: oneOf(exchangeKinds),
  ...each(['durable', 'autoDelete', 'internal', 'delayed', 'deduplicates'], boolean),
  ...each(['alternate', 'hashHeader'], string),
  protocol: or(protocol, 'null'),
  suspended: list(object({ queue: text(checkQueueName), key: string, arguments: string }, 'queue', 'key')),
  boundTo,
}

const policy = {
  ...each(['policy', 'virtualHost', 'pattern'], string),
  ...each(['operator', 'amqpOnly'], boolean),
  definition: map(or(string, 'integer', 'array')),
  applyTo: oneOf(policyTargets),
  priority: integer,
}

const schedule = {
  ...each(['schedule', 'cron', 'timeZone', 'topic', 'queue', 'message', 'owner'], string),
  ...each(['everyMs', 'priority', 'ttlMs'], integer),
  missed: oneOf(missedPolicies),
  paused: boolean,
}

const virtualHostMetadata = {
  name: text((name: string) => name !== ROOT_HOST && checkVirtualHost(name)),
  description: string,
  tags: list(string),
  defaultQueueType: oneOf(defaultQueueTypes),
}

/** Adapts a function that checks one entry of a map. */
function entry(schema: Schema, problemOf: (name: string, value: never) => string | undefined): Schema {
  return { ...schema, check: (value, name) => problemOf(name, value) }
}

function passwordProblem(password: string | null): string | undefined {
  const isValid = !password || PASSWORD_HASH.test(password) || WRAPPED_PASSWORD_HASH.test(password)
  return isValid ? undefined : 'the password is not a hash as an export has it'
}

function tokenProblem(name: string, digest: string | null): string | undefined {
  const isDigest = digest === null || TOKEN_DIGEST.test(digest)
  return isDigest ? loginNameProblem('token', name) : `the token '${name}' is not a digest as an export has it`
}

function scramProblem({ password, scram }: { password?: string; scram?: string }): string | undefined {
  const isValid = scram === undefined || (password && SCRAM_VERIFIERS.test(scram))
  return isValid ? undefined : 'scram is not as an export has it, with a password'
}

const user = {
  user: text((name: string) => loginNameProblem('user', name)),
  password: or(text(passwordProblem), 'null'),
  scram: string,
  tokens: map(entry(or(string, 'null'), tokenProblem)),
  accessKeys: map(entry(or(boolean, 'null'), accessKeyProblem)),
  trust: list(text((rule: string) => trustProblem(rule, true))),
  rights: object({
    ...each(Object.keys(patternPermissions), entry(list(string), permissionProblem)),
    ...each(Object.keys(plainPermissions), boolean),
  }),
  denied: object(each(Object.keys(patternPermissions), entry(list(string), deniedProblem))),
  quotas: object(each(ALL_QUOTAS, entry(or(integer, 'null'), quotaProblem))),
  metadata: map(or(string, 'null')),
}

const definitions = object({
  $schema: string,
  virtualHosts: list(text(checkVirtualHost)),
  virtualHostMetadata: section(
    'virtual host',
    object(virtualHostMetadata, 'name'),
    ({ name: _, ...rest }: { name: string }) => virtualHostMetadataProblem(rest),
  ),
  queues: section('queue', object(queue, 'queue')),
  streams: section('stream', object(stream, 'stream', 'retention'), streamCommandOf),
  exchanges: section('exchange', object(exchange, 'exchange', 'kind')),
  settings: section('override', object({ queues: text(checkPattern), settings }, 'queues')),
  policies: section('policy', object(policy, 'policy', 'pattern', 'definition'), policyProblem),
  users: section('user', object(user, 'user'), scramProblem),
  schedules: section('schedule', object(schedule, 'schedule', 'message'), scheduleDefinitionProblem),
  protected: list(text(protectedPatternProblem)),
  limits: object(each(LIMIT_NAMES, entry(or(integer, 'null'), limitProblem))),
  residentPrefixes: or({ ...list(string), check: residentPrefixesProblem }, 'null'),
})

/** Returns the text of the JSON Schema. */
export function definitionsSchema(): string {
  const head = { $schema: 'http://json-schema.org/draft-07/schema#', title: 'meshmq definitions' }
  return JSON.stringify({ ...head, ...definitions }, undefined, 2)
}

/** Throws MeshError Validation, with the path of the field, if the value is not valid definitions. */
export function readDefinitions(value: unknown): Definitions {
  return validate(definitions, value, '', '', '') as Definitions
}

/**
 * Returns the value with numbers in place of quoted ones, which templates often write. `owner` names the item that the
 * value belongs to, since an index is hard to find in a long file.
 */
function validate(schema: Schema, given: unknown, path: string, field: string, owner: string): unknown {
  const types = [schema.type].flat()
  const isQuotedNumber = typeof given === 'string' && /^\s*-?\d+\s*$/.test(given)
  let value = isQuotedNumber && types.includes('integer') && !types.includes('string') ? Number(given) : given
  const { title, items, properties = {}, additionalProperties, required = [] } = schema
  const name = title !== undefined && isObject(value) && value[required[0]!]
  const about = typeof name === 'string' ? ` (the ${title} '${name}')` : owner
  const invalid = (problem: string, at = path) =>
    new MeshError('Validation', `${at || 'the definitions'}${about}: ${problem}`)
  const pathTo = (child: string) => (path === '' ? child : `${path}.${child}`)
  const type = typeOf(value)
  if (!types.includes(type as JsonType)) {
    const expected = types.filter((each) => each !== 'null').map((each) => typeNames[each])
    throw invalid(`must be ${expected.join(' or ')}, not ${typeNames[type as JsonType] ?? `a ${type}`}`)
  }
  if (schema.enum?.includes(value as string) === false)
    throw invalid(`must be one of ${schema.enum.filter(Boolean).join(', ')}`)
  if (items && Array.isArray(value))
    value = Array.from(value, (item, index) => validate(items, item, `${path}[${index}]`, field, about))
  if (isObject(value)) {
    const entries = Object.entries(defined(value)).map(([child, each]) => {
      const known = Object.hasOwn(properties, child) ? properties[child] : additionalProperties
      if (!known) throw invalid(`there is no such field; ${suggestionFor(child, schema)}`, pathTo(child))
      // The keys of a map stay out of the path, since one may be a secret that was put there by mistake.
      return [child, validate(known, each, additionalProperties ? path : pathTo(child), child, about)] as const
    })
    const missing = required.find((each) => !entries.some(([child]) => child === each))
    if (missing !== undefined) throw invalid('is missing', pathTo(missing))
    value = Object.fromEntries(entries)
  }
  let problem: unknown
  try {
    problem = schema.check?.(value as never, field)
  } catch (error) {
    if (!(error instanceof MeshError)) throw error
    problem = error.message
  }
  if (typeof problem === 'string') throw invalid(problem)
  return value
}

function typeOf(value: unknown): string {
  if (typeof value === 'number') return Number.isInteger(value) ? 'integer' : 'fraction'
  return value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value
}

/** The terms of the manual and of other brokers, for fields that have another name here. */
const otherNames = new Map([
  ['type', 'kind'],
  ['permissions', 'rights'],
  ['overrides', 'settings'],
  ['arguments', 'settings'],
  ['vhosts', 'virtualHosts'],
  ['topics', 'streams'],
])

function suggestionFor(given: string, { title, properties = {}, required = [] }: Schema): string {
  const known = Object.keys(properties)
  const other = given === 'name' && title !== undefined ? required[0] : otherNames.get(given)
  const parent = known.find((name) => Object.hasOwn(properties[name]!.properties ?? {}, given))
  const meant =
    known.find((name) => name === other || name === `${given}Ms`) ??
    (parent === undefined ? closestName(given, known) : `${parent}.${given}`)
  return meant === undefined ? `there are ${known.join(', ')}` : `did you mean '${meant}'?`
}
