/** The calls on a queue whose code a page loads on demand (client/operations.ts). */
import type { OnDemand } from '../base/on-demand.ts'
import type { Session } from '../session.ts'
import type * as purges from './purge-dead-letters.ts'
import type * as transfers from './redrive.ts'
import type * as flows from './resume-flow.ts'

export type QueueOperations = Pick<typeof purges & typeof transfers, 'move' | 'purgeDeadLetters' | 'redrive'> &
  Pick<typeof flows, 'resumeFlow'>

/** Each client enters its session. The session cannot hold the code itself, because that code imports it. */
export const queueOperations = new WeakMap<Session, OnDemand<QueueOperations>>()

export const move: QueueOperations['move'] = (queue, options, session, timeoutMs) =>
  queueOperations.get(session)!(options, (code) => code.move(queue, options, session, timeoutMs))

export const redrive: QueueOperations['redrive'] = (queue, options, session, timeoutMs) =>
  queueOperations.get(session)!(options, (code) => code.redrive(queue, options, session, timeoutMs))

export const purgeDeadLetters: QueueOperations['purgeDeadLetters'] = (queue, options, session, timeoutMs) =>
  queueOperations.get(session)!(options, (code) => code.purgeDeadLetters(queue, options, session, timeoutMs))

export const resumeFlow: QueueOperations['resumeFlow'] = (jobs, id, session, timeoutMs, signal) =>
  queueOperations.get(session)!({ signal }, (code) => code.resumeFlow(jobs, id, session, timeoutMs, signal))
