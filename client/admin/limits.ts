/** Lists and sets the limits of the cluster. */

import { type LimitName, type LimitUsage, limitProblem } from '../../wire/model/cluster-limits.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'

export async function listLimits(session: Session, options?: CallOptions): Promise<LimitUsage[]> {
  const signal = rejectUnknown('limits', options)
  return await session.queries.ask('limits', { consistent: true }, { signal })
}

export async function setLimit(
  session: Session,
  settings: Settings,
  name: LimitName,
  value: number | null,
  options?: CallOptions,
): Promise<void> {
  const signal = rejectUnknown('setLimit', options)
  rejectProblem(limitProblem(name, value))
  await session.publisher.command(
    { type: 'setLimit', limit: name, value },
    settings.publishTimeoutMs,
    undefined,
    signal,
  )
}
