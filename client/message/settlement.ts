/**
 * How a delivery ends: what the cluster is told when a handler has returned or thrown, and when the user settles the
 * message. A failure counts for `maxAttempts` of the queue. Its error travels along, and stays with the message if that
 * becomes a dead letter.
 */
import { MeshError } from '../../wire/errors.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { boundedText } from '../../wire/values/truncate.ts'
import { delay, isOptions, refuseUnknown } from '../base/options.ts'
import { textOf } from '../base/serialize-error.ts'
import { type RetrySettings, retryPauseMs } from './retry.ts'

/** The longest text of an error that stays with a message, characters. */
const ERROR_CHARS_MAX = 1_000

/** A handler throws this error when trying again is useless. The message is then rejected, and becomes a dead letter. */
export class PermanentError extends Error {
  override readonly name = 'PermanentError'
}

/**
 * A handler throws this error when it cannot work on the message now, for example because a service has answered 429.
 * The message comes again after `ms`, and this is no failure. Throws MeshError Validation if `ms` is no length of time
 * up to a day.
 */
export class RetryAfterError extends Error {
  override readonly name = 'RetryAfterError'
  readonly ms: number

  constructor(ms: number, message = `not now: the message comes again after ${ms} ms`, options?: ErrorOptions) {
    super(message, options)
    this.ms = delay('ms', ms)
  }
}

export interface Ending {
  readonly outcome: SettleOutcome
  /** The pause before the message comes again, milliseconds. */
  readonly ms: number
  readonly error?: string | undefined
}

export interface NackOptions {
  /**
   * The pause before the message comes again, milliseconds. Default: the pause after a failed handler. With 0 the
   * message is back at once, before all messages that stand behind it.
   */
  readonly delayMs?: number
  /** False: this is no failure, and does not count for `maxAttempts` of the queue. */
  readonly failed?: boolean
  /** Why the message could not be handled. If it becomes a dead letter, the text stays with it. */
  readonly error?: string | Error
  /** Ends the waiting. */
  readonly signal?: AbortSignal
}

export interface RejectOptions {
  /** Why the message is rejected. The text stays with the dead letter. */
  readonly error?: string | Error
  /** Ends the waiting. */
  readonly signal?: AbortSignal
}

const NACK_OPTIONS: readonly (keyof NackOptions)[] = ['delayMs', 'failed', 'error', 'signal']

export const accepted: Ending = { outcome: SettleOutcome.accepted, ms: 0 }
/** The message goes back without a fault of its handler, which may not even have had it. */
export const givenBack: Ending = { outcome: SettleOutcome.postponed, ms: 0 }

/** Errors for which a handler is not to blame. */
const excused = new WeakSet<object>()

/** If a handler throws this error, the message comes again without a failure. */
export function excuse(error: MeshError): void {
  excused.add(error)
}

/** The ending after the handler threw this. */
export function thrownEnding(thrown: unknown, attempt: number, retry: RetrySettings): Ending {
  if (thrown instanceof PermanentError) return { outcome: SettleOutcome.rejected, ms: 0, error: shortText(thrown) }
  if (thrown instanceof RetryAfterError) return { outcome: SettleOutcome.postponed, ms: thrown.ms }
  if (thrown instanceof MeshError && excused.has(thrown)) {
    return { outcome: SettleOutcome.postponed, ms: retryPauseMs(attempt, retry) }
  }
  return failure(attempt, retry, shortText(thrown))
}

/** Throws MeshError Validation. */
export function nackEnding(options: NackOptions | undefined, attempt: number, retry: RetrySettings): Ending {
  refuseUnknown('nack', options, NACK_OPTIONS)
  const { delayMs, failed, error } = options ?? {}
  const ms = delayMs === undefined ? retryPauseMs(attempt, retry) : delay('delayMs', delayMs)
  if (failed === false) return { outcome: SettleOutcome.postponed, ms }
  const text = error === undefined ? undefined : shortText(error)
  return delayMs === undefined
    ? failure(attempt, retry, text)
    : withError({ outcome: SettleOutcome.released, ms }, text)
}

/** Programs may pass `reject` something that is no options, as in `stored.then(message.reject.bind(message))`. */
export function rejectEnding(options: unknown): Ending {
  const error = isOptions(options) ? options.error : undefined
  return withError({ outcome: SettleOutcome.rejected, ms: 0 }, error === undefined ? undefined : shortText(error))
}

/**
 * The message goes back to its queue, which says when it comes again. If the queue has no rule for that, or if the user
 * gave the subscription pauses of its own, the pause is the client's.
 */
function failure(attempt: number, retry: RetrySettings, error: string | undefined): Ending {
  const outcome = retry.isOwnRetry ? SettleOutcome.released : SettleOutcome.failed
  return withError({ outcome, ms: retryPauseMs(attempt, retry) }, error)
}

function withError(ending: Ending, error: string | undefined): Ending {
  return error === undefined ? ending : { ...ending, error }
}

/** What is kept of an error that somebody threw. */
export function shortText(thrown: unknown): string {
  return boundedText(textOf(thrown), ERROR_CHARS_MAX)
}
