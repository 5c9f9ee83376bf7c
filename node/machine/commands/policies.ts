/** The commands that set and remove policies. */
import { limits } from '../../../wire/limits.ts'
import { exchangeNameProblem, routingKeyProblem } from '../../../wire/model/names.ts'
import {
  type ListedPolicy,
  listedPolicyOf,
  type Policy,
  type PolicyName,
  policyNameProblem,
  policyProblem,
} from '../../../wire/model/policies/policy.ts'
import { Regex } from '../../../wire/model/policies/regex.ts'
import { allOf, Namespace, ROOT_HOST, virtualHostProblem } from '../../../wire/model/virtual-host.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import { matchingPolicies, updateDeclared, updatePendingInCommand } from '../lifecycle/policies.ts'
import { deny, may } from '../routing/authorize.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { EXCHANGE_MARK, markVirtualHost } from '../state/policies/pending.ts'
import { type CompiledPolicy, compiledPolicyOf, type StoredPolicy } from '../state/policies/table.ts'
import type { Session, State } from '../state/state.ts'
import { limitsRejection } from './deletion/protected-messages.ts'
import { type Command, type CommandResult, invalid, limitExceeded } from './result.ts'

export function setPolicy(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const problem = policyProblem(fields)
  if (problem !== undefined) return invalid(problem)
  const policy = listedPolicyOf({ ...fields, amqpOnly: fields.amqpOnly ?? state.rules.sparesOtherProtocols } as Policy)
  const host = hostOf(state, policy.virtualHost)
  if ('code' in host) return host
  const targets = targetsOf(host, policy)
  if (typeof targets === 'string') return invalid(targets)
  const forwards = Object.keys(targets).length > 0
  // Admins may always set a policy that forwards messages, since they could grant themselves the permissions.
  const rejection = forwards ? deny(state, session, 'admin') && denyForwarding(state, session, host) : undefined
  if (rejection !== undefined) return rejection
  state.workUnits += state.policies.of(host.name).length
  const regex = Regex.compile(policy.pattern)
  state.workUnits += typeof regex === 'string' ? limits.policyPatternSizeMax : regex.size + policy.pattern.length
  if (typeof regex === 'string') return invalid(`the pattern cannot be used as a regular expression: ${regex}`)
  const sparesExclusive = forwards && !may(state, session, 'admin')
  const limitsRetention = 'max-age' in policy.definition || 'max-length-bytes' in policy.definition
  const onlyLowers = state.rules.capsOnlyLower && policy.operator && limitsRetention
  const added = compiledPolicyOf({ ...policy, targets, sparesExclusive, ...(onlyLowers && { onlyLowers }) }, regex)
  const previous = state.policies.get(policy)
  // Deployment tools set their policies at each run. An unchanged policy does not restart the expiry of its queues.
  if (JSON.stringify(previous?.stored) === JSON.stringify(added.stored)) return undefined
  const isOperator = policy.operator || may(state, session, 'manage')
  const excess = excessOf(state, added, previous) ?? (isOperator ? undefined : excessOfShare(state, added, previous))
  if (excess !== undefined) return limitExceeded(excess)
  return replacePolicy(context, previous, added)
}

export function removePolicy(context: ApplyContext, _session: Session, fields: Fields): CommandResult {
  const { state } = context
  const problem = policyNameProblem(fields)
  if (problem !== undefined) return invalid(problem)
  const { policy, virtualHost = ROOT_HOST, operator = false } = fields as unknown as PolicyName
  const host = hostOf(state, virtualHost)
  if ('code' in host) return host
  state.workUnits += state.policies.of(virtualHost).length
  const known = state.policies.get({ policy, virtualHost, operator })
  if (known === undefined) {
    const kind = operator ? 'operator policy' : 'policy'
    return { code: 'NotFound', message: `the virtual host '${virtualHost}' has no ${kind} '${policy}'` }
  }
  return replacePolicy(context, known, undefined)
}

function replacePolicy(
  context: ApplyContext,
  previous: CompiledPolicy | undefined,
  added: CompiledPolicy | undefined,
): CommandResult {
  const { state } = context
  const { stored } = (added ?? previous)!
  const put = (policy: CompiledPolicy | undefined) =>
    policy === undefined ? state.policies.delete(stored) : state.policies.set(policy)
  const isGuarded = state.rules.protectsStoredMessages && state.protectedPatterns.length > 0
  const objects = isGuarded ? [...state.queues.values(), ...state.streams.values()] : []
  put(added)
  for (const object of objects) {
    const rejection = limitsRejection(state, object, () => ({ policies: matchingPolicies(state, object) }))
    if (rejection === undefined) continue
    put(previous)
    return rejection
  }
  updateVirtualHost(context, stored.virtualHost)
  return undefined
}

/** Looks up the policies of all objects in the virtual host again. */
export function updateVirtualHost(context: ApplyContext, virtualHost: string): void {
  markVirtualHost(context.state, virtualHost)
  updatePendingInCommand(context)
}

/**
 * Wraps a command that declares a queue, stream or exchange, so that policies are applied before the client's reply.
 */
export function withPolicies(field: 'queue' | 'stream' | 'exchange', command: Command): Command {
  return (context, session, fields) => {
    const result = command(context, session, fields)
    if (result !== undefined && 'code' in result) return result
    updateDeclared(context, (field === 'exchange' ? EXCHANGE_MARK : '') + fields[field])
    return result
  }
}

/**
 * Checks the permissions for a policy that forwards messages: the user must be allowed to read and publish everywhere
 * in the virtual host. The policy's pattern may match any name, and routing keys may lead to any queue. For the virtual
 * host `/`, the permissions must also cover all other virtual hosts, because the keys of other protocols' messages can
 * lead there.
 */
function denyForwarding(state: State, session: Session, { prefix }: Namespace): Rejection | undefined {
  const names = prefix === undefined ? '#' : allOf(prefix)
  return (
    deny(state, session, 'read', names) ??
    deny(state, session, 'write', names) ??
    deny(state, session, 'publish', names)
  )
}

function hostOf({ exchanges }: State, name: string): Namespace | Rejection {
  const problem = name === ROOT_HOST ? undefined : virtualHostProblem(name)
  if (problem !== undefined) return invalid(problem)
  const host = new Namespace(name, exchanges.virtualHosts)
  return host.exists ? host : { code: 'NotFound', message: `there is no virtual host '${name}'` }
}

/** Resolves the names in the policy's definition. Returns an error message if one of them is invalid. */
function targetsOf(host: Namespace, { definition }: ListedPolicy): StoredPolicy['targets'] | string {
  const texts = definition as Readonly<Record<string, string | undefined>>
  const { 'dead-letter-exchange': exchange, 'dead-letter-routing-key': key, 'alternate-exchange': alternate } = texts
  const problem =
    (exchange ? exchangeNameProblem(host.fullName(exchange)) : undefined) ??
    (alternate ? exchangeNameProblem(host.fullName(alternate)) : undefined)
  if (problem !== undefined) return problem
  // With the virtual host's prefix, a routing key may be too long to name any queue. Store an empty name then.
  const queue = key === undefined || routingKeyProblem(host.fullName(key)) !== undefined ? '' : host.fullName(key)
  return {
    ...(exchange !== undefined && { deadLetterExchange: host.fullExchange(exchange) }),
    ...(key !== undefined && { deadLetterQueue: queue }),
    // As in a declaration, the empty name means no alternate exchange.
    ...(alternate && { alternate: host.fullName(alternate) }),
  }
}

function excessOf(
  { policies }: State,
  added: CompiledPolicy,
  previous: CompiledPolicy | undefined,
): string | undefined {
  const { policiesMax, policiesSizeMax, virtualHostPatternsSizeMax } = limits
  if (previous === undefined && policies.count >= policiesMax) return `there are ${policiesMax} policies already`
  if (policies.size - (previous?.size ?? 0) + added.size > policiesSizeMax) {
    return `all policies together would have more than ${policiesSizeMax} characters`
  }
  const others = policies.of(added.stored.virtualHost).filter((each) => each !== previous)
  if (others.reduce((sum, { regex }) => sum + regex.size, added.regex.size) <= virtualHostPatternsSizeMax)
    return undefined
  return `the patterns of the virtual host's policies would have more than ${virtualHostPatternsSizeMax} parts`
}

/**
 * Returns an error message if a virtual host would use more than half of the capacity that the other hosts have left
 * under the limits. This keeps the policymaker of one virtual host from exhausting the limits for all.
 */
function excessOfShare(
  { policies }: State,
  added: CompiledPolicy,
  previous: CompiledPolicy | undefined,
): string | undefined {
  const own = policies.of(added.stored.virtualHost)
  const ownSize = own.reduce((sum, { size }) => sum + size, 0)
  const exceeds = (more: number, used: number, free: number): boolean => more > 0 && used + more > free - more
  const isExcess =
    exceeds(Number(previous === undefined), own.length, limits.policiesMax - policies.count) ||
    exceeds(added.size - (previous?.size ?? 0), ownSize, limits.policiesSizeMax - policies.size)
  if (!isExcess) return undefined
  return "the virtual host would have more than half of the room for policies that the others have left, which needs the permission 'manage'"
}
