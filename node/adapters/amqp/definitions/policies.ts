/** Translates RabbitMQ's policies and operator policies to those of the cluster, and reports what does not carry over. */

import { DEAD_LETTERS } from '../../../../wire/model/names.ts'
import {
  type Policy,
  type PolicyDefinition,
  type PolicyTarget,
  policyKeyProblem,
  policyProblem,
} from '../../../../wire/model/policies/policy.ts'
import { Regex, type StepCounter } from '../../../../wire/model/policies/regex.ts'
import { matchesWithinBudget } from './expression.ts'
import type { FilePolicy } from './file.ts'
import type { Host } from './host.ts'
import type { Topology } from './topology.ts'

export function translatePolicies(host: Host, { queues, streams }: Topology): Policy[] {
  const { namespace, file } = host
  const foreign = [...queues, ...streams]
    .filter(([name, { amqp }]) => amqp === undefined && namespace.contains(name))
    .map(([name]) => namespace.localName(name))
  return [
    ...translateKind(host, file.policies, false, foreign),
    ...translateKind(host, file.operatorPolicies, true, foreign),
  ]
}

/**
 * Converts a policy from RabbitMQ's format, without validating it.
 *
 * The policy was written for AMQP queues, so it is restricted to them if it would also affect others. That is the case
 * if its pattern matches a name in `foreign` (the queues and streams of other protocols). It is also the case if the
 * pattern is so general that it matches the cluster's dead-letter queue, as `.*` does.
 */
export function policyOf(
  given: FilePolicy,
  operator: boolean,
  foreign: readonly string[] = [],
  counter?: StepCounter,
): Policy {
  const { name, vhost, pattern, priority } = given
  const regex = Regex.compile(pattern)
  const names = vhost === '/' ? [DEAD_LETTERS, ...foreign] : foreign
  const amqpOnly =
    typeof regex !== 'string' && names.some((each) => matchesWithinBudget(regex, each, counter ?? { steps: 0 }))
  const [applyTo, definition] = [given['apply-to'] as PolicyTarget, given.definition as PolicyDefinition]
  return { policy: name, virtualHost: vhost, operator, pattern, definition, applyTo, priority, amqpOnly }
}

function translateKind(
  host: Host,
  all: readonly FilePolicy[],
  operator: boolean,
  foreign: readonly string[],
): Policy[] {
  const kind = operator ? 'operator policy' : 'policy'
  const policies: Policy[] = []
  // If a policy cannot be imported, skip all policies of lower priority too. They would otherwise apply to the skipped
  // policy's queues, and might delete messages there.
  let missing: FilePolicy | undefined
  for (const given of all.toSorted((a, b) => b.priority - a.priority)) {
    const omit = (reason: string) => host.omit(kind, given.name, reason)
    if (missing !== undefined && given.priority < missing.priority) {
      omit(`it is left out, because it might apply in place of '${missing.name}'`)
      continue
    }
    // Import a policy even if none of its keys is supported, since it still overrides lower-priority policies.
    const supported = Object.entries(given.definition).filter(([key, value]) => {
      const problem = policyKeyProblem(key, value, operator)
      if (problem !== undefined) omit(`a key is left out: ${problem}`)
      return problem === undefined
    })
    const definition = Object.fromEntries(supported)
    const policy = policyOf({ ...given, vhost: host.file.name, definition }, operator, foreign, host.counter)
    const regex = Regex.compile(given.pattern)
    const problem = typeof regex === 'string' ? `its pattern cannot be used: ${regex}` : policyProblem(policy)
    if (problem === undefined) policies.push(policy)
    else {
      omit(`it is left out: ${problem}`)
      missing ??= given
    }
  }
  return policies
}
