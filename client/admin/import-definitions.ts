/**
 * Imports definitions. They may be too large for one log entry, so each part is a command of its own. The node first
 * applies all of them to a copy of the configuration (a dry run), so an import that the cluster rejects changes
 * nothing.
 */

import { MeshError } from '../../wire/errors.ts'
import { featureVersions } from '../../wire/features.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { DryRunResult, QueryRequest } from '../../wire/frames/queries.ts'
import { defaultOf, type LimitName } from '../../wire/model/cluster-limits.ts'
import { builtInExchanges } from '../../wire/model/exchange.ts'
import { WRAPPED_PASSWORD_HASH } from '../../wire/model/permissions.ts'
import { listedPolicyOf } from '../../wire/model/policies/policy.ts'
import { amqpDefaultsOf } from '../../wire/model/protocol-defaults.ts'
import { type QueueSettingName, queueSettings } from '../../wire/model/queue-settings.ts'
import { encode } from '../../wire/values/msgpack.ts'
import { defined, type Settings } from '../base/options.ts'
import { optionalQuery } from '../request/optional-query.ts'
import type { Session } from '../session.ts'
import { type Definitions, streamCommandOf } from './definitions.ts'
import { preventLockout, untilLimitsApply } from './users.ts'

type Queue = NonNullable<Definitions['queues']>[number]
type User = NonNullable<Definitions['users']>[number]

/** One command of an import. `about` names the part of the definitions that it comes from, for error messages. */
interface Part {
  readonly about: string
  readonly command: ControlCommand
}

/** The maximum number of commands that an import has in flight at a time, and that one query of its dry run holds. */
const COMMANDS_MAX = 100
/** A dry run sends its commands in several queries. A query is full once it has this many bytes. */
const QUERY_BYTES_MAX = 256 * 1024

/** Checks the definitions with a dry run, and then imports them. They must have passed `readDefinitions`. */
export async function importDefinitions(
  definitions: Definitions,
  session: Session,
  settings: Settings,
  signal: AbortSignal | undefined,
  isDryRun = false,
): Promise<void> {
  // Sort admins first. Creating the first user ends anonymous access, so that user must be an admin. For the same
  // reason, the commands for all users are sent together.
  const users = (definitions.users ?? []).toSorted((a, b) => Number(isAdmin(b)) - Number(isAdmin(a)))
  if (users[0] !== undefined) await preventLockout(session, users[0], signal)
  await untilSupported(definitions, session, settings, signal)
  await checkCronRules(definitions, session, signal)
  const dryRunQuery: DryRunQuery = (query) => optionalQuery(session.requests, 'dryRun', query, signal)
  const begun = await dryRunQuery({ consistent: true }).catch((error: unknown) => {
    // Import without a dry run if the node is too old to support one, or if the user may not run one.
    const isMissing = error instanceof MeshError && (error.code === 'Unsupported' || error.code === 'Forbidden')
    if (isMissing && !isDryRun) return undefined
    throw error
  })
  // The client's own user is changed last, because the change may remove its permissions or end its connection.
  const ownLast = users.toSorted((a, b) => Number(a.user === begun?.user) - Number(b.user === begun?.user))
  // Raise limits before the other commands of the import, and lower limits after them, so that no limit rejects a
  // command needlessly.
  const setup = [...limitParts(definitions, true), ...setupParts(definitions), ...limitParts(definitions, false)]
  const { residentPrefixes: prefixes } = definitions
  if (prefixes) setup.push({ about: 'the in-memory prefixes', command: { type: 'setResidentPrefixes', prefixes } })
  const logins = ownLast.map(userPart)
  if (begun !== undefined) await dryRun([...setup, ...logins], dryRunQuery)
  if (isDryRun) return
  const send = async ({ about, command }: Part) => {
    const run = () => session.publisher.command(command, settings.publishTimeoutMs, undefined, signal)
    const running = command.type === 'bind' ? session.ownBindings.add(command.queue, command.pattern, run) : run()
    await running.catch((cause: unknown) => {
      if (!(cause instanceof MeshError)) throw cause
      const message = `${about}: ${cause.message}. Other parts may be imported; import the definitions again`
      throw new MeshError(cause.code, message, { outcome: 'unknown', cause })
    })
  }
  for (const group of groupsOf(setup, () => 0)) await Promise.all(group.map(send))
  await Promise.all(logins.map(send))
}

/** Returns `setLimit` commands. `areRaised` selects either the limits above their defaults, or all other limits. */
function limitParts({ limits = {} }: Definitions, areRaised: boolean): Part[] {
  return (Object.entries(limits) as [LimitName, number][])
    .filter(([limit, value]) => value > defaultOf(limit) === areRaised)
    .map(([limit, value]) => ({ about: `the limit '${limit}'`, command: { type: 'setLimit', limit, value } }))
}

type DryRunQuery = (query: QueryRequest<'dryRun'>) => Promise<DryRunResult>

/**
 * Has the node apply the import's commands to a copy of the configuration. Rejects with the error of the first command
 * that the cluster would reject.
 */
async function dryRun(parts: readonly Part[], dryRunQuery: DryRunQuery): Promise<void> {
  const encoded = parts.map(({ command }) => encode(command))
  let offset = 0
  for (const commands of groupsOf(encoded, ({ length }) => length)) {
    const { refused } = await dryRunQuery({ commands, offset })
    if (refused !== undefined) {
      const { about, command } = parts[offset + refused.position]!
      throw new MeshError(refused.code, `nothing was imported: ${about}: ${withAdvice(refused.message, command)}`)
    }
    offset += commands.length
  }
  await dryRunQuery({ offset })
}

/**
 * Rewrites the cluster's error for a virtual host whose prefix is in use. That error suggests the option `adopt`, which
 * an import does not have.
 */
function withAdvice(message: string, command: ControlCommand): string {
  if (command.type !== 'addVirtualHost') return message
  const adopt = `meshmq vhost add '${command.virtualHost}' --adopt`
  const advice = `. Delete what uses the prefix, or move it into the virtual host with "${adopt}". Then import again`
  return message.replace(/; with adopt.*/, () => advice)
}

function* groupsOf<T>(all: readonly T[], bytesOf: (each: T) => number): Generator<T[]> {
  let group: T[] = []
  let bytes = 0
  for (const each of all) {
    if (group.length === COMMANDS_MAX || (group.length > 0 && bytes + bytesOf(each) > QUERY_BYTES_MAX)) {
      yield group
      group = []
      bytes = 0
    }
    group.push(each)
    bytes += bytesOf(each)
  }
  if (group.length > 0) yield group
}

async function untilSupported(
  {
    virtualHosts = [],
    virtualHostMetadata = [],
    queues = [],
    streams = [],
    exchanges = [],
    settings: overrides = [],
    policies = [],
    users = [],
    schedules = [],
    limits,
    residentPrefixes,
  }: Definitions,
  session: Session,
  settings: Settings,
  signal: AbortSignal | undefined,
): Promise<void> {
  for (const name of new Set([...queues, ...overrides].flatMap((each) => Object.keys(each.settings ?? {})))) {
    const { machineVersion } = queueSettings[name as QueueSettingName]
    await session.machineVersion.until(machineVersion, `setting '${name}'`, settings.publishTimeoutMs, signal)
  }
  if (policies.length > 0)
    await session.machineVersion.until(featureVersions.policies, 'policies', settings.publishTimeoutMs, signal)
  if (virtualHostMetadata.length > 0)
    await session.machineVersion.until(
      featureVersions.metadata,
      'metadata of virtual hosts',
      settings.publishTimeoutMs,
      signal,
    )
  if (streams.some(({ offload }) => offload))
    await session.machineVersion.until(featureVersions.bucket, "'offload'", settings.publishTimeoutMs, signal)
  if (limits !== undefined) {
    await session.machineVersion.until(featureVersions.clusterLimits, 'limits', settings.publishTimeoutMs, signal)
  }
  if (residentPrefixes)
    await session.machineVersion.until(
      featureVersions.keyspace,
      'in-memory prefixes',
      settings.publishTimeoutMs,
      signal,
    )
  for (const user of users) await untilLimitsApply(session, settings, user, signal)
  const features = {
    schedules: schedules.length > 0,
    streams: streams.length > 0,
    'virtual hosts': virtualHosts.length > 0,
    'delayed and consistent-hash exchanges': exchanges.some(
      ({ kind, delayed }) => delayed || kind === 'consistent-hash',
    ),
    'exchanges of adapters': exchanges.some(({ protocol, deduplicates }) => protocol !== undefined || deduplicates),
    'imported passwords': users.some(({ password = '' }) => WRAPPED_PASSWORD_HASH.test(password)),
  }
  for (const [feature, isUsed] of Object.entries(features)) {
    if (isUsed)
      await session.machineVersion.until(featureVersions.virtualHosts, feature, settings.publishTimeoutMs, signal)
  }
}

/**
 * Has the node validate the cron expression of each schedule. The state machine would store any expression, so the dry
 * run does not reject an invalid one.
 */
async function checkCronRules(
  { schedules = [] }: Definitions,
  { requests }: Session,
  signal: AbortSignal | undefined,
): Promise<void> {
  for (const { schedule, cron, timeZone } of schedules) {
    if (cron === undefined) continue
    await requests
      .query('nextRuns', { rule: defined({ cron, timeZone }), max: 1 }, { signal })
      .catch((error: unknown) => {
        if (!(error instanceof MeshError)) throw error
        throw new MeshError(error.code, `nothing was imported: the schedule '${schedule}': ${error.message}`)
      })
  }
}

/** Builds the commands that import everything but the users. Each command follows those that it depends on. */
function setupParts({
  virtualHosts = [],
  virtualHostMetadata = [],
  queues = [],
  streams = [],
  exchanges = [],
  settings: overrides = [],
  policies = [],
  schedules = [],
}: Definitions): Part[] {
  const parts: Part[] = []
  const add = (noun: string, name: string, command: ControlCommand) =>
    parts.push({ about: `the ${noun} '${name}'`, command })
  for (const virtualHost of virtualHosts) add('virtual host', virtualHost, { type: 'addVirtualHost', virtualHost })
  for (const { name, ...metadata } of virtualHostMetadata)
    add('virtual host', name, { type: 'addVirtualHost', virtualHost: name, metadata: defined(metadata) })
  for (const { boundTo, suspended, kind, protocol, ...rest } of exchanges) {
    if (Object.hasOwn(builtInExchanges, rest.exchange)) continue
    add('exchange', rest.exchange, { type: 'declareExchange', ...rest, kind: kind! })
    if (protocol !== undefined)
      add('exchange', rest.exchange, { type: 'configureExchange', exchange: rest.exchange, protocol })
  }
  // The cluster rejects a new schedule if its `queue` is the name of an existing stream or stream group. So import such
  // a schedule first, while that name is still unused.
  const refused = new Set([
    ...streams.map(({ stream }) => stream),
    ...queues.flatMap(({ queue, group }) => (group ? queue : [])),
  ])
  const addSchedules = (areEarly: boolean) => {
    for (const each of schedules) {
      if (refused.has(each.queue ?? '') === areEarly) add('schedule', each.schedule, { type: 'setSchedule', ...each })
    }
  }
  addSchedules(true)
  for (const each of streams) add('stream', each.stream, streamCommandOf(each))
  for (const { queue, durable, settings, group } of deadLetterQueuesFirst(queues)) {
    const fields = { queue, settings: defined({ durable, ...settings }) }
    const defaults = amqpDefaultsOf(fields.settings)
    if (group === undefined) add('queue', queue, { type: 'configureQueue', ...fields, ...(defaults && { defaults }) })
    else add('group', queue, { type: 'declareGroup', ...fields, ...group, start: 'first' })
  }
  // The overrides keep their order, because the later one wins if two patterns are otherwise of equal rank.
  for (const { queues: pattern, settings = {} } of overrides) {
    if (Object.keys(defined(settings)).length === 0) continue
    add('settings of', pattern, { type: 'overrideSettings', queues: pattern, settings: defined(settings) })
  }
  for (const { exchange: toExchange, boundTo = [] } of exchanges) {
    for (const source of boundTo) add('exchange', toExchange, { type: 'bindExchange', toExchange, ...source })
  }
  for (const { exchange, suspended = [] } of exchanges) {
    for (const binding of suspended) add('exchange', exchange, { type: 'bindExchange', exchange, ...binding })
  }
  for (const { queue, bindings = [], boundTo = [] } of queues) {
    for (const pattern of bindings) add('queue', queue, { type: 'bind', queue, pattern })
    for (const source of boundTo) add('queue', queue, { type: 'bindExchange', queue, ...source })
  }
  for (const { stream, boundTo = [] } of streams) {
    for (const source of boundTo) add('stream', stream, { type: 'bindExchange', queue: stream, ...source })
  }
  // Set policies after the bindings exist, because a policy may dead-letter queued messages at once. Set those with
  // higher priorities first, so that no queue briefly gets the limits of a policy that is not meant for it.
  const byPrecedence = policies
    .map(listedPolicyOf)
    .sort((a, b) => b.priority - a.priority || (a.policy < b.policy ? -1 : 1))
  for (const each of byPrecedence.toSorted((a, b) => Number(a.operator) - Number(b.operator))) {
    add('policy', each.policy, { type: 'setPolicy', ...each })
  }
  addSchedules(false)
  return parts
}

/** Sorts the queues so that each comes after its dead-letter queue. One command can then set all its settings. */
function deadLetterQueuesFirst(queues: readonly Queue[]): Set<Queue> {
  const byName = new Map(queues.toReversed().map((each) => [each.queue, each]))
  const ordered = new Set<Queue>()
  for (const first of queues) {
    const chain = new Set<Queue>()
    for (let at: Queue | undefined = first; at !== undefined && !ordered.has(at) && !chain.has(at); ) {
      chain.add(at)
      const next: unknown = at.settings?.deadLetter
      at = typeof next === 'string' ? byName.get(next) : undefined
    }
    for (const each of [...chain].reverse()) ordered.add(each)
  }
  return ordered
}

function userPart({ password, ...rest }: User): Part {
  const command = {
    type: 'setUser',
    ...defined(rest),
    ...(password !== undefined && { password: password || null }),
  } as const
  return { about: `the user '${rest.user}'`, command }
}

function isAdmin({ password, tokens = {}, rights }: User): boolean {
  return rights?.admin === true && (Boolean(password) || Object.keys(tokens).length > 0)
}
