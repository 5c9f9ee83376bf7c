/**
 * Applies control frames, each with one command of a client. A command has a sequence number, so it is applied once
 * even if it is resent. It always has an outcome: a rejection, a result, or plain success. The session retains
 * rejections and results until the client has seen them. The commands themselves are in commands/.
 */
import { logHeader } from '../../../wire/frame.ts'
import { startAudit } from '../commands/audit.ts'
import { recordUse } from '../commands/deletion/protocol-use.ts'
import { applyIfAllowed } from '../commands/permissions.ts'
import { type CommandResult, invalid } from '../commands/result.ts'
import { auditRuleOf, commandOf } from '../commands/table.ts'
import { settleArrivals } from '../delivery/overflow.ts'
import { type Fields, readFields } from '../entry/msgpack-reader.ts'
import { closeSession } from '../lifecycle/sessions.ts'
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
    // The command is a duplicate. Send its retained outcome again, or plain success if none is retained. Do so even if
    // the client has seen the outcome, because the client's node waits until each frame has produced an effect.
    sendOutcome(context, to, session.outcomes.get(sequence) ?? { sequence })
    return
  }
  const mustWait = context.state.rules.boundsCommandWork && context.commandWork <= 0
  if (sequence > expected || mustWait || !canRetainOutcome(context.state, session)) {
    context.effects.push({ type: 'gap', to, expected })
    return
  }
  session.lastSequence = sequence
  // Messages that earlier frames of this entry have enqueued may exceed a queue's length limit or have a TTL of 0.
  // Enforce both now, so that the command does not see messages that are about to be dropped.
  settleArrivals(context)
  const report = startAudit(context, session, to, fields, auditRuleOf(fields.type))
  const result = applyCommand(context, session, fields)
  if (result === undefined) sendOutcome(context, to, { sequence })
  else retainOutcome(context, session, to, { sequence, ...result })
  if (context.afterOutcome !== undefined) context.effects.push(...context.afterOutcome)
  context.afterOutcome = undefined
  report?.(result !== undefined && 'code' in result ? result.code : undefined)
  if (fields.type === 'closeSession') closeSession(context, session, 'closed')
}

function applyCommand(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const command = commandOf(state, fields.type)
  if (command === undefined) return invalid('no such command')
  const { deadlineMs } = fields
  if (state.rules.refusesLateCommands && typeof deadlineMs === 'number' && state.clockMs > deadlineMs)
    return { code: 'Timeout', message: 'the command has reached the cluster after its deadline' }
  if (state.memory.isRaised && !command.passesAlarm(state, fields)) return state.memory.rejection
  const result = applyIfAllowed(command, context, session, fields)
  if (result === undefined || !('code' in result)) recordUse(state, session, fields)
  return result
}
