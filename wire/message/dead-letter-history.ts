/**
 * The dead-letter records of a message in a stream. A record says from which queue and why the message was
 * dead-lettered. A queue keeps the records beside the message. A stream stores only bytes, so the leader adds them to
 * the message as its last property, and sets the flag `HAS_HISTORY`.
 */
import { isCount } from '../guards.ts'
import { limits } from '../limits.ts'
import { type DeadLetterNotice, deathReasons } from '../model/delivery.ts'
import { type FailedChild, flowOutcomes } from '../model/flow.ts'
import { HAS_HISTORY } from './layout.ts'
import { decodeMessage, type MessageProperties, withProperties } from './message.ts'
import { markUnchecked, protocolPartsOf } from './raw-message.ts'

export interface DeadLetterHistory {
  /** The dead-letter records, newest first. */
  readonly deaths: readonly DeadLetterNotice[]
  /**
   * An estimate of how many copies dead-lettering has made of the message, used to limit further copies. Each time the
   * message is dead-lettered, this number is multiplied by the number of queues and streams that receive it.
   */
  readonly copies: number
}

type Properties = MessageProperties & { readonly history?: DeadLetterHistory }

/** Returns a copy of the message, or undefined if the message is malformed or would become too large. */
export function withHistory(message: Uint8Array, history: DeadLetterHistory): Uint8Array | undefined {
  try {
    const { body, properties } = decodeMessage(message)
    const all: Properties = { ...properties, history }
    const copy = withProperties(body, all)
    copy[0] = copy[0]! | message[0]! | HAS_HISTORY
    // Encoding the properties anew may have turned a client's own ones into AMQP's.
    if (protocolPartsOf('amqp', message) === undefined) markUnchecked(copy)
    return copy.length <= limits.messageBytesMax ? copy : undefined
  } catch {
    return undefined
  }
}

export function hasHistory(message: Uint8Array): boolean {
  return message.length > 0 && (message[0]! & HAS_HISTORY) !== 0
}

/** Never throws: any publisher may have set the history's flag, so a history of the wrong shape counts as none. */
export function historyOf(message: Uint8Array): DeadLetterHistory | undefined {
  if (!hasHistory(message)) return undefined
  try {
    const { deaths, copies } = (decodeMessage(message).properties as Properties).history!
    return deaths.length > 0 && deaths.every(isNotice) && isCount(copies) && copies > 0 ? { deaths, copies } : undefined
  } catch {
    return undefined
  }
}

/**
 * Returns all dead-letter records of a message, newest first. The records in `later` come first, which the message's
 * queue keeps. Older records are in the message's properties, if it was once dead-lettered into a stream.
 */
export function allDeadLetterRecords<Later extends readonly DeadLetterNotice[] | undefined>(
  message: Uint8Array,
  later: Later,
): Later | DeadLetterNotice[] {
  const history = historyOf(message)
  if (history === undefined) return later
  return [...(later ?? []).map(({ isFirst: _isFirst, ...death }) => death), ...history.deaths]
}

function isFailedJob({ session, sequence, queue, outcome }: FailedChild): boolean {
  return isCount(session) && isCount(sequence) && typeof queue === 'string' && flowOutcomes.includes(outcome)
}

function isNotice(death: DeadLetterNotice): boolean {
  const { queue, reason, attempts, child, count, wallMs, firstWallMs = wallMs } = death
  const texts = [death.topic, death.exchange, death.error, death.errorName, death.errorStack, child?.error]
  return (
    typeof queue === 'string' &&
    deathReasons.includes(reason) &&
    [child, child?.cause].every((each) => each === undefined || isFailedJob(each)) &&
    [attempts, count].every(isCount) &&
    [wallMs, firstWallMs].every((ms) => typeof ms === 'number' && new Date(ms).getTime() >= 0) &&
    texts.every((text) => text === undefined || typeof text === 'string')
  )
}
