/** Lists, sets and removes RabbitMQ's policies. */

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

export async function listPolicies(session: Session, options?: CallOptions): Promise<ListedPolicy[]> {
  const signal = rejectUnknown('policies', options)
  return await session.queries.ask('policies', { consistent: true }, { signal })
}

export async function setPolicy(
  session: Session,
  settings: Settings,
  policy: Policy,
  options?: CallOptions,
): Promise<void> {
  const signal = rejectUnknown('setPolicy', options)
  rejectUnknown('setPolicy', policy, POLICY_FIELDS)
  rejectProblem(policyProblem(policy ?? {}))
  await session.publisher.command(
    { type: 'setPolicy', ...listedPolicyOf(policy) },
    settings.publishTimeoutMs,
    undefined,
    signal,
  )
}

export async function removePolicy(
  session: Session,
  settings: Settings,
  name: PolicyName,
  options?: CallOptions,
): Promise<void> {
  const signal = rejectUnknown('removePolicy', options)
  rejectUnknown('removePolicy', name, POLICY_FIELDS)
  rejectProblem(policyNameProblem(name ?? {}))
  const { policy, virtualHost, operator } = name
  const command = { type: 'removePolicy', policy, ...defined({ virtualHost, operator }) } as const
  await session.publisher.command(command, settings.publishTimeoutMs, undefined, signal)
}
