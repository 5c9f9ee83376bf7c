/**
 * Translates policies and operator policies to overrides. RabbitMQ applies to a queue only the policy and the operator
 * policy of the highest priority, and merges them with the queue's arguments. In meshmq all matching overrides apply
 * together, and take precedence over arguments. So a policy becomes an override by pattern only where no other policy
 * competes. Each queue that needs different settings gets an override for its own name.
 */
import { isDeepStrictEqual } from 'node:util'
import { limits } from '../../../../wire/limits.ts'
import { covers } from '../../../../wire/model/permissions.ts'
import type { ChangeableSettings, QueueSettings } from '../../../../wire/model/queue-settings.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Table, Value } from '../codec/types.ts'
import type { Expression } from './expression.ts'
import type { FilePolicy } from './file.ts'
import { beginsWithWildcard, DEAD_LETTERS, type Host } from './host.ts'
import { setsRetention } from './stream-policies.ts'
import { settingsOf } from './topology.ts'

/**
 * The policy keys for which the lowest value among queue argument, policy and operator policy applies. Each key is the
 * name of a queue argument without its `x-`.
 */
const LIMITS = ['message-ttl', 'expires', 'max-length', 'max-length-bytes', 'delivery-limit']
const KEYS = [...LIMITS, 'overflow', 'dead-letter-exchange', 'dead-letter-routing-key']
/** Keys that tune replication and storage, which no client can observe. */
const IRRELEVANT =
  /^(ha-.*|queue-(mode|version|master-locator|leader-locator)|max-in-memory-.*|(target-group|initial-cluster)-size|dead-letter-strategy|stream-(max-segment|filter)-size-bytes)$/
/**
 * The only arguments that an override by pattern may set. For any other, the override would replace the `x-overflow` or
 * dead-letter exchange of a queue that is declared later, and so drop messages that RabbitMQ keeps. Length limits are
 * excluded too, since they cannot be set without `overflow`.
 */
const PATTERN_ARGUMENTS = ['x-message-ttl', 'x-expires']
const TARGETS = ['all', 'queues', 'classic_queues', 'quorum_queues']

interface Policy extends FilePolicy {
  readonly kind: 'policy' | 'operator policy'
  readonly expression: Expression
  /** The supported part of the definition, as queue arguments. */
  readonly arguments: Table
  /** The known queues that the expression matches, by their names in the virtual host. */
  readonly matches: ReadonlySet<string>
}

export interface Overrides {
  readonly byPattern: ReadonlyMap<string, ChangeableSettings>
  /** The overrides for single queues, by the full name of the queue. */
  readonly byName: ReadonlyMap<string, ChangeableSettings>
  /** The full names of the queues whose delivery limit a policy removes. An override cannot unset a setting. */
  readonly unlimited: readonly string[]
}

/**
 * Translates a virtual host's policies to overrides. `queues` has the settings of all its queues by their full names,
 * in the cluster and in the file. If `hasRoom` is false (the cluster's limit of overrides would be exceeded), no policy
 * becomes an override by pattern.
 */
export function translatePolicies(host: Host, queues: ReadonlyMap<string, QueueSettings>, hasRoom: boolean): Overrides {
  const names = [...queues.keys()].map((name) => host.namespace.localName(name))
  const policies = [
    ...host.file.policies.flatMap((each) => readPolicy(host, 'policy', each, names)),
    ...host.file.operatorPolicies.flatMap((each) => readPolicy(host, 'operator policy', each, names)),
  ].sort((a, b) => b.priority - a.priority)
  const foreign = [DEAD_LETTERS, ...[...queues].filter(([, { amqp }]) => amqp === undefined).map(([name]) => name)]
  const byPattern = new Map<string, ChangeableSettings>()
  for (const policy of policies) {
    const settings = settingsOfPattern(host, policy)
    for (const pattern of patternsOf(host, policy, policies, foreign, hasRoom)) {
      if (Object.keys(settings).length > 0) byPattern.set(pattern, { ...byPattern.get(pattern), ...settings })
    }
  }
  const patterns = [...byPattern]
  const byName = new Map<string, ChangeableSettings>()
  const unlimited: string[] = []
  for (const [name, own] of queues) {
    if (own.amqp === undefined) continue
    const local = host.namespace.localName(name)
    const [policy, operator] = (['policy', 'operator policy'] as const).map((kind) =>
      winnerOf(
        host,
        local,
        own.amqp!,
        policies.filter((each) => each.kind === kind),
      ),
    )
    if (policy === undefined && operator === undefined) continue
    const wanted = settingsWith(host, merge(own.amqp, policy?.arguments ?? {}, operator?.arguments ?? {}))
    const inherited = patterns.filter(([pattern]) => covers(pattern, name)).map(([, settings]) => settings)
    const declared = settingsWith(host, own.amqp)
    const changes = changesOf(Object.assign({}, declared, ...inherited), wanted)
    if (Object.keys(changes).length > 0) byName.set(name, changes)
    if (declared.maxAttempts !== undefined && wanted.maxAttempts === undefined) unlimited.push(name)
  }
  return { byPattern, byName, unlimited }
}

/**
 * Converts a policy's definition to queue arguments, and reports the keys that are not supported. Returns a list with
 * that policy, or an empty list if the policy is not for queues.
 */
function readPolicy(host: Host, kind: Policy['kind'], policy: FilePolicy, names: readonly string[]): Policy[] {
  const omit = (reason: string) => host.omit(kind, policy.name, reason)
  const isForQueues = TARGETS.includes(policy['apply-to'])
  const table: Record<string, Value> = {}
  for (const [key, value] of Object.entries(policy.definition)) {
    if (IRRELEVANT.test(key)) continue
    if (setsRetention(policy, key) && !(isForQueues && KEYS.includes(key))) {
      omit(`only the streams that this import creates get its '${key}'`)
      continue
    }
    const problem = keyProblem(host, key, value) ?? (isForQueues ? undefined : `it applies to ${policy['apply-to']}`)
    if (problem === undefined) table[`x-${key}`] = value
    else omit(`'${key}' is left out: ${problem}`)
  }
  if (!isForQueues) return []
  const expression = host.expression(policy.pattern)
  const matches = new Set(expression.filter(names))
  if (expression.isUsable) return [{ ...policy, kind, expression, arguments: table, matches }]
  omit(
    `its pattern '${policy.pattern}' cannot be evaluated. So neither it nor any ${kind} of lower priority is applied`,
  )
  return [{ ...policy, kind, expression, arguments: {}, matches: new Set(names) }]
}

function keyProblem(host: Host, key: string, value: Value): string | undefined {
  if (key === 'alternate-exchange') return "declare the exchange with the argument 'alternate-exchange' instead"
  if (key === 'consumer-timeout') return "declare the queue or consumer with the argument 'x-consumer-timeout' instead"
  if (!KEYS.includes(key)) return 'there is no such setting'
  try {
    settingsWith(host, { 'x-dead-letter-exchange': '', [`x-${key}`]: value })
    return undefined
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error
    return `the value ${JSON.stringify(value)} is not valid`
  }
}

/** The policy that RabbitMQ applies to the queue. `policies` are of one kind, and sorted by priority. */
function winnerOf(host: Host, queue: string, declared: Table, policies: readonly Policy[]): Policy | undefined {
  const targets = ['all', 'queues', isQuorum(declared) ? 'quorum_queues' : 'classic_queues']
  const [first, ...others] = policies.filter((each) => each.matches.has(queue) && targets.includes(each['apply-to']))
  const tied = others.find(
    (each) => each.priority === first!.priority && !isDeepStrictEqual(each.arguments, first!.arguments),
  )
  if (tied === undefined) return first
  const reason = `it gets neither the ${tied.kind} '${first!.name}' nor '${tied.name}'`
  host.omit('queue', queue, `${reason}: they have the same priority, so RabbitMQ's choice is undefined`)
  return undefined
}

/** Returns the arguments with which a queue behaves as it does with these policies in RabbitMQ. */
function merge(declared: Table, policy: Table, operator: Table): Table {
  const merged: Record<string, Value> = { ...policy, ...operator, ...declared }
  for (const name of LIMITS.map((key) => `x-${key}`)) {
    const values = [declared[name], policy[name], operator[name]].filter((each) => each !== undefined).map(Number)
    // A negative delivery limit means unlimited, so it is ignored when the lowest value is chosen.
    const bounds = values.filter((each) => each >= 0)
    if (bounds.length > 0) merged[name] = Math.min(...bounds)
  }
  const overflow = operator['x-overflow'] ?? policy['x-overflow']
  if (isQuorum(declared) && overflow !== undefined) merged['x-overflow'] = overflow
  if (!isQuorum(declared) && declared['x-delivery-limit'] === undefined) delete merged['x-delivery-limit']
  if (merged['x-dead-letter-exchange'] === undefined) delete merged['x-dead-letter-routing-key']
  return merged
}

function settingsOfPattern(host: Host, policy: Policy): ChangeableSettings {
  const table = Object.entries(policy.arguments).filter(([name]) => PATTERN_ARGUMENTS.includes(name))
  return changesOf(settingsWith(host, {}), settingsWith(host, Object.fromEntries(table)))
}

/**
 * Returns the patterns of queue names for which no other policy takes precedence over this one. Reports an omission if
 * queues that are declared later may not get the policy.
 */
function patternsOf(
  host: Host,
  policy: Policy,
  policies: readonly Policy[],
  foreign: readonly string[],
  hasRoom: boolean,
): string[] {
  if (Object.keys(policy.arguments).length === 0) return []
  const omit = (reason: string) => host.omit(policy.kind, policy.name, reason)
  const rival = policies.find((other) => other !== policy && competes(host, policy, other))
  const full = policy.expression.patterns.flatMap((pattern) => host.fullPattern(pattern) ?? [])
  const patterns = full.filter((each) => !beginsWithWildcard(each) && !foreign.some((name) => covers(each, name)))
  const names = Object.keys(policy.arguments)
  const keys = (some: readonly string[]) => some.map((name) => `'${name.slice(2)}'`).join(', ')
  const others = names.filter((name) => !PATTERN_ARGUMENTS.includes(name))
  let obstacle: string | undefined
  // A policy with a dead-letter exchange gets no override by pattern. Such an override would carry the TTL without the
  // exchange, and so drop the expired messages.
  if (others.length === names.length || hasDeadLetterExchange(policy)) {
    obstacle = `an override for ${keys(others)} would replace their own arguments`
  } else if (policy['apply-to'].endsWith('_queues')) obstacle = 'an override cannot select a queue type'
  else if (rival !== undefined) obstacle = `it overlaps with the ${rival.kind} '${rival.name}'`
  else if (policy.expression.patterns.length === 0) obstacle = `'${policy.pattern}' has no equivalent in word patterns`
  else if (patterns.length === 0) obstacle = "a pattern would also match queues that are not this virtual host's"
  else if (!hasRoom) obstacle = `the cluster allows only ${limits.overridesMax} overrides`
  if (obstacle !== undefined) {
    omit(`queues that are declared later do not get it: ${obstacle}`)
    return []
  }
  if (!policy.expression.isExact || patterns.length < policy.expression.patterns.length) {
    omit(`queues that are declared later get it only if they match ${patterns.join(' or ')}`)
  }
  if (others.length > 0) omit(`queues that are declared later do not get its ${keys(others)}`)
  const set = names.filter((name) => !others.includes(name))
  const settings = Object.keys(settingsOfPattern(host, policy)).join(' ')
  for (const pattern of patterns) {
    const warning = `queues that are declared later get its ${keys(set)} even if their own argument is lower`
    const quoted = `'${pattern.replaceAll("'", "'\\''")}'`
    omit(`${warning}. To remove the pattern, for existing queues too: meshmq queue unset ${quoted} ${settings}`)
  }
  return patterns
}

/** Whether `other` may replace or change `policy` for some queue. */
function competes(host: Host, policy: Policy, other: Policy): boolean {
  if (!policy.expression.mayOverlap(other.expression)) return false
  if (other.kind === policy.kind) return other.priority >= policy.priority
  if (hasDeadLetterExchange(other)) return true
  const theirs: Readonly<Record<string, unknown>> = settingsOfPattern(host, other)
  const ours = Object.entries(settingsOfPattern(host, policy))
  return ours.some(([name, value]) => name in theirs && !isDeepStrictEqual(value, theirs[name]))
}

function hasDeadLetterExchange(policy: Policy): boolean {
  return policy.arguments['x-dead-letter-exchange'] !== undefined
}

function settingsWith(host: Host, table: Table): QueueSettings {
  return settingsOf(host, { name: '', durable: true, auto_delete: false, arguments: table })
}

/**
 * Returns the settings of `wanted` that a policy can set and that differ from `present`. If a length limit differs, the
 * result also includes the setting `overflow`.
 */
function changesOf(present: QueueSettings, wanted: QueueSettings): ChangeableSettings {
  const names = ['ttlMs', 'expiresMs', 'maxLength', 'maxBytes', 'overflow', 'maxAttempts', 'deadLetter'] as const
  const changed = names.filter((name) => wanted[name] !== undefined && !isDeepStrictEqual(wanted[name], present[name]))
  if (changed.includes('maxLength') || changed.includes('maxBytes')) changed.push('overflow')
  return Object.fromEntries(changed.map((name) => [name, wanted[name]]))
}

function isQuorum(declared: Table): boolean {
  return declared['x-queue-type'] === 'quorum'
}
