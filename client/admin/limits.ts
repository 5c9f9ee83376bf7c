/** Lists and sets the limits of the cluster. */

import { MeshError } from '../../wire/errors.ts'
import {
  CLUSTER_LIMITS_VERSION,
  type LimitName,
  type LimitUsage,
  limitProblem,
} from '../../wire/model/cluster-limits.ts'
import type { Session } from '../session.ts'

export async function listLimits(session: Session, timeoutMs: number, signal?: AbortSignal): Promise<LimitUsage[]> {
  await session.machineVersion.until(CLUSTER_LIMITS_VERSION, 'limits that can be set', timeoutMs, signal)
  return (await session.requests.query('limits', { consistent: true }, { signal })) as LimitUsage[]
}

export async function setLimit(
  session: Session,
  limit: LimitName,
  value: number | null,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<void> {
  const problem = limitProblem(limit, value)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  await session.machineVersion.until(CLUSTER_LIMITS_VERSION, 'limits that can be set', timeoutMs, signal)
  await session.publisher.command({ type: 'setLimit', limit, value }, timeoutMs, undefined, signal)
}
