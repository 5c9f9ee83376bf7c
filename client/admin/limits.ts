/** Lists and sets the limits of the cluster. */

import {
  CLUSTER_LIMITS_VERSION,
  type LimitName,
  type LimitUsage,
  limitProblem,
} from '../../wire/model/cluster-limits.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import type { Session } from '../session.ts'

export async function listLimits(session: Session, timeoutMs: number, signal?: AbortSignal): Promise<LimitUsage[]> {
  await session.machineVersion.until(CLUSTER_LIMITS_VERSION, 'limits that can be set', timeoutMs, signal)
  return await session.requests.query('limits', { consistent: true }, { signal })
}

export async function setLimit(
  session: Session,
  limit: LimitName,
  value: number | null,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<void> {
  rejectProblem(limitProblem(limit, value))
  const leftMs = await session.machineVersion.until(CLUSTER_LIMITS_VERSION, 'limits that can be set', timeoutMs, signal)
  await session.publisher.command({ type: 'setLimit', limit, value }, leftMs, undefined, signal)
}
