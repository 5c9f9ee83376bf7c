/**
 * The outcomes of a session's sequenced messages and commands: rejections and results. The state keeps each of them
 * until the client has seen it. A message without an outcome has simply succeeded.
 *
 * A session retains at most `limits.outcomesPerSessionMax` outcomes, and only a few when the total reaches
 * `limits.outcomesMax`. At the limit no outcome is dropped. Instead, messages that may need an outcome are not applied.
 * Their sender sees a gap, and sends them again. Capacity is freed when the `seen` field of a frame acknowledges
 * outcomes. Every frame has this field, even an empty settle frame.
 */
import type { ErrorCode } from '../../../wire/errors.ts'
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { limits } from '../../../wire/limits.ts'
import { OUTCOMES_RESERVED } from '../base/constants.ts'
import type { ApplyContext } from './apply-context.ts'
import type { Attachment } from './effect.ts'
import type { Session, State } from './state.ts'

/** Why the machine has rejected a client's message or command. Every replica computes the same code and text. */
export interface Rejection {
  readonly code: ErrorCode
  readonly message: string
  /** Machine-readable details of the rejection, for the client. */
  readonly result?: OutcomeNotice['result']
}

export function isSequence(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 1
}

/** Drops the outcomes up to `seen`, which the client has acknowledged. */
export function forgetSeen(state: State, session: Session, seen: number): void {
  if (!isSequence(seen) || seen <= session.seen) return
  session.seen = Math.min(seen, session.lastSequence)
  for (const sequence of session.outcomes.keys()) {
    if (sequence > session.seen) break
    session.outcomes.delete(sequence)
    state.outcomes--
  }
}

/**
 * Whether the session may store `count` more outcomes for its client. Each session may store a few even if the
 * cluster's limit is reached, so that no client can block another. A session without stored outcomes may add any number
 * at once.
 */
export function canRetainOutcome(state: State, session: Session, count = 1): boolean {
  const isFull = state.outcomes >= limits.outcomesMax
  const { size } = session.outcomes
  return size === 0 || size + count <= (isFull ? OUTCOMES_RESERVED : limits.outcomesPerSessionMax)
}

/**
 * Sends the client the outcome of the message or command that was just applied. The session keeps the outcome until the
 * client acknowledges it, so that it can be resent after a reconnect.
 */
export function retainOutcome(context: ApplyContext, session: Session, to: Attachment, outcome: OutcomeNotice): void {
  session.outcomes.set(outcome.sequence, outcome)
  context.state.outcomes++
  sendOutcome(context, to, outcome)
}

export function sendOutcome(context: ApplyContext, to: Attachment, outcome: OutcomeNotice): void {
  context.effects.push({ type: 'outcome', to, outcome })
}

/**
 * Rejects a malformed frame. The frame has no effect, and does not use up its sequence number. The rejection names that
 * number, or 0 if the number is invalid too.
 */
export function rejectFrame(context: ApplyContext, to: Attachment, sequence: number, message: string): void {
  sendOutcome(context, to, { sequence: isSequence(sequence) ? sequence : 0, code: 'Protocol', message })
}

/**
 * The rejection for a transaction frame whose first sequence numbers were already applied. A transaction is applied as
 * a whole, so this happens only if the client has resent it with different contents.
 */
export const inParts: Rejection = { code: 'Protocol', message: 'a part of the transaction was judged before' }

/**
 * Rejects the messages `from` to `count` (exclusive) of a transaction with a single outcome, and returns `count`. If
 * the session has no room for the outcome, does nothing and returns `from`.
 */
export function rejectTransaction(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  from: number,
  count: number,
  rejection: Rejection,
): number {
  if (from === count || !canRetainOutcome(context.state, session)) return from
  const sequence = session.lastSequence + 1
  session.lastSequence += count - from
  retainOutcome(context, session, to, { sequence, ...rejection })
  return count
}
