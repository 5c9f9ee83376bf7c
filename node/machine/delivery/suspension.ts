/**
 * Suspends consumers whose handlers are blocked or hung. Such a consumer still has credit, and would take messages that
 * only wait in its client's buffer while other consumers are idle. Its client resumes it when a handler is free.
 *
 * This applies only to consumers with `reportsStarts`, since other clients never resume one.
 */

import type { Step } from '../state/apply-context.ts'
import { leaveTurns } from '../state/consumer-ring.ts'
import { type Consumer, inForce, type State } from '../state/state.ts'
import { grantCredit, stepDown } from './dispatch.ts'

export function suspend(step: Step, consumer: Consumer): void {
  const to = inForce(consumer.session)
  if (to === undefined || !consumer.reportsStarts || consumer.isSuspended) return
  consumer.isSuspended = true
  leaveTurns(consumer)
  stepDown(step.state, consumer)
  step.effects.push({ type: 'suspended', to, consumer: consumer.id })
}

export function unsuspend(state: State, consumer: Consumer): void {
  consumer.isSuspended = false
  grantCredit(state, consumer)
}
