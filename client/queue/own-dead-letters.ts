/**
 * The option `own` of `queue.redrive` and `queue.purgeDeadLetters`. Both calls work on the dead letters in a queue. With
 * `own`, they work on those that have failed in it, and run once for each queue that holds some.
 */
import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import { DEAD_LETTERS } from '../../wire/model/names.ts'
import { flag } from '../base/option-values.ts'
import type { Session } from '../session.ts'
import { countDeadLetters, deadLetterCountsIn } from './dead-letter-counts.ts'
import type { DeadLetterFilter } from './peek.ts'

export interface OwnDeadLetters extends DeadLetterFilter {
  /**
   * With `true`, the call means the dead letters that have failed in this queue, whichever dead-letter queue holds them.
   * Cannot be combined with `origin`. Default false: the dead letters that this queue holds.
   */
  readonly own?: boolean | undefined
}

type Options = OwnDeadLetters & { readonly signal?: AbortSignal | undefined }

/** Applies a call to the dead letters in `holder`, and resolves with their number. `before` were changed elsewhere. */
type Change = (holder: string, origin: string | undefined, before: number) => Promise<number>

export async function changeDeadLetters(
  call: 'redrive' | 'purgeDeadLetters',
  queue: string,
  options: Options,
  session: Session,
  change: Change,
): Promise<number> {
  checkQueueName(queue)
  const { origin, signal } = options
  if (!flag('own', options.own, false)) {
    const count = await change(queue, origin, 0)
    if (count === 0 && (origin ?? queue) === queue) await warnOfOwn(call, queue, options, session)
    return count
  }
  if (origin !== undefined) throw new MeshError('Validation', `${call} takes own or origin, not both`)
  const counts = await countDeadLetters(session, { origin: queue, signal })
  const holders = new Set(counts.filter(isFrom(queue, options)).map(({ deadLetterQueue }) => deadLetterQueue))
  // Without dead letters, report a wrong name or a missing permission. A deleted queue may still have dead letters.
  if (holders.size === 0) await session.queries.ask('queue', { name: queue, consistent: true }, { signal })
  let count = 0
  for (const holder of holders) {
    try {
      count += await change(holder, queue, count)
    } catch (cause) {
      if (count === 0 || !(cause instanceof MeshError)) throw cause
      const problem = `${cause.message}; before that, ${call} has handled ${counted(count, 'dead letter')} in other queues`
      const outcome = cause.outcome === 'unknown' ? 'unknown' : 'applied'
      const moved = call === 'redrive' && { moved: count + (cause.moved ?? 0) }
      throw new MeshError(cause.code, problem, { outcome, cause, ...moved })
    }
  }
  return count
}

/** Warns if the caller has probably meant `own`. Looks only where the queue's dead letters go now, which is cheap. */
async function warnOfOwn(call: string, queue: string, options: Options, session: Session): Promise<void> {
  if (queue === DEAD_LETTERS) return
  const { signal } = options
  try {
    const { deadLetter } = await session.queries.ask('queue', { name: queue, consistent: true }, { signal })
    for (const holder of new Set([typeof deadLetter === 'string' ? deadLetter : DEAD_LETTERS, DEAD_LETTERS])) {
      if (holder === queue || !(await deadLetterCountsIn(session, holder, { signal })).some(isFrom(queue, options)))
        continue
      const problem = `${call} has found no dead letters in the queue '${queue}', but '${holder}' holds some that have failed in it`
      return session.warn(`${problem}: pass { own: true } to reach those`)
    }
  } catch (error) {
    // The call itself has succeeded, so it must not fail for want of a hint.
    if (!(error instanceof MeshError)) throw error
  }
}

function isFrom(origin: string, { reason }: DeadLetterFilter) {
  return (count: { queue: string; reason: string }) =>
    count.queue === origin && (reason ?? count.reason) === count.reason
}
