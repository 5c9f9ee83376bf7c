/** Translates RabbitMQ's policies and operator policies to those of the cluster, and reports what does not carry over. */

import {
  type Policy,
  type PolicyDefinition,
  type PolicyTarget,
  policyKeyProblem,
  policyProblem,
} from '../../../../wire/model/policies/policy.ts'
import { Regex } from '../../../../wire/model/policies/regex.ts'
import type { FilePolicy } from './file.ts'
import type { Host } from './host.ts'

export function translatePolicies(host: Host): Policy[] {
  return [...translateKind(host, host.file.policies, false), ...translateKind(host, host.file.operatorPolicies, true)]
}

/** Converts a policy from RabbitMQ's format, without validating it. */
export function policyOf(given: FilePolicy, operator: boolean): Policy {
  const { name, vhost, pattern, priority } = given
  const [applyTo, definition] = [given['apply-to'] as PolicyTarget, given.definition as PolicyDefinition]
  return { policy: name, virtualHost: vhost, operator, pattern, definition, applyTo, priority }
}

function translateKind(host: Host, all: readonly FilePolicy[], operator: boolean): Policy[] {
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
    const policy = policyOf({ ...given, vhost: host.file.name, definition }, operator)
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
