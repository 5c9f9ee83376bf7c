/**
 * Suspends consumers whose handlers are blocked or hung. Such a consumer still has credit, and would take messages that
 * only wait in its client's buffer while other consumers are idle. Its client resumes it when a handler is free.
 *
 * This applies only to consumers with `reportsStarts`, since other clients never resume one.
 */

import type { ApplyContext } from '../state/apply-context.ts'
import { leaveRing } from '../state/consumer-ring.ts'
import { type Consumer, currentAttachment, type State } from '../state/state.ts'
import { grantCredit, releaseRole } from './dispatch.ts'

export function suspend(context: ApplyContext, consumer: Consumer): void {
  const to = currentAttachment(consumer.session)
  if (to === undefined || !consumer.reportsStarts || consumer.isSuspended) return
  consumer.isSuspended = true
  leaveRing(consumer)
  releaseRole(context.state, consumer)
  context.effects.push({ type: 'suspended', to, consumer: consumer.id })
}

export function unsuspend(state: State, consumer: Consumer): void {
  consumer.isSuspended = false
  grantCredit(state, consumer)
}
