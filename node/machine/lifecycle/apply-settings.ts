/** Makes changed settings of a queue take effect, whether an application or an operator has changed them. */

import { SEPARATE_MESSAGE_WORK, SETTINGS_WORK } from '../base/constants.ts'
import { markDirty } from '../delivery/dispatch.ts'
import { overflowOf } from '../delivery/enqueue.ts'
import { applyResultRule } from '../delivery/results.ts'
import { applyTtl } from '../delivery/ttl.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { applyPolicy } from '../state/dispatch-policy.ts'
import type { Queue } from '../state/state.ts'
import { countUse } from './queue-expiry.ts'

export function applySettings(context: ApplyContext, queue: Queue): void {
  const { state } = context
  state.workUnits += SETTINGS_WORK
  applyPolicy(state, queue)
  applyTtl(state, queue)
  applyResultRule(state, queue)
  countUse(state, queue)
  markDirty(state, queue)
  if (overflowOf(state, queue) === 'drop-oldest') context.overLimit.set(queue, SEPARATE_MESSAGE_WORK)
}
