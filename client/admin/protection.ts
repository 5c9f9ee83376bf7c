/** Lists and changes the patterns of the names that are protected from deletion. */

import { rejectProblem } from '../../wire/model/name-checks.ts'
import { protectedPatternProblem } from '../../wire/model/protection.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'

export async function changeProtection(
  session: Session,
  settings: Settings,
  type: 'protect' | 'unprotect',
  pattern: string,
  options?: CallOptions,
): Promise<void> {
  const signal = rejectUnknown(type, options)
  rejectProblem(protectedPatternProblem(pattern))
  await session.publisher.command({ type, pattern }, settings.publishTimeoutMs, undefined, signal)
}

export async function listProtectedPatterns(session: Session, options?: CallOptions): Promise<string[]> {
  const signal = rejectUnknown('protectedPatterns', options)
  return [...(await session.queries.ask('protectedPatterns', { consistent: true }, { signal }))]
}
