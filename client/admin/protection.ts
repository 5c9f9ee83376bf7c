/** Lists and changes the patterns of the names that are protected from deletion. */

import { featureVersions } from '../../wire/features.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import { protectedPatternProblem } from '../../wire/model/protection.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { optionalQuery } from '../request/optional-query.ts'
import type { Session } from '../session.ts'

export async function changeProtection(
  session: Session,
  settings: Settings,
  type: 'protect' | 'unprotect',
  pattern: string,
  options?: CallOptions,
): Promise<void> {
  const signal = session.signalOf(type, options)
  rejectProblem(protectedPatternProblem(pattern))
  const leftMs = await session.machineVersion.until(
    featureVersions.protectedNames,
    'protected names',
    settings.publishTimeoutMs,
    signal,
  )
  await session.publisher.command({ type, pattern }, leftMs, undefined, signal)
}

export async function listProtectedPatterns(session: Session, options?: CallOptions): Promise<string[]> {
  const signal = session.signalOf('protectedPatterns', options)
  return [...(await optionalQuery(session.requests, 'protectedPatterns', { consistent: true }, signal))]
}
