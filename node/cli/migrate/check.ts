/** Decides before any write whether the copy would succeed, and finds what would behave differently afterwards. */
import { counted } from '../../../wire/counted.ts'
import { limits as fixedLimits } from '../../../wire/limits.ts'
import { clusterLimits } from '../../../wire/model/cluster-limits.ts'
import { isSizeQuota } from '../../../wire/model/quotas.ts'
import { matchesGlob } from '../../redis-keyspace/base/glob.ts'
import { databaseOf, keyOf } from '../../redis-keyspace/base/names.ts'
import { approximateSize } from '../io/size.ts'
import { retrying } from './connection.ts'
import { oppositeMarker } from './marker.ts'
import { commandRefusal, stringLimit } from './probes.ts'
import { type Migration, numbersOf, type Server, shownKey } from './server.ts'
import { REDIS_LIMITS, type Survey } from './survey.ts'
import { hiddenKeys, hiddenWarning } from './visibility.ts'

const MIB = 1024 * 1024
const DATABASES_OF_MESHMQ = 16
/** The memory of a node without data, and the share of its heap at which it raises the memory alarm. */
const [NODE_BYTES, ALARM_SHARE] = [40 * MIB, 0.4]
/** The quotas that a copy uses. */
const QUOTAS = [
  'redisKeys',
  'redisBytes',
  'diskBytes',
  'queues',
  'queuedMessages',
  'partitions',
  'redisGroups',
  'redisConsumers',
  'redisPendingEntries',
] as const
/** The share of the quotas for values that a script may fill, such as the one that creates a resident list. */
const SCRIPT_SHARE = 0.9
/** Room for the marker, which is a key too. It has a count for each command that the source has served. */
const MARKER_BYTES = 8 * 1024
/** The commands of monitors, replicas and operators, which say nothing about the applications. */
const OPERATING = new Set(
  `acl bgrewriteaof bgsave cluster commandlog config debug failover lastsave latency memory module monitor psync readonly
  replconf replicaof role save sentinel shutdown slaveof slowlog sync
  client|capa client|kill client|no-evict client|no-touch client|pause client|unpause`.split(/\s+/),
)

export interface LimitNeed {
  readonly name: (typeof REDIS_LIMITS)[number]
  /** The estimated use after the copy. */
  readonly needed: number
  readonly limit: number
}

export interface Check {
  readonly keys: number
  readonly bytes: number
  readonly types: Readonly<Record<string, number>>
  readonly frameworks: readonly string[]
  /** The source's average since its start. Undefined if it does not say. */
  readonly callsPerSecond: number | undefined
  /** The commands that the source has served, and that meshmq lacks. */
  readonly missingCommands: readonly string[]
  /** Pending entries whose messages were deleted. They cannot be copied. */
  readonly deletedPendingEntries: number
  readonly limits: readonly LimitNeed[]
  /** The heap that each node should have. Undefined unless the destination is meshmq. */
  readonly heapMiB: number | undefined
  readonly warnings: readonly string[]
  /** The reasons to refuse the copy. */
  readonly problems: readonly string[]
}

/** `present` describes the selected keys at the destination, and `mode` says what may happen to them. */
export async function check(
  migration: Migration,
  selected: Survey,
  present: Survey,
  mode: 'new' | 'resume' | 'replace',
  isDryRun: boolean,
): Promise<Check> {
  const { source, destination } = migration
  const { counts } = selected
  const [warnings, problems] = [[...evictionWarnings(migration), ...withheldWarnings(migration)], [] as string[]]
  if (counts.keys === 0) {
    const advice = mode === 'replace' ? ". If it is right, delete the destination's keys yourself" : ''
    problems.push(`the source has no selected keys: check its URL, its database and --match${advice}`)
  }
  const opposite = await oppositeMarker(migration)
  if (opposite !== undefined)
    problems.push(
      `FROM is an unfinished copy of TO: swap the URLs, or delete the key ${opposite} of FROM to go this way`,
    )
  for (const hidden of await hiddenKeys(migration)) {
    // During a dry run, programs may still be adding and deleting keys.
    const isRefused = hidden.problem !== undefined && !(isDryRun && hidden.isEstimate)
    if (isRefused) problems.push(hidden.problem)
    else warnings.push(hidden.problem ?? hiddenWarning(hidden))
  }
  if (source.info.role === 'slave' && source.info.master_link_status !== 'up')
    problems.push(
      'the source is a replica that has lost its master, so it may be outdated: give the address of the master',
    )
  if (present.counts.keys > 0 && mode !== 'resume') {
    const keys = `${counted(present.counts.keys, 'selected key')}, such as ${present.examples.join(', ')}`
    if (mode === 'replace') warnings.push(`--replace deletes the destination's ${keys}`)
    else problems.push(`the destination already has ${keys}: select others, or give --replace to delete them`)
  }
  if (present.shared.length > 0) {
    const objects = `${counted(present.shared.length, 'queue or stream of another protocol', 'queues and streams of other protocols')}, such as ${present.shared[0]}`
    warnings.push(`--replace keeps ${objects}, and the verification reports them as differences`)
  }
  if (counts.uncopyable > 0)
    problems.push(
      `${counted(counts.uncopyable, 'key')} cannot be copied: ${selected.problems.join('; ')}. Leave them out with --match`,
    )
  const lacksFieldTtls = counts.expiringFields > 0 && !(await retrying(() => destination.hasFieldTtls()))
  if (lacksFieldTtls)
    problems.push(
      `${counted(counts.expiringFields, 'field of a hash has', 'fields of hashes have')} a TTL, which ${destination.product} does not support`,
    )
  if (counts.deletedPending > 0)
    warnings.push(
      `${counted(counts.deletedPending, 'pending entry is', 'pending entries are')} not copied, since their messages were deleted`,
    )
  if (destination.isMeshmq && selected.unconvertible.length > 0)
    warnings.push(
      `scripts cannot use ${counted(selected.unconvertible.length, 'stream')}, such as ${selected.unconvertible[0]}, while they have more than ${fixedLimits.convertedPendingMax} pending entries: if they need to, run 'meshmq redis set-prefixes' before the copy`,
    )
  if (destination.info.role === 'slave') problems.push('the destination is a replica: give the address of its master')
  else {
    const needs = {
      fieldTtls: counts.expiringFields > 0 && !lacksFieldTtls,
      consumers: counts.redisConsumers > 0,
      pendingEntries: counts.redisPendingEntries > 0,
      replacing: mode === 'replace',
    }
    const { refusal, unchecked } = await retrying(() => commandRefusal(destination, selected.types, needs, isDryRun))
    if (unchecked !== undefined)
      warnings.push(
        `the destination refuses MULTI, so a dry run cannot check the permission for ${unchecked}: the copy does so first`,
      )
    const { problem, warning } = await retrying(() => stringLimit(destination, selected.longestString))
    if (warning !== undefined) warnings.push(warning)
    const first = refusal?.message ?? problem ?? selected.refusal ?? present.refusal
    if (first !== undefined) problems.push(first)
  }
  const missingCommands = destination.isMeshmq ? await missingCommandsOf(migration) : []
  if (missingCommands.length > 0)
    warnings.push(`the source has served commands that meshmq lacks: ${missingCommands.join(', ')}`)
  const limits = limitNeeds(destination, selected, present)
  problems.push(...limits.flatMap((need) => limitProblem(need) ?? []), ...quotaProblems(destination, selected, present))
  for (const [needed, most, what] of [
    [counts.redisConsumers, fixedLimits.readerConsumersMax, 'consumers of groups'],
    [counts.queuedMessages, fixedLimits.queuedMessagesMax, 'elements of queues'],
  ] as const) {
    if (destination.isMeshmq && needed > most)
      problems.push(`the keys have ${needed} ${what}, but meshmq allows ${most}`)
  }
  // A copy that runs out of memory can resume. But an estimate is reason enough to keep the destination's keys.
  const risks = mode === 'replace' && present.counts.keys > 0 ? problems : warnings
  const stateBytes = limits.reduce((sum, need) => sum + heapOf(need), NODE_BYTES)
  const heapMiB = limits.length === 0 ? undefined : 256 * Math.ceil((3 * stateBytes) / (256 * MIB))
  if (stateBytes > ALARM_SHARE * Number(destination.info.heap_limit)) {
    risks.push(
      `the memory alarm will probably stop the copy: start each node with NODE_OPTIONS=--max-old-space-size=${heapMiB}`,
    )
  }
  const { maxmemory, used_memory: used } = destination.info
  const room = Number(maxmemory) - Number(used) + present.counts.bytes
  if (!destination.isMeshmq && Number(maxmemory) > 0 && counts.bytes > room)
    risks.push(`the keys may not fit into the destination's maxmemory of ${approximateSize(Number(maxmemory))}`)
  const rate = Number(source.info.total_commands_processed) / Math.max(1, Number(source.info.uptime_in_seconds))
  return {
    keys: counts.keys,
    bytes: counts.bytes,
    types: selected.types,
    frameworks: [...selected.frameworks].sort(),
    callsPerSecond: Number.isFinite(rate) ? Math.round(rate) : undefined,
    missingCommands,
    deletedPendingEntries: counts.deletedPending,
    limits,
    heapMiB,
    warnings,
    problems,
  }
}

/** The messages that other protocols hold or have delayed are no elements of their list, which may then not even exist. */
export function withheldWarnings({ source, match }: Migration): string[] {
  const queues: [name: string, count: number][] = JSON.parse(source.info.withheld_messages ?? '[]')
  const selected = queues.flatMap(([name, count]) => {
    const database = source.database(source.endpoint.database ?? databaseOf(name))
    const key = keyOf(name, database.number)
    const isSelected = key !== undefined && (match === undefined || matchesGlob(Buffer.from(match), key))
    return isSelected ? { key: shownKey(database, key.toString('latin1')), count } : []
  })
  if (selected.length === 0) return []
  const total = selected.reduce((sum, { count }) => sum + count, 0)
  const examples = selected.slice(0, 3).map(({ key }) => key)
  return [
    `${counted(total, 'message is', 'messages are')} left behind, since consumers of other protocols hold them, or they are delayed (in ${counted(selected.length, 'list')}, such as ${examples.join(', ')}): stop these consumers, or wait until the messages are due`,
  ]
}

/** Returns why the destination cannot hold one of the source's databases. */
export function databaseProblem({ destination, pairs }: Migration): string | undefined {
  const beyond = pairs.find(({ to }) => destination.isMeshmq && to.number >= DATABASES_OF_MESHMQ)?.to.number
  if (beyond === undefined) return undefined
  return `meshmq has the databases 0 to ${DATABASES_OF_MESHMQ - 1}, and not ${beyond}: name a database in both URLs`
}

function evictionWarnings({ source, destination }: Migration): string[] {
  const evicts = ({ info }: Server) => Number(info.maxmemory) > 0 && info.maxmemory_policy !== 'noeviction'
  if (evicts(destination)) return [`the destination may evict the copied keys (${destination.info.maxmemory_policy})`]
  const { maxmemory_policy: policy, evicted_keys: evicted = '0' } = source.info
  if (!destination.isMeshmq || !(evicts(source) || evicted !== '0')) return []
  return [
    `the source uses eviction (${policy}, ${counted(Number(evicted), 'key')} so far), and meshmq never evicts: keep caches in Redis`,
  ]
}

async function missingCommandsOf({ source, destination }: Migration): Promise<string[]> {
  const known = await retrying(() => destination.main.call<string[]>('COMMAND', 'LIST'))
  const missing = new Set<string>()
  for (const [fullName, calls] of Object.entries(source.calls)) {
    const [command = '', subcommand] = fullName.split('|')
    if (calls === 0 || subcommand === 'help' || OPERATING.has(command) || OPERATING.has(fullName)) continue
    const name = known.some((each) => each.startsWith(`${command}|`)) ? fullName : command
    if (!known.includes(name)) missing.add(name.replace('|', ' ').toUpperCase())
  }
  return [...missing].sort()
}

function limitNeeds({ info }: Server, selected: Survey, present: Survey): LimitNeed[] {
  // The marker is a key too, and the keys are stored in a partition of their own.
  const overhead: Partial<Survey['counts']> = { redisKeys: 1, partitions: 1 }
  return REDIS_LIMITS.flatMap((name) => {
    const { used = 0, limit } = numbersOf(info[`limit_${name}`])
    const needed = Math.max(overhead[name] ?? 0, used - present.counts[name]) + selected.counts[name]
    return limit === undefined ? [] : { name, needed, limit }
  })
}

function quotaProblems({ info }: Server, selected: Survey, present: Survey): string[] {
  const overhead: Partial<Survey['counts']> = { redisKeys: 1, redisBytes: MARKER_BYTES, diskBytes: MARKER_BYTES }
  return QUOTAS.flatMap((name) => {
    const { used = 0, limit = Number.POSITIVE_INFINITY } = numbersOf(info[`quota_${name}`])
    // Unlike the cluster's limit, the quota `queues` also counts streams.
    const usageOf = ({ counts }: Survey) => counts[name] + (name === 'queues' ? counts.partitions : 0)
    const added = usageOf(selected) + (overhead[name] ?? 0)
    const share = selected.counts.scripted > 0 && name in overhead ? SCRIPT_SHARE : 1
    const needed = Math.ceil((Math.max(0, used - usageOf(present)) + added) / share)
    if (added === 0 || needed <= limit) return []
    const shown = isSizeQuota(name) ? approximateSize : String
    return `the quota ${name} of the destination's user is ${shown(limit)}, but ${shown(needed)} are needed: raise it with 'meshmq user quota'`
  })
}

/** `redisMemory` includes the heap of resident keys, and few keys are not resident. */
function heapOf({ name, needed }: LimitNeed): number {
  return name === 'redisKeys' ? 0 : needed * clusterLimits[name].memoryEach
}

export function shownAmount({ name }: LimitNeed, amount: number): string {
  return clusterLimits[name].unit === 'bytes' ? approximateSize(amount) : String(amount)
}

function limitProblem(need: LimitNeed): string | undefined {
  const { name, needed, limit } = need
  if (needed <= limit) return undefined
  const { unit, highest } = clusterLimits[name]
  const problem = `the limit ${name} is ${shownAmount(need, limit)}, but ${shownAmount(need, needed)} are needed`
  if (needed > highest) return `${problem}, which is above its highest value: select fewer keys with --match`
  // Leave room for the estimate's error, and for growth.
  const wanted = Math.min(highest, Math.ceil(1.25 * needed))
  return `${problem}: run 'meshmq limit set ${name} ${unit === 'bytes' ? `${Math.ceil(wanted / MIB)}MiB` : wanted}'`
}
