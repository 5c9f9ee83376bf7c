/** Lists and sets the limits of the cluster. */

import { featureVersions } from '../../wire/features.ts'
import { type LimitName, type LimitUsage, limitProblem } from '../../wire/model/cluster-limits.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import type { Session } from '../session.ts'

export async function listLimits(session: Session, settings: Settings, options?: CallOptions): Promise<LimitUsage[]> {
  const signal = session.signalOf('limits', options, { tolerates: 'all' })
  await session.machineVersion.until(
    featureVersions.clusterLimits,
    'limits that can be set',
    settings.publishTimeoutMs,
    signal,
  )
  return await session.requests.query('limits', { consistent: true }, { signal })
}

export async function setLimit(
  session: Session,
  settings: Settings,
  name: LimitName,
  value: number | null,
  options?: CallOptions,
): Promise<void> {
  const signal = session.signalOf('setLimit', options, { tolerates: 'all' })
  rejectProblem(limitProblem(name, value))
  const leftMs = await session.machineVersion.until(
    featureVersions.clusterLimits,
    'limits that can be set',
    settings.publishTimeoutMs,
    signal,
  )
  await session.publisher.command({ type: 'setLimit', limit: name, value }, leftMs, undefined, signal)
}
