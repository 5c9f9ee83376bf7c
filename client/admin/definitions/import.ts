/**
 * Imports definitions. They may be too large for one log entry, so each part is a command of its own. The node first
 * applies all of them to a copy of the configuration (a dry run), so an import that the cluster rejects changes
 * nothing.
 */

import { MeshError } from '../../../wire/errors.ts'
import { type ControlCommand, isRemoval } from '../../../wire/frames/control.ts'
import type { QueryRequest } from '../../../wire/frames/queries.ts'
import { defaultOf, type LimitName } from '../../../wire/model/cluster-limits.ts'
import { builtInExchanges } from '../../../wire/model/exchange.ts'
import { permissionProblem } from '../../../wire/model/permissions/validation.ts'
import { listedPolicyOf } from '../../../wire/model/policies/policy.ts'
import { amqpDefaultsOf } from '../../../wire/model/protocol-defaults.ts'
import { encode } from '../../../wire/values/msgpack.ts'
import type { Settings } from '../../base/connect-options.ts'
import { defined } from '../../base/options.ts'
import { untilSettingsApply } from '../../queue/setting-checks.ts'
import { checkCron } from '../../schedule/check-cron.ts'
import type { Session } from '../../session.ts'
import { preventLockout, untilPermissionsApply } from '../users.ts'
import { withClosedHosts } from './closed-hosts.ts'
import {
  type Definitions,
  type DefinitionsDiff,
  type ImportOptions,
  readCluster,
  streamCommandOf,
} from './definitions.ts'
import { type Plan, planImport } from './plan.ts'
import { isPlannedBy } from './planned-commands.ts'
import type { Row } from './rows.ts'
import { namesStrategy, withoutUnchosen } from './unchosen-settings.ts'

type Queue = NonNullable<Definitions['queues']>[number]
type User = NonNullable<Definitions['users']>[number]

type Timeouts = Pick<Settings, 'publishTimeoutMs'>

interface Options extends ImportOptions {
  /** Sends every command. A node imports that way for its HTTP clients, since a plan would fill its own heap. */
  readonly skipsPlan?: boolean
}

/** One command of an import. `about` names the part of the definitions that it comes from, for error messages. */
interface Part {
  readonly about: string
  readonly command: ControlCommand
}

/** The maximum number of commands that an import has in flight at a time, and that one query of its dry run holds. */
const COMMANDS_MAX = 100
/** A dry run sends its commands in several queries. A query is full once it has this many bytes. */
const QUERY_BYTES_MAX = 256 * 1024

/** Plans an import and checks it with a dry run. The definitions must have passed `readDefinitions`. */
export async function diffDefinitions(
  definitions: Definitions,
  session: Session,
  settings: Timeouts,
  options: ImportOptions,
): Promise<DefinitionsDiff> {
  const { plan, check } = await prepare(definitions, session, settings, { ...options, dryRun: true }, true)
  const { changes, warnings } = plan!
  if (changes.length > 0) await check()
  return { changes, warnings }
}

/** Checks the definitions with a dry run, and then imports them. They must have passed `readDefinitions`. */
export async function importDefinitions(
  definitions: Definitions,
  session: Session,
  settings: Timeouts,
  options: Options,
): Promise<void> {
  const { signal, prune = [] } = options
  const { stages, logins, skipped, check } = await prepare(definitions, session, settings, options, prune.length > 0)
  await check()
  if (options.dryRun) return
  const send = async ({ about, command }: Part) => {
    const run = () => session.publisher.command(command, settings.publishTimeoutMs, undefined, signal)
    const running = command.type === 'bind' ? session.ownBindings.add(command.queue, command.pattern, run) : run()
    await running.catch((cause: unknown) => {
      if (!(cause instanceof MeshError)) throw cause
      if (cause.code === 'NotFound' && isRemoval(command.type)) return
      const message = `${about}: ${cause.message}. Other parts may be imported; import the definitions again`
      throw new MeshError(cause.code, message, { outcome: 'unknown', cause })
    })
  }
  // The client's subscriptions expect the messages of each binding that it imports, also of one that was there.
  for (const { command } of skipped)
    if (command.type === 'bind') await session.ownBindings.add(command.queue, command.pattern, async () => {})
  for (const stage of stages) for (const group of groupsOf(stage, () => 0)) await Promise.all(group.map(send))
  await Promise.all(logins.map(send))
}

/**
 * Builds the commands of an import, which `check` tries in a dry run. With `isExact`, it rejects unless the cluster would
 * follow the definitions afterwards. A user who may not read the cluster's definitions has no plan, and sends them all.
 */
async function prepare(
  given: Definitions,
  session: Session,
  settings: Timeouts,
  { signal, prune = [], onPlan, dryRun: isDryRun, skipsPlan }: Options,
  isExact: boolean,
) {
  const badPattern = permissionProblem('queues', prune)
  if (badPattern !== undefined) throw new MeshError('Validation', badPattern.replace("the right 'queues'", 'prune'))
  const first = given.users?.find(isAdmin) ?? given.users?.[0]
  if (first !== undefined) await preventLockout(session, withTrustMap(first), signal)
  const names = [...(given.queues ?? []), ...(given.settings ?? [])].flatMap((each) => Object.keys(each.settings ?? {}))
  await untilSettingsApply(session, [...new Set(names)], settings.publishTimeoutMs, signal)
  await untilPermissionsApply(session, given.users ?? [], settings.publishTimeoutMs, signal)
  // A plain import does without a dry run or a plan if the user lacks the permission.
  const optionalUnless = (isNeeded: boolean | undefined) => (error: unknown) => {
    if (!isNeeded && error instanceof MeshError && error.code === 'Forbidden') return undefined
    throw error
  }
  // The query that ends a dry run also says who the client is.
  const importer = await inTurn(session, () =>
    session.queries.ask('dryRun', { offset: 0, consistent: true }, { signal }),
  ).catch(optionalUnless(isDryRun || isExact))
  const wantsPlan =
    isExact || onPlan || namesStrategy(given) || (importer?.logins !== undefined && !isDryRun && !skipsPlan)
  const cluster = wantsPlan ? await readCluster(session, signal).catch(optionalUnless(isExact)) : undefined
  const chosen = withoutUnchosen(given, cluster?.definitions)
  const wanted = cluster ? withClosedHosts(chosen, cluster.definitions, prune) : chosen
  const plan = cluster && planImport(wanted, cluster, prune, importer ?? { user: '' })
  if (plan !== undefined) {
    const { changes, problems, warnings } = plan
    if (isExact && problems.length > 0)
      throw new MeshError('Precondition', `nothing was imported: ${problems.join('; ')}`)
    onPlan?.({ changes, warnings: [...problems, ...warnings] })
  }
  const definitions = isExact ? plan!.definitions : wanted
  // Raise limits before the other commands of the import, and lower limits after them, so that no limit rejects a
  // command needlessly.
  const setup = [...limitParts(definitions, true), ...setupParts(definitions), ...limitParts(definitions, false)]
  const { residentPrefixes: prefixes, users = [] } = definitions
  if (prefixes) setup.push({ about: 'the in-memory prefixes', command: { type: 'setResidentPrefixes', prefixes } })
  for (const pattern of definitions.protected ?? [])
    setup.push({ about: `the protected pattern '${pattern}'`, command: { type: 'protect', pattern } })
  // The plan leaves out what an import cannot do, which the cluster must get to refuse.
  const isPlanned = plan?.problems.length === 0 ? isPlannedBy(plan.changes, cluster!) : () => true
  const isSent = ({ command }: Part) => isPlanned(command)
  const [deletions = [], removals = []] = isExact ? removalStages(plan!, cluster!.definitions) : []
  const isOfUser = ({ command }: Part) => 'user' in command
  // An orphaned schedule can return to its former owner only after that user was created again.
  const isOfOrphan = ({ command }: Part) => command.type === 'setSchedule' && cluster?.orphaned.has(command.schedule)
  const sentSetup = setup.filter(isSent)
  // Sort admins first. Creating the first user ends anonymous access, so that user must be an admin. For the same
  // reason, the commands for all users are sent together. The client's own user is changed last, because the change may
  // remove its permissions or end its connection.
  const sorted = users.toSorted((a, b) => Number(isAdmin(b)) - Number(isAdmin(a)))
  const logins = [
    ...sorted
      .filter(({ user }) => user !== importer?.user)
      .map(userPart)
      .filter(isSent),
    ...sentSetup.filter(isOfOrphan),
    ...removals.filter(isOfUser),
    ...sorted
      .filter(({ user }) => user === importer?.user)
      .map(userPart)
      .filter(isSent),
  ]
  // Remove only after everything was added, so that a message always finds the old binding or the new one.
  const stages = [sentSetup.filter((part) => !isOfOrphan(part)), deletions, removals.filter((part) => !isOfUser(part))]
  const parts = [...stages.flat(), ...logins]
  await checkCronRules(parts, session, signal)
  const check = async () => importer && parts.length > 0 && (await dryRun(parts, session, signal))
  return { plan, stages, logins, skipped: setup.filter((part) => !isSent(part)), check }
}

/** The kinds that pruning removes, each before those that it may refer to. */
const REMOVAL_ORDER = [
  'schedule',
  'override',
  'policy',
  'operator policy',
  'queue',
  'stream',
  'binding',
  'exchange binding',
  'exchange',
  'trust rule',
  'user',
]

/**
 * Returns the removals in two stages. The first deletes the queues and streams, which fails if a message has arrived
 * since the dry run. The second then does not begin, so such a queue keeps its bindings, overrides and policies.
 */
function removalStages(
  { removed, definitions }: Plan,
  { queues = [], exchanges: present = [] }: Definitions,
): Part[][] {
  const places = new Map<unknown, number>([...deadLetterQueuesFirst(queues)].map((queue, place) => [queue, place]))
  const deleted = new Set<unknown>(
    removed.flatMap(({ kind, name }) => (kind === 'queue' || kind === 'stream' ? name : [])),
  )
  // A deletion takes its bindings along, but only suspends the subscriptions of an adapter's exchange.
  const ofAdapters = new Set<unknown>(present.flatMap(({ exchange, protocol }) => (protocol ? exchange : [])))
  const goesAlong = ({ kind, name, fields }: Row) =>
    kind === 'binding' && deleted.has(name) && !ofAdapters.has(fields.exchange)
  const rows = removed
    .filter((row) => !goesAlong(row))
    .sort(
      (a, b) =>
        REMOVAL_ORDER.indexOf(a.kind) - REMOVAL_ORDER.indexOf(b.kind) ||
        (places.get(b.item) ?? 0) - (places.get(a.item) ?? 0),
    )
  // A schedule would send to a deleted queue, and an override prevents the deletion of its dead-letter queue.
  const isEarly = ({ kind, fields }: Row) =>
    ['schedule', 'queue', 'stream'].includes(kind) || deleted.has(fields['settings.deadLetter'])
  const partOf = ({ kind, name, owners, removal }: Row) => ({
    about: owners ? `pruning a ${kind.replace('exchange ', '')} of '${name}'` : `pruning the ${kind} '${name}'`,
    command: removal!,
  })
  // An auto-delete exchange goes with its last binding, so declare those of the definitions again.
  const exchanges = definitions.exchanges?.filter(({ autoDelete }) => autoDelete && rows.length > 0) ?? []
  return [
    rows.filter(isEarly).map(partOf),
    [...rows.filter((row) => !isEarly(row)).map(partOf), ...setupParts({ exchanges })],
  ]
}

/** Returns `setLimit` commands. `areRaised` selects either the limits above their defaults, or all other limits. */
function limitParts({ limits = {} }: Definitions, areRaised: boolean): Part[] {
  return (Object.entries(limits) as [LimitName, number][])
    .filter(([limit, value]) => value > defaultOf(limit) === areRaised)
    .map(([limit, value]) => ({ about: `the limit '${limit}'`, command: { type: 'setLimit', limit, value } }))
}

const turns = new WeakMap<Session, Promise<unknown>>()

/** A node keeps one dry run for each session, so those of a client take turns. */
function inTurn<T>(session: Session, run: () => Promise<T>): Promise<T> {
  const turn = (turns.get(session) ?? Promise.resolve()).then(run, run)
  turns.set(session, turn)
  return turn
}

/**
 * Has the node apply the import's commands to a copy of the configuration. Rejects with the error of the first command
 * that the cluster would reject.
 */
function dryRun(parts: readonly Part[], session: Session, signal: AbortSignal | undefined): Promise<void> {
  const query = (fields: QueryRequest<'dryRun'>) => session.queries.ask('dryRun', fields, { signal })
  const encoded = parts.map(({ command }) => encode(command))
  return inTurn(session, async () => {
    let offset = 0
    try {
      await query({ consistent: true })
      for (const commands of groupsOf(encoded, ({ length }) => length)) {
        const { refused } = await query({ commands, offset })
        if (refused !== undefined) {
          const { about, command } = parts[offset + refused.position]!
          throw new MeshError(refused.code, `nothing was imported: ${about}: ${withAdvice(refused.message, command)}`)
        }
        offset += commands.length
      }
    } catch (error) {
      // The node frees its copy at once, also after an abort. If this query is lost, it does so after a while.
      session.queries.ask('dryRun', { offset: 0 }, {}).catch(() => {})
      throw error
    }
    await query({ offset })
  })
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

/** The dry run does not reject an invalid cron expression or time zone. */
async function checkCronRules(
  parts: readonly Part[],
  session: Session,
  signal: AbortSignal | undefined,
): Promise<void> {
  for (const { about, command } of parts) {
    if (command.type !== 'setSchedule') continue
    await checkCron(session, command, signal).catch((error: unknown) => {
      if (!(error instanceof MeshError)) throw error
      throw new MeshError(error.code, `nothing was imported: ${about}: ${error.message}`)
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
    for (let at: Queue | undefined = first; at !== undefined && !ordered.has(at) && !chain.has(at);) {
      chain.add(at)
      const next: unknown = at.settings?.deadLetter
      at = typeof next === 'string' ? byName.get(next) : undefined
    }
    for (const each of [...chain].reverse()) ordered.add(each)
  }
  return ordered
}

/** Definitions list a user's trust rules, and `setUser` takes them as a map. */
function withTrustMap({ trust, ...rest }: User) {
  return { ...rest, ...(trust && { trust: Object.fromEntries(trust.map((rule) => [rule, true as const])) }) }
}

function userPart(user: User): Part {
  const { password, ...rest } = withTrustMap(user)
  const command = {
    type: 'setUser',
    ...defined(rest),
    ...(password !== undefined && { password: password || null }),
  } as const
  return { about: `the user '${rest.user}'`, command }
}

/** Whether the user has the permission `admin`, and can log in. */
export function isAdmin({ password, tokens = {}, trust = [], rights }: User): boolean {
  return rights?.admin === true && [password, ...Object.values(tokens), ...trust].some(Boolean)
}
