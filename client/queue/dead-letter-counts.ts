/**
 * Finds dead letters in all queues. Settings alone do not show where they are: dead letters stay in their queue when
 * the setting `deadLetter` changes, or when the queue that they came from is deleted.
 */

import { MeshError } from '../../wire/errors.ts'
import type { DeadLetterCount } from '../../wire/frames/queries.ts'
import { DEAD_LETTERS } from '../../wire/model/names.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Session } from '../session.ts'
import { type DeadLetterFilter, readFilter } from './peek.ts'

/** One result of `client.deadLetterCounts`: the number of dead letters in one queue with one origin and one reason. */
export interface LocatedDeadLetterCount extends DeadLetterCount {
  /** The queue that holds the dead letters. `queue` is the one that they came from. */
  readonly deadLetterQueue: string
}

/** Options of `client.deadLetterCounts`. */
export interface DeadLetterCountOptions extends CallOptions, Pick<DeadLetterFilter, 'origin'> {}

const CONCURRENT_QUERIES_MAX = 16

export async function countDeadLetters(
  session: Session,
  { origin, ...options }: DeadLetterCountOptions,
): Promise<LocatedDeadLetterCount[]> {
  const holders = await session.queries.ask(
    'deadLetterQueues',
    { ...readFilter({ origin }), consistent: true },
    options,
  )
  const names = [...new Set([DEAD_LETTERS, ...holders.sort()])]
  const counts: LocatedDeadLetterCount[] = []
  for (let at = 0; at < names.length; at += CONCURRENT_QUERIES_MAX) {
    const queries = names
      .slice(at, at + CONCURRENT_QUERIES_MAX)
      .map((name) => deadLetterCountsIn(session, name, options))
    for (const found of await Promise.all(queries)) for (const count of found) counts.push(count)
  }
  return origin === undefined ? counts : counts.filter(({ queue }) => queue === origin)
}

export async function deadLetterCountsIn(
  { queries }: Session,
  name: string,
  options: CallOptions,
): Promise<LocatedDeadLetterCount[]> {
  try {
    const counts = await queries.ask('deadLetters', { name, consistent: true }, options)
    return counts.map((count) => ({ ...count, deadLetterQueue: name }))
  } catch (error) {
    if (!(error instanceof MeshError)) throw error
    // Skip a queue that the user may not read. For the default dead-letter queue, throw the error instead. Otherwise
    // the user would conclude that there are no dead letters.
    const isHidden = ['Forbidden', 'Precondition'].includes(error.code) && name !== DEAD_LETTERS
    if (error.code === 'NotFound' || isHidden) return []
    throw error
  }
}
