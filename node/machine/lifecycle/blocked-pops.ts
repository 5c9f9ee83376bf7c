/**
 * Records blocked Redis pops, such as BLPOP. A blocked pop keeps its lists in use, so that they are not deleted as
 * idle, until its timeout ends, its session ends, or the session sends another pipeline. The pop is not a consumer and
 * gets no delivery. Instead, its node sends the pop again when one of the lists has a message.
 */

import { type Session, type State, timerFor } from '../state/state.ts'
import { countUse } from './queue-expiry.ts'

export function blockPop(state: State, session: Session, names: readonly string[], untilMs: number): void {
  const { blockedPops, timers } = state
  const pop = blockedPops.bySession.get(session.id) ?? {
    names: new Set<string>(),
    timeout: timerFor({ type: 'popTimeout', session }, session.id),
  }
  blockedPops.bySession.set(session.id, pop)
  for (const name of names) blockedPops.addName(pop, name)
  timers.set(pop.timeout, untilMs)
}

/** Ends the session's blocked pop, if it has one. Returns the work that was done. */
export function unblockPop(state: State, { id }: Session): number {
  const pop = state.blockedPops.bySession.get(id)
  if (pop === undefined) return 0
  state.blockedPops.delete(id)
  state.timers.stop(pop.timeout)
  for (const name of pop.names) {
    const queue = state.queues.get(name)
    if (queue !== undefined) countUse(state, queue)
  }
  return pop.names.size
}
