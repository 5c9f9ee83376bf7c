/** Asks the node what needs an operator's attention. */
import { type Problems, STALLED_MS } from '../../wire/model/management/problems.ts'
import type { CallOptions } from '../base/abort.ts'
import { wholeNumber } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'
import { ROWS_MAX } from './listings.ts'

/** Options of `admin.problems`. */
export interface ProblemsOptions extends CallOptions {
  /** A queue or group is stalled after this long with a backlog and no progress, milliseconds. Default 60,000. */
  readonly stalledMs?: number | undefined
  /** The maximum number of rows for each kind of problem, from 0 to 500. Default 50. */
  readonly limit?: number | undefined
}

export async function listProblems(session: Session, options: ProblemsOptions = {}): Promise<Problems> {
  const signal = rejectUnknown('problems', options, ['stalledMs', 'limit', 'signal'])
  const stalledMs = wholeNumber('stalledMs', options.stalledMs ?? STALLED_MS, 0, Number.MAX_SAFE_INTEGER)
  const max = wholeNumber('limit', options.limit ?? 50, 0, ROWS_MAX)
  return await session.queries.ask('problems', { stalledMs, max }, { signal })
}
