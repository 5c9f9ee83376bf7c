/**
 * Applies control frames, each with one sequenced command of a client. A command is applied once, under its sequence,
 * and always has an outcome: a rejection, a result, or plain success. Only plain success is not retained. The commands
 * themselves are in commands/.
 */
import { logHeader } from '../../../wire/frame.ts'
import { auditOf } from '../commands/audit.ts'
import { invalid } from '../commands/result.ts'
import { lackOfRight } from '../commands/rights.ts'
import { commandOf } from '../commands/table.ts'
import { settleArrivals } from '../delivery/overflow.ts'
import { readFields } from '../entry/msgpack-reader.ts'
import type { Step } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import { forgetSeen, hasRoom, isSequence, keep, refuseFrame, tell } from '../state/outcomes.ts'
import type { Session } from '../state/state.ts'

export function applyControl(
  step: Step,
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
    refuseFrame(step, to, sequence, 'a control frame that does not decode')
    return
  }
  forgetSeen(step.state, session, logHeader.seen(view, at))
  const expected = session.lastSequence + 1
  if (sequence < expected) {
    // A duplicate gets the retained outcome, or plain success. It is sent even if the client has seen it, since the
    // sender's node waits for an effect of each frame.
    tell(step, to, session.outcomes.get(sequence) ?? { sequence })
    return
  }
  const mustWait = step.state.rules.boundsCommandWork && step.commandWork <= 0
  if (sequence > expected || mustWait || !hasRoom(step.state, session)) {
    step.effects.push({ type: 'gap', to, expected })
    return
  }
  session.lastSequence = sequence
  // Earlier frames of this entry must have taken full effect before the command.
  settleArrivals(step)
  const command = commandOf(step, fields.type)
  const report = auditOf(step, session, to, fields)
  const verdict =
    command === undefined
      ? invalid('no such command')
      : (lackOfRight(step.state, session, fields) ?? command.judge(step, session, fields))
  if (verdict === undefined) tell(step, to, { sequence })
  else keep(step, session, to, { sequence, ...verdict })
  report?.(verdict !== undefined && 'code' in verdict ? verdict.code : undefined)
  command?.afterwards?.(step, session)
}
