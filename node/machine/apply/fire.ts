/**
 * Applies fire frames (entry/fire-frame.ts), with which the leader runs a schedule that is due. A frame publishes the
 * schedule's message and sets its next due time in one step, and only if the schedule is still as the leader saw it. So
 * a run happens once, however many leaders propose it. A frame that cannot take effect now is ignored, and the leader
 * proposes the run again.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { capacityOn, store } from '../delivery/admit.ts'
import { KeyWrites } from '../delivery/key-writes.ts'
import { findFull } from '../delivery/overflow.ts'
import { type Firing, readFireFrame } from '../entry/fire-frame.ts'
import { routeOfSchedule } from '../routing/schedules.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { isHalted, type Schedule } from '../state/schedules.ts'
import { quotaOwnerOf } from '../state/usage/quota-owners.ts'

export function applyFire(context: ApplyContext, bytes: Uint8Array, view: DataView, at: number): void {
  const { schedules, usage } = context.state
  const firing = readFireFrame(bytes, view, at)
  const schedule = firing && schedules.withId(firing.id)
  if (firing === undefined || schedule === undefined || !isCurrent(firing, schedule) || isHalted(schedule)) return
  const { published, isSkipped } = firing
  usage.quotaOwner = quotaOwnerOf(context.state, schedule.owner)
  usage.sender = schedule.owner
  const changed =
    published !== undefined || isSkipped ? run(context, schedule, firing, published) : move(schedule, firing)
  usage.quotaOwner = undefined
  usage.sender = undefined
  if (changed === undefined) return
  schedules.set(changed)
  context.effects.push({ type: 'scheduleChanged' })
}

function isCurrent({ revision, run, dueMs, scheduledForMs }: Firing, schedule: Schedule): boolean {
  const isSameRow = revision === schedule.revision && run === schedule.runs + 1 && dueMs === schedule.dueMs
  return isSameRow && Number.isFinite(scheduledForMs)
}

/**
 * Changes a schedule's due time to the time that the leader proposes, without running the schedule. Returns the updated
 * schedule, or undefined if the time is invalid. An earlier due time is valid only if the leader computed it from an
 * earlier starting time, as after its clock was set back. It must also lie after the schedule's last run.
 */
function move(schedule: Schedule, { nextMs, scheduledForMs: fromMs }: Firing): Schedule | undefined {
  const isValid = nextMs > schedule.dueMs || (fromMs < schedule.fromMs && nextMs > schedule.firedMs)
  return isValid ? { ...schedule, isPlanned: true, dueMs: nextMs, fromMs } : undefined
}

/**
 * Runs the schedule once by publishing its message, and returns the updated schedule. Returns undefined if the run is
 * not due, or must wait.
 */
function run(
  context: ApplyContext,
  schedule: Schedule,
  firing: Firing,
  published: PublishFrame | undefined,
): Schedule | undefined {
  const { state } = context
  const { scheduledForMs, nextMs } = firing
  const isRequested = schedule.requested > 0
  const isDue = schedule.isPlanned && schedule.dueMs <= scheduledForMs && scheduledForMs <= state.clockMs
  if (!(isRequested || (isDue && nextMs > scheduledForMs)) || context.routing <= 0) return undefined
  const routed = routeOfSchedule(state, schedule)
  context.routing -= routed.cost ?? 0
  if (!('code' in routed)) {
    // The leader has left the schedule's message out of the frame, because it expected routing to fail. But the message
    // can be routed now. Ignore the frame, so that the leader proposes the run again with the message.
    if (published === undefined || state.memory.isRaised) return undefined
    const { queues } = routed
    if (capacityOn(state, routed) === 0 || findFull(context, queues, published.countedSize(0))) return undefined
    if (new KeyWrites(context.state).reserve(routed, published, 0, undefined, false) !== undefined) return undefined
    if (state.recorder !== undefined)
      state.recorder.actor = {
        id: schedule.id,
        name: `schedule ${schedule.definition.schedule}`,
        user: schedule.owner,
        protocol: '',
      }
    context.routing -= store(context, routed, published, 0, 1, { ttlMs: schedule.definition.ttlMs })
  }
  return {
    ...schedule,
    ...(isRequested
      ? { requested: schedule.requested - 1 }
      : { dueMs: nextMs, fromMs: scheduledForMs, firedMs: scheduledForMs }),
    runs: schedule.runs + 1,
    skipped: schedule.skipped + Number('code' in routed),
    isLastSkipped: 'code' in routed && state.rules.keepsSchedules,
    lastDueMs: scheduledForMs,
    lastRunMs: state.clockMs,
  }
}
