/** Lists, sets and removes RabbitMQ's policies. */

import { featureVersions } from '../../wire/features.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import {
  type ListedPolicy,
  listedPolicyOf,
  POLICY_FIELDS,
  type Policy,
  type PolicyName,
  policyNameProblem,
  policyProblem,
} from '../../wire/model/policies/policy.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'

export async function listPolicies(
  session: Session,
  settings: Settings,
  options?: CallOptions,
): Promise<ListedPolicy[]> {
  const signal = session.signalOf('policies', options, { tolerates: 'all' })
  await session.machineVersion.until(featureVersions.policies, 'policies', settings.publishTimeoutMs, signal)
  return await session.requests.query('policies', { consistent: true }, { signal })
}

export async function setPolicy(
  session: Session,
  settings: Settings,
  policy: Policy,
  options?: CallOptions,
): Promise<void> {
  const signal = session.signalOf('setPolicy', options)
  rejectUnknown('setPolicy', policy, POLICY_FIELDS)
  rejectProblem(policyProblem(policy ?? {}))
  const leftMs = await session.machineVersion.until(
    featureVersions.policies,
    'policies',
    settings.publishTimeoutMs,
    signal,
  )
  await session.publisher.command({ type: 'setPolicy', ...listedPolicyOf(policy) }, leftMs, undefined, signal)
}

export async function removePolicy(
  session: Session,
  settings: Settings,
  name: PolicyName,
  options?: CallOptions,
): Promise<void> {
  const signal = session.signalOf('removePolicy', options)
  rejectUnknown('removePolicy', name, POLICY_FIELDS)
  rejectProblem(policyNameProblem(name ?? {}))
  const { policy, virtualHost, operator } = name
  const leftMs = await session.machineVersion.until(
    featureVersions.policies,
    'policies',
    settings.publishTimeoutMs,
    signal,
  )
  const command = { type: 'removePolicy', policy, ...defined({ virtualHost, operator }) } as const
  await session.publisher.command(command, leftMs, undefined, signal)
}
