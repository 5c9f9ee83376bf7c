/** Makes changed settings of a queue take effect, whether a program or an operator has changed them. */
import { SETTINGS_WORK } from './constants.ts'
import { mark } from './credit.ts'
import { countUse } from './disuse.ts'
import { overflowOf } from './joining.ts'
import { applyShares } from './shares.ts'
import type { Queue } from './state.ts'
import type { Step } from './step.ts'
import { applyTtl } from './ttl.ts'

export function applySettings(step: Step, queue: Queue): void {
  const { state } = step
  state.walked += SETTINGS_WORK
  applyShares(state, queue)
  applyTtl(state, queue)
  countUse(state, queue)
  mark(state, queue)
  if (overflowOf(state, queue) === 'drop-oldest') step.crowded.add(queue)
}
