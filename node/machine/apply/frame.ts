/** Passes each frame of an entry to the code that applies its kind. */
import { FrameKind, LOG_FRAME_VERSION, logHeader } from '../../../wire/frame.ts'
import { publishHeader } from '../../../wire/frames/publish-header.ts'
import type { EntryReader } from '../entry/entry.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { rejectFrame } from '../state/outcomes.ts'
import { currentAttachment } from '../state/state.ts'
import { applyBackfill } from './backfill.ts'
import { applyControl } from './control.ts'
import { applyFire } from './fire.ts'
import { applyNodeCommand } from './node-commands.ts'
import { applyPublish, applyRefusedPublish } from './publish.ts'
import { applySettle } from './settle.ts'

/** Applies the frame with the number `context.frame`. `group` is the Raft group of the machine. */
export function applyFrame(context: ApplyContext, group: number, entry: EntryReader, data: Uint8Array): void {
  const { view } = entry
  const at = entry.start(context.frame)
  const length = entry.end(context.frame) - at
  const kind = logHeader.kind(view, at)
  // Kafka batches and Redis pipelines always have an extended header, and ordinary publish frames may have one.
  const isExtended = context.state.rules.hasExtendedFrames && publishHeader.isExtended(view, at)
  const isOurs =
    logHeader.group(view, at) === group && (logHeader.version(view, at) === LOG_FRAME_VERSION || isExtended)
  if (kind === FrameKind.node) {
    if (isOurs) applyNodeCommand(context, data, view, at, length)
    return
  }
  if (kind === FrameKind.backfill && context.state.rules.hasStreams) {
    context.state.publishes.noteBackfill(logHeader.session(view, at))
    if (isOurs) applyBackfill(context, data, view, at)
    return
  }
  const epoch = logHeader.epoch(view, at)
  const session = context.state.sessions.get(logHeader.session(view, at))
  const to = session === undefined ? undefined : currentAttachment(session)
  if (session === undefined || to === undefined || to.epoch !== epoch) {
    if (kind === FrameKind.fire && isOurs && context.state.rules.hasSchedules) applyFire(context, data, view, at)
    else context.effects.push({ type: 'staleFrame', session: logHeader.session(view, at), epoch })
    return
  }
  if (context.state.recorder !== undefined) context.state.recorder.actor = session
  if (!isOurs) rejectFrame(context, to, logHeader.sequence(view, at), 'a frame of another group or version')
  else if (kind === FrameKind.publish || isExtended) applyPublish(context, session, to, data, view, at, length)
  else if (kind === FrameKind.refusedPublish) applyRefusedPublish(context, session, to, view, at, length)
  else if (kind === FrameKind.settle) applySettle(context, session, to, view, at, length)
  else if (kind === FrameKind.control) applyControl(context, session, to, data, view, at, length)
  else rejectFrame(context, to, logHeader.sequence(view, at), 'a frame of another kind')
}
