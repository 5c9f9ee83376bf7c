/** Makes changed settings of a queue take effect, whether an application or an operator has changed them. */
import { SETTINGS_WORK } from '../base/constants.ts'
import { mark } from '../delivery/dispatch.ts'
import { overflowOf } from '../delivery/enqueue.ts'
import { applyTtl } from '../delivery/ttl.ts'
import type { Step } from '../state/apply-context.ts'
import { applyShares } from '../state/dispatch-policy.ts'
import type { Queue } from '../state/state.ts'
import { countUse } from './queue-expiry.ts'

export function applySettings(step: Step, queue: Queue): void {
  const { state } = step
  state.walked += SETTINGS_WORK
  applyShares(state, queue)
  applyTtl(state, queue)
  countUse(state, queue)
  mark(state, queue)
  if (overflowOf(state, queue) === 'drop-oldest') step.crowded.add(queue)
}
