/**
 * Applies control frames, each with one sequenced command of a client. A command is applied once, under its sequence,
 * and always has an outcome: a rejection, a result, or plain success. Only plain success is not retained. The commands
 * themselves are in commands/.
 */
import { logHeader } from '../../../wire/frame.ts'
import { auditOf } from '../commands/audit.ts'
import { denyCommand } from '../commands/permissions.ts'
import { invalid } from '../commands/result.ts'
import { commandOf } from '../commands/table.ts'
import { settleArrivals } from '../delivery/overflow.ts'
import { readFields } from '../entry/msgpack-reader.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import { canRetainOutcome, forgetSeen, isSequence, rejectFrame, retainOutcome, sendOutcome } from '../state/outcomes.ts'
import type { Session } from '../state/state.ts'

export function applyControl(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
): void {
  const sequence = logHeader.sequence(view, at)
  const fields = readFields(bytes, view, at, length)
  if (fields === undefined || !isSequence(sequence)) {
    rejectFrame(context, to, sequence, 'a control frame that does not decode')
    return
  }
  forgetSeen(context.state, session, logHeader.seen(view, at))
  const expected = session.lastSequence + 1
  if (sequence < expected) {
    // A duplicate gets the retained outcome, or plain success. The outcome is sent even if the client has seen it,
    // since the sender's node waits for an effect of each frame.
    sendOutcome(context, to, session.outcomes.get(sequence) ?? { sequence })
    return
  }
  const mustWait = context.state.rules.boundsCommandWork && context.commandWork <= 0
  if (sequence > expected || mustWait || !canRetainOutcome(context.state, session)) {
    context.effects.push({ type: 'gap', to, expected })
    return
  }
  session.lastSequence = sequence
  // Before the command runs, apply length limits and TTLs of 0 to the messages that earlier frames of this entry have
  // enqueued.
  settleArrivals(context)
  const command = commandOf(context, fields.type)
  const report = auditOf(context, session, to, fields)
  const result =
    command === undefined
      ? invalid('no such command')
      : (denyCommand(context.state, session, fields) ?? command.apply(context, session, fields))
  if (result === undefined) sendOutcome(context, to, { sequence })
  else retainOutcome(context, session, to, { sequence, ...result })
  if (context.afterOutcome !== undefined) context.effects.push(...context.afterOutcome)
  context.afterOutcome = undefined
  report?.(result !== undefined && 'code' in result ? result.code : undefined)
  command?.afterwards?.(context, session)
}
