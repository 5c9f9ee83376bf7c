/** Implements `queue.purgeDeadLetters`. One command deletes a bounded number of dead letters, so it sends several. */

import { MeshError } from '../../wire/errors.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import type { Session } from '../session.ts'
import { changeDeadLetters, type OwnDeadLetters } from './own-dead-letters.ts'
import { type DeadLetterFilter, readFilter } from './peek.ts'

/** Options of `queue.purgeDeadLetters`. */
export interface PurgeDeadLettersOptions extends OwnDeadLetters {
  /** Stops the call, which rejects with `Aborted`. Dead letters that are already deleted stay deleted. */
  readonly signal?: AbortSignal | undefined
}

export async function purgeDeadLetters(
  queue: string,
  options: PurgeDeadLettersOptions | undefined,
  session: Session,
  timeoutMs: number,
): Promise<number> {
  rejectUnknown('purgeDeadLetters', options, ['own', 'origin', 'reason', 'signal'])
  const given = options ?? {}
  const filter = readFilter(given)
  return await changeDeadLetters('purgeDeadLetters', queue, given, session, (holder, origin) =>
    purgeIn(holder, { ...filter, ...defined({ origin }) }, given.signal, session, timeoutMs),
  )
}

async function purgeIn(
  queue: string,
  filter: DeadLetterFilter,
  signal: AbortSignal | undefined,
  session: Session,
  timeoutMs: number,
): Promise<number> {
  const counts = await session.queries.ask('deadLetters', { name: queue, consistent: true }, { signal })
  // If the caller names an origin queue, send a purge command even if no dead letters from that queue are visible. The
  // cluster can then report a missing permission.
  const byOrigin = new Map<string, number>(filter.origin === undefined ? [] : [[filter.origin, 0]])
  for (const { queue: origin, reason, messages } of counts) {
    if ((filter.origin ?? origin) !== origin || (filter.reason ?? reason) !== reason) continue
    byOrigin.set(origin, (byOrigin.get(origin) ?? 0) + messages)
  }
  let purged = 0
  for (const [origin, present] of byOrigin) {
    try {
      let [max, count] = [present, 0]
      do {
        const command = {
          type: 'removeMessages',
          queue,
          messages: [],
          deadLetters: { ...filter, origin, max },
        } as const
        count = Number((await session.publisher.command(command, timeoutMs, undefined, signal)).count)
        purged += count
        max -= count
      } while (max > 0 && count > 0)
    } catch (error) {
      // A user may see dead letters that it may not purge. Skip them, unless the caller has named their origin queue.
      if (filter.origin !== undefined || !(error instanceof MeshError) || error.code !== 'Forbidden') throw error
    }
  }
  return purged
}
